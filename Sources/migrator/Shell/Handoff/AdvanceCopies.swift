import Contracts
import Glibc
import MigratorCore
import Runtime
import Synchronization

/// For each running move: which memory pages and files its target has received while the app was still running.
///
/// It is lost when migrator restarts. Then everything is sent again after the app has stopped.
final class AdvanceCopies: Sendable {
    struct Copy: Sendable {
        /// The last upload of each part. The target names it, so that changes never meet another state.
        var parts: [String: Digest] = [:]
        /// By part: tar's notes about the files that were sent.
        var snapshots: [String: [UInt8]] = [:]
        var pages: KnownPages?
        /// Whether it has paid to compress the whole memory.
        var shrinks = true
        /// Where the app's files are. While Docker handles the end of a container, it answers no question about it.
        var folders: [AppFolder] = []
        /// Why an app that uses the network of another one can't take its memory along.
        var restartReason: String?
        /// How far the wall clock was ahead of the monotonic clock. tar compares times of files, so the copy is of no use after the
        /// wall clock has been set.
        private let clockDifference = Self.currentClockDifference

        private static var currentClockDifference: Int64 {
            WallClock.nowMilliseconds() - MonotonicClock.nowMilliseconds()
        }

        var isUsable: Bool { abs(Self.currentClockDifference - clockDifference) < 500 }

        /// The kernel needs long to free the pages of a large app. The app doesn't have to wait for it.
        func freeLater() {
            Task { [pages] in
                try? await Task.sleep(for: .seconds(3))
                withExtendedLifetime(pages) {}
            }
        }
    }

    private let copies = Mutex<[AppIncarnation: Copy]>([:])

    subscript(id: AppIncarnation) -> Copy? {
        get { copies.withLock { $0[id] } }
        set { copies.withLock { $0[id] = newValue } }
    }

    /// Forgets moves that are over.
    func prune(keeping kept: Set<AppIncarnation>) {
        copies.withLock { copies in copies = copies.filter { kept.contains($0.key) } }
    }
}

/// A folder with files of an app.
struct AppFolder: Sendable {
    var part: String
    var path: String
    /// The volume, by Docker's name for it, or the path of the device. Nil for the writable layer.
    var data: DataName?
    /// If `path` names an open folder. Nobody can put a link in the place of that.
    var handle: OpenFile?
}

/// A temporary copy of GNU tar's snapshot file for incremental archives (`--listed-incremental`). tar changes it.
struct TarSnapshot: ~Copyable {
    let path: String

    /// - Parameter notes: of the last time; empty for none.
    init(_ notes: [UInt8], in folder: String = ContainerRuntime.folder) throws {
        path = "\(folder)/snapshot-\(Hex.encode(Entropy.bytes(8)))"
        try DurableFile(path: path).write(notes)
    }

    deinit { unlink(path) }

    /// The notes for the next time. The next archive will have all files that have changed since `start`.
    ///
    /// tar would begin with its own start. The notes have a line for the format, then seconds and a zero byte. One second is
    /// subtracted, because the kernel's timestamps lag a few milliseconds behind the clock.
    ///
    /// - Parameter start: seconds since 1970.
    func notes(since start: Int) throws -> [UInt8] {
        let notes = try DurableFile(path: path).read() ?? []
        guard let line = notes.firstIndex(of: 0x0A), let end = notes[line...].firstIndex(of: 0),
            let seconds = Int(String(decoding: notes[(line + 1)..<end], as: UTF8.self))
        else { throw TarError("its snapshot has an unknown format") }
        return notes[...line] + Array("\(min(seconds, start) - 1)".utf8) + notes[end...]
    }
}
