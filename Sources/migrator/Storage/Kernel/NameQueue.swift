import CFileSystem
import Glibc
import Runtime

/// fanotify's events of a whole file system. So it doesn't matter through which link, mount or overlay a file changes.
///
/// One thread at a time may use it.
final class NameQueue: @unchecked Sendable {
    private static let nameEvents = UInt64(FAN_CREATE | FAN_DELETE | FAN_MOVED_FROM | FAN_MOVED_TO)
    private static let bufferSize = 64 << 10
    /// More bytes than an event has.
    private static let eventLimit = 1_024
    /// The most reads of one drain. Other programs must not prolong a pause without end.
    private static let readLimit = 32

    let group: OpenFile
    private var buffer = [UInt8](repeating: 0, count: bufferSize)

    init(_ system: FileSystem, at folder: OpenFile) throws {
        let reports = FAN_REPORT_FID | FAN_REPORT_DIR_FID | FAN_REPORT_NAME | FAN_REPORT_TARGET_FID
        group = try OpenFile(fs_fanotify_init(UInt32(reports | FAN_CLOEXEC | FAN_NONBLOCK), 0), "fanotify")
        if mark(folder) { return }
        guard errno == EXDEV else { throw FileError("use", "fanotify") }
        // Btrfs accepts the mark only in its top-level subvolume, and then reports all of them.
        for (id, path) in system.mountPoints {
            guard let other = try? OpenFile(open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC), path) else { continue }
            if (try? InodeHandle.of(other).mount) == id, mark(other) { return }
        }
        throw EventsUnavailable("the top-level subvolume of Btrfs is not mounted: mount it anywhere, with subvolid=5")
    }

    private func mark(_ folder: OpenFile) -> Bool {
        let mask = Self.nameEvents | UInt64(FAN_MODIFY | FAN_ATTRIB | FAN_ONDIR)
        let flags = UInt32(FAN_MARK_ADD | FAN_MARK_FILESYSTEM)
        return fs_fanotify_mark(group.descriptor, flags, mask, folder.descriptor, nil) == 0
    }

    /// Calls `found` with each changed inode, and for a folder's changed entry also with its name.
    ///
    /// - Returns: false if events were lost.
    func drain(_ found: (InodeHandle, [UInt8]?) -> Void) -> Bool {
        var isComplete = true
        for _ in 0..<Self.readLimit {
            let count = read(group.descriptor, &buffer, Self.bufferSize)
            guard count > 0 else { return isComplete && errno == EAGAIN }
            if !buffer[..<count].withUnsafeBytes({ Self.parse(events: $0, found) }) { isComplete = false }
            if count < Self.bufferSize - Self.eventLimit { return isComplete }
        }
        return false
    }

    private static func parse(events: UnsafeRawBufferPointer, _ found: (InodeHandle, [UInt8]?) -> Void) -> Bool {
        var rest = events
        while rest.count >= MemoryLayout<fanotify_event_metadata>.size {
            let event = rest.loadUnaligned(as: fanotify_event_metadata.self)
            let length = Int(event.event_len)
            // The event for an overflow has no records.
            guard event.vers == FANOTIFY_METADATA_VERSION, event.metadata_len < length, length <= rest.count else {
                return false
            }
            let records = UnsafeRawBufferPointer(rebasing: rest[Int(event.metadata_len)..<length])
            guard parse(records: records, mask: event.mask, found) else { return false }
            rest = UnsafeRawBufferPointer(rebasing: rest[length...])
        }
        return rest.isEmpty
    }

    private static func parse(
        records: UnsafeRawBufferPointer, mask: UInt64, _ found: (InodeHandle, [UInt8]?) -> Void
    ) -> Bool {
        let start = MemoryLayout<fanotify_event_info_header>.size + MemoryLayout<fsid_t>.size
        var lacksName = mask & nameEvents != 0
        var lacksInode = true
        var rest = records
        while rest.count > start {
            let header = rest.loadUnaligned(as: fanotify_event_info_header.self)
            let end = Int(header.len)
            guard start < end, end <= rest.count,
                let (file, length) = InodeHandle.parse(UnsafeRawBufferPointer(rebasing: rest[start..<end]))
            else { return false }
            let hasName = header.info_type == FAN_EVENT_INFO_TYPE_DFID_NAME
            if hasName, lacksName {
                found(file, Array(rest[(start + length)..<end].prefix { $0 != 0 }))
                lacksName = false
            } else if !hasName || mask & UInt64(FAN_ONDIR) != 0 {
                // A folder itself is reported as its entry ".".
                found(file, nil)
                lacksInode = false
            }
            rest = UnsafeRawBufferPointer(rebasing: rest[end...])
        }
        return rest.isEmpty && !lacksName && !lacksInode
    }
}
