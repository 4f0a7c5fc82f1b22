import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Synchronization

/// What another device has of an app's memory.
struct SentMemory: Sendable {
    /// Of the last upload. The next one names it, so that changes never meet another state.
    var digest: Digest?
    /// A standby is compared with the pages themselves, and the target of a move with their hashes.
    var pages: KnownPages?
    var round: MemoryRound?
    /// Whether it has paid to compress the whole memory.
    var shrinks = true
    /// The app is slowed down as long as this copy is needed.
    var slowdown: SlowedContainer?
}

/// Withdraws the request to slow a container down when it is released, however the move ends.
final class SlowedContainer: Sendable {
    private let request: String

    init(_ container: String, _ runtime: ContainerRuntime) { request = runtime.path(.slowdown, container) }

    deinit { unlink(request) }
}

/// For each running move: what its target has received while the app was still running.
///
/// It is lost when migrator restarts. Then the memory is sent again, and the files are compared.
final class AdvanceCopies: Sendable {
    struct Copy: Sendable {
        var memory = SentMemory()
        var senders: [any FolderSender] = []
        /// Why an app that uses the network of another one can't take its memory along.
        var restartReason: String?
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
    /// If it is their volume. They are brought up to date before it is read.
    var links: SingleFileLinks?

    /// Gives data that several apps of a group use to only the first of them.
    static func distribute(_ byApp: [[AppFolder]]) -> [[AppFolder]] {
        var left = Set(DataName.outermost(byApp.joined().compactMap(\.data)))
        return byApp.map { folders in folders.filter { $0.data.map { left.remove($0) != nil } ?? true } }
    }
}
