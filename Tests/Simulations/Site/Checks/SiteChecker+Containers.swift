import Contracts
import MigratorCore

extension SiteChecker {
    /// Milliseconds that a migrator needs at most to see that its device has no lease, once it can act.
    private static let reactionTime: Int64 = 6_000

    /// No app runs twice in one incarnation, nor at both ends of a move.
    ///
    /// A replaced copy on a device that was cut off may run until that device learns of the other one, unless the app must never run
    /// twice.
    func checkCopies(of app: String) {
        let running = site.devices.flatMap { device in
            device.docker.containers(of: app).filter { $0.state == .running }.map { ($0.incarnation, device) }
        }
        guard running.count > 1 else { return }
        for (index, a) in running.enumerated() {
            for b in running[..<index] {
                let (old, new) = a.0 < b.0 ? (a, b) : (b, a)
                let isMove = movedIncarnations[AppIncarnation(app: app, incarnation: new.0)] == old.0
                if isMove, isBeyondReach(new.1), hasStayed(app, as: old.0) { continue }
                // An app can return to its earlier instance.
                let replaced = hasStayed(app, as: old.0) ? new : old
                guard old.0 == new.0 || isMove || mustRunOnce(app, replaced.0, on: replaced.1) else { continue }
                report("\(app) runs twice: incarnation \(old.0) on \(old.1.name) and \(new.0) on \(new.1.name)")
            }
        }
    }

    private func hasStayed(_ app: String, as incarnation: UInt64) -> Bool {
        chain?.state.apps[app].map { $0.move == nil && $0.incarnation == incarnation } == true
    }

    /// A silent target without its migrator can't pause the app of a move that has expired. The cluster can't tell it
    /// from a dead one, for which the source must not wait for ever.
    private func isBeyondReach(_ target: SimulatedDevice) -> Bool {
        chain?.state.nodes[target.id]?.absent == true
            && site.time.now - target.migrator.lastUnavailable <= Self.reactionTime
    }

    /// Whether the app must run nowhere else while this copy runs. That is so where its volumes are. It is also so if it is frozen
    /// without a lease, as far as migrator was able to do that.
    private func mustRunOnce(_ app: String, _ incarnation: UInt64, on device: SimulatedDevice) -> Bool {
        guard let specification = site.workload.specifications[app] else { return false }
        let isConfirmed = confirmedIncarnations.contains(AppIncarnation(app: app, incarnation: incarnation))
        if chain?.state.nodes[device.id] != nil, specification.isBoundToVolumes, isConfirmed { return true }
        let lastObstacle = max(device.migrator.lastUnavailable, device.docker.lastBusy)
        return specification.isolated == .freeze && site.time.now - lastObstacle > Self.reactionTime
    }

    /// A program starts with empty memory only in the first copy of an incarnation that no move has begun.
    ///
    /// - Returns: a number for this start.
    func checkStart(of app: String, _ incarnation: UInt64, on device: SimulatedDevice) -> Int {
        programStarts += 1
        if !confirmedIncarnations.contains(where: { $0.app == app }) { firstStarts[app] = programStarts }
        let id = AppIncarnation(app: app, incarnation: incarnation)
        let isFirst = startedIncarnations.insert(id).inserted && movedIncarnations[id] == nil
        if !isFirst, !restartableIncarnations.contains(id) {
            report("\(app) lost its memory: it was started again on \(device.name) in incarnation \(incarnation)")
        }
        return programStarts
    }

    /// The device loses its power, or the program of one of its apps fails.
    func allowMemoryLoss(on device: SimulatedDevice, of app: String? = nil) {
        for container in device.docker.containers(of: app) {
            restartableIncarnations.insert(AppIncarnation(app: container.app, incarnation: container.incarnation))
        }
    }
}
