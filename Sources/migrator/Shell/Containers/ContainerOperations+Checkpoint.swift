import Contracts
import MigratorCore
import Runtime

/// The operations of a move's source on its container.
extension ContainerOperations {
    /// Stops a cold app, or saves live ones. Either all of these are saved, or all run on.
    ///
    /// - Parameters:
    ///   - earlier: why the last moves of these apps have ended, the newest first.
    ///   - known: the memory pages that the target has.
    ///   - beforeFreezing: lets their packets wait.
    func checkpoint(
        _ group: [OutgoingHandoff], after earlier: [String], known: (AppIncarnation) -> MemoryRound?,
        beforeFreezing: @escaping @Sendable () async -> Void
    ) async throws -> OperationOutcome {
        var left: [OutgoingHandoff] = []
        for handoff in group where try await needsCheckpoint(handoff) { left.append(handoff) }
        guard !left.isEmpty else { return .done() }
        // The saved ones would not fit the files of those that have run on.
        guard left.count == group.count else { return .refused("its checkpoint was interrupted") }
        var members: [ContainerRuntime.Member] = []
        var bytes: Int64 = 0
        for handoff in group {
            let id = handoff.containerID
            // Those before it need their room, too.
            bytes += try await docker.sharedMemory(of: id)
            let files = try checkpoints.make(id, handoff.order.incarnation, bytes: bytes)
            let pages = ContainerRuntime.Pages.streamed(since: known(handoff.id)?.folder)
            members.append(ContainerRuntime.Member(container: id, files: files, pages: pages))
        }
        guard let (id, found) = try await runtime.checkpointAndHold(members, beforeFreezing: beforeFreezing),
            let failed = group.first(where: { $0.containerID == id })
        else { return .done() }
        let failure = failed.group == nil ? found : found.inGroup(after: earlier)
        guard try await docker.container(id)?.State.Running == true else {
            let reason = "the app ended while its checkpoint was made: \(failure.reason)"
            throw OperationFailure(app: failed.app, outcome: .lost(reason))
        }
        for handoff in group { _ = try await unpause(handoff.containerID) }
        for handoff in group { try checkpoints.remove(handoff.containerID, handoff.order.incarnation) }
        let reason = "it can't be checkpointed: \(failure.reason)"
        let start = failed.statistics.checkpointStartedAt ?? 0
        let hasTime = MonotonicClock.nowMilliseconds() - start < RetryTime.checkpoints
        if hasTime, failure.isTemporary || failure.cause == .unknown { return .retryLater(reason) }
        throw OperationFailure(
            app: failed.app, outcome: failure.isLasting ? .unmovable(failure.reason) : .refused(reason))
    }

    /// - Returns: false if the app is saved already. A cold one is stopped instead.
    /// - Throws: ``OperationFailure`` if it can't be saved.
    private func needsCheckpoint(_ handoff: OutgoingHandoff) async throws -> Bool {
        func failure(_ outcome: OperationOutcome) -> OperationFailure {
            OperationFailure(app: handoff.app, outcome: outcome)
        }
        let id = handoff.containerID
        // An earlier process of migrator may have requested it.
        try await runtime.waitUntilIdle(id)
        guard let container = try await docker.container(id) else { throw failure(.lost("its container is gone")) }
        if handoff.isCold {
            try await docker.stop(id)
            return false
        }
        // Docker doesn't know of the pause if one of its programs was restarted meanwhile.
        if runtime.isHeld(id) { try await docker.pause(id) }
        if checkpoints.findComplete(id, handoff.order.incarnation) != nil { return false }
        guard container.State.Running else { throw failure(.lost("the app ended and left no complete checkpoint")) }
        // An interrupted try has left it so. The app may not run without a lease, so the machine decides.
        if container.State.Paused || runtime.isHeld(id) { throw failure(.refused("the app is paused")) }
        if let reason = container.runtimeRefusal { throw failure(.refused(reason)) }
        return true
    }

    func resume(_ handoff: OutgoingHandoff, fromCheckpoint: Bool) async throws -> OperationOutcome {
        let (id, incarnation) = (handoff.containerID, handoff.order.incarnation)
        try await runtime.waitUntilIdle(id)
        let files = checkpoints.findComplete(id, incarnation)
        guard let container = try await docker.container(id) else { return .refused("its container is gone") }
        if !container.State.Running {
            try await data.checkFolders(of: handoff.app)
            try await siteNetwork.awaitRestrictions(of: handoff.app)
        }
        if container.State.Running {
            _ = try await unpause(id)
        } else if !fromCheckpoint {
            try await runtime.startAnew(id)
            try await restartFollowers(
                of: AppContainer(id: id, app: handoff.app, incarnation: handoff.incarnation, state: .running))
        } else if let files, handoff.group == nil, !CheckpointFiles.isStreamed(files) {
            // An upgrade has interrupted a move of Poise 0.2, whose checkpoints ended the app.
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
