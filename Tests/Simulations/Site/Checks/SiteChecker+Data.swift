import Contracts
import MigratorCore
import PlannerCore

/// What is in a volume: each incarnation that has run on it has written its name.
typealias VolumeContent = Set<AppIncarnation>

/// What must be in each volume, by what the devices have done. It knows nothing of the chain's records of data.
struct WrittenData {
    /// By volume.
    var required: [String: VolumeContent] = [:]
    /// The device that has written last.
    var holders: [String: NodeID] = [:]
    /// What incarnations have written that a move has begun. It counts once the chain has confirmed the move.
    var unconfirmed: [AppIncarnation: (volumes: [String], node: NodeID)] = [:]
    /// Starts and restores on volumes that had to hold something.
    var checks = 0

    mutating func add(_ id: AppIncarnation, to volumes: [String], on node: NodeID) {
        for volume in volumes {
            required[volume, default: []].insert(id)
            holders[volume] = node
        }
    }
}

extension SiteChecker {
    /// An app starts, or goes on after a move, only on volumes with all that was written to them before.
    func checkData(of specification: AppSpecification, _ id: AppIncarnation, on device: SimulatedDevice) {
        if device.docker.isExchangingData { report("\(id) starts on data that a rollback has exchanged in part") }
        // The operator has allowed empty volumes. A device that is no member knows nothing of what happens.
        guard let state = chain?.state, specification.recovery == .wait, state.nodes[device.id] != nil else { return }
        // `SynchronousLedger` checks it write by write.
        guard specification.name != SynchronousLedger.app else { return }
        let volumes = specification.data.map(\.name)
        for volume in volumes {
            let required = written.required[volume] ?? []
            let missing = required.subtracting(device.docker.volumes[volume] ?? [])
            if !required.isEmpty { written.checks += 1 }
            guard !missing.isEmpty else { continue }
            let writers = missing.map(\.description).sorted().joined(separator: ", ")
            report("\(id) runs on \(device.name) without what \(writers) wrote to \(volume)")
        }
        // Before format 3 the site doesn't know of data until the chain has confirmed a start.
        if movedIncarnations[id] == nil && SiteFormat.supports(.dataRecords, in: state.format)
            || confirmedIncarnations.contains(id)
        {
            written.add(id, to: volumes, on: device.id)
        } else {
            written.unconfirmed[id] = (volumes, device.id)
        }
    }

    func recordData(from parent: SiteState, to state: SiteState) {
        for id in written.unconfirmed.keys.sorted(by: { $0.incarnation < $1.incarnation })
        where confirmedIncarnations.contains(id) {
            guard let (volumes, node) = written.unconfirmed.removeValue(forKey: id) else { continue }
            written.add(id, to: volumes, on: node)
        }
        // Before format 6 a dismissal gave up the data of its device. Before format 3 it went with any device.
        for member in parent.members where state.nodes[member.id] == nil {
            let departure = site.setup.membershipChanges.departure
            let isDismissed = departure.map { $0.kind == .dismissal && site.devices[$0.device].id == member.id }
            let needed: SiteFormat.Feature = isDismissed == true ? .lostDataIsAwaited : .dataRecords
            guard !SiteFormat.supports(needed, in: parent.format) else { continue }
            for (volume, node) in written.holders where node == member.id { written.required[volume] = nil }
            for (volume, _) in written.required
            where parent.dataStatuses.contains(where: { $0.name.name == volume && $0.nodeID == member.id }) {
                written.required[volume] = nil
            }
        }
    }

    /// Whether an app rightly waits for the operator, because its data was on a device that is no member any more.
    func hasLostData(_ app: String, _ state: SiteState) -> Bool {
        state.dataStatuses.contains { $0.isLost && $0.apps.contains(app) }
    }
}
