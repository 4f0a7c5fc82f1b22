public import Contracts

extension AppSpecification {
    /// Why a device can't run this app, a sentence that begins with "it" or "its"; nil if it can.
    public func refusal(by device: String, _ facts: Facts) -> String? {
        PlacementNeed.all(of: self).lazy.compactMap { $0.refusal(by: device, facts) }.first
    }
}

extension SiteState {
    /// By name, of the members that have reported.
    public var memberFacts: [String: Facts] {
        let known = members.compactMap { member in nodes[member.id]?.report.map { (member.name, $0.load.facts) } }
        return Dictionary(known, uniquingKeysWith: { first, _ in first })
    }

    /// In ascending order of key.
    ///
    /// - Parameter reachable: the nodes whose planners have sent a status lately.
    func nodeStatuses(reachable: Set<NodeID>) -> [NodeStatus] {
        let load = EffectiveLoad(self)
        let needs = NeedTable(self)
        var apps: [NodeID: [String]] = [:]
        for app in self.apps.values where app.phase.isPlaced {
            for node in [app.node, app.move?.to] {
                if let node { apps[node, default: []].append(app.name) }
            }
        }
        let ports = HostPorts(self)
        return members.map { member in
            let row = load[member.id]
            let record = nodes[member.id]
            let stuck = record?.losesApps == true ? stuckApps(on: member.id, load, ports) : [:]
            let restartable = stuck.keys.sorted().filter { name in
                self.apps[name].map { needsRestart($0, load, ports) && !mustRestart($0) } ?? false
            }
            return NodeStatus(
                id: member.id, name: member.name, present: row != nil, absent: record?.absent ?? false,
                leaving: record?.leaveDeadline != nil, drained: record?.isDrained ?? false,
                witness: record?.isWitness == true ? true : nil, voter: isVoter(member.id) ? nil : false,
                shuttingDown: record?.phase.isShuttingDown == true ? true : nil,
                slow: record.flatMap { $0.absent || $0.slowness.isEmpty ? nil : $0.slowness },
                stuck: stuck, restartable: restartable.isEmpty ? nil : restartable,
                reachable: reachable.contains(member.id),
                loadMillicores: row?.load,
                capacityMillicores: row?.capacity, score: row?.score, memory: MemoryStatus(of: member.id, in: needs),
                movesRunningApps: record?.report?.load.facts.checkpoints ?? true, bandwidth: record?.measuredBandwidth,
                format: newestFormat(of: member.id), siteFormat: format,
                apps: (apps[member.id] ?? []).sorted(), remainingData: remainingData(on: member.id))
        }
    }
}

extension MemoryStatus {
    init?(of id: NodeID, in table: NeedTable) {
        guard let node = table.number(of: id).map({ table.nodes[$0] }) else { return nil }
        self.init(
            total: node.capacity.memory << 20, used: node.use << 20, needed: node.need.memory << 20,
            room: max(0, node.room) << 20)
    }
}
