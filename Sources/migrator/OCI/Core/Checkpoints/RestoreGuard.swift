/// Decides whether restored processes may run.
///
/// A checkpoint comes from another device, which may lie. So this asks the kernel what the restored processes may do.
/// It refuses them if that is more than Docker gives the container, or if it can't find out.
package struct RestoreGuard<View: KernelView> {
    /// A thread that CRIU has restored.
    package struct RestoredThread {
        package var process: Int32
        package var folder: String
        package var status: Fields
    }

    private let container: ContainerConfiguration
    private let id: String
    private let view: View
    /// What Docker makes read-only and this device has.
    private let readOnly: [String]
    /// The identities of the device nodes that the app may use.
    private let devices: Set<String>

    /// The app stands still during the checks. So everything that Docker gives the container is found out before.
    package init(_ container: ContainerConfiguration, id: String, _ view: View) {
        (self.container, self.id, self.view) = (container, id, view)
        readOnly = container.readOnlyPaths.filter { view.status(of: $0) != nil }
        let usual = ["null", "zero", "full", "random", "urandom", "tty"].map { "/dev/\($0)" }
        devices = Set((usual + container.devices).compactMap { view.status(of: $0)?.identity })
    }

    /// CRIU traces all threads that it has restored. Other processes may end meanwhile.
    package func threads(tracedBy criu: Int32) -> [RestoredThread] {
        view.numbers(in: "/proc").flatMap { process -> [RestoredThread] in
            let (status, mark) = ((try? view.read("/proc/\(process)/status")) ?? "", "\nTracerPid:\t\(criu)\n")
            guard status.cut(at: mark) != nil || status.cut(at: "\nState:\tZ") != nil else { return [] }
            return view.numbers(in: "/proc/\(process)/task").compactMap { thread in
                let folder = "/proc/\(process)/task/\(thread)"
                let status = Fields((try? view.read("\(folder)/status")) ?? "")
                return status["TracerPid"] == "\(criu)"
                    ? RestoredThread(process: process, folder: folder, status: status) : nil
            }
        }
    }

    /// Whether CRIU has failed and killed what it had restored. When it starts, it also traces and kills a child of
    /// its own, to test the kernel.
    package func hasFailed(_ threads: [RestoredThread]) -> Bool {
        threads.contains { $0.status.hasEnded && $0.status.isInContainer }
    }

    /// - Returns: the container's first process.
    package func findFirst(of threads: [RestoredThread]) throws(RuntimeError) -> Int32 {
        guard let first = threads.first(where: { $0.status.innerNumber == 1 })?.process else {
            throw RuntimeError("its processes are not found")
        }
        // The kernel shows only those mounts that a process can reach.
        try require(
            try place("/proc/\(first)/root/") == place("/proc/\(first)/root/.."),
            "its first process doesn't see all mounts")
        return first
    }

    /// - Parameter files: by their identities, whether the app may change the container's files.
    /// - Returns: the container's mounts.
    package func check(_ threads: [RestoredThread], first: Int32, files: [String: Bool]) throws(RuntimeError) -> [Mount]
    {
        let processes = Set(threads.map(\.process)).sorted()
        for thread in threads { try checkRights(of: thread) }
        for process in processes { try checkNamespaces(of: process, first: first) }
        let mounts = try view.mounts(of: first)
        try require(!mounts.isEmpty, "its mounts are not found")
        try check(mounts, of: first, files: files.merging(devices.map { ($0, true) }) { own, _ in own })
        for process in processes { try checkOpenFiles(of: process, mounts: mounts) }
        return mounts
    }

    private func require(_ condition: Bool, _ reason: @autoclosure () -> String) throws(RuntimeError) {
        if !condition { throw RuntimeError(reason()) }
    }

    /// The mount and the identity of a folder.
    private func place(_ folder: String) throws(RuntimeError) -> [String?] {
        [try view.mount(ofFolder: folder), view.status(of: folder)?.identity]
    }

    private func checkRights(of thread: RestoredThread) throws(RuntimeError) {
        let (status, allowed) = (thread.status, container.capabilities ?? .max)
        let capabilities = status.all.filter { $0.name.hasPrefix("Cap") }
        try require(!capabilities.isEmpty, "its rights are not found")
        for (_, set) in capabilities {
            try require((UInt64(set, radix: 16) ?? .max) & ~allowed == 0, "a process has the capabilities \(set)")
        }
        try require(!container.forbidsNewRights || status["NoNewPrivs"] == "1", "a process could get new rights")
        try require(!container.hasSystemCallFilter || status["Seccomp"] == "2", "a process may use all system calls")
        if container.forbidsNewRights, container.user != 0 { try checkUser(status) }
        guard allowed >> ContainerConfiguration.Capability.priorities.rawValue & 1 == 0 else { return }
        let limits = try view.read("\(thread.folder)/limits").cut(at: "\nMax realtime priority")?.after.words
        guard let limit = limits?.dropFirst().first.flatMap({ Int($0) }) else {
            throw RuntimeError("its limits are not found")
        }
        try require(limit <= container.realTimeLimit, "a process could get a real-time priority")
        let policy = try view.figures(of: thread.folder).dropFirst(38).first
        try require(
            container.realTimeLimit > 0 || !["1", "2", "6"].contains(policy), "a process has a real-time priority")
    }

    /// If an app can't get new rights, its processes keep the user and the groups that Docker gives them, and have no
    /// capabilities.
    private func checkUser(_ status: Fields) throws(RuntimeError) {
        for set in ["CapPrm", "CapEff", "CapAmb"] {
            try require(UInt64(status[set] ?? "0", radix: 16) == 0, "a process has capabilities")
        }
        for (name, kind, own) in [
            ("Uid", "uid", [container.user]), ("Gid", "gid", container.groups), ("Groups", "gid", container.groups),
        ] {
            guard let numbers = status[name]?.words else { throw RuntimeError("its users are not found") }
            let allowed = own.map { "\(container.onDevice(kind, $0))" }
            try require(numbers.allSatisfy(allowed.contains), "a process has another user or group")
        }
    }

    private func checkNamespaces(of process: Int32, first: Int32) throws(RuntimeError) {
        for kind in ["mnt", "pid", "net", "ipc", "uts"] + (container.hasUserNamespace ? ["user"] : []) {
            guard let own = view.target(of: "/proc/\(process)/ns/\(kind)") else {
                throw RuntimeError("the namespace \(kind) of a process is not found")
            }
            try require(
                own != view.target(of: "/proc/1/ns/\(kind)"), "a process has the device's own namespace \(kind)")
        }
        for kind in container.hasUserNamespace ? ["uid", "gid"] : [] {
            let numbers = try view.read("/proc/\(process)/\(kind)_map").words
            try require(numbers == container.mapping(kind).map { "\($0)" }, "a process has other users")
        }
        try require(
            view.target(of: "/proc/\(process)/ns/mnt") == view.target(of: "/proc/\(first)/ns/mnt"),
            "a process has other mounts")
        let groups = try view.read("/proc/\(process)/cgroup").lines.filter {
            $0.hasPrefix("0::") || $0.cut(at: "devices") != nil
        }
        try require(groups.contains { $0.cut(at: id) != nil }, "a process is in another cgroup")
    }

    /// Of the file systems that the device has mounted, a container may see only its own files. And only a privileged
    /// one may change the device through the kernel's file systems.
    private func check(_ mounts: [Mount], of first: Int32, files: [String: Bool]) throws(RuntimeError) {
        let (root, controlGroups) = ("/proc/\(first)/root", ["cgroup", "cgroup2"])
        // Root of a user namespace can't change control groups, which belong to the device's root.
        let ofKernel = ["proc", "sysfs"] + (container.hasUserNamespace ? [] : controlGroups)
        let dangerous = ["debugfs", "tracefs", "securityfs", "pstore", "configfs", "bpf", "efivarfs"]
        // Only now: the kernel gives the number of a file system that is gone to a new one.
        let ofDevice = Set(try view.mounts(of: 1).map(\.device))
        var (seen, kernelPaths): (Set<String>, Set<String>) = ([], [])
        for mount in mounts {
            let (path, isWritable) = (mount.path, view.status(of: root + mount.path).flatMap { files[$0.identity] })
            let isOwnKind =
                ["proc", "sysfs", "tmpfs", "devpts", "mqueue"].contains(mount.type) && !ofDevice.contains(mount.device)
            if !isOwnKind, !controlGroups.contains(mount.type) {
                try require(isWritable != nil, "the app could use files of the device through \(path)")
                try require(
                    mount.isReadOnly || isWritable == true, "the app could change what it may only read: \(path)")
            }
            guard !readOnly.isEmpty else { continue }
            let canChange =
                ofKernel.contains(mount.type) && isWritable != true
                && (!kernelPaths.insert(path).inserted || !mount.isReadOnly && path != "/proc")
            try require(
                !canChange && !dangerous.contains(mount.type), "the app could change the device through \(path)")
            try require(seen.insert(path).inserted, "the mount at \(path) is covered by another")
        }
        guard !readOnly.isEmpty else { return }
        for path in readOnly {
            try require(
                mounts.contains { $0.path == path && $0.isReadOnly }, "the app could change the device through \(path)")
        }
        for path in container.hiddenPaths where view.status(of: root + path) != nil {
            try require(
                seen.contains(path) && !kernelPaths.contains(path), "the app could read what Docker hides: \(path)")
        }
        // Each mount must be on the one that its path leads to. Otherwise another one covers it.
        for mount in mounts where mount.path != "/" {
            var parent = mount.path.parentFolder
            while parent != "/", !seen.contains(parent) { parent = parent.parentFolder }
            try require(
                mounts.last { $0.id == mount.parent }?.path == parent,
                "the mount at \(mount.path) is covered by another")
        }
    }

    /// The processes may have files open only on the container's mounts. Pipes, sockets and shared memory are on none,
    /// and Docker opens /dev/null.
    private func checkOpenFiles(of process: Int32, mounts: [Mount]) throws(RuntimeError) {
        let points = Dictionary(mounts.map { ($0.id, $0.path) }) { first, _ in first }
        let hidden = container.hiddenPaths
        // Some paths are hidden only after the restore. CRIU may have opened what is beneath them by then.
        func requireVisible(_ path: String, on point: String) throws(RuntimeError) {
            try require(
                hidden.allSatisfy { !path.isWithin($0) || point.isWithin($0) },
                "the app could read what Docker hides: \(path)")
        }
        for number in view.numbers(in: "/proc/\(process)/fd") {
            guard let path = view.target(of: "/proc/\(process)/fd/\(number)") else {
                throw RuntimeError("an open file of a process can't be checked")
            }
            func detail(_ name: String) throws(RuntimeError) -> String? {
                Fields(try view.read("/proc/\(process)/fdinfo/\(number)"))[name]
            }
            if path.hasPrefix("socket:") {
                try require(try detail("scm_fds") ?? "0" == "0", "a file is on its way between processes")
            }
            guard path.hasPrefix("/"), !["/dev/null", "/dev/zero (deleted)"].contains(path), !path.hasPrefix("/memfd:"),
                !path.hasPrefix("/SYSV")
            else { continue }
            guard let point = points[try detail("mnt_id") ?? ""] else {
                throw RuntimeError("a process has a file of the device open: \(path)")
            }
            try requireVisible(path, on: point)
        }
        for name in ["cwd", "root"] {
            guard let point = points[try view.mount(ofFolder: "/proc/\(process)/\(name)/")] else {
                throw RuntimeError("the \(name) of a process is outside of its container")
            }
            try requireVisible(view.target(of: "/proc/\(process)/\(name)") ?? "", on: point)
        }
    }
}

