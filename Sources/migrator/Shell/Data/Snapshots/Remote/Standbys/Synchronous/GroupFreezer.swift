import Glibc
import MigratorStorage
import OCICore
import Runtime

/// Freezes the containers of some apps for a moment, through their cgroups. A pause by Docker would take a hundred
/// times as long. See `FreezerList` for how the two keep out of each other's way.
///
/// One thread at a time may use it, and all functions block.
final class GroupFreezer {
    /// Has a file for each freeze that is under way, with its cgroups. After a crash of migrator these are thawed.
    private static let recordFolder = "\(ContainerRuntime.folder)/frozen"
    /// Milliseconds. A process can't be frozen while it waits for its disk.
    private static let timeout: Int64 = 2_000

    private let record: String
    private let lists: [(app: String, file: OpenFile)]

    init(_ apps: [String]) throws {
        try Folder.make(FreezerList.folder)
        try Folder.make(Self.recordFolder)
        record = "\(Self.recordFolder)/\(apps.first ?? "")"
        lists = try apps.map { app in
            let path = "\(FreezerList.folder)/\(app)"
            return (app, try OpenFile(open(path, O_RDONLY | O_CREAT | O_CLOEXEC, 0o600), path))
        }
    }

    /// The content of each app's `FreezerList`. It changes whenever a container starts.
    func containers() throws -> [String: [UInt8]] {
        Dictionary(uniqueKeysWithValues: try lists.map { ($0.app, try $0.file.shortContent()) })
    }

    /// Keeps the runtime from starting, pausing or saving a container of the apps.
    ///
    /// - Parameter expected: the result of ``containers()``.
    /// - Returns: nil if the containers have changed, or the runtime is at work on one.
    func whileLocked<T>(_ expected: [String: [UInt8]], _ body: () throws -> T) throws -> T? {
        defer { for list in lists { flock(list.file.descriptor, LOCK_UN) } }
        // It never waits with a lock, because the checkpoints of a group wait for each other.
        guard lists.allSatisfy({ flock($0.file.descriptor, LOCK_EX | LOCK_NB) == 0 }), try containers() == expected
        else { return nil }
        return try body()
    }

    /// Call it within ``whileLocked(_:_:)``.
    ///
    /// - Returns: nil if a container can't be frozen now.
    func whileFrozen<T>(_ containers: [String: [UInt8]], _ body: () throws -> T) throws -> T? {
        let entries = containers.values.flatMap { FreezerList(String(decoding: $0, as: UTF8.self)).entries }
        let running = try entries.compactMap { try Freezer($0.cgroup) }.filter { !$0.isPaused }
        let file = try OpenFile(open(record, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600), record)
        try file.write(Array(running.map(\.cgroup).joined(separator: "\n").utf8), at: 0)
        defer {
            for freezer in running { freezer.thaw() }
            unlink(record)
        }
        let end = MonotonicClock.nowMilliseconds() + Self.timeout
        while !running.map({ $0.freeze() }).allSatisfy(\.self) {
            guard MonotonicClock.nowMilliseconds() < end else { return nil }
            usleep(100)
        }
        return try body()
    }

    /// Thaws what an earlier process of migrator has frozen.
    static func thawLeftovers() {
        for name in Folder.names(recordFolder) {
            let path = "\(recordFolder)/\(name)"
            let cgroups = String(decoding: (try? DurableFile(path: path).read()) ?? [], as: UTF8.self)
            for cgroup in cgroups.split(separator: "\n") { try? Freezer(String(cgroup))?.thaw() }
            unlink(path)
        }
    }
}

/// The freezer of one cgroup, in version 1 or 2.
private struct Freezer {
    /// Where migrator sees the device's files.
    private static let host = "/host/root"

    let cgroup: String
    private let control: OpenFile
    /// Nil in version 1, which tells the state in the same file.
    private let events: OpenFile?

    /// - Returns: nil if its container has ended.
    init?(_ cgroup: String) throws {
        func file(_ name: String, _ flags: Int32) throws -> OpenFile? {
            let path = "\(Self.host)\(cgroup)/\(name)"
            let descriptor = open(path, flags | O_CLOEXEC)
            return descriptor < 0 && errno == ENOENT ? nil : try OpenFile(descriptor, path)
        }
        self.cgroup = cgroup
        events = try file("cgroup.events", O_RDONLY)
        guard let control = try file(events == nil ? "freezer.state" : "cgroup.freeze", O_RDWR) else {
            // Without the device's cgroups, every container would seem to have ended.
            if Folder.names("\(Self.host)/sys/fs/cgroup").isEmpty { throw FileError("find", cgroup, code: ENOENT) }
            return nil
        }
        self.control = control
    }

    /// Whether Docker has frozen it.
    var isPaused: Bool { text(of: control).map { $0.hasPrefix(events == nil ? "FROZEN" : "1") } ?? true }

    /// In version 1 a process can miss the request, so each call repeats it.
    ///
    /// - Returns: whether no process of it runs any more.
    func freeze() -> Bool {
        try? control.write(Array((events == nil ? "FROZEN" : "1").utf8), at: 0)
        return text(of: events ?? control).map { $0.hasPrefix("FROZEN") || $0.contains("frozen 1") } ?? true
    }

    func thaw() { try? control.write(Array((events == nil ? "THAWED" : "0").utf8), at: 0) }

    /// Nil if the cgroup has been removed.
    private func text(of file: OpenFile) -> String? {
        (try? file.shortContent()).map { String(decoding: $0, as: UTF8.self) }
    }
}

extension OpenFile {
    fileprivate func shortContent() throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: 4_096) { buffer, count in
            count = try read(into: UnsafeMutableRawBufferPointer(buffer), at: 0)
        }
    }
}
