import Contracts
import Glibc
import PlannerCore
import Synchronization

/// The checks of `GET /health`. While planner waits for others it warns. It fails only if it has stopped.
struct PlannerHealth: Sendable {
    /// Milliseconds without a block before it warns. A failed leader costs some seconds.
    private static let blockTimeout: Int64 = 8_000
    /// It warns when fewer bytes are free on the disk.
    private static let leastFreeBytes = 64 << 20

    let service: PlannerService

    func checks() async -> [String: HealthCheck] {
        var checks = [
            "gossip": service.messages.check, "consensus": service.leadership.check, "storage": storage,
        ]
        guard let core = service.running else {
            checks["start"] = HealthCheck(.warn, service.startupState)
            return checks
        }
        guard !service.isHeld else {
            checks["membership"] = HealthCheck(.warn, PlannerService.heldReason)
            return checks
        }
        if let rebuild = await core.read({ $0.rebuildStatus }) {
            checks["chain"] = HealthCheck(.warn, rebuild)
            return checks
        }
        let seen = await core.read { machine in
            (
                founding: machine.foundingStatus, agreement: machine.agreementStatus, state: machine.state,
                stopped: machine.stopped, joining: machine.joiningStatus, competing: machine.competingRecoveryWarning
            )
        }
        let isInvited = seen.joining != nil && seen.state == nil
        checks["genesis"] = isInvited ? HealthCheck(.warn, seen.joining) : genesis(seen.founding)
        if let state = seen.state {
            if seen.stopped == nil { checks["quorum"] = quorum(seen.agreement, state) }
            checks["membership"] = membership(state, joining: seen.joining)
            checks["format"] = format(state)
        }
        if let competing = seen.competing { checks["recovery"] = HealthCheck(.warn, competing) }
        if let stopped = seen.stopped {
            checks["chain"] = HealthCheck(.fail, "planner has stopped for good and doesn't vote any more: \(stopped)")
        }
        return checks
    }

    private var storage: HealthCheck {
        var status = statvfs()
        guard statvfs(service.store.path, &status) == 0 else {
            return HealthCheck(
                .warn, "the free space on the disk of \(service.store.path) is unknown: does the file still exist?")
        }
        let free = Int(status.f_bavail) * Int(status.f_frsize)
        guard free >= Self.leastFreeBytes else {
            return HealthCheck(
                .warn,
                "only \(free >> 20) MiB are free on the disk of \(service.store.path): delete files there, or planner stops"
            )
        }
        return HealthCheck(.pass)
    }

    private func genesis(_ founding: FoundingStatus) -> HealthCheck {
        guard let reason = founding.pendingReason else {
            return HealthCheck(.pass, founding.genesis.map { "founded: \($0.short)" })
        }
        return HealthCheck(.warn, "the cluster is not founded yet: \(reason)")
    }

    private func quorum(_ agreement: AgreementStatus?, _ state: SiteState) -> HealthCheck {
        let elapsed = agreement?.overdueMilliseconds ?? service.millisecondsSinceCommit
        guard elapsed > max(Self.blockTimeout, 5 * state.parameters.blockInterval) else { return HealthCheck(.pass) }
        return HealthCheck(
            .warn,
            "there was no new block for \(elapsed / 1_000) s. \(agreement?.pendingReason ?? "Agreement has not begun"). Until then apps stay "
                + "where they are, and none is placed or moved. If nodes are lost for good, see `poise recover --help`"
        )
    }

    private func format(_ state: SiteState) -> HealthCheck {
        let late = state.members(holdingBack: SiteFormat.newest)
        guard !late.isEmpty, late.count < state.members.count else { return HealthCheck(.pass) }
        return HealthCheck(
            .warn,
            "some new features wait for \(late.joined(separator: ", ")): install the new version of Poise there, or dismiss the device if it is lost"
        )
    }

    private func membership(_ state: SiteState, joining: String?) -> HealthCheck {
        let settings = service.settings
        guard let member = state.members.first(where: { $0.id == service.here }) else {
            let isPastInvitation = state.height > settings.invitation?.invitation.height ?? 0
            if isPastInvitation, state.members.contains(where: { $0.name == settings.name }) {
                return HealthCheck(
                    .warn,
                    "the cluster knows \(settings.name) by another key, so this device runs no apps. If its key is lost, run on a "
                        + "device with the operator's key: sudo poise invite \(settings.name) --replace")
            }
            if let joining { return HealthCheck(.warn, joining) }
            return HealthCheck(
                .warn,
                "this node is not a member of the cluster, so it doesn't vote or run apps: it has left, was removed, or has a new key. "
                    + "To add it again, \(PlannerMachine.rejoinInstructions)"
            )
        }
        if member.name != settings.name {
            return HealthCheck(
                .warn, "the name of this node in the cluster is \(member.name): set POISE_NAME=\(member.name)")
        }
        if state.parameters != settings.parameters {
            return HealthCheck(
                .pass,
                "this node's settings differ from the cluster's parameters, which apply (`poise configure` shows them)"
            )
        }
        return HealthCheck(.pass)
    }
}

/// When agreement on the current height began, and when the last block was committed.
final class CommitTimes: Sendable {
    private struct State {
        var height: UInt64 = 0
        var began = ContinuousClock.now
        var last = ContinuousClock.now
    }

    private let state = Mutex(State())

    func began(_ height: UInt64) {
        state.withLock { state in
            guard state.height != height else { return }
            state.height = height
            state.began = .now
        }
    }

    /// - Returns: how long agreement took; nil if this node got the block from others.
    func committed(_ height: UInt64) -> Duration? {
        state.withLock { state in
            state.last = .now
            return state.height == height ? .now - state.began : nil
        }
    }

    var millisecondsSinceCommit: Int64 {
        let elapsed: Double = state.withLock { .now - $0.last } / .milliseconds(1)
        return Int64(elapsed)
    }
}
