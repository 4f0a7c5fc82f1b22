import Glibc
import OCICore

/// A file that the app has deleted and still has open, while a name outside its container remains, as in a snapshot.
///
/// CRIU relies on that name, which no other device has. So the runtime saves the file as CRIU saves one without any
/// name: as a ghost file. The fields are those of CRIU's `fdinfo`, `regfile`, `remap-file-path` and `ghost-file.proto`.
struct UnreachableFile {
    private enum FileEntry {
        static let id = 2
        static let regular = 3
    }

    private enum RegularEntry {
        static let flags = 2
        static let name = 6
    }

    private enum RemapEntry {
        static let original = 1
        static let id = 2
        static let type = 3
        static let linkedType: UInt32 = 0
        static let ghostType: UInt64 = 1
    }

    private enum GhostEntry {
        static let magic = UInt32(0x5456_4319).nativeBytes + UInt32(0x5258_3605).nativeBytes
        static let user = 1
        static let group = 2
        static let mode = 3
        static let accessTime = 7
        static let modificationTime = 8
    }

    /// CRIU counts its own ghost files from 1.
    private static let firstID: UInt64 = 1 << 30
    /// Bytes, as CRIU's option `ghost-limit`.
    private static let sizeLimit = 256 << 20

    let status: FileStatus
    private let handle: Descriptor
    /// As the container sees them.
    private let user, group: UInt64

    init(at link: String, _ status: FileStatus, of process: Int32) throws {
        self.status = status
        handle = try Descriptor(path: link, Linux.onlyPath)
        user = try Self.translate(UInt64(status.user), by: "/proc/\(process)/uid_map")
        group = try Self.translate(UInt64(status.group), by: "/proc/\(process)/gid_map")
    }

    /// Each line of a map has a range's first ID inside, its first ID outside, and its length.
    private static func translate(_ id: UInt64, by map: String) throws -> UInt64 {
        for line in try files.read(map).lines {
            let range = line.words.compactMap { UInt64($0) }
            guard range.count == 3, id >= range[1], id - range[1] < range[2] else { continue }
            return id - range[1] + range[0]
        }
        return 0
    }

    /// Only for reading: writes to a ghost file would no longer reach the other name.
    ///
    /// - Parameters:
    ///   - all: by the name that each had.
    ///   - open: the messages of `files.img`.
    static func save(
        _ all: [String: UnreachableFile], open: [ProtobufMessage], remaps: inout [ProtobufMessage], into folder: String
    ) throws {
        var ids: [String: UInt64] = [:]
        for (index, remap) in remaps.enumerated() where remap.number(RemapEntry.type) == RemapEntry.linkedType {
            let entry = open.first { $0.number(FileEntry.id) == remap.number(RemapEntry.original) }
            guard let regular = entry?.bytes(FileEntry.regular).flatMap(ProtobufMessage.init),
                let flags = regular.number(RegularEntry.flags), flags & UInt32(O_ACCMODE) == UInt32(O_RDONLY),
                let name = regular.bytes(RegularEntry.name), let file = all[String(rawBytes: name)]
            else { continue }
            let id = ids[file.status.identity] ?? firstID + UInt64(ids.count)
            if ids.updateValue(id, forKey: file.status.identity) == nil {
                try file.write(to: "\(folder)/ghost-file-\(String(id, radix: 16)).img")
            }
            remaps[index].set([RemapEntry.id], .number(id))
            remaps[index].set([RemapEntry.type], .number(RemapEntry.ghostType))
        }
    }

    private func write(to path: String) throws {
        let source = try Descriptor(path: handle.path)
        var found = stat()
        try checked(fstat(source.number, &found), "a deleted file")
        guard found.st_size <= Self.sizeLimit else { throw RuntimeError("a ghost file is too large") }
        let seconds = UInt64(clamping: found.st_mtim.tv_sec)
        let microseconds = UInt64(found.st_mtim.tv_nsec / 1_000)
        let time = ProtobufMessage(fields: [1: .number(seconds), 2: .number(microseconds)]).encoded[...]
        let entry = ProtobufMessage(fields: [
            GhostEntry.user: .number(user), GhostEntry.group: .number(group),
            GhostEntry.mode: .number(UInt64(found.st_mode)), GhostEntry.accessTime: .bytes(time),
            GhostEntry.modificationTime: .bytes(time),
        ])
        try CheckpointImage(magic: GhostEntry.magic, messages: [entry]).write(to: path)
        let image = try Descriptor(path: path, O_WRONLY | O_APPEND)
        while true {
            guard let bytes = source.read(limit: 1 << 20) else { throw RuntimeError(failed: "a deleted file") }
            if bytes.isEmpty { return }
            try image.write(bytes)
        }
    }
}
