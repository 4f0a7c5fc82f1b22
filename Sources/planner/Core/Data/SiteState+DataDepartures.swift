import Contracts

/// Decides where the data of a device goes that is drained or leaves. Since format 5.
extension SiteState {
    /// Records of one device that must stay together, because an app uses both or one lies in the other.
    struct DataGroup {
        var records: [DataRecord]
        var users: [AppRecord]

        var names: [DataName] { DataName.outermost(records.map(\.name)) }
    }

    struct Departure {
        var state: RemainingData.State
        var reason: String
        /// The one that can begin.
        var transfer: DataTransfer?
    }

    /// A device that a rollout has drained for its restart is back within minutes, and keeps its data.
    func losesData(_ node: NodeID) -> Bool {
        let isRestarted = care.rollout?.hasDrained == true && care.rollout?.plan.nodes.first == node
        return nodes[node]?.leaveDeadline != nil || nodes[node]?.isDrained == true && !isRestarted
    }

    /// Without the data of global services, which belongs to its device.
    func dataGroups(on node: NodeID) -> [DataGroup] {
        let own = data.ascending.filter { $0.node == node && $0.networkSource == nil }
        var left = Set(own)
        var groups: [DataGroup] = []
        for first in own where left.remove(first) != nil {
            var records = [first]
            var unvisited = [first]
            while let record = unvisited.popLast() {
                let nested = data.records(around: record.name) + data.records(within: record.name)
                let related = nested.filter { isTied($0) == isTied(record) } + siblings(of: record)
                let new = related.filter { left.remove($0) != nil }
                records += new
                unvisited += new
            }
            let names = Set(records.flatMap(users).map(\.name)).sorted()
            groups.append(DataGroup(records: records, users: names.compactMap { apps[$0] }))
        }
        return groups.filter { !$0.users.contains { $0.specification.options.global != nil } }
    }

    /// The other data of its apps.
    private func siblings(of record: DataRecord) -> [DataRecord] { users(of: record).flatMap(localRecords) }

    func departure(of group: DataGroup, from node: NodeID) -> Departure {
        if let open = openTransfers.first(where: { $0.order.overlaps(group.names) }) {
            return Departure(state: .moving, reason: "it is being moved to \(name(of: open.order.target))")
        }
        if let reason = obstacle(toMoving: group, from: node) { return Departure(state: .staying, reason: reason) }
        if let app = group.users.first(where: \.phase.isPlaced) {
            let isOverdue = app.phase != .moving && nodes[node]?.leaveDeadline ?? .max <= time
            let reason = "\(app.name) runs with it: after `poise stop \(app.name)` it moves alone"
            return Departure(state: isOverdue ? .staying : .inUse, reason: reason)
        }
        var outcome = Departure(state: .staying, reason: "")
        for target in refuges(for: group) {
            let transfer = automaticTransfer(of: group.names, from: node, to: target)
            if let failure = recentFailure(of: transfer) {
                outcome = Departure(state: .failed, reason: "its move to \(name(of: target)) has failed: \(failure)")
                continue
            }
            do {
                try check(transfer)
                return Departure(state: .moving, reason: "it waits for its turn", transfer: transfer)
            } catch {
                if outcome.state != .failed { outcome.reason = error.detail }
            }
        }
        return outcome
    }

    /// Why neither a transfer nor an app can take the data away, and what helps.
    private func obstacle(toMoving group: DataGroup, from node: NodeID) -> String? {
        if let tied = group.records.first(where: isTied) {
            return "\(tied.name) is not below POISE_DATA: add a folder above it to POISE_DATA on both devices"
        }
        if group.users.isEmpty, nodes[node]?.leaveDeadline == nil {
            return "no app uses it: `poise volumes move` takes it to another device"
        }
        if refuges(for: group).isEmpty {
            guard let app = group.users.first else { return "no other device can take it" }
            return "no other device may run \(app.name): `poise explain \(app.name)` says why"
        }
        if let app = group.users.first(where: { $0.phase.isPlaced && !$0.isMovable }) {
            return "\(app.name) has poise.move: never. After `poise stop \(app.name)` its data moves"
        }
        guard supports(.transfers) || group.users.contains(where: \.phase.isPlaced) else {
            return "not all devices have this version of Poise yet: it moves when they do"
        }
        return nil
    }

    /// The devices that may have the data. Those with other data of its apps come first, and full ones last.
    private func refuges(for group: DataGroup) -> [NodeID] {
        let needs =
            group.users.flatMap { $0.next?.needs ?? $0.needs }
            + group.records.flatMap { dataNeeds(of: $0, isCarried: true) }
        let homes = Set(group.users.flatMap(localRecords).map(\.node))
        func rank(_ node: NodeID) -> (Int, Int32, NodeID) {
            (homes.contains(node) ? 0 : 1, nodes[node]?.report?.load.condition?.diskUsed ?? 0, node)
        }
        let suitable = memberIDs.filter { nodes[$0]?.isPresent == true && refusal(of: needs, on: $0) == nil }
        return suitable.sorted { rank($0) < rank($1) }
    }

    /// Whether an app that keeps crashing has to stop, so that its data can leave its device.
    func mustStopForData(_ app: AppRecord, on node: NodeID) -> Bool {
        guard supports(.transfers), app.isMovable, app.earlier == nil, losesData(node),
            let group = dataGroups(on: node).first(where: { $0.users.contains { $0.name == app.name } })
        else { return false }
        return obstacle(toMoving: group, from: node) == nil
    }

    /// The operator has given up the data of apps with `poise.restart: fresh`. A folder outside of `POISE_DATA` that no
    /// app uses is its owner's again.
    private func holdsDevice(_ group: DataGroup) -> Bool {
        guard !group.users.isEmpty else { return !group.records.allSatisfy(isTied) }
        return !group.users.allSatisfy { $0.specification.recovery == .fresh }
    }

    /// Whether a device that leaves has to stay a member, however long that takes.
    func isHeldByData(_ node: NodeID) -> Bool {
        guard supports(.transfers) else { return false }
        return openTransfers.contains { $0.order.source == node }
            || dataGroups(on: node).contains { group in
                holdsDevice(group) || departure(of: group, from: node).state == .moving
            }
    }

    /// Nil unless the device is drained or leaves.
    func remainingData(on node: NodeID) -> [RemainingData]? {
        guard losesData(node) else { return nil }
        return dataGroups(on: node).map { group in
            let departure = departure(of: group, from: node)
            return RemainingData(
                data: group.names, apps: group.users.map(\.name), state: departure.state, reason: departure.reason,
                holdsDevice: supports(.transfers) && holdsDevice(group))
        }
    }
}
