import Contracts
import Identity

/// Joins an existing site with the operator's invitation.
struct Joining: Sendable {
    private let token: InvitationToken
    private let member: Member
    private var invitation: Invitation { token.invitation }

    /// nil for a node without an invitation.
    init?(_ configuration: PlannerConfiguration) {
        guard let token = configuration.invitation else { return nil }
        self.token = token
        member = configuration.member
    }

    /// The name of the chain that this node is invited to.
    var genesis: Digest { invitation.genesis }

    /// Members of the site that the invitation names.
    var knownMembers: Set<NodeID> { Set(token.members) }

    /// The founding record of the site, if `bytes` are it. It has the signatures of all founders.
    func founding(in bytes: [UInt8]) -> FoundingRecord? {
        guard let record = try? FoundingRecord(encoded: bytes), record.isComplete, record.names.contains(genesis) else {
            return nil
        }
        return record
    }

    /// Asks a member for the founding record.
    func requestChain(from node: NodeID?) -> PlannerAction {
        let status = ChainStatus(genesis: genesis, height: 0, head: .zero, round: 0, asks: node)
        return .publish(.status, status.encoded)
    }

    /// Asks to become a member, once this node has all blocks.
    func requestMembership(_ state: SiteState, _ peers: Peers, at now: Int64) -> [PlannerAction] {
        let isBehind = peers.active(at: now).values.contains { $0.height > state.height + 2 }
        guard state.nodes[member.id] == nil, !isBehind, let join, refusal(by: state, join) == nil else { return [] }
        return [.publish(.transaction, Transaction.join(join).encoded)]
    }

    var join: Join? {
        guard let key = SigningKey(seed: token.seed) else { return nil }
        let proof = key.sign(Join.provenBytes(invitation, member))
        return Join(invitation: invitation, signature: token.signature, member: member, proof: proof)
    }

    private func refusal(by state: SiteState, _ join: Join) -> Refusal? {
        do throws(Refusal) {
            try state.authenticate(.join(join), sender: member.id)
            try state.check(join, at: state.time + 1)
            return nil
        } catch {
            return error
        }
    }

    /// Why this node stops: the chain that it has followed is not the one it was invited to. nil if it is.
    ///
    /// Former members could make another chain from the same genesis, but not with the members that the invitation names.
    ///
    /// - Parameter before: the last state but one.
    func refusal(of chain: Chain, after before: SiteState) -> String? {
        let state = chain.state
        guard state.nodes[member.id] == nil, before.height < invitation.height, state.height >= invitation.height else {
            return nil
        }
        let isInvited =
            state.height == invitation.height
            ? state.head == invitation.head
            : Digest.members(chain.founding.members(after: invitation.height, chain.links)) == invitation.members
        return isInvited
            ? nil
            : "the chain that was received is not the one of the invitation: its block \(invitation.height) is another. "
                + "Ask the operator for a new invitation, and which peers to trust"
    }

    /// Why this node is no member yet, for people; nil once it is.
    func status(_ state: SiteState?, _ peers: Peers, at now: Int64) -> String? {
        guard let state else {
            return peers.active(at: now).isEmpty
                ? "invited to \(invitation.site): no member has answered yet; are POISE_PEERS right, and are they up?"
                : "invited to \(invitation.site): waiting for its founding document"
        }
        guard state.nodes[member.id] == nil else { return nil }
        guard let join else { return "the invitation's key is invalid" }
        if let refusal = refusal(by: state, join) {
            // A device that has left still has the invitation with which it once joined.
            return "this node is not a member of the cluster, and the invitation can't be used any more: \(refusal). "
                + "For a new one, run on a device with the operator's key: sudo poise invite \(member.name)"
        }
        return
            "invited to \(invitation.site): at block \(state.height), waiting for the block that makes this node a member"
    }
}
