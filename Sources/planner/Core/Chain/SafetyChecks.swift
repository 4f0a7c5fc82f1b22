package import Contracts

/// The checks on which the chain's safety rests, as functions.
///
/// The services use only ``strict``. Tests disable one check and expect the simulation to detect the violation.
package struct SafetyChecks: Sendable {
    /// How many votes decide.
    package var votesToDecide: @Sendable (Quorum) -> Int = { $0.votes }
    /// Whether a member that has locked a block may prevote `block`, which a quorum prevoted in `validRound`, -1 if in none:
    /// lines 23 and 29 of Algorithm 1.
    package var lockAdmits: @Sendable (_ locked: Polka, _ block: Digest, _ validRound: Int64) -> Bool = {
        locked, block, validRound in
        locked.block == block || Int64(locked.round) <= validRound
    }
    /// Whether a block's plan is the one that its strategy computes.
    package var isRight: @Sendable (_ plan: Plan, _ computed: Plan) -> Bool = { $0 == $1 }
    /// Whether those who decide after a state have signed the certificate of the next block.
    package var verify: @Sendable (Certificate, SiteState) throws(Refusal) -> Void = {
        certificate, state throws(Refusal) in
        try certificate.check(genesis: state.genesis, members: state.voterIDs, quorum: state.quorum)
    }
    /// Whether a transaction's signatures are those of whom it speaks for.
    package var authenticate: @Sendable (Transaction, _ sender: NodeID, SiteState) throws(Refusal) -> Void = {
        transaction, sender, state throws(Refusal) in
        try state.authenticate(transaction, sender: sender)
    }

    package static let strict = SafetyChecks()

    private init() {}
}
