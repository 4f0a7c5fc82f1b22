import Contracts
import Identity

/// Joining and leaving.
extension SiteState {
    /// Milliseconds of block time in which a leaving node's apps can move away.
    public static let leaveTime: Int64 = 600_000

    /// Verifies the signatures in a transaction: the operator's, an invited node's, a double voter's. Its sender's own is verified
    /// with the message.
    /// - Throws: ``Refusal`` `another-genesis`, `bad-order-signature`, `bad-invitation` or `bad-evidence`.
    func authenticate(_ transaction: Transaction, sender: NodeID) throws(Refusal) {
        switch transaction {
        case .receipt, .leave, .viewer, .notices, .chore, .call: break
        case .order(let signed):
            guard signed.order.genesis == genesis else {
                throw Refusal(.anotherGenesis, "the order is for the chain \(signed.order.genesis.short)")
            }
            guard mayOrder(signed) else {
                throw Refusal(.badOrderSignature, wrongKeyReason)
            }
        case .join(let join): try authenticate(join, sender: sender)
        case .rotation(let rotation): try authenticate(rotation, sender: sender)
        case .evidence(let evidence):
            guard evidence.first.vote.genesis == genesis else {
                throw Refusal(.anotherGenesis, "the votes are of the chain \(evidence.first.vote.genesis.short)")
            }
            guard evidence.first.isGenuine, evidence.second.isGenuine else {
                throw Refusal(.badEvidence, "one of the votes is not \(evidence.voter.short)'s")
            }
        }
    }

    private func authenticate(_ join: Join, sender: NodeID) throws(Refusal) {
        let invitation = join.invitation
        guard invitation.genesis == genesis else {
            throw Refusal(.anotherGenesis, "the invitation is to the chain \(invitation.genesis.short)")
        }
        guard isOperators(join.signature, of: invitation.signedBytes) else {
            throw Refusal(.badInvitation, wrongKeyReason)
        }
        guard join.member.id == sender, join.member.name == invitation.name,
            invitation.key.verifies(join.proof, of: join.provenBytes)
        else { throw Refusal(.badInvitation, "it is not \(sender.short)'s") }
    }

    /// - Throws: ``Refusal`` with why the node can't become a member at block time `time`.
    func check(_ join: Join, at time: Int64) throws(Refusal) {
        let invitation = join.invitation
        guard nodes[join.member.id] == nil else { throw Refusal(.alreadyMember, join.member.id.short) }
        guard invitation.expires > time, invitation.expires - time <= Invitation.maximumLifetime else {
            throw Refusal(.invitationExpired, "that of \(invitation.name)")
        }
        guard !invitations.contains(where: { $0.key == invitation.key }) else {
            throw Refusal(.invitationUsed, "that of \(invitation.name)")
        }
        guard !members.contains(where: { $0.name == invitation.name }) else {
            throw Refusal(.nameTaken, invitation.name)
        }
        guard members.count < Genesis.memberLimit, invitations.count < Genesis.memberLimit else {
            throw Refusal(.tooManyMembers, "at most \(Genesis.memberLimit) are allowed")
        }
    }

    /// - Throws: ``Refusal`` if `node` is no member, or the only one.
    func check(removal node: NodeID) throws(Refusal) {
        guard nodes[node] != nil else { throw Refusal(.unknownNode, node.short) }
        guard members.count > 1 else { throw Refusal(.lastMember, "\(name(of: node)) is the only one") }
    }

    func check(_ evidence: Evidence) throws(Refusal) {
        let culprit = evidence.voter
        guard let record = nodes[culprit], evidence.height > record.since, evidence.height <= height + 1 else {
            throw Refusal(.badEvidence, "\(culprit.short) was no member at height \(evidence.height)")
        }
        try check(removal: culprit)
    }

    // MARK: Changes

    mutating func admit(_ join: Join, at time: Int64) {
        let member = join.member
        let place = members.firstIndex { $0.id > member.id } ?? members.endIndex
        members.insert(member, at: place)
        nodes[member.id] = NodeRecord(since: height, at: time)
        membersSince = height
        let spent = SpentInvitation(key: join.invitation.key, expires: join.invitation.expires)
        invitations.insert(spent, at: invitations.firstIndex { $0.key > spent.key } ?? invitations.endIndex)
    }

    /// Removes a member: it doesn't vote on the next block. Its apps are placed anew after the time to absence.
    /// - Precondition: it is a member, and not the only one.
    mutating func removeMember(_ node: NodeID, _ code: AppReason.Code, givesUpData: Bool = false, at time: Int64) {
        let why = AppReason(code, name(of: node))
        removeGlobalApps(on: node)
        loseData(on: node, givesUp: givesUpData)
        loseWrites(on: node)
        for name in apps.names {
            guard var app = apps[name] else { continue }
            if app.preferredNode == node { app.preferredNode = nil }
            app.exclusions.removeAll { $0.node == node }
            app.failedNodes.removeAll { $0 == node }
            // The volumes are lost with the node, so nothing may wait for them.
            if app.volumeNode == node { app.volumeNode = nil }
            if app.former?.node == node { app.former = nil }
            if app.phase.isPlaced, app.node == node {
                // The node may have reported a false demand, with which no other node could get the app.
                app.demand = nil
                app.steadyDemand = nil
                app.need = nil
                // No other node gets it before this one knows, or has frozen it as it is cut off: see StateTransition.finish.
                app.keepOnNode(why, at: time)
            } else if app.isWaiting, app.node == node {
                app.requeue(why, at: time)
                if app.interruption != nil { app.interruption = why.text }
                queue.append(name)
            }
            // An app that moves to this node may run there already, so its move ends as if the node were silent.
            if app.node == node, !app.phase.isPlaced { app.node = nil }
            if app != apps[name] { apps[name] = app }
        }
        keptVolumes.removeAll { $0.node == node }
        members.removeAll { $0.id == node }
        nodes[node] = nil
        membersSince = height
    }

    /// Lets a node leave: it gets no apps, and its apps move away. Those that can't move live go by a restart. Those that can't move at all are placed
    /// anew after the node has left, when it has had the time to stop them.
    mutating func beginLeave(of node: NodeID, at time: Int64) { nodes[node]?.leaveDeadline = time + Self.leaveTime }

    /// Whether a leaving node still has to wait for the app to move away.
    private func delaysLeaving(_ app: AppRecord, of node: NodeID) -> Bool {
        // It takes its data away once it has started.
        if supports(.dataRecords), app.isMovable, app.volumeNode == node, app.phase == .placed || app.phase == .pending
        {
            return !isAway(node)
        }
        guard let move = app.move else { return app.node == node && app.phase == .running && app.isMovable }
        return app.node == node || move.to == node
    }

    /// Removes members that have finished leaving, forgets expired invitations, and applies scheduled parameters.
    mutating func settleMembership(at time: Int64) {
        for member in members {
            guard members.count > 1, let until = nodes[member.id]?.leaveDeadline, !isHeldByData(member.id) else {
                continue
            }
            let isEmpty = !apps.values.contains { delaysLeaving($0, of: member.id) }
            if isEmpty || until <= time { removeMember(member.id, .deviceLeft, at: time) }
        }
        invitations.removeAll { $0.expires <= time }
        if let next = scheduled, next.height <= height + 1 {
            parameters = next.parameters
            scheduled = nil
        }
    }
}
