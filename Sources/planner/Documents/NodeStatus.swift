public import Contracts

/// A member's status, as the API and the commands show it.
public struct NodeStatus: Codable, Hashable, Sendable {
    public var id: NodeID
    public var name: String
    /// Whether apps can be placed there.
    public var present: Bool
    /// Whether it was silent for so long that its apps were placed elsewhere.
    public var absent: Bool
    /// Whether its apps move away because it is about to leave.
    public var leaving: Bool
    /// Whether the operator drains it: its apps move away and it gets no others.
    public var drained: Bool
    /// True if it votes and runs no apps.
    public var witness: Bool?
    /// False if the site has a committee without it.
    public var voter: Bool?
    /// True if it has announced that it shuts down.
    public var shuttingDown: Bool?
    /// Why it is slow; nil if it isn't, or is absent.
    public var slow: [Slowness.Cause]?
    /// Why apps stay there though it is drained or leaves, by name.
    public var stuck: [String: String]
    /// Those of them that can't move live, but by a restart with their files; nil if there are none.
    public var restartable: [String]?
    /// Whether it answers, as far as this node knows.
    public var reachable: Bool
    /// Load and capacity in thousandths of a core, and the load in ppm of the capacity; nil unless present.
    public var loadMillicores: Int64?
    public var capacityMillicores: Int64?
    public var score: Int64?
    /// Nil unless present.
    public var memory: MemoryStatus?
    /// Whether running apps can move from and to it. True also before its first report.
    public var movesRunningApps: Bool
    /// Bytes a second of moves to it; nil before the first.
    public var bandwidth: Int64?
    /// The newest format that it reads, and the site's: see ``SiteFormat``.
    public var format: UInt32
    public var siteFormat: UInt32
    /// Its apps, with those that move to it or away.
    public var apps: [String]
    /// Nil unless it is drained or leaves.
    public var remainingData: [RemainingData]?

    package init(
        id: NodeID, name: String, present: Bool, absent: Bool, leaving: Bool, drained: Bool, witness: Bool? = nil,
        voter: Bool? = nil, shuttingDown: Bool? = nil, slow: [Slowness.Cause]? = nil, stuck: [String: String],
        restartable: [String]? = nil, reachable: Bool, loadMillicores: Int64? = nil, capacityMillicores: Int64? = nil,
        score: Int64? = nil, memory: MemoryStatus? = nil, movesRunningApps: Bool, bandwidth: Int64? = nil,
        format: UInt32, siteFormat: UInt32, apps: [String], remainingData: [RemainingData]? = nil
    ) {
        self.id = id
        self.name = name
        self.present = present
        self.absent = absent
        self.leaving = leaving
        self.drained = drained
        self.witness = witness
        self.voter = voter
        self.shuttingDown = shuttingDown
        self.slow = slow
        self.stuck = stuck
        self.restartable = restartable
        self.reachable = reachable
        self.loadMillicores = loadMillicores
        self.capacityMillicores = capacityMillicores
        self.score = score
        self.memory = memory
        self.movesRunningApps = movesRunningApps
        self.bandwidth = bandwidth
        self.format = format
        self.siteFormat = siteFormat
        self.apps = apps
        self.remainingData = remainingData
    }
}

/// A node's memory as plans count it, in bytes.
public struct MemoryStatus: Codable, Hashable, Sendable {
    public var total: Int64
    /// By the system and by apps, with those that are about to arrive.
    public var used: Int64
    /// The same with the peaks and reservations of apps.
    public var needed: Int64
    /// What a further app can get: without the node's reserve.
    public var room: Int64

    package init(total: Int64, used: Int64, needed: Int64, room: Int64) {
        self.total = total
        self.used = used
        self.needed = needed
        self.room = room
    }
}

/// Data that belongs together, and is still on a device that is drained or leaves.
public struct RemainingData: Codable, Hashable, Sendable {
    public enum State: String, Codable, Sendable {
        /// A transfer is under way, or waits for its turn.
        case moving
        /// A running app has to take it along.
        case inUse = "in-use"
        case staying
        /// Its transfers have failed, and are tried again later.
        case failed
    }

    public var data: [DataName]
    public var apps: [String]
    public var state: State
    /// For people.
    public var reason: String
    /// Whether the device can't leave the cluster because of it.
    public var holdsDevice: Bool

    package init(data: [DataName], apps: [String], state: State, reason: String, holdsDevice: Bool) {
        self.data = data
        self.apps = apps
        self.state = state
        self.reason = reason
        self.holdsDevice = holdsDevice
    }
}

/// What would happen if one device were lost now: the answer of `GET /nodes/forecasts`.
public struct FailureForecast: Codable, Hashable, Sendable {
    public enum Outcome: String, Codable, Sendable {
        /// It starts on another device.
        case failsOver = "fails-over"
        case findsNoRoom = "finds-no-room"
        /// For its device, such as with data that has no standby.
        case waits
        /// It is on another device, and makes room there.
        case movesAside = "moves-aside"
        case isPreempted = "is-preempted"
    }

    public struct App: Codable, Hashable, Sendable {
        public var name: String
        public var outcome: Outcome
        /// Where it would run.
        public var node: String?
        /// For people: a sentence that follows the name.
        public var text: String

        package init(name: String, outcome: Outcome, node: String? = nil, text: String) {
            self.name = name
            self.outcome = outcome
            self.node = node
            self.text = text
        }
    }

    public var device: String
    /// False if the other devices would be too few to decide anything.
    public var keepsQuorum: Bool
    /// Those that are affected, in ascending order of name.
    public var apps: [App]

    package init(device: String, keepsQuorum: Bool, apps: [App]) {
        self.device = device
        self.keepsQuorum = keepsQuorum
        self.apps = apps
    }
}
