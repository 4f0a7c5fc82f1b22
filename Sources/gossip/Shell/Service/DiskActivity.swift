import Glibc
import Runtime
import Synchronization

/// Notices a stalled disk by the kernel's counters, without a request to the disk.
final class DiskActivity: Sendable {
    /// Fields of a block device's `stat`: completed reads, writes, discards and flushes, and the open requests.
    private static let completedFields = [0, 4, 11, 15]
    private static let openField = 8

    private let counters: Int32
    /// The completed requests, and since when requests have been open without a further one.
    private let waiting = Mutex<(completed: UInt64, since: Int64)?>(nil)

    /// Nil if the file is on no block device.
    init?(of path: String) {
        var file = stat()
        guard stat(path, &file) == 0 else { return nil }
        let (major, minor) = (file.st_dev >> 8 & 0xFFF, file.st_dev & 0xFF | file.st_dev >> 12 & 0xFFF00)
        // Btrfs gives its files a device number of its own.
        let source = MountTable(file: "/proc/self/mountinfo").entry(of: path)?.source.split(separator: "/") ?? []
        let name = source.first == "dev" ? source.dropFirst().first : nil
        let folders = ["/sys/dev/block/\(major):\(minor)"] + (name.map { ["/sys/class/block/\($0)"] } ?? [])
        guard let folder = folders.first(where: { access($0, F_OK) == 0 }) else { return nil }
        counters = open("\(folder)/stat", O_RDONLY | O_CLOEXEC)
    }

    deinit { close(counters) }

    /// Milliseconds for which the disk has had requests and completed none. Call it about once a second.
    func stall(now: Int64) -> Int64 {
        var bytes = [UInt8](repeating: 0, count: 512)
        let count = max(0, pread(counters, &bytes, bytes.count, 0))
        let fields = bytes.prefix(count).split { $0 < UInt8(ascii: "0") }.map { digits in
            digits.reduce(UInt64(0)) { $0 &* 10 &+ UInt64($1 - UInt8(ascii: "0")) }
        }
        let completed = Self.completedFields.filter(fields.indices.contains).reduce(0) { $0 &+ fields[$1] }
        let isWaiting = fields.indices.contains(Self.openField) && fields[Self.openField] > 0
        return waiting.withLock { waiting in
            if !isWaiting || waiting?.completed != completed { waiting = isWaiting ? (completed, now) : nil }
            return waiting.map { now - $0.since } ?? 0
        }
    }
}
