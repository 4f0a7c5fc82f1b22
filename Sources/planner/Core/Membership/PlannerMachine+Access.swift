public import Contracts

extension PlannerMachine {
    /// Which devices may connect to this one.
    public var access: SiteAccess {
        let joining = Joining(configuration)
        guard let chain else {
            // An invited device knows some members. Founders find each other by their addresses alone.
            return SiteAccess(
                isOpen: joining == nil && configuration.expect > 1, members: joining?.knownMembers ?? [],
                join: joining?.join, format: SiteFormat.first)
        }
        let state = chain.state
        var members = Set(state.memberIDs)
        let earlier = chain.links.flatMap(\.members) + chain.founding.recoveries.flatMap(\.genesis.members)
        let former = state.formerMembers(among: chain.genesis.members + earlier)
        let isMember = members.contains(configuration.here)
        if !isMember, let joining { members.formUnion(joining.knownMembers) }
        var access = SiteAccess(
            members: members, formerMembers: former.subtracting(members), genesis: state.genesis,
            operatorKey: state.operatorKey, usedInvitations: Set(state.invitations.map(\.key)),
            addresses: state.addresses(except: configuration.here),
            ownAddress: members.count > 1 ? state.nodes[configuration.here]?.report?.gossipAddress : nil,
            join: isMember ? nil : joining?.join, format: state.format,
            quiet: state.quietSite(for: configuration.here, agreement.plan))
        access.operatorKeys = state.operators?.valid.map(\.key)
        access.electorate = Electorate(voters: Set(state.voterIDs), quorum: state.quorum.votes)
        return access
    }
}

extension SiteState {
    /// Blocks after which a device must know that it has a new key.
    private static let rotationBlocks: UInt64 = 1_000

    /// Where the members' gossip answers, by their newest reports.
    public func addresses(except here: NodeID) -> [String] {
        members.compactMap { $0.id == here ? nil : nodes[$0.id]?.report?.gossipAddress }.filter { !$0.isEmpty }
    }

    /// Those that may still read the chain, to learn that they are no members. An earlier key of a member may not: somebody may have stolen it.
    func formerMembers(among earlier: [Member]) -> Set<NodeID> {
        let renewed = members.filter { member in
            nodes[member.id].map { height >= $0.since + Self.rotationBlocks } ?? false
        }
        let names = Set(renewed.map(\.name))
        return Set(earlier.lazy.filter { !names.contains($0.name) }.map(\.id)).subtracting(memberIDs)
    }
}
