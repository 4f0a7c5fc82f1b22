/// Docker's settings for a container: the file `config.json` of the OCI runtime specification.
package struct ContainerConfiguration: Equatable, Sendable {
    /// A file or folder of the device that the container has.
    package struct Source: Equatable, Sendable {
        package var path: String
        package var isWritable: Bool
    }

    /// The numbers of some capabilities.
    package enum Capability: UInt64 { case networkAdministration = 12, tracing = 19, priorities = 23 }

    package private(set) var document: JSONValue
    private let bundle: String

    package init(_ bytes: [UInt8], bundle: String) throws(RuntimeError) {
        (document, self.bundle) = (try JSONValue(bytes), bundle)
    }

    /// One of migrator's.
    package func annotation(_ name: String) -> String? { document["annotations", "org.poise.\(name)"]?.text }

    package var isOfApp: Bool { annotation("address") != nil || usesOthersNetwork }
    package var usesOthersNetwork: Bool { annotation("follower") != nil }
    package var hasUserNamespace: Bool { namespace("user") != nil }
    package var hasControlGroupNamespace: Bool { namespace("cgroup") != nil }
    package var hasSystemCallFilter: Bool { document["linux", "seccomp"] != nil }
    package var forbidsNewRights: Bool { document["process", "noNewPrivileges"]?.isTrue == true }
    package var oomScore: Int { document["process", "oomScoreAdj"]?.number ?? 0 }
    package var readOnlyPaths: [String] { document["linux", "readonlyPaths"]?.texts ?? [] }
    package var hiddenPaths: [String] { document["linux", "maskedPaths"]?.texts ?? [] }
    package var mountPoints: [String] { document["mounts"]?.items.compactMap { $0["destination"]?.text } ?? [] }
    package var devices: [String] { document["linux", "devices"]?.items.compactMap { $0["path"]?.text } ?? [] }
    package var environment: [String] { document["process", "env"]?.texts ?? [] }
    package var user: Int { document["process", "user"]?["uid"]?.number ?? 0 }

    /// One bit for each that it may have; nil if migrator has not said.
    package var capabilities: UInt64? { annotation("capabilities").flatMap { UInt64($0) } }
    package func has(_ capability: Capability) -> Bool { (capabilities ?? 0) >> capability.rawValue & 1 == 1 }

    package var groups: [Int] {
        let user = document["process", "user"]
        return ([user?["gid"] ?? .word("0")] + (user?["additionalGids"]?.items ?? [])).compactMap(\.number)
    }

    package var realTimeLimit: Int {
        document["process", "rlimits"]?.items.first { $0["type"]?.text == "RLIMIT_RTPRIO" }?["hard"]?.number ?? 0
    }

    /// Of AppArmor.
    package var profile: String? {
        document["process", "apparmorProfile"]?.text.flatMap { $0 == "unconfined" || $0.isEmpty ? nil : $0 }
    }

    package var root: String {
        let path = document["root", "path"]?.text ?? ""
        return path.hasPrefix("/") ? path : "\(bundle)/\(path)"
    }

    /// Its root folder, and what Docker has mounted in it.
    package var sources: [Source] {
        let mounts = (document["mounts"]?.items ?? []).filter { $0["type"]?.text == "bind" }.map { mount in
            let options = mount["options"]?.texts ?? []
            return Source(
                path: mount["source"]?.text ?? "", isWritable: !options.contains("ro") && !options.contains("rro"))
        }
        return [Source(path: root, isWritable: document["root", "readonly"]?.isTrue != true)] + mounts
    }

    /// The numbers in its `uid_map` or `gid_map`; none without a user namespace.
    ///
    /// - Parameter kind: `uid` or `gid`.
    package func mapping(_ kind: String) -> [Int] {
        (document["linux", "\(kind)Mappings"]?.items ?? []).flatMap { range in
            ["containerID", "hostID", "size"].map { range[$0]?.number ?? 0 }
        }
    }

    /// The device's number for one of its users or groups.
    package func onDevice(_ kind: String, _ number: Int) -> Int {
        let mapping = mapping(kind)
        return mapping.isEmpty ? number : number - mapping[0] + mapping[1]
    }

    /// Its path below /sys/fs/cgroup, with control groups of version 2.
    package var controlGroup: String {
        let path = document["linux", "cgroupsPath"]?.text ?? ""
        let parts = path.parts(":")
        // systemd's form is slice:prefix:name.
        return parts.count == 3 ? "/\(parts[0])/\(parts[1])-\(parts[2]).scope" : path
    }

    /// Paths below /proc/sys/net with their values.
    package var networkSettings: [(path: String, value: String)] {
        (document["linux", "sysctl"]?.members ?? [:]).sorted { $0.key < $1.key }.compactMap { name, value in
            name.after("net.").map { ($0.parts(".").joined(separator: "/"), value.text ?? "") }
        }
    }

    package func namespace(_ type: String) -> JSONValue? {
        document["linux", "namespaces"]?.items.first { $0["type"]?.text == type }
    }
}

// MARK: - Changes