/// What CRIU sees while it restores a container.
///
/// CRIU makes, removes and opens files where the checkpoint says, as the device's root. So it sees only programs and
/// the container's files, and can write only to the latter.
package enum Confinement {
    package struct Entry: Equatable, Sendable {
        package var source: String
        package var target: String
        package var isReadOnly: Bool
    }

    /// The number of a group that only CRIU has. CRIU can't read numbers above 2^31 in the options of a mount.
    package static let group: UInt32 = 2_000_000_000
    /// On most systems they are links into /usr.
    package static let programFolders = ["/bin", "/sbin", "/lib", "/lib64"]

    /// - Parameter real: resolves the links in a path; nil if it doesn't exist.
    package static func entries(
        for container: ContainerConfiguration, _ call: RuncCall, checkpoint: String, real: (String) -> String?
    ) -> [Entry] {
        let programs = (["/run/criu.kdat"] + programFolders).filter { real($0) == $0 }
        // A user namespace can't make writable what is read-only here, and its container has some of these mounts.
        let ofUsers = container.hasUserNamespace ? ["/sys/fs/cgroup", "/dev"] : []
        let sources = container.sources.filter { real($0.path) != nil }
        let writable = Set(sources.filter(\.isWritable).map(\.path))
        // In a user namespace, CRIU can't take a folder that has a mount in it. So a path is left out if an outer one
        // has enough rights.
        let outermost = Set(sources.map(\.path)).filter { inner in
            !sources.contains { outer in
                inner != outer.path && inner.isWithin(outer.path)
                    && (writable.contains(outer.path) || !writable.contains(inner))
                    && real(inner)?.isWithin(real(outer.path) ?? "") == true
            }
        }
        let paths =
            (["/usr", "/sys", "/dev", call.requests, checkpoint] + programs).map { ($0, true) }
            + (ofUsers + ["/proc", real("\(call.stateFolder)/criu-root") ?? ""]).map { ($0, false) }
            + outermost.sorted().map { ($0, !writable.contains($0)) }
        return paths.map { Entry(source: $0, target: $0, isReadOnly: $1) } + [
            Entry(source: call.path(.scratch), target: "/tmp", isReadOnly: false)
        ]
    }
}
