import Contracts
import MigratorCore

/// Performs the steps of one snapshot, as migrator's `SnapshotEngine` does, and checks what Docker sees of them.
final class SimulatedSnapshot {
    let request: SnapshotRequest
    /// The operation that it is a part of.
    let operation: OperationID?
    private unowned let migrator: MigratorProcess
    private let answer: (SnapshotEvent) -> Void
    private let whenEnded: (Problem?) -> Void
    private var rounds = 0
    private var isCapturing = false
    private var isCaptured = false

    private var site: SimulatedSite { migrator.site }
    private var docker: SimulatedDocker { migrator.device.docker }

    init(
        _ request: SnapshotRequest, in operation: OperationID?, of migrator: MigratorProcess,
        answer: @escaping (SnapshotEvent) -> Void, whenEnded: @escaping (Problem?) -> Void
    ) {
        self.request = request
        self.operation = operation
        self.migrator = migrator
        self.answer = answer
        self.whenEnded = whenEnded
    }

    func perform(_ step: SnapshotStep) {
        site.log(migrator.device, "\(request.purpose) of \(request.within ?? "\(request.data)"): \(step)")
        switch step {
        case .precopy:
            rounds += 1
            let isLong = request.purpose == .move && rounds == 1
            reply(.copied(isLong ? 1 << 30 : 4_096), after: isLong ? site.copyTime : 5...200)
        case .prepare, .awaitChecks, .abandon: reply(.done)
        case .list: reply(.listed(docker.containers()))
        case .pause(let ids): askDocker { [self] in change(pausing: ids, resuming: []) }
        case .resume(let ids, let kept): resume(ids, keeping: kept)
        case .stop(let all): askDocker { [self] in stop(all) }
        case .restart(let all):
            askDocker { [self] in
                for container in all { _ = docker.perform(.restart(container)) }
                return .done
            }
        case .capture: capture()
        case .commit:
            if !isCaptured { site.checker.report("a \(request.purpose) is committed without a capture") }
            reply(.done)
        case .end(let problem):
            if problem == nil, isCaptured { site.checker.completedSnapshots += 1 }
            whenEnded(problem)
        }
    }

    /// No writer runs during the capture. Call it whenever a container has changed.
    func checkWriters() {
        guard isCapturing else { return }
        for container in docker.containers() where container.state == .running {
            guard container.writtenData.contains(where: request.data.contains) else { continue }
            site.checker.report("\(container.app) runs during the capture of a \(request.purpose)")
        }
    }

    private func capture() {
        isCapturing = true
        checkWriters()
        if request.purpose == .rollback { docker.isExchangingData = true }
        migrator.after(site.time.draw(site.captureTime)) { [self] in
            // The exchange of data has several steps, so a fault may come in its middle.
            migrator.perform([()]) { endCapture() }
        }
    }

    private func endCapture() {
        isCapturing = false
        isCaptured = true
        if request.purpose == .rollback { docker.isExchangingData = false }
        // Docker resumes a container after its checkpoint.
        for container in docker.containers(of: request.within) where request.purpose == .standby {
            if !container.isSetAside { _ = docker.perform(.unpause(container)) }
        }
        answer(.done)
    }

    private func resume(_ ids: [String], keeping kept: [String]) {
        let resumed = site.snapshotBug == .leaseIgnored ? ids + kept : ids
        for container in docker.containers() where resumed.contains(container.id) {
            guard container.isolated == .freeze, !migrator.mayHaveLease else { continue }
            site.checker.report("a \(request.purpose) resumes \(container.app) without a lease")
        }
        askDocker { [self] in change(pausing: kept, resuming: resumed) }
    }

    private func change(pausing: [String], resuming: [String]) -> SnapshotEvent {
        var changed: [String] = []
        var failure: SnapshotEvent?
        for container in docker.containers() {
            let pauses = pausing.contains(container.id) && container.state == .running
            guard pauses || resuming.contains(container.id) && container.state == .paused else { continue }
            changed.append(container.id)
            if site.snapshotBug == .sharerNotPaused, changed.count > 1 { continue }
            let outcome = docker.perform(pauses ? .pause(container) : .unpause(container))
            if outcome != .done() { failure = .failed("\(outcome)") }
        }
        return failure ?? .changed(changed)
    }

    private func stop(_ all: [AppContainer]) -> SnapshotEvent {
        for container in all {
            site.checker.allowMemoryLoss(on: migrator.device, of: container.app)
            docker.crash(container.app, exitCode: 0)
            guard docker.perform(.stop(container)) == .done() else { return .failed("Docker is busy") }
        }
        return .done
    }

    private func reply(_ event: SnapshotEvent, after delay: ClosedRange<Int> = 1...20) {
        migrator.after(site.time.draw(delay)) { [self] in answer(event) }
    }

    /// Docker also carries out the request of a migrator that has died.
    private func askDocker(_ work: @escaping () -> SnapshotEvent) {
        let run = migrator.run
        site.time.after(site.time.draw(5...40)) { [self] in
            guard migrator.device.isOn else { return }
            let event = work()
            if migrator.run == run { reply(event) }
        }
    }
}
