import OCICore

/// A container as Docker describes it, with a read-only volume and a writable folder.
enum SampleContainer {
    static let id = "0123456789abcdef"
    static let call = RuncCall([
        "--root", "/run/docker/runc", "--log", "/bundle/log.json", "create", "--bundle", "/bundle", "--pid-file",
        "/bundle/pid", id,
    ])
    static let text = #"""
        {"process":{"user":{"uid":1000,"gid":1000},"env":["A=\u003c\"type\":\"user\"\u003e \ud83d\ude00"],"noNewPrivileges":true,
        "rlimits":[{"type":"RLIMIT_NOFILE","hard":18446744073709551615}]},"root":{"path":"/docker/merged"},
        "mounts":[{"destination":"/proc","type":"proc","source":"proc"},
        {"destination":"/rules","type":"bind","source":"/docker/rules","options":["rbind","rro"]},
        {"destination":"/data","type":"bind","source":"/mnt/my disk/a\u0026b","options":["rbind"]},
        {"destination":"/sbin/docker-init","type":"bind","source":"/usr/libexec/docker-init","options":["bind","ro"]}],
        "annotations":{"org.poise.address":"10.99.0.5","org.poise.gateway":"10.99.0.1","org.poise.capabilities":"2818844155"},
        "linux":{"sysctl":{"net.core.somaxconn":"99","kernel.msgmax":"1"},"cgroupsPath":"system.slice:docker:0123456789abcdef",
        "namespaces":[{"type":"mount"},{"type":"network"},{"type":"pid"}],"maskedPaths":["/proc/keys","/proc/asound"],"readonlyPaths":["/proc/sys"],
        "seccomp":{"syscalls":[{"names":["madvise","mmap","pkey_alloc","read"],"action":"SCMP_ACT_ALLOW"}]}}}
        """#

    /// - Parameter changes: pairs of a piece of the text and what takes its place.
    static func with(_ changes: (String, String)...) throws -> ContainerConfiguration {
        try ContainerConfiguration(
            Array(changes.reduce(text) { $0.replacing($1.0, with: $1.1) }.utf8), bundle: "/bundle")
    }

    static func annotation(_ name: String, _ value: String) -> (String, String) {
        (#""annotations":{"#, #""annotations":{"org.poise.\#(name)":"\#(value)","#)
    }

    static let userNamespace = (
        #""namespaces":["#,
        #""uidMappings":[{"containerID":0,"hostID":100000,"size":65536}],"gidMappings":[{"containerID":0,"hostID":100000,"size":65536}],"namespaces":[{"type":"user"},"#
    )
}
