import OCICore
import Testing

/// A made-up kernel, in which CRIU (process 90) has restored the sample container as process 100. Each test forges one thing.
@Suite struct RestoreGuardTests {
    private struct Kernel: KernelView {
        var texts: [String: String] = [
            "/proc/1/status": "Name:\tinit\nTracerPid:\t0\n",
            "/proc/1/mountinfo": "1 0 8:1 / / rw - ext4 /dev/sda rw\n2 1 0:5 / /dev rw - tmpfs dev rw\n",
            "/proc/100/status": Kernel.traced, "/proc/100/task/100/status": Kernel.traced,
            "/proc/100/cgroup": "0::/system.slice/docker-0123456789abcdef.scope\n",
            "/proc/100/task/100/limits": "Limit\nMax realtime priority     0    0    \n",
            "/proc/100/task/100/stat": "100 (a) 1 1) S" + String(repeating: " 0", count: 37) + " 0 policy",
            "/proc/100/fdinfo/3": "mnt_id:\t13\n", "/proc/100/fdinfo/4": "mnt_id:\t9\nscm_fds: 0\n",
            "/proc/100/mountinfo": """
            10 1 0:40 / / rw - overlay overlay rw
            11 10 0:41 / /proc rw - proc proc rw
            12 10 8:1 /r /rules ro - ext4 /dev/sda rw
            13 10 8:1 /d /data rw - ext4 /dev/sda rw
            14 11 0:41 /sys /proc/sys ro - proc proc rw
            15 11 0:42 /null /proc/keys rw - tmpfs tmpfs rw

            """,
        ]
        var links = ["/proc/100/fd/3": "/data/file", "/proc/100/fd/4": "socket:[7]"].merging(
            ["mnt", "pid", "net", "ipc", "uts"].flatMap {
                [("/proc/100/ns/\($0)", "own"), ("/proc/1/ns/\($0)", "device")]
            }
        ) { $1 }
        var inodes: [String: UInt64] = [
            "/": 1, "/..": 1, "/rules": 2, "/data": 3, "/proc": 4, "/proc/sys": 5, "/proc/keys": 6,
        ]
        var mountsOfFolders = ["/proc/100/root/": "10", "/proc/100/root/..": "10", "/proc/100/cwd/": "13"]

        private static let traced = """
            Name:\tapp\nState:\tt (tracing stop)\nTracerPid:\t90\nUid:\t1000\t1000\t1000\t1000\nGid:\t1000\t1000\t1000\t1000\nGroups:\t1000 \nNSpid:\t100\t1
            CapPrm:\t0000000000000000\nCapBnd:\t00000000a80425fb\nNoNewPrivs:\t1\nSeccomp:\t2\n
            """

        func read(_ path: String) throws(RuntimeError) -> String {
            guard let text = texts[path] else { throw RuntimeError("\(path) is missing") }
            return text
        }

        func target(of link: String) -> String? { links[link] }
        func status(of path: String) -> FileStatus? {
            inodes[path.after("/proc/100/root") ?? path].map { FileStatus(device: 1, inode: $0) }
        }
        func names(in folder: String) -> [String] {
            Array(Set((Array(texts.keys) + links.keys).compactMap { $0.after(folder + "/")?.parts("/").first }))
        }
        func mount(ofFolder path: String) throws(RuntimeError) -> String { mountsOfFolders[path] ?? "" }
    }

    private func refusal(_ forge: (inout Kernel) -> Void) throws -> String? {
        var kernel = Kernel()
        forge(&kernel)
        let rights = RestoreGuard(try SampleContainer.with(), id: SampleContainer.id, kernel)
        let threads = rights.threads(tracedBy: 90)
        do {
            _ = try rights.check(
                threads, first: try rights.findFirst(of: threads), files: ["1:1": true, "1:2": false, "1:3": true])
        } catch {
            return "\(error)"
        }
        return nil
    }