extension ContainerConfiguration {
    mutating func joinNetwork(at path: String) {
        document["linux", "namespaces"] = .list(
            (document["linux", "namespaces"]?.items ?? []).map {
                $0["type"]?.text == "network" ? .object(["type": .text("network"), "path": .text(path)]) : $0
            })
    }

    mutating func mountReadOnly(_ source: String, at destination: String) {
        let mount = JSONValue.object([
            "destination": .text(destination), "type": .text("bind"), "source": .text(source),
            "options": .list(["rbind", "rprivate", "ro"].map(JSONValue.text)),
        ])
        document["mounts"] = .list([mount] + (document["mounts"]?.items ?? []))
    }

    mutating func replaceSource(at destination: String, by source: String) {
        var mounts = document["mounts"]?.items ?? []
        for index in mounts.indices where mounts[index]["destination"]?.text == destination {
            mounts[index]["source"] = .text(source)
        }
        document["mounts"] = .list(mounts)
    }

    mutating func annotate(_ name: String, _ value: String) { document["annotations", name] = .text(value) }

    /// runc starts it as soon as the container has its namespaces.
    mutating func addHook(_ command: [String]) {
        let hook = JSONValue.object(["path": .text(command[0]), "args": .list(command.map(JSONValue.text))])
        document["hooks", "createRuntime"] = .list([hook] + (document["hooks", "createRuntime"]?.items ?? []))
    }

    /// The C library and Go use two new kinds of memory where they find them: MAP_DROPPABLE (Linux 6.11) and
    /// MADV_GUARD_INSTALL (6.13). Such an app could not move to an older kernel. So its filter of system calls answers
    /// as that kernel would, and the app does without.
    /// Nor does it get protection keys for its memory, which CRIU doesn't restore.
    mutating func refuseNewKindsOfMemory() {
        func condition(_ index: Int, _ operation: String, _ value: Int, _ second: Int? = nil) -> JSONValue {
            var all = JSONValue.object([
                "index": .word("\(index)"), "op": .text("SCMP_CMP_\(operation)"), "value": .word("\(value)"),
            ])
            all["valueTwo"] = second.map { .word("\($0)") }
            return .list([all])
        }
        let (droppable, guardInstall, invalid, allow) = (8, 102, "22", JSONValue.text("SCMP_ACT_ALLOW"))
        guard var filter = document["linux", "seccomp"] else { return }
        var rules = filter["syscalls"]?.items ?? []
        let calls: [(String, allowed: JSONValue?, refused: JSONValue?)] = [
            ("mmap", condition(3, "MASKED_EQ", droppable, 0), condition(3, "MASKED_EQ", droppable, droppable)),
            ("madvise", condition(2, "NE", guardInstall), condition(2, "EQ", guardInstall)),
            ("pkey_alloc", nil, nil),
        ]
        for (call, allowed, refused) in calls {
            // Only where the filter allows the call without conditions, as Docker's own does.
            let found = rules.firstIndex {
                $0["action"] == allow && $0["args"] == nil && $0["names"]?.texts.contains(call) == true
            }
            guard let found, let others = rules[found]["names"]?.items.filter({ $0.text != call }) else { continue }
            rules[found]["names"] = .list(others)
            let names = JSONValue.list([.text(call)])
            if let allowed { rules.append(.object(["names": names, "action": allow, "args": allowed])) }
            var refusal = JSONValue.object([
                "names": names, "action": .text("SCMP_ACT_ERRNO"), "errnoRet": .word(invalid),
            ])
            refusal["args"] = refused
            rules.append(refusal)
            if others.isEmpty { rules.remove(at: found) }
        }
        filter["syscalls"] = .list(rules)
        document["linux", "seccomp"] = filter
    }
}

/// What runc remembers of a container that runs.
package struct RuncState: Sendable {
    /// Earlier versions of Poise expect that they are hidden when an app arrives. A target that lacks one of them
    /// leaves its mount out.
    private static let hiddenInCheckpoints = ["/proc/kcore", "/proc/keys", "/proc/timer_list", "/sys/firmware"]

    package let firstProcess: Int32
    package let hasUserNamespace: Bool
    /// What Docker hides from the container on this device only, such as /proc/asound. CRIU can't restore a mount where
    /// nothing is.
    package let hiddenHere: [String]
    package let network: AppAddress?

    package init(_ bytes: [UInt8]) throws(RuntimeError) {
        let state = try JSONValue(bytes)
        guard let first = state["init_process_pid"]?.number.flatMap(Int32.init(exactly:)) else {
            throw RuntimeError("runc knows no process of the container")
        }
        func label(_ name: String) -> String? {
            state["config", "labels"]?.texts.lazy.compactMap { $0.after("org.poise.\(name)=") }.first
        }
        firstProcess = first
        hasUserNamespace = state["config", "namespaces"]?.items.contains { $0["type"]?.text == "NEWUSER" } == true
        hiddenHere = (state["config", "mask_paths"]?.texts ?? []).filter { !Self.hiddenInCheckpoints.contains($0) }
        network = AppAddress(label)
    }
}
