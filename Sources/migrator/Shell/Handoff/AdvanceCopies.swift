import Contracts
import MigratorCore
import MigratorStorage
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
        var snapshots: [String: TarNotes] = [:]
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
