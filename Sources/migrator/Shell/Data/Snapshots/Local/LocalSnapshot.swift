import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import Runtime

/// Data at one moment, on its own disk: for restic, `poise backup` or a rollback. One task at a time may use it.
///
/// Each piece has a ``TreeMirror``. Without room for one, a reader gets the app's own files, and none may change.
final class LocalSnapshot: SnapshotDestination, @unchecked Sendable {
    /// The code of the `Problem` after which another attempt may succeed.
    static let spoilt = "changed"
    /// Longer than a tick of the clock that files get their timestamps from.
    private static let timestampTick = Duration.milliseconds(20)
    private static let checkInterval = Duration.milliseconds(200)

    struct Part: Sendable {
        let piece: SnapshotContent.Piece
        /// Where the app's own files are.
        let source: String
        let stamp: String?
        fileprivate(set) var mirror: TreeMirror?
        /// Of the app's own files in the pause, if there is no mirror.
        fileprivate var fingerprint = 0

        init(_ piece: SnapshotContent.Piece, at source: String) {
            self.piece = piece
            self.source = source
            stamp = DataFolders.stamp(at: source)
        }

        /// Where the snapshot is read.
        var files: String { mirror?.files ?? source }
        var leaf: String { String(files.split(separator: "/").last ?? "") }
        var isLive: Bool { mirror == nil && !piece.isEmptied }
        var excluded: Set<TreePath> { Set(piece.excluded.compactMap(TreePath.init(below:))) }
    }

    private(set) var parts: [Part]
    /// The end of the capture, while the apps are still paused.
    var inPause: (@Sendable (LocalSnapshot) async throws -> Void)?
    /// Gets the bytes of the piece that is being copied while the apps run.
    var progress: (@Sendable (_ done: Int64, _ total: Int64) -> Void)?
    private let purpose: SnapshotRequest.Purpose
    private let store: MirrorStore
    private var isOpen = false
    /// Whether no mirror is in the middle of a round.
    private var isIntact = true

    init(of parts: [Part], for purpose: SnapshotRequest.Purpose, in store: MirrorStore) {
        self.parts = parts
        self.purpose = purpose
        self.store = store
    }

    func precopy() async throws -> Int64 {
        for index in parts.indices where !isOpen && !parts[index].piece.isEmptied {
            try await orReadLive(index) { parts[index].mirror = try await store.open(parts[index], for: purpose) }
        }
        isOpen = true
        return try await round(isLive: true)
    }

    func prepare() async throws {
        if !isOpen { _ = try await precopy() }
        // The kernel reports each new link, and the pause must not have to look at them all.
        if parts.contains(where: { $0.mirror?.hasLinked == true }) { _ = try await round(isLive: true) }
    }

    func capture() async throws {
        for part in parts {
            guard DataFolders.stamp(at: part.source) == part.stamp, await !store.data.isStale(part.piece.name) else {
                throw Problem(409, "moved", "\(part.piece.name) has moved or was replaced meanwhile")
            }
        }
        _ = try await round(isLive: false)
        try reject(parts.map { $0.mirror?.changedInPause ?? ChangedFiles() })
        for (index, part) in parts.enumerated() where part.isLive {
            parts[index].fingerprint = try await Self.fingerprint(of: part, isPaused: true)
            try await Task.sleep(for: Self.timestampTick)
        }
        try await inPause?(self)
    }

    func commit() async throws {
        for mirror in parts.compactMap(\.mirror) { try await runBlocking { try mirror.settle() } }
    }

    /// The owner calls it in any case, when it has read or kept the files.
    func release() async {
        for index in parts.indices {
            if let mirror = parts[index].mirror.take() { await store.release(mirror, isIntact: isIntact) }
        }
    }

    /// Releases the snapshot after `body`, however that ends.
    func releasing<T>(_ body: () async throws -> T) async throws -> T {
        let result: Result<T, any Error>
        do { result = .success(try await body()) } catch { result = .failure(error) }
        await release()
        return try result.get()
    }

    private func round(isLive: Bool) async throws -> Int64 {
        var bytes: Int64 = 0
        isIntact = false
        for (index, part) in parts.enumerated() {
            guard let mirror = part.mirror else { continue }
            try await orReadLive(index) {
                try await runBlocking { try mirror.begin(isLive: isLive) }
                while let count = try await runBlocking({ try mirror.step() }) {
                    try Task.checkCancellation()
                    bytes += count
                    guard isLive, count > 0, let progress, let (done, total) = try? mirror.progress() else { continue }
                    progress(done, total)
                }
            }
        }
        isIntact = true
        return bytes
    }

