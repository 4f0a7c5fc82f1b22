import Contracts
import MigratorCore
import Runtime

/// The restore of apps that move together. Their processes wait at a gate until all are there, with their locks.
///
/// Before the gate opens, any failure refuses the move, and no live app has run here. After that nothing does: the apps
/// have served clients.
extension HandoffTarget {
    private struct Arrived: Sendable {
        var handoff: IncomingHandoff
        var container: AppContainer

        var app: String { handoff.id.app }
        var hasMemory: Bool { !handoff.isCold && handoff.digests.contains { $0.part == CheckpointSender.memory } }
        var isFollower: Bool { handoff.networkOwner != nil }
        var isInTime: Bool { MonotonicClock.nowMilliseconds() < handoff.confirmationDeadline }
    }

    private var runtime: ContainerRuntime { containers.runtime }

    func restore(together handoffs: [IncomingHandoff]) async throws -> OperationOutcome {
        let all = try await containers.list()
        let apps = handoffs.compactMap { handoff in
            all.first { $0.matches(handoff.id) }.map { Arrived(handoff: handoff, container: $0) }
        }
        guard let gate = apps.first?.container.id else { return .incomplete("the containers are gone") }
        var failures: [String: String] = [:]
        if !runtime.isGateOpen(gate) {
            if apps.contains(where: { $0.container.state != .created || runtime.hasGate($0.container.id) }) {
                return .refused("the restore was interrupted")
            }
            guard apps.allSatisfy(\.isInTime) else { return .refused(IncomingHandoff.lateRestore) }
            guard apps.count == handoffs.count else { return .incomplete("a container is gone") }
            if let gap = try await finishUploads(handoffs) { return .incomplete(gap) }
            do { failures = try await bringToGate(apps, gate) } catch {
                for app in apps { runtime.closeGate(app.container.id) }
                throw error
            }
            try runtime.openGate(gate)
        }
        var result = OperationResult()
        for app in apps {
            var own = OperationResult(parts: app.handoff.digests, received: measurement(of: app.handoff.id))
            if let owner = app.handoff.networkOwner, !runtime.hasReachedGate(app.container.id) {
                // If this fails, it is tried again when the chain has confirmed the move.
                if app.isInTime { try? await runtime.startAnew(app.container.id) }
                let reason = failures[app.app] ?? restartReason(of: app.handoff.id) ?? "it can't be restored there"
                own.memoryLoss = app.handoff.isCold ? nil : "it was started again in the network of \(owner): \(reason)"
            }
            result.byApp[app.app] = own
        }
        return .done(result)
    }

    /// - Returns: by app, why one that uses another's network can't be restored. It can be started anew instead.
    private func bringToGate(_ apps: [Arrived], _ gate: String) async throws -> [String: String] {
        let followers = apps.filter { $0.hasMemory && $0.isFollower }
        let owners = apps.filter { $0.hasMemory && !$0.isFollower }
        if let (app, failure) = try await restore(owners, at: gate).min(by: { $0.key < $1.key }) {
            throw OperationFailure(app: app, outcome: Self.outcome(of: failure))
        }
        // Docker starts a container only if the one runs whose network it uses.
        let failures = try await restore(followers, at: gate)
        for app in apps where !app.hasMemory && !app.isFollower {
            try await OperationFailure.naming(app.app) { try await docker.start(app.container.id) }
        }
        guard apps.allSatisfy(\.isInTime) else { throw Problem(409, "refused", IncomingHandoff.lateRestore) }
        return failures.mapValues { "the restore failed: \($0.reason)" }
    }

    /// - Returns: the failures by app.
    private func restore(_ apps: [Arrived], at gate: String) async throws -> [String: CheckpointFailure] {
        try await withThrowingTaskGroup(of: (String, CheckpointFailure?).self) { tasks in
            for app in apps {
                let incarnation = app.handoff.id.incarnation
                guard let files = try await containers.checkpoints.prepareRestore(app.container.id, incarnation) else {
                    throw Problem(409, "refused", "the checkpoint of \(app.app) is gone")
                }
                tasks.addTask { [runtime] in (app.app, try await runtime.restore(app.container.id, files, at: gate)) }
            }
            return try await tasks.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }
}
