// Recovery from a permanent loss of quorum. A recovery applies between two blocks: it changes the chain's name and removes members,
// and those left decide the next block as usual. So a recovered chain is still one chain, and everybody who verifies it sees each
// recovery.

public import Contracts
import Identity

extension FoundingRecord {
    /// All names of the chain, oldest first.
    public var names: [Digest] { [genesis.hash] + recoveries.map(\.genesis.hash) }

    /// The genesis that names the block of this height.
    func genesis(of height: UInt64) -> Genesis {
        recoveries.last { $0.predecessor.height < height }?.genesis ?? genesis
    }

    /// Adds the next recovery. ``following(_:)`` checks whether it fits the block that it names.
    ///
    /// - Throws: ``Refusal`` `bad-recovery` or `bad-order-signature`.
    public mutating func add(_ recovery: Recovery) throws(Refusal) {
        let (next, last) = (recovery.genesis, recoveries.last?.genesis ?? genesis)
        guard recovery.predecessor.genesis == last.hash else {
            throw Refusal(
                .badRecovery, "it follows the chain \(recovery.predecessor.genesis.short), not \(last.hash.short)")
        }
        guard recovery.predecessor.height >= recoveries.last?.predecessor.height ?? 0 else {
            throw Refusal(.badRecovery, "it goes back to block \(recovery.predecessor.height)")
        }
        guard recoveries.count < RecoveryHistory.limit else {
            throw Refusal(.badRecovery, "a chain can be recovered \(RecoveryHistory.limit) times at most")
        }
        guard next.site == last.site, next.operatorKey == last.operatorKey, next.network == last.network else {
            throw Refusal(.badRecovery, "it names another cluster, operator or network")
        }
        guard !next.members.isEmpty else { throw Refusal(.badRecovery, "it names no member") }
        guard encoded.count + recovery.encoded.count <= Block.sizeLimit else {
            throw Refusal(.badRecovery, "the founding document would not fit a message any more")
        }
        if let refusal = Founding.refusal(of: next.parameters) { throw Refusal(.badRecovery, refusal) }
        guard recovery.isSigned(forFoundingKey: last.operatorKey) else {
            throw Refusal(.badOrderSignature, "it is not signed with the operator's key \(last.operatorKey.short)")
        }
        recoveries.append(recovery)
    }

    /// This record with a new recovery, which must fit the last block here.
    ///
    /// - Parameter here: this node, which must remain a member.
    /// - Throws: `Problem` for the client.
    func adding(_ recovery: Recovery, at here: NodeID, _ state: SiteState) throws(Problem) -> FoundingRecord {
        var record = self
        do throws(Refusal) {
            guard recovery.genesis.members.contains(where: { $0.id == here }) else {
                throw Refusal(.badRecovery, "this device is not among those that remain")
            }
            try record.add(recovery)
            _ = try record.following(state)
        } catch {
            throw Problem(error)
        }
        return record
    }

    /// The state from which the chain goes on after the block of `state`: changed if the operator has recovered the chain there.
    ///
    /// - Throws: ``Refusal`` `recovery-of-another-block` or `bad-recovery`.
    public func following(_ state: SiteState) throws(Refusal) -> SiteState {
        var state = state
        for recovery in recoveries
        where recovery.predecessor.genesis == state.genesis && recovery.predecessor.height <= state.height {
            state = try state.recovered(by: recovery)
        }
        return state
    }

    /// The members after the block of `height`, by the last change in `links` or a recovery.
    func members(after height: UInt64, _ links: [MembershipLink]) -> [Member] {
        let link = links.last { $0.block.header.height <= height && !$0.members.isEmpty }
        let recovery = recoveries.last { $0.predecessor.height <= height }
        guard let recovery, recovery.predecessor.height >= link?.block.header.height ?? 0 else {
            return link?.members ?? genesis.members
        }
        return recovery.genesis.members
    }
}
