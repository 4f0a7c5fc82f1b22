import Contracts
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// Tells whether anything has written to an app's data since its new version has started. A client may have heard of
/// any such write, so it must not be taken back.
///
/// The times are only in memory: after a power cut the clock may have gone back. Without one, all counts as written.
final class UpdateWrites: Sendable {
    private struct Mark {
        /// Milliseconds since 1970.
        var time = WallClock.nowMilliseconds()
        var hasStarted = false
    }

    /// A folder with data, and the paths in it that no snapshot has.
    struct Folder: Sendable {
        let place: String
        let excluded: [String]
    }

    private let marks = Mutex<[String: Mark]>([:])

    /// The earlier version has stopped, and its data is kept.
    func noteSnapshot(of app: String) { marks.withLock { $0[app] = Mark() } }

    /// The new version is about to run for the first time. What changed before are the files that Poise has shipped.
    func noteStart(of app: String) {
        marks.withLock { if $0[app]?.hasStarted == false { $0[app] = Mark(hasStarted: true) } }
    }

    /// It reads the ctime of each file, which no program can set.
    func hasWrites(of app: String, in folders: [Folder]) async throws -> Bool {
        guard let time = marks.withLock({ $0[app]?.time }) else { return !folders.isEmpty }
        return try await runBlocking {
            try folders.contains { folder in
                guard DataFolders.kind(at: folder.place) != nil else { return true }
                let excluded = folder.excluded.compactMap(TreePath.init(below:)).map(\.names)
                var isWritten = false
                try FileTree(folder.place).list(isLive: true) { path, status in
                    guard status.changedAt / 1_000_000 > time else { return }
                    isWritten = isWritten || !excluded.contains { path.names.starts(with: $0) }
                }
                return isWritten
            }
        }
    }
}
