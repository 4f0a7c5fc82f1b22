import ConsensusCore
import PlannerCore

extension SimulatedSite {
    /// A safety rule that is broken on purpose, to prove that the checks notice it.
    public enum Mutant: String, Sendable, CaseIterable {
        /// Planners prevote any valid block, though they have locked another one.
        case lockIgnored = "lock-ignored"
        /// Votes and locks are not stored: neither planner's nor those in gossip's ledger.
        case votesNotStored = "votes-not-stored"
        /// One vote less than a quorum decides.
        case quorumTooSmall = "quorum-too-small"
        /// Planners accept a proposed plan without computing it.
        case planUnchecked = "plan-unchecked"
        /// Planners accept any certificate of a committed block.
        case certificateUnchecked = "certificate-unchecked"
        /// Planners accept transactions without checking their signatures.
        case transactionsUnchecked = "transactions-unchecked"
        /// One planner stores another block than the one committed.
        case otherBlockStored = "other-block-stored"
        /// Planners give their devices a lease that lasts an hour longer.
        case endlessLease = "endless-lease"
        /// Migrators leave a container running though its app was placed elsewhere in a newer incarnation.
        case incarnationIgnored = "incarnation-ignored"
        /// Migrators forget which moves they have begun when they die.
        case journalNotStored = "journal-not-stored"
        /// Docker reports that a restore failed, and the app runs all the same.
        case failedRestoreRuns = "failed-restore-runs"
        /// Docker starts a moved app with empty memory.
        case memoryNotRestored = "memory-not-restored"

        /// The checks of honest planners.
        var checks: SafetyChecks {
            var checks = SafetyChecks.strict
            switch self {
            case .lockIgnored: checks.lockAdmits = { _, _, _ in true }
            case .quorumTooSmall: checks.votesToDecide = { $0.votes - 1 }
            case .planUnchecked: checks.isRight = { _, _ in true }
            case .certificateUnchecked: checks.verify = { _, _ in }
            case .transactionsUnchecked: checks.authenticate = { _, _, _ in }
            case .votesNotStored, .otherBlockStored, .endlessLease, .incarnationIgnored, .journalNotStored,
                .failedRestoreRuns, .memoryNotRestored:
                break
            }
            return checks
        }

        /// A site in which the checks notice it soon.
        public var options: Options {
            var options = Options()
            options.mutant = self
            options.devices = 4
            options.hasFixedMembers = true
            func lie(_ behaviour: Liar.Behaviour) { (options.liars, options.behaviours) = (1, [behaviour]) }
            options.liars = 0
            switch self {
            case .lockIgnored:
                lie(.preventDecision)
                options.election = RotationElection.self
                options.faults = .isolation
            case .votesNotStored:
                lie(.equivocate)
                options.faults = .powerCuts
            case .planUnchecked: lie(.proposeInvalidBlocks)
            case .certificateUnchecked: lie(.forgeMessages)
            case .transactionsUnchecked: lie(.forgeTransactions)
            case .incarnationIgnored: options.faults = .longIsolation
            case .quorumTooSmall, .endlessLease, .journalNotStored: break
            case .otherBlockStored, .failedRestoreRuns, .memoryNotRestored: options.faults = .none
            }
            return options
        }
    }
}
