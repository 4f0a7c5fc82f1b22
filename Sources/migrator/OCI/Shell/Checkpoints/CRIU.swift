import CSystemCalls
import Glibc
import OCICore

/// runc needs some hundredths of a second until it starts CRIU. So it is started while the app still runs, and finds
/// the runtime under the name `criu`. That waits, and then becomes the real one.
final class WaitingCRIU {
    /// In place of a folder.
    fileprivate static let no = "no"

    let runc: Child
    private let conversation: Conversation

    private init(_ call: RuncCall, _ arguments: [String], role: String, output: String?) throws {
        conversation = try Conversation(call.path(.criuWaits), call.path(.criuStarts))
        Environment["requests"] = call.requests
        runc = try Child(["runc"] + arguments, first: "\(Installation.folder)/\(role)", output: output)
    }

    convenience init(saving call: RuncCall, into folder: String, ends: Bool) throws {
        // A container that Poise 0.2 has started has options with which CRIU would lock the network itself.
        let options = call.lines(of: .criuOptions).map { $0.hasPrefix("network-lock") ? Creation.ownLock : $0 }
        try StepRunner(call).perform(Creation.write(options, call))
        Environment["folder"] = folder
        try self.init(
            call, call.checkpointArguments(into: folder, ends: ends), role: "save", output: call.path(.runcLog))
    }

    /// - Parameter checkpoint: any of this app. runc reads only the names of its input and output.
    convenience init(restoring call: RuncCall, like checkpoint: String, keepsConnections: Bool) throws {
        let folder = call.path(.runcFolder)
        files.makeFolder(folder, mode: 0o700)
        try files.replace("\(folder)/descriptors.json", by: try files.bytes("\(checkpoint)/descriptors.json"))
        Environment["config"] = call.configurationFile
        Environment["call"] = (call.commonOptions + ["restore", "--bundle", call.bundle, call.container]).joined(
            separator: "\n")
        try self.init(
            call, call.restoreArguments(from: folder, keepsConnections: keepsConnections), role: "restore", output: nil)
    }

    @discardableResult
    func waitUntilReady(seconds: Double) -> Bool { conversation.waitForQuestion(seconds: seconds, of: runc) }
    func start(in folder: String) { conversation.answer(folder) }

    /// If it has started already, this waits for its end: the app must not go on before that.
    func cancel() {
        conversation.answer(Self.no)
        runc.wait()
    }
}

/// What the runtime does in CRIU's place.
enum CRIUDouble {
    private static let (dump, restore): (UInt8, UInt8) = (1, 2)

    static func run(_ arguments: [String]) throws -> Int32 {
        // The first folder is this program's own.
        Environment["PATH"] = Environment["PATH"]?.cut(at: ":")?.after
        // The request on runc's socket begins with its kind. Before, runc only asks for CRIU's version.
        var request: [UInt8] = [0, 0]
        recv(arguments.last.flatMap { Int32($0) } ?? -1, &request, request.count, Int32(MSG_PEEK))
        if request == [8, dump] {
            _ = try waitForFolder()
        } else if request == [8, restore] {
            try prepareRestore(RuncCall(Environment["call"]?.lines ?? []))
        }
        return Child.become(["criu"] + arguments)
    }

    private static func waitForFolder() throws -> String {
        let pipes = [RequestFile.criuWaits, .criuStarts].map { "\(Environment["requests"] ?? "")/\($0.rawValue)" }
        guard let folder = Conversation.ask(pipes[0], pipes[1], seconds: 300), folder.hasPrefix("/") else { _exit(1) }
        return folder
    }

    /// A checkpoint comes from another device, which may lie: see ``Confinement``.
    private static func prepareRestore(_ call: RuncCall) throws {
        let container = try ContainerConfiguration(try files.bytes(call.configurationFile), bundle: call.bundle)
        // The guard finds the restored processes by it. It is also that of CRIU, which takes this program's place.
        try files.write("\(getpid())\n", to: call.path(.criu))
        // An app sees its own control group as the root of all. CRIU doesn't restore that (up to 4.2), but what it
        // restores is in its own namespace. The root of a new one is the group of the process that makes it, and runc
        // has put this one into the container's.
        if container.hasControlGroupNamespace {
            try confining("unshare", systemCall(SYS_unshare, Linux.newControlGroups))
        }
        let target = CheckpointEdits.Target(
            auxiliaryVector: try files.bytes("/proc/self/auxv"), profile: container.profile)
        let folder = try waitForFolder()
        // Earlier, files that arrive may still take the place of others. Later, CRIU may have put a link there.
        let identities = container.sources.compactMap { source in
            files.status(of: source.path).map { "\($0.identity) \(source.isWritable)\n" }
        }
        try files.write(identities.joined(), to: call.path(.identities))
        for name in files.names(in: folder) where name.hasPrefix("core-") || name.hasPrefix("mm-") {
            try CheckpointImage.change("\(folder)/\(name)") { CheckpointEdits.adapt(&$0, of: name, to: target) }
        }
        for name in files.names(in: folder) where name.hasPrefix("mountpoints-") {
            try CheckpointImage.changeAll("\(folder)/\(name)") {
                CheckpointEdits.adapt(mounts: &$0, to: container, exists: files.exists)
            }
        }
        try CheckpointImage.change("\(folder)/files.img", CheckpointEdits.keepTimer)
        for file in files.names(in: folder).filter({ $0.hasPrefix("tcp-stream-") }).map({ "\(folder)/\($0)" }) {
            guard let stream = CheckpointEdits.clampingWindow(ofStream: try files.bytes(file)) else { continue }
            try files.replace(file, by: stream, mode: 0o644)
        }
        try CheckpointImage.change("\(folder)/inventory.img", magicSize: 4, CheckpointEdits.skipNetworkLock)
        if !container.has(.tracing) { try forbidTracing() }
        try confine(to: Confinement.entries(for: container, call, checkpoint: folder, real: files.realPath))
    }

