public import ConsensusCore
import Contracts
import PlannerCore

extension SimulatedSite {
    /// What the seed does not decide.
    public struct Options: Sendable {
        /// How many devices found the site; nil: the seed decides.
        public var devices: Int?
        /// How many of them lie; nil: the seed decides, for no more than the site tolerates.
        public var liars: Int?
        /// How they lie; nil: the seed decides.
        public var behaviours: [Liar.Behaviour]?
        public var faults = SiteFaults.mixed
        public var mutant: Mutant?
        /// Whether no device joins or leaves; else the seed decides.
        public var hasFixedMembers = false
        /// Whether the operator keeps changing apps that have data; nil: the seed decides.
        public var hasDataChanges: Bool?
        /// Whether the site makes backups, has a rollout and may have a witness; nil: the seed decides.
        public var hasCare: Bool? = false
        /// Whether the site is quiet and has a committee; nil: the seed decides.
        public var isQuiet: Bool? = false
        /// Whether the site has a ``SynchronousLedger``: see ``withLedger(bug:)``.
        var hasLedger = false
        /// Whether that has no label, and the devices fence apps.
        var hasDefaults = false
        var ledgerBug: SynchronousLedger.Bug?
        /// The services that devices run.
        var services = Set(Service.allCases)
        /// Whether ``Outcome/transcript`` tells what happened.
        public var hasTranscript = false
        /// How the site elects a leader; nil: the seed decides.
        public var election: (any Election.Type)?
        /// For sites that nothing happens to.
        var calm: Calm?
        /// All but the rule of the quorum; nil: those of a short simulation.
        var parameters: SiteParameters?
        /// Nil for `balance`.
        public var strategy: String?
        /// Blocks between two snapshots. So few that devices which were away get one.
        var snapshotInterval: UInt64 = 4
        /// Whether devices keep blocks that a snapshot stands for; nil: one of three does.
        var keepsBlocks: Bool?

        struct Calm {
            var apps: Int
            var delay: Int
        }

        public init() {}

        /// The same with an app that has `poise.protect: always`. Its promise needs honest devices, and a third one.
        public func withLedger(bug: SynchronousLedger.Bug? = nil) -> Options {
            var options = self
            options.hasLedger = true
            options.ledgerBug = bug
            options.devices = devices ?? 3
            options.liars = 0
            options.hasFixedMembers = true
            options.hasDataChanges = hasDataChanges ?? false
            options.hasCare = false
            return options
        }

        /// The same with a ledger without a label, and with the fences and the strategy that a new cluster has.
        public func withDefaults(bug: SynchronousLedger.Bug? = nil) -> Options {
            var options = withLedger(bug: bug)
            options.hasDefaults = true
            options.hasDataChanges = false
            options.isQuiet = true
            options.strategy = HeadroomStrategy.name
            return options
        }

        /// Four devices with two liars, one more than they tolerate.
        public static var tooManyLiars: Options {
            var options = Options()
            options.devices = 4
            options.liars = 2
            options.behaviours = [.equivocate]
            options.faults = .none
            options.hasFixedMembers = true
            return options
        }
    }

    public struct Outcome: Sendable {
        /// Rules that were broken; empty if all is well.
        public var violations: [String]
        public var transcript: [String]
        public var blocks: Int
        public var moves: Int
        public var terms: Int
        /// Requests between devices.
        public var requests: Int
        public var devices: Int
        public var liars: Int
        /// Whether honest devices have committed two blocks of one height.
        public var isForked: Bool
        /// Milliseconds from the last fault until the next block, and until everything was as it should be.
        public var firstBlock: Int64
        public var recovery: Int64
        /// How often an app has started or arrived on a volume that had to hold something.
        public var dataChecks: Int
        /// Chores that were done, and devices that have completed their part of a rollout.
        public var chores: Int
        public var rolledOut: Int
        public var hasWitness: Bool
        /// Of the app with `poise.protect: always`.
        public var confirmedWrites: Int
        public var takeovers: Int
    }
}
