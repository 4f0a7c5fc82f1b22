public import Contracts

/// Why an app runs where it does, and why not elsewhere: the output of `poise explain`.
public struct Explanation: Codable, Hashable, Sendable {
    /// A node that might run the app.
    public struct Candidate: Codable, Hashable, Sendable {
        public var node: String
        /// Whether it runs the app now.
        public var holds: Bool
        /// Effective load and total in thousandths of a core; nil for a node that gets no apps.
        public var loadMillicores: Int64?
        public var capacityMillicores: Int64?
        public var memory: MemoryStatus?
        /// Why the app is not there; empty where it is, or where it could be.
        public var refusal: String

        package init(
            node: String, holds: Bool, loadMillicores: Int64? = nil, capacityMillicores: Int64? = nil,
            memory: MemoryStatus? = nil, refusal: String
        ) {
            self.node = node
            self.holds = holds
            self.loadMillicores = loadMillicores
            self.capacityMillicores = capacityMillicores
            self.memory = memory
            self.refusal = refusal
        }
    }

    public var app: String
    /// The block after which this holds.
    public var height: UInt64
    public var phase: AppPhase
    /// See ``AppRecord/stateName``.
    public var state: String?
    public var node: String?
    public var incarnation: UInt64
    /// Since when, in milliseconds since 1970. The core has block time here, and the routes make it the time of day.
    public var since: Int64
    /// Why it was last moved or placed anew; empty if it never was, and during a move.
    public var reason: String
    public var strategy: String
    /// Its demand, in thousandths of a core and bytes of memory, and whether that was measured.
    public var demandMillicores: Int64
    public var demandBytes: Int64
    public var isMeasured: Bool
    /// What the next block's plan does with the app, or why it leaves it alone.
    public var rule: String
    /// Why a move would stop the app until all of its memory is sent; empty if that is copied before, while the app
    /// runs.
    public var longPause: String
    /// As in ``AppStatus``.
    public var liveMoveRefusal: String?
    public var memoryLoss: MemoryLoss?
    public var lateCopies: String?
    /// In ascending order of name.
    public var candidates: [Candidate]

    package init(
        app: String, height: UInt64, phase: AppPhase, state: String? = nil, node: String? = nil, incarnation: UInt64,
        since: Int64, reason: String, strategy: String, demandMillicores: Int64, demandBytes: Int64, isMeasured: Bool,
        rule: String, longPause: String, liveMoveRefusal: String? = nil, memoryLoss: MemoryLoss? = nil,
        lateCopies: String? = nil, candidates: [Candidate]
    ) {
        self.app = app
        self.height = height
        self.phase = phase
        self.state = state
        self.node = node
        self.incarnation = incarnation
        self.since = since
        self.reason = reason
        self.strategy = strategy
        self.demandMillicores = demandMillicores
        self.demandBytes = demandBytes
        self.isMeasured = isMeasured
        self.rule = rule
        self.longPause = longPause
        self.liveMoveRefusal = liveMoveRefusal
        self.memoryLoss = memoryLoss
        self.lateCopies = lateCopies
        self.candidates = candidates
    }
}

/// The strategies of placement, as a cluster's parameters name them.
public enum StrategyName {
    public static let balance = "balance"
    public static let headroom = SiteParameters.headroomStrategy
    public static let paper = "paper"
    public static let all = [balance, headroom, paper]
}