    @discardableResult
    private static func confining(_ what: String, _ result: Int) throws -> Int {
        try checked(result, "CRIU can't be confined: \(what)")
    }

    /// So it can't leave through the folders of other processes in /proc. CRIU gets the capabilities that are in the
    /// bounding set or can be inherited. Without this one, the kernel lets it use only processes that have the same
    /// user and the same group.
    private static func forbidTracing() throws {
        let (group, dropFromBoundingSet, version) = (Int(Confinement.group), 24, UInt32(0x2008_0522))
        try confining("setresgid", systemCall(SYS_setresgid, group, group, group))
        try confining(
            "prctl", systemCall(SYS_prctl, dropFromBoundingSet, Int(ContainerConfiguration.Capability.tracing.rawValue))
        )
        let own = (UInt64(Fields(try files.read("/proc/self/status"))["CapPrm"] ?? "", radix: 16) ?? 0).nativeBytes
        let sets: [UInt8] = [own[..<4], own[4...]].flatMap { (half: ArraySlice<UInt8>) in (half + half).padded(to: 12) }
        try confining("capset", systemCall(SYS_capset, version.nativeBytes.padded(to: 8), sets))
    }

    private static func confine(to entries: [Confinement.Entry]) throws {
        let (clone, recursive, ofHandle, fromHandle, readOnly) = (
            0x80001, 0x8000, 0x1000, 4, [UInt8]([1]).padded(to: 32)
        )
        try confining("unshare", systemCall(SYS_unshare, Linux.newMounts))
        try confining("mount", systemCall(SYS_mount, "none", "/", "", Linux.slaveMount | Linux.recursive, ""))
        let copies = try entries.map { entry in
            let handle = try confining(
                "open_tree \(entry.source)", systemCall(SYS_open_tree, AT_FDCWD, entry.source, clone | recursive))
            if entry.isReadOnly {
                try confining(
                    "mount_setattr", systemCall(SYS_mount_setattr, handle, "", ofHandle | recursive, readOnly, 32))
            }
            return (handle: handle, target: entry.target, isFolder: files.status(of: entry.source)?.isFolder == true)
        }
        let root = "/tmp"
        try confining("mount", systemCall(SYS_mount, "tmpfs", root, "tmpfs", 0, "mode=755"))
        for (handle, target, isFolder) in copies {
            files.makeFolder(isFolder ? root + target : (root + target).parentFolder, mode: 0o755)
            if !files.exists(root + target) { try files.write("", to: root + target) }
            try confining(
                "move_mount \(target)", systemCall(SYS_move_mount, handle, "", AT_FDCWD, root + target, fromHandle))
        }
        for folder in Confinement.programFolders {
            if let target = files.target(of: folder) { symlink(target.forC, (root + folder).forC) }
        }
        try confining("mount_setattr", systemCall(SYS_mount_setattr, AT_FDCWD, root, 0, readOnly, 32))
        try confining("chdir", systemCall(SYS_chdir, root))
        try confining("pivot_root", systemCall(SYS_pivot_root, ".", "."))
        try confining("umount", systemCall(SYS_umount2, ".", Linux.detach))
    }

    /// CRIU starts the runtime at several points of a restore. Before the processes run, it asks the ``Acceptance``.
    static func reach(_ action: String) {
        guard action == "pre-resume", let first = Environment["CRTOOLS_INIT_PID"].flatMap({ pid_t($0) }) else { return }
        let pipes = [RequestFile.check, .verdict].map { "\(Environment["requests"] ?? "")/\($0.rawValue)" }
        // CRIU lets the processes run, whatever this program returns.
        if Conversation.ask(pipes[0], pipes[1], seconds: 240) != Acceptance.accepted { kill(first, SIGKILL) }
    }
}
