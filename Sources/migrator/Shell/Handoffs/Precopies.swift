import Contracts
import Glibc
import MigratorCore
import Synchronization

/// Withdraws the request to slow a container down when it is released, however the move ends.
final class SlowedContainer: Sendable {
    private let request: String

    init(_ container: String, _ runtime: ContainerRuntime) { request = runtime.path(.slowdown, container) }

    deinit { unlink(request) }
}

/// The pre-copy of each running move: what its target has received while the app was still running.
///
/// This record is lost when migrator restarts. Then the memory is sent again, and the files are compared.
final class Precopies: Sendable {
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