    @Test func theTrueAppIsAccepted() throws { #expect(try refusal { _ in } == nil) }

    @Test(arguments: [
        ("TracerPid:\t90", "TracerPid:\t0", "its processes are not found"),
        ("a80425fb", "ffffffff", "has the capabilities"),
        ("CapPrm:\t0000000000000000", "CapPrm:\t0000000000000001", "a process has capabilities"),
        ("NoNewPrivs:\t1", "NoNewPrivs:\t0", "could get new rights"),
        ("Seccomp:\t2", "Seccomp:\t0", "may use all system calls"),
        ("Uid:\t1000\t1000", "Uid:\t1000\t0", "another user or group"),
        ("Groups:\t1000", "Groups:\t1000 6", "another user or group"),
        ("0    0", "0    99", "could get a real-time priority"),
        ("0    0", "0    unlimited", "its limits are not found"),
        (" 0 policy", " 1 policy", "has a real-time priority"),
        ("docker-0123456789abcdef", "other", "another cgroup"),
        ("/rules ro", "/rules rw", "may only read: /rules"),
        ("/proc/sys ro", "/proc/sys rw", "change the device through /proc/sys"),
        ("14 11 0:41 /sys /proc/sys ro - proc proc rw\n", "", "change the device through /proc/sys"),
        ("15 11 0:42 /null /proc/keys rw - tmpfs tmpfs rw\n", "", "what Docker hides: /proc/keys"),
        ("0:42 /null /proc/keys rw - tmpfs", "0:41 /keys /proc/keys ro - proc", "what Docker hides: /proc/keys"),
        ("0:42 /null", "0:5 /", "files of the device through /proc/keys"),
        ("13 10 8:1 /d /data", "13 10 8:1 /etc /other", "files of the device through /other"),
        ("/data rw - ext4", "/data rw - debugfs", "change the device through /data"),
        ("14 11", "14 10", "/proc/sys is covered"),
        ("15 11", "16 10 0:43 / /proc rw - tmpfs tmpfs rw\n15 11", "/proc is covered"),
        ("mnt_id:\t13", "mnt_id:\t1", "a file of the device open: /data/file"),
        ("scm_fds: 0", "scm_fds: 1", "on its way between processes"),
    ])
    func aForgedTextIsRefused(_ old: String, _ new: String, _ reason: String) throws {
        let found = try refusal { $0.texts = $0.texts.mapValues { $0.replacing(old, with: new) } }
        #expect(found?.contains(reason) == true, "\(found ?? "accepted")")
    }

    @Test(arguments: ["mnt", "pid", "net", "ipc", "uts"]) func aNamespaceOfTheDeviceIsRefused(_ kind: String) throws {
        #expect(
            try refusal { $0.links["/proc/100/ns/\(kind)"] = "device" }
                == "a process has the device's own namespace \(kind)")
    }

    @Test(arguments: ["fd/3", "cwd"]) func whatWasOpenedBeforeItWasHiddenIsRefused(_ link: String) throws {
        func refusal(onMount mount: String) throws -> String? {
            try self.refusal {
                $0.links["/proc/100/\(link)"] = "/proc/keys"
                $0.texts["/proc/100/fdinfo/3"] = "mnt_id:\t\(mount)\n"
                $0.mountsOfFolders["/proc/100/cwd/"] = mount
            }
        }
        #expect(try refusal(onMount: "11") == "the app could read what Docker hides: /proc/keys")
        #expect(try refusal(onMount: "15") == nil)
    }

    @Test(arguments: [("101\t7", true), ("101", false)])
    func onlyAZombieInTheContainerMeansThatCRIUHasFailed(_ numbers: String, _ hasFailed: Bool) throws {
        var kernel = Kernel()
        for file in ["/proc/101/status", "/proc/101/task/101/status"] {
            kernel.texts[file] = "Name:\tcriu\nState:\tZ (zombie)\nTracerPid:\t90\nNSpid:\t\(numbers)\n"
        }
        let rights = RestoreGuard(try SampleContainer.with(), id: SampleContainer.id, kernel)
        let threads = rights.threads(tracedBy: 90)
        #expect(threads.map(\.process).sorted() == [100, 101])
        #expect(rights.hasFailed(threads) == hasFailed)
    }

    @Test func foldersOutsideTheContainerAreRefused() throws {
        #expect(
            try refusal { $0.mountsOfFolders["/proc/100/cwd/"] = "1" }
                == "the cwd of a process is outside of its container")
        #expect(try refusal { $0.inodes["/.."] = 9 } == "its first process doesn't see all mounts")
    }
}