    /// Whether the disk is full, or can't hold a mirror: exFAT has neither links nor owners.
    static func hasNoPlace(_ error: any Error) -> Bool {
        if let problem = error as? Problem { return ["disk-full", "invalid-changes"].contains(problem.code) }
        return (error as? FileError).map { $0.isDiskFull || [EROFS, EPERM].contains($0.code) } == true
    }

    private func orReadLive(_ index: Int, _ body: () async throws -> Void) async throws {
        do { try await body() } catch let error where purpose != .update && Self.hasNoPlace(error) {
            let name = parts[index].piece.name
            Logger(label: "snapshots").warning("\(name) is read while its apps run: \(error)")
            await store.recordNoRoom(for: name, removing: parts[index].mirror.take())
        }
    }

    private static func fingerprint(of part: Part, isPaused: Bool) async throws -> Int {
        try await runBlocking {
            try TreeSummary(of: part.source, excluded: part.excluded, cleansPages: isPaused).fingerprint
        }
    }
}

// MARK: - Reading

extension LocalSnapshot {
    /// Whether the app's own files must be read, though they have spoilt the last attempt.
    var needsLongPause: Bool { parts.contains { $0.isLive && store.hasFailed($0.piece.name) } }

    /// Has `body` read the files, and checks that all it has read is from the pause.
    ///
    /// - Throws: `Problem` ``spoilt`` if not. The next snapshot copies the files that have changed.
    func read<T: Sendable>(_ body: @escaping @Sendable () async throws -> T) async throws -> T {
        let mirrors = parts.compactMap(\.mirror)
        let result: T
        do {
            // An open file keeps its room, so the reader must end when a mirror gives way.
            result = try await withPeriodicCall(every: Self.checkInterval, body) {
                if mirrors.contains(where: \.isClosed) { throw CancellationError() }
            }
        } catch {
            try Task.checkCancellation()
            // A reader also fails because a file has shrunk or vanished.
            let isOfFiles = error is TarError || error is CancellationError || (error as? Problem)?.code == "incomplete"
            if isOfFiles { try await verify() }
            throw error
        }
        try await verify()
        for part in parts { store.recordSuccess(of: part.piece.name) }
        return result
    }

    private func verify() async throws {
        var changes: [ChangedFiles] = []
        for part in parts {
            if part.mirror?.isClosed == true {
                await store.recordNoRoom(for: part.piece.name, removing: nil)
                throw Problem(507, Self.spoilt, "the disk of \(part.piece.name) ran full while it was saved")
            }
            if part.isLive, try await Self.fingerprint(of: part, isPaused: false) != part.fingerprint {
                changes.append(ChangedFiles(touched: [.root]))
            } else {
                changes.append(try await runBlocking { try part.mirror?.changedFiles() } ?? ChangedFiles())
            }
        }
        try reject(changes)
    }

    /// - Parameter changes: for each part.
    private func reject(_ changes: [ChangedFiles]) throws {
        let spoilt = zip(parts, changes).filter { $1.first != nil }
        for (part, changed) in spoilt { store.recordFailure(of: part.piece.name, changed) }
        guard let (part, changed) = spoilt.first, let path = changed.first else { return }
        let text =
            part.isLive
            ? "\(part.piece.name) has changed while it was saved: make room on its disk for a snapshot of its files"
            : "\(path) in \(part.piece.name) has changed while it was saved: the next attempt copies it first"
        throw Problem(409, Self.spoilt, text)
    }
}

/// Runs `work`, and meanwhile `call` at intervals. If that throws, the work is cancelled.
func withPeriodicCall<T: Sendable>(
    every interval: Duration, _ work: @escaping @Sendable () async throws -> T, call: () async throws -> Void
) async throws -> T {
    try await withThrowingTaskGroup(of: T?.self) { group in
        defer { group.cancelAll() }
        group.addTask { try await work() }
        while true {
            group.addTask {
                try await Task.sleep(for: interval)
                return nil
            }
            if let result = try await group.next(), let result { return result }
            try await call()
        }
    }
}
