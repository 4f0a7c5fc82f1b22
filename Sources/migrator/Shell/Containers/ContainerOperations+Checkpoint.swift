import Contracts
import MigratorCore
import Runtime

/// The operations of a move's source on its container.
extension ContainerOperations {
    /// - Parameter known: the memory pages that the target has.
    func checkpoint(_ handoff: OutgoingHandoff, known: KnownPages?) async throws -> OperationOutcome {
        let (id, incarnation) = (handoff.containerID, handoff.order.incarnation)
        // An earlier process of migrator may have requested it.
        try await runtime.waitUntilIdle(id)
        guard let container = try await docker.container(id) else { return .lost("its container is gone") }
        if handoff.isCold {
            try await docker.stop(id)
            return .done()
        }
        // Docker doesn't know of the pause if one of its programs was restarted meanwhile.
        if runtime.isHeld(id) { try await docker.pause(id) }
        if checkpoints.findComplete(id, incarnation) != nil { return .done() }
        guard container.State.Running else { return .lost("the app ended and left no complete checkpoint") }
        if container.State.Paused || runtime.isHeld(id) {
            // An interrupted try has left it so. The app may not run without a lease, so the machine decides.
            return .refused("the app is paused")
        }
        if let reason = container.runtimeRefusal { return .refused(reason) }
        let files = try checkpoints.make(id, incarnation, bytes: try await docker.memory(of: id))
        guard let failure = try await checkpoint(id, files, known) else { return .done() }
        guard try await docker.container(id)?.State.Running == true else {
            return .lost("the app ended while its checkpoint was made: \(failure.reason)")
        }
        _ = try await unpause(id)
        try checkpoints.remove(id, incarnation)
        let reason = "it can't be checkpointed: \(failure.reason)"
        let start = handoff.statistics.checkpointStartedAt ?? 0
        let hasTime = MonotonicClock.nowMilliseconds() - start < RetryTime.checkpoints
        if hasTime, failure.isTemporary || failure.cause == .unknown { return .retryLater(reason) }
        return failure.isLasting ? .unmovable(failure.reason) : .refused(reason)
    }

    private func checkpoint(_ id: String, _ files: String, _ known: KnownPages?) async throws -> CheckpointFailure? {
        // It is cancelled when this function returns.
        async let _ = known?.compare(whileWriting: files)
        return try await runtime.checkpointAndHold(id, files)
    }

    func resume(_ handoff: OutgoingHandoff, fromCheckpoint: Bool) async throws -> OperationOutcome {
        let (id, incarnation) = (handoff.containerID, handoff.order.incarnation)
        try await runtime.waitUntilIdle(id)
        let files = checkpoints.findComplete(id, incarnation)
        // The runtime of an earlier version has ended the app. Docker learns that only after a moment.
        if files != nil, !runtime.isHeld(id) { try? await docker.waitUntilStopped(id) }
        guard let container = try await docker.container(id) else { return .refused("its container is gone") }
        if !container.State.Running { try await data.checkFolders(of: handoff.app) }
        if container.State.Running {
            _ = try await unpause(id)
        } else if !fromCheckpoint {
            try await runtime.startAnew(id)
        } else if let files {
            if let failure = try await runtime.restore(id, files) {
                return .refused("it can't be restored: \(failure.reason)")
            }
        } else {
            return .lost("its device or Docker was restarted during a move")
        }
        try checkpoints.remove(id, incarnation)
        return .done()
    }
}
