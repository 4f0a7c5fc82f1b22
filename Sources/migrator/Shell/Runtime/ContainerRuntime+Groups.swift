import Contracts
import MigratorCore
import OCICore
import Runtime

/// Checkpoints and restores of containers that move together.
extension ContainerRuntime {
    /// A container, and the folder for its checkpoint.
    struct Member: Sendable {
        var container: String
        var files: String
        var pages: Pages
    }

    /// As ``checkpointAndHold(_:_:pages:beforeFreezing:)``. No checkpoint begins before all containers are frozen.
    ///
    /// - Returns: the first failure. Later ones may only follow from it.
    func checkpointAndHold(_ members: [Member], beforeFreezing: @escaping @Sendable () async -> Void) async throws -> (
        container: String, failure: CheckpointFailure
    )? {
        func stopWaiting() { for member in members { withdraw(.partners, member.container) } }
        defer { stopWaiting() }
        for member in members where members.count > 1 {
            withdraw(.stopped, member.container)
            try request(.partners, member.container, members.map(\.container).joined(separator: "\n"))
        }
        return try await withThrowingTaskGroup(of: (String, CheckpointFailure)?.self) { tasks in
            for member in members {
                tasks.addTask {
                    try await checkpointAndHold(
                        member.container, member.files, pages: member.pages, beforeFreezing: beforeFreezing
                    ).map { (member.container, $0) }
                }
            }
            var first: Result<(String, CheckpointFailure)?, any Error>?
            while let result = await tasks.nextResult() {
                if case .success(nil) = result { continue }
                stopWaiting()
                first = first ?? result
            }
            return try first?.get()
        }
    }

    /// Whether the container uses the network of another one, and can be saved all the same.
    func canSaveFollower(_ container: String) -> Bool { has(.follows, container) }

    /// As ``restore(_:_:closingConnections:)``, but the processes don't run before ``openGate(_:)``. Docker takes them for running.
    ///
    /// - Parameter gate: the group's first container.
    func restore(_ container: String, _ files: String, at gate: String) async throws -> CheckpointFailure? {
        try request(.gate, container, path(.open, gate))
        let failure = try await restore(container, files)
        if failure != nil { withdraw(.gate, container) }
        return failure
    }

    /// Whether a restore of the container together with others has begun.
    func hasGate(_ container: String) -> Bool { has(.gate, container) || hasReachedGate(container) }
    func hasReachedGate(_ container: String) -> Bool { has(.ready, container) }

    /// One file lets all go, so that a crash can't part them.
    func openGate(_ gate: String) throws { try request(.open, gate, "") }
    func isGateOpen(_ gate: String) -> Bool { has(.open, gate) }

    /// Ends the processes of a container that wait for others, or that will.
    func closeGate(_ container: String) { if has(.gate, container) { try? request(.gate, container, "closed") } }
}
