import OCICore

/// Finds out what CRIU would do with a checkpoint that another device has sent.
///
/// The files are those that CRIU writes. Each has one or two magic numbers, and then messages in the encoding of
/// Protocol Buffers with their lengths.
public enum CheckpointImages {
    /// Whether a process would get namespaces of its own, and not those of the device.
    ///
    /// - Parameters:
    ///   - process: a file `ids-….img`.
    ///   - inventory: the file `inventory.img`, which has the namespaces of the device that made the checkpoint.
    public static func isIsolated(_ process: [UInt8], inventory: [UInt8]) -> Bool {
        guard let inventory = messages(inventory[min(4, inventory.count)...]), inventory.count == 1,
            let device = inventory[0].bytes(3).flatMap(ProtobufMessage.init),
            let processes = messages(process[min(8, process.count)...]),
            processes.count == 1
        else { return false }
        // Process IDs, network, IPC, host name and mounts.
        return (5...9).allSatisfy { kind in
            guard let own = processes[0].number(kind), let others = device.number(kind) else { return false }
            return own != others
        }
    }

    /// File systems that show nothing of the device: proc, sysfs, tmpfs, devpts, mqueue and control groups.
    private static let harmlessFileSystems: Set<UInt32> = [1, 2, 5, 6, 14, controlGroups]
    /// Version 2. Its mount shows a part of the device's control groups, so its root is a longer path.
    private static let controlGroups: UInt32 = 23

    /// Whether all file systems are harmless or come from this device's own container.
    ///
    /// - Parameter mounts: a file `mountpoints-….img`.
    public static func hasOnlyOwnMounts(_ mounts: [UInt8]) -> Bool {
        guard let mounts = messages(mounts[min(8, mounts.count)...]) else { return false }
        let slash = UInt8(ascii: "/")
        // runc gives CRIU the source of each mount whose key is a path. With other keys CRIU makes mounts itself.
        let given = mounts.filter { $0.bytes(18)?.first == slash }
        let givenDevices = Set(given.map { $0.number(3) })
        let roots = mounts.count { $0.bytes(7)?.elementsEqual([slash]) == true }
        return roots == 1
            && mounts.allSatisfy { mount in
                guard let type = mount.number(1), let root = mount.bytes(6), let path = mount.bytes(7), !leadsOut(root),
                    !leadsOut(path)
                else { return false }
                if path.elementsEqual([slash]) || mount.bytes(18)?.first == slash { return true }
                // CRIU would follow a link in the middle of the path.
                let isShort = !root.dropFirst().contains(slash)
                let isControlGroup = type == Self.controlGroups && !givenDevices.contains(mount.number(3))
                return harmlessFileSystems.contains(type) && (isShort || isControlGroup)
            }
    }

    /// Whether the processes watch only files that they can reach. With fanotify, CRIU would let them watch, read and
    /// change all files of the device. And it finds a file without a path on the whole disk.
    ///
    /// - Parameter files: the file `files.img`, which has the kind of each open file.
    public static func watchesOnlyOwnFiles(_ files: [UInt8]) -> Bool {
        let (inotify, fanotify): (UInt32, UInt32) = (8, 12)
        return messages(files[min(8, files.count)...])?.allSatisfy { file in
            guard let kind = file.number(1), kind != fanotify else { return false }
            guard kind == inotify else { return true }
            return file.bytes(13).flatMap(ProtobufMessage.init)?.messages(5)?.allSatisfy { watch in
                watch.bytes(7).flatMap(ProtobufMessage.init)?.bytes(4)?.first == UInt8(ascii: "/")
            } ?? false
        } ?? false
    }

    /// Whether the kernel would end a process before CRIU if there is too little memory. Without CRIU, the processes
    /// would run unchecked.
    ///
    /// - Parameter core: a file `core-….img`.
    public static func canBeEnded(_ core: [UInt8]) -> Bool {
        guard let messages = messages(core[min(8, core.count)...]), messages.count == 1,
            let processes = messages[0].messages(3), processes.count <= 1
        else { return false }
        // Negative numbers have 64 bits.
        return processes.allSatisfy { !$0.has(14) || $0.number(14) != nil }
    }

    /// Whether a path has the part `..`.
    private static func leadsOut(_ path: ArraySlice<UInt8>) -> Bool {
        path.split(separator: UInt8(ascii: "/")).contains { $0.elementsEqual("..".utf8) }
    }

    static func messages(_ bytes: ArraySlice<UInt8>) -> [ProtobufMessage]? {
        CheckpointImage(Array(bytes), magicSize: 0)?.messages
    }
}
