public import Contracts

/// A member's status, as the API and the commands show it.
public struct NodeStatus: Codable, Hashable, Sendable {
    public var id: NodeID
    public var name: String
    /// Whether apps can be placed there.
    public var present: Bool
    /// Whether it was silent for so long that its apps were placed elsewhere.
    public var absent: Bool
    /// Whether its apps move away because it is about to leave.
    public var leaving: Bool
    /// Whether the operator drains it: its apps move away and it gets no others.
    public var drained: Bool
    /// True if it votes and runs no apps.
    public var witness: Bool?
    /// False if the site has a committee without it.
    public var voter: Bool?
    /// True if it has announced that it shuts down.
    public var shuttingDown: Bool?
    /// Why it is slow; nil if it isn't, or is absent.
    public var slow: [Slowness.Cause]?
    /// Why apps stay there though it is drained or leaves, by name.
    public var stuck: [String: String]
    /// Those of them that can't move live, but by a restart with their files; nil if there are none.
    public var restartable: [String]?
    /// Whether it answers, as far as this node knows.
    public var reachable: Bool
    /// Load and capacity in thousandths of a core, and the load in ppm of the capacity; nil unless present.
    public var loadMillicores: Int64?
    public var capacityMillicores: Int64?
    public var score: Int64?
    /// Nil unless present.
    public var memory: MemoryStatus?
    /// Whether running apps can move from and to it. True also before its first report.
    public var movesRunningApps: Bool
    /// Bytes a second of moves to it; nil before the first.
    public var bandwidth: Int64?
    /// The newest format that it reads, and the site's: see ``SiteFormat``.
    public var format: UInt32
    public var siteFormat: UInt32
    /// Its apps, with those that move to it or away.
    public var apps: [String]
    /// Nil unless it is drained or leaves.
    public var remainingData: [RemainingData]?
}

/// A node's memory as plans count it, in bytes.
public struct MemoryStatus: Codable, Hashable, Sendable {
    public var total: Int64
    /// By the system and by apps, with those that are about to arrive.
    public var used: Int64
    /// The same with the peaks and reservations of apps.
    public var needed: Int64
    /// What a further app can get: without the node's reserve.
    public var room: Int64

    init?(of id: NodeID, in table: NeedTable) {
        guard let node = table.number(of: id).map({ table.nodes[$0] }) else { return nil }
        total = node.capacity.memory << 20
        used = node.use << 20
        needed = node.need.memory << 20
        room = max(0, node.room) << 20
    }
}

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
