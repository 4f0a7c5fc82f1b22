public import Contracts
import Identity

extension SiteState {
    /// The last block, as a recovery that follows it must name it.
    public var predecessor: Predecessor {
        Predecessor(genesis: genesis, height: height, head: head, stateRoot: root)
    }

    /// The state with the recovery's name and members. The other members' apps are placed anew, as if those had been dismissed.
    ///
    /// - Throws: ``Refusal`` `recovery-of-another-block`, or `bad-recovery` if it names a node that is no member.
    func recovered(by recovery: Recovery) throws(Refusal) -> SiteState {
        guard recovery.predecessor == predecessor else {
            throw Refusal(
                .recoveryOfAnother,
                "it goes on from block \(recovery.predecessor.height) (\(recovery.predecessor.head.short)), and the last one "
                    + "here is \(height) (\(head.short))")
        }
        guard operatorKeys.contains(where: { $0.key == recovery.signer }) else {
            throw Refusal(.badOrderSignature, wrongKeyReason)
        }
        let survivors = recovery.genesis.members
        for member in survivors where self.member(member.id) != member {
            throw Refusal(.badRecovery, "\(member.name) (\(member.id.short)) is no member")
        }
        var next = self
        next.genesis = recovery.genesis.hash
        next.parameters = recovery.genesis.parameters
        // They may have the old quorum rule.
        next.scheduled = nil
        let kept = Set(survivors.map(\.id))
        for member in members where !kept.contains(member.id) {
            next.removeMember(member.id, .deviceLost, givesUpData: true, at: time)
        }
        next.committee = recovery.genesis.committee
        next.membersSince = height
        next.settleData()
        next.storeReasons()
        return next
    }

    /// Replaces name, members and quorum. For states of which nothing else is known.
    /// - Throws: ``Refusal`` `another-genesis`.
    mutating func decide(by recovery: Recovery) throws(Refusal) {
        guard recovery.predecessor.genesis == genesis else {
            throw Refusal(.anotherGenesis, recovery.predecessor.genesis.short)
        }
        genesis = recovery.genesis.hash
        members = recovery.genesis.members
        committee = recovery.genesis.committee
        parameters = recovery.genesis.parameters
    }
}
