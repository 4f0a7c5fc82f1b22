import Contracts
import MigratorCore
import Runtime
import Synchronization

/// Sends volumes and folders as tar archives in `DataFrame`s, for `poise backup`.
///
/// An archive can't be taken back. So a spoilt snapshot ends with a failure, and the command asks again.
final class TarExport: Sendable {
    /// Signs of life let the receiver tell long work from a device that is lost.
    private static let lifeSignInterval = Duration.seconds(5)

    /// The name of each part in the archives.
    private let folders: [String]
    private let write: @Sendable ([UInt8]) async throws -> Void
    /// Archives and signs of life come from two tasks, so each frame waits for the one before.
    private let lastWrite = Mutex<Task<Void, any Error>?>(nil)
    private let isSent = Atomic(false)

    init(folders: [String], write: @escaping @Sendable ([UInt8]) async throws -> Void) {
        self.folders = folders
        self.write = write
    }

    /// Sends data that no app uses. It is an error if a file changes.
    func send(unused parts: [LocalSnapshot.Part]) async throws {
        try await answer { [self] in
            try await sendArchives(of: parts, isVerified: false)
            return 0
        }
    }

    /// Sends some files of data, without what is in the folders among them. It is an error if one changes.
    ///
    /// - Parameter list: a file with their paths as seen from the folder above the data, each ending with a zero byte.
    func send(filesIn list: String, of part: LocalSnapshot.Part) async throws {
        try await answer { [self] in
            try await sendArchives(of: [part], isVerified: false, list: list)
            return 0
        }
    }

    /// Sends data as it all was at one moment.
    func send(_ parts: [LocalSnapshot.Part], _ engine: SnapshotEngine, _ mirrors: MirrorStore) async throws {
        let snapshot = LocalSnapshot(of: parts, for: .export, in: mirrors)
        snapshot.inPause = { [self] in if $0.needsLongPause { try await sendOnce($0) } }
        try await answer { [self] in
            try await snapshot.releasing {
                let pause = try await engine.take(SnapshotRequest(.export, data: parts.map(\.piece.name)), to: snapshot)
                try await sendOnce(snapshot)
                return pause
            }
        }
    }

    /// - Parameter work: returns the milliseconds for which apps were paused.
    private func answer(_ work: @escaping @Sendable () async throws -> Int64) async throws {
        do {
            let pause = try await withPeriodicCall(every: Self.lifeSignInterval, work) {
                try await send(DataFrame(.archive))
            }
            try await send(DataFrame(.end, Array("\(pause)".utf8)))
        } catch { try await send(DataFrame(.failure, Array("\(error)".utf8))) }
    }

    private func sendOnce(_ snapshot: LocalSnapshot) async throws {
        guard !isSent.exchange(true, ordering: .relaxed) else { return }
        try await snapshot.read { [self, parts = snapshot.parts] in try await sendArchives(of: parts, isVerified: true)
        }
    }

    /// - Parameter isVerified: whether the caller looks for changes. tar takes the removal of a hard link for one.
    private func sendArchives(of parts: [LocalSnapshot.Part], isVerified: Bool, list: String? = nil) async throws {
        for (part, folder) in zip(parts, folders) {
            let arguments = [
                "--create", "--format=posix", "--sparse", "--blocking-factor=1", "--no-unquote", "--file=-",
                "--transform=flags=rh;s,^[^/]*,\(folder),", "--directory", DataFolders.parent(part.files),
            ]
            let files = list.map { ["--no-recursion", "--null", "--files-from=\($0)"] } ?? ["--add-file=\(part.leaf)"]
            let tar = try TarProcess(arguments + TarProcess.common + files, .output, isLive: isVerified)
            try await withTaskCancellationHandler {
                while let chunk = try await tar.read() { try await send(DataFrame(.archive, chunk)) }
            } onCancel: {
                tar.kill()
            }
            try await send(DataFrame(.archiveEnd))
        }
    }

    private func send(_ frame: DataFrame) async throws {
        let task = lastWrite.withLock { last in
            let task = Task { [write, earlier = last] in
                try await earlier?.value
                try await write(frame.bytes)
            }
            last = task
            return task
        }
        try await task.value
    }
}
