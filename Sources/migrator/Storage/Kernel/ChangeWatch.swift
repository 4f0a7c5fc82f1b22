import CLinux
import Glibc
import Logging
import Runtime
import Synchronization

/// What the kernel has reported. It may name any file of the file system. A part is nil if it is incomplete.
public struct FileEvents: Sendable {
    /// By a folder's inode, the names that were made, removed, or renamed from or to.
    public var names: [UInt64: Set<[UInt8]>]?
    /// The files, links and folders whose content or attributes may have changed.
    public var inodes: Set<UInt64>?
    /// By the inode of a followed file, all bytes that may differ, sorted. They can reach beyond its end.
    public var ranges: [UInt64: [Range<Int64>]]?

    func mayConcern(_ inode: UInt64) -> Bool {
        guard let inodes, let ranges else { return true }
        return inodes.contains(inode) || ranges[inode] != nil
    }

    /// These and the later ones.
    func followed(by later: FileEvents) -> FileEvents {
        FileEvents(
            names: names.flatMap { later.names?.merging($0) { $0.union($1) } },
            inodes: inodes.flatMap { later.inodes?.union($0) },
            ranges: ranges.flatMap { later.ranges?.merging($0, uniquingKeysWith: +) })
    }
}

/// Tells what has changed in a folder (docs/internals/changed-blocks.md).
///
/// A page is reported only when it turns from clean to dirty, and a system call may be reported while it is still at
/// work. So call ``take()``, then `waitForWriters()` and `writeBack()` on each file, and only then read it.
public final class ChangeWatch: Sendable {
    /// What is known about one file system.
    private struct Record {
        weak var observer: FileSystemObserver?
        var isProven = false
        /// Monotonic milliseconds.
        var nextAttempt: Int64 = 0
    }

    /// Milliseconds after a failed self-test. Perhaps the disk was only full.
    private static let retryDelay: Int64 = 600_000
    private static let records = Mutex<[String: Record]>([:])
    /// By file system, the first path that has changed without an event.
    private static let missedChanges = Mutex<[String: String]>([:])
    private static let loggedReasons = Mutex<Set<String>>([])
    private static let log = Logger(label: "changes")

    /// Keeps the file system mounted, so that no other one gets its device number.
    private let folder: OpenFile
    private let observer: FileSystemObserver
    private let subscription: Int

    /// Blocks. The first watch of a file system runs the self-test.
    ///
    /// - Returns: nil unless the events are proven for this file system.
    public init?(_ folder: OpenFile) {
        do {
            let handle = try InodeHandle.of(folder)
            let system = try FileSystem(of: folder, mount: handle.mount)
            guard Self.missedChanges.withLock({ $0[system.key] == nil }) else { return nil }
            let joined = try Self.records.withLock {
                try Self.join(system, at: folder, handle.file.subvolume, &$0[system.key, default: Record()])
            }
            guard let joined else { return nil }
            self.folder = folder
            observer = joined.observer
            subscription = joined.subscription
        } catch {
            Self.logOnce("changed files are read whole, because the kernel doesn't tell what has changed: \(error)")
            return nil
        }
    }

    deinit { observer.unsubscribe(subscription) }

    private static func join(
        _ system: FileSystem, at folder: OpenFile, _ subvolume: UInt64?, _ record: inout Record
    ) throws -> (observer: FileSystemObserver, subscription: Int)? {
        if let observer = record.observer, let subscription = observer.subscribe(to: subvolume) {
            return (observer, subscription)
        }
        guard MonotonicClock.nowMilliseconds() >= record.nextAttempt else { return nil }
        record.nextAttempt = MonotonicClock.nowMilliseconds() + retryDelay
        let observer = try FileSystemObserver(system, at: folder)
        guard let subscription = observer.subscribe(to: subvolume) else { return nil }
        do {
            if !record.isProven { try EventSelfTest.run(observer, subscription, near: folder) }
        } catch {
            observer.stop()
            throw error
        }
        record = Record(observer: observer, isProven: true)
        return (observer, subscription)
    }

    static func logOnce(_ reason: String) {
        if loggedReasons.withLock({ $0.insert(reason).inserted }) { log.notice("\(reason)") }
    }

    /// Has the ranges of this file reported from now on.
    public func follow(_ inode: UInt64) { observer.follow(inode, for: subscription) }

    public func forget(_ inode: UInt64) { observer.forget(inode, for: subscription) }

    /// All that has happened before this call and since the last.
    public func take() -> FileEvents { observer.take(for: subscription) }

    /// A file has changed without an event. All events of its file system count as lost until migrator restarts.
    public func reportMissedChange(_ path: String) {
        let key = observer.system.key
        Self.missedChanges.withLock { $0[key] = $0[key] ?? path }
        Self.log.error("the kernel has not reported a change of \(path): changed files are read whole from now on")
        observer.stop()
    }

    /// The path of a file that has changed without an event.
    public static var missedChange: String? { missedChanges.withLock { $0.values.min() } }
}

/// Why a file system's events can't be used.
struct EventsUnavailable: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

extension OpenFile {
    /// Waits for the system calls that are changing the file. They hold the inode's lock, and Linux takes that lock
    /// before it finds that no extended attribute can have this name.
    ///
    /// - Returns: whether it has worked.
    func waitForWriters() -> Bool {
        fremovexattr(descriptor, "poise") != 0 && (errno == ENOTSUP || errno == EPERM)
    }
}
