import Contracts
import Identity

/// A member that changes its key stays the same node: its apps stay where they are.
extension SiteState {
    /// Milliseconds of block time in which the node's services start again with the new key.
    private static let rotationTime: Int64 = 30_000

    func authenticate(_ rotation: KeyRotation, sender: NodeID) throws(Refusal) {
        let bytes = KeyRotation.provenBytes(sender, member: rotation.member, in: genesis)
        guard rotation.member.id.verifies(rotation.proof, of: bytes) else {
            throw Refusal(.badRotation, "\(sender.short) has not shown that it has the new key")
        }
    }

    func check(_ rotation: KeyRotation, sender: NodeID) throws(Refusal) {
        let new = rotation.member
        guard new.name == name(of: sender) else { throw Refusal(.badRotation, "a rotation can't change the name") }
        guard nodes[new.id] == nil else { throw Refusal(.alreadyMember, new.id.short) }
        guard nodes[sender]?.leaveDeadline == nil else { throw Refusal(.alreadyLeaving, new.name) }
        // A device that comes back finds the site by the keys that it knows.
        if let away = members.first(where: { nodes[$0.id]?.absent == true }) {
            throw Refusal(
                .badRotation, "\(away.name) is away and would not know the new key: wait for it, or dismiss it")
        }
        if let other = members.first(where: { nodes[$0.id].map { $0.seenAt > time } == true }) {
            throw Refusal(.badRotation, "\(other.name) has just got a new key: repeat this in half a minute")
        }
        // Migrators accept an app only from the node that the move names.
        let moving = apps.values.first { $0.move != nil && ($0.node == sender || $0.move?.to == sender) }
        if let moving { throw Refusal(.appMoving, "\(moving.name): repeat this when it has arrived") }
    }

    mutating func replaceKey(of old: NodeID, by member: Member, at time: Int64) {
        guard let record = nodes.removeValue(forKey: old) else { return }
        members.removeAll { $0.id == old }
        members.insert(member, at: members.firstIndex { $0.id > member.id } ?? members.endIndex)
        nodes[member.id] = NodeRecord(record, since: height, at: time + Self.rotationTime)
        membersSince = height
        for name in apps.names + removedApps.names { self[withRemoved: name]?.replaceNode(old, by: member.id) }
        for index in keptVolumes.indices where keptVolumes[index].node == old { keptVolumes[index].node = member.id }
        moveRecords(from: old, to: member.id)
    }
}

extension AppRecord {
    fileprivate mutating func replaceNode(_ old: NodeID, by new: NodeID) {
        func current(_ node: NodeID) -> NodeID { node == old ? new : node }
        node = node.map(current)
        preferredNode = preferredNode.map(current)
        volumeNode = volumeNode.map(current)
        keptOn = keptOn.map(current)
        if former?.node == old { former?.node = new }
        for index in exclusions.indices { exclusions[index].node = current(exclusions[index].node) }
        exclusions.sort { $0.node < $1.node }
        failedNodes = failedNodes.map(current).sorted()
        copyTargets = copyTargets.map(current)
        if synchronousStandby?.node == old { synchronousStandby?.node = new }
        if takeover?.node == old { takeover?.node = new }
        for index in copies.indices { copies[index].node = current(copies[index].node) }
    }
}
