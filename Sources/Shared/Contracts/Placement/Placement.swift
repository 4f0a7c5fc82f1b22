/// The placement of all apps after a committed block (planner → migrator): one line of `GET /placement`. Each line replaces the
/// previous one.
public struct Placement: Codable, Hashable, Sendable {
    public var height: UInt64
    /// This device's node.
    public var here: NodeID
    /// True while this device shuts down: the copies of its apps are made as often as possible.
    public var isShuttingDown: Bool?
    /// The addresses of all apps.
    public var network: IPv4Network
    public var nodes: [PlacedNode]
    /// Sorted by name. An app that is not in the list must not run.
    public var apps: [PlacedApp]
    public var discardedVolumes: [DiscardedVolumes]
    /// Of apps that have ended or were stopped, sorted by name. Since format 3.
    public var kept: [KeptContainer]?
    /// By app: the seconds that an order to stop or restart gives it, instead of those of its specification. Since format 3.
    public var stopTimeouts: [String: UInt16]?
    /// The site's own address in the local network. Since format 3.
    public var address: IPv4Address?
    /// True if this device is drained, or leaves the site.
    public var isDrained: Bool?
    /// Since format 3.
    public var chores: DeviceChores?
    /// See ``SiteParameters/isolation``. Since format 4.
    public var isolation: Bool?
    /// See ``SiteParameters/encryption``. Since format 4.
    public var encryption: Bool?
    /// See ``CareSettings/formerTargets``. Since format 4.
    public var formerTargets: [BackupTarget]?
    /// For a file of `poise backup`, whose key finds the secrets of the apps here. Since format 4.
    public var operators: OperatorKeys?
    /// The apps that run nowhere and whose data has standbys, sorted by name. The node of each is that of its
    /// ``PlacedApp/rest``. Since format 5.
    public var resting: [PlacedApp]?
    /// The incarnations of the moves from this device for which the chain takes a ``Receipt/Outcome/moveUndone``.
    /// Since format 5.
    public var unconfirmedMoves: [UInt64]?
    /// The oldest first. Since format 6.
    public var deletions: [DataDeletion]?
    /// True if every device can lead an app's answers back through the device whose port a client has used. Then apps
    /// see the addresses of such clients. Since format 6.
    public var showsClients: Bool?
    /// While it is set, the packets of ``PlacedApp/isFenced`` apps leave this device only as long as it has a lease.
    /// It is the height of the block that has begun this. Since format 6.
    public var fenceSession: UInt64?

    /// All apps that can have a standby, each once.
    public var appsWithResting: [PlacedApp] {
        guard let resting else { return apps }
        let names = Set(resting.map(\.specification.name))
        return resting + apps.filter { !names.contains($0.specification.name) }
    }

    public init(
        height: UInt64, here: NodeID, network: IPv4Network, nodes: [PlacedNode], apps: [PlacedApp],
        discardedVolumes: [DiscardedVolumes] = [], kept: [KeptContainer]? = nil, stopTimeouts: [String: UInt16]? = nil,
        address: IPv4Address? = nil, isDrained: Bool? = nil, chores: DeviceChores? = nil
    ) {
        self.height = height
        self.here = here
        self.network = network
        self.nodes = nodes
        self.apps = apps
        self.discardedVolumes = discardedVolumes
        self.kept = kept
        self.stopTimeouts = stopTimeouts
        self.address = address
        self.isDrained = isDrained
        self.chores = chores
    }
}

/// A container that doesn't run, and stays on its device with its files and its output.
public struct KeptContainer: Codable, Hashable, Sendable {
    public var app: String
    public var incarnation: UInt64
    public var node: NodeID
    /// Whether the chain waits for the receipt `completed`, which tells that it has stopped.
    public var isStopping: Bool
    /// Whether the chain waits for the receipt `kept` after a boot, to start it again; nil for no.
    public var startsAtBoot: Bool?

    public init(app: String, incarnation: UInt64, node: NodeID, isStopping: Bool, startsAtBoot: Bool = false) {
        self.app = app
        self.incarnation = incarnation
        self.node = node
        self.isStopping = isStopping
        self.startsAtBoot = startsAtBoot ? true : nil
    }
}

/// A member of the site with its migrator's address.
public struct PlacedNode: Codable, Hashable, Sendable {
    public var id: NodeID
    public var name: String
    /// `host:port` of its migrator; nil before the node's first report.
    public var migratorAddress: String?
    /// Its migrator's key in TLS connections; zero before it is known.
    public var migratorKey: PublicKey
    /// Its public key for WireGuard, in base 64; nil if it has no WireGuard. Since format 4.
    public var tunnelKey: String?

    public init(
        id: NodeID, name: String, migratorAddress: String?, migratorKey: PublicKey = .zero, tunnelKey: String? = nil
    ) {
        self.tunnelKey = tunnelKey
        self.id = id
        self.name = name
        self.migratorAddress = migratorAddress
        self.migratorKey = migratorKey
    }
}

/// An app with the node that must run it.
public struct PlacedApp: Codable, Hashable, Sendable {
    public var specification: AppSpecification
    /// The app's own address, the same on every node.
    public var address: IPv4Address
    /// The node that runs it. During a move, the source. ``NodeID/zero`` if no node has it now, or if the chain continued without this
    /// device: then no container of the app may run here, and all are kept for a day.
    public var node: NodeID
    /// Grows with each placement of the app. A container with a lower number is superseded and must not run.
    public var incarnation: UInt64
    /// Whether a receipt confirmed that this incarnation runs.
    public var running: Bool
    public var move: MoveOrder?
    /// See ``FormerCopy``.
    public var former: FormerCopy?
    /// The nodes that get copies of the app, if it is protected.
    public var copyTargets: [NodeID]
    /// The nodes with complete copies. If the app is placed on one of them and ``running`` is false, it starts from the copy.
    public var copyNodes: [NodeID]
    /// After an update, the incarnation of the earlier version on the same node. It runs until the new one can be started.
    public var replaces: UInt64?
    /// The earlier version's ports. They are published until the new version runs.
    public var earlierPorts: [PortMapping]?
    /// The data that ``node`` has of it, as an app has run with it there. Without that data the app must not start.
    public var expectedData: [DataName]?
    /// Whether the chain knows that it has volumes without a name.
    public var hasImageVolumes: Bool?
    /// What the chain knows of it.
    public var condition: AppCondition?
    /// The height of the block that has ordered its container to be started, and stopped first if it runs. Nil once it runs again.
    public var startOrder: UInt64?
    /// Whether that or a new version must not start yet, because of the apps that it depends on.
    public var awaitsDependencies: Bool?
    /// Of a second or later replica: the ports that the first one publishes. They share the clients.
    public var sharedPorts: [PortMapping]?
    /// Set until a new version runs. Since format 3.
    public var dataForUpdate: DataForUpdate?
    /// Since format 4.
    public var synchronousStandby: SynchronousStandby?
    /// Its last failover to such a standby. Since format 4.
    public var takeover: Takeover?
    /// Since format 4.
    public var sourcePorts: SourcePorts?
    /// True if a live move has harmed this version. A failover then starts it with its files. Since format 4.
    public var wasHarmed: Bool?
    /// The last one that the chain has noted. Only the app's own device is told.
    public var memoryLoss: MemoryLoss?
    /// See ``Placement/resting``.
    public var rest: RestingData?
    /// What the chain knows from ``Receipt/Outcome/unheldSocket``.
    public var unheldSocket: String?
    /// What the cluster has chosen for an app without the label. This and the following since format 6.
    public var defaultProtection: Protection?
    /// True if it moves to this device, and its packets wait here until the chain has confirmed that.
    public var isHeldOnArrival: Bool?
    /// True if the cluster would start it elsewhere: see ``Placement/fenceSession``.
    public var isFenced: Bool?
    /// True if neither the loss nor a boot of its device starts it again.
    public var staysDown: Bool?
    /// The receipts `listening` and `layer-database` that would change what the chain does. Only for its own device.
    public var awaitedFindings: [Receipt.Outcome]?

    public init(
        specification: AppSpecification, address: IPv4Address, node: NodeID, incarnation: UInt64, running: Bool,
        move: MoveOrder? = nil, former: FormerCopy? = nil, copyTargets: [NodeID] = [], copyNodes: [NodeID] = [],
        replaces: UInt64? = nil, earlierPorts: [PortMapping]? = nil, expectedData: [DataName]? = nil,
        hasImageVolumes: Bool? = nil, condition: AppCondition? = nil, startOrder: UInt64? = nil,
        awaitsDependencies: Bool? = nil, sharedPorts: [PortMapping]? = nil, dataForUpdate: DataForUpdate? = nil,
        synchronousStandby: SynchronousStandby? = nil, takeover: Takeover? = nil, sourcePorts: SourcePorts? = nil,
        wasHarmed: Bool? = nil, memoryLoss: MemoryLoss? = nil, rest: RestingData? = nil, unheldSocket: String? = nil
    ) {
        self.specification = specification
        self.address = address
        self.node = node
        self.incarnation = incarnation
        self.running = running
        self.move = move
        self.former = former
        self.copyTargets = copyTargets
        self.copyNodes = copyNodes
        self.replaces = replaces
        self.earlierPorts = earlierPorts
        self.expectedData = expectedData
        self.hasImageVolumes = hasImageVolumes
        self.condition = condition
        self.startOrder = startOrder
        self.awaitsDependencies = awaitsDependencies
        self.sharedPorts = sharedPorts
        self.dataForUpdate = dataForUpdate
        self.synchronousStandby = synchronousStandby
        self.takeover = takeover
        self.sourcePorts = sourcePorts
        self.wasHarmed = wasHarmed
        self.memoryLoss = memoryLoss
        self.rest = rest
        self.unheldSocket = unheldSocket
    }
}

/// The last time that an app was started anew, though nobody had given it a new version or ordered a plain restart.
public struct MemoryLoss: FieldCodable, Codable, Hashable {
    /// The time of day, in milliseconds since 1970. Up to format 5 it is block time.
    public var time: Int64
    /// The placement that began without the memory.
    public var incarnation: UInt64
    /// For people.
    public var reason: String
    /// Whether it was a move that is meant to be a restart.
    public var isPlanned: Bool

    public init(time: Int64, incarnation: UInt64, reason: String, isPlanned: Bool) {
        self.time = time
        self.incarnation = incarnation
        self.reason = reason
        self.isPlanned = isPlanned
    }

    public static let fields = ByteFields(
        Self.init, .value(\.time), .value(\.incarnation),
        .text(\.reason, "the reason of a loss of memory", limit: 8_192), .value(\.isPlanned))
}

/// An older copy of an app, on a node that was silent. The newer one began without its memory. If the old one is still there, the app
/// goes on with it.
public struct FormerCopy: Codable, Hashable, Sendable {
    public var node: NodeID
    public var incarnation: UInt64

    public init(node: NodeID, incarnation: UInt64) {
        self.node = node
        self.incarnation = incarnation
    }
}

/// A move that a block has started and none has ended yet.
public struct MoveOrder: FieldCodable, Codable, Hashable {
    public var to: NodeID
    public var cause: MoveCause
    /// The app's incarnation at the target.
    public var incarnation: UInt64
    /// The height of the block that set the deadline: it started the move or gave it more time.
    public var height: UInt64
    /// Milliseconds of block time after which the chain ends the move and the app stays. In a placement, milliseconds from its block on: a device
    /// counts them from when it received the placement.
    public var deadline: Int64
    /// True if the app is started anew at the target, with its files, though its label `poise.move` is not `cold`.
    public var restarts: Bool?
    /// All apps that move together because they share data or a network, this one too, in ascending order; nil if it moves alone. They
    /// all arrive, or none does.
    public var group: [String]?

    public init(
        to: NodeID, cause: MoveCause = .balance, incarnation: UInt64, height: UInt64, deadline: Int64,
        restarts: Bool? = nil, group: [String]? = nil
    ) {
        self.to = to
        self.cause = cause
        self.incarnation = incarnation
        self.height = height
        self.deadline = deadline
        self.restarts = restarts
        self.group = group
    }

    public static let fields = ByteFields(
        Self.init, .value(\.to), .name(\.cause, "a move's cause"), .value(\.incarnation), .value(\.height),
        .value(\.deadline), ByteField<Self, Bool?>.since(3, .optional(\.restarts), default: nil),
        ByteField<Self, [String]?>.since(
            3, .someTexts(\.group, "a group of apps", limit: groupLimit, each: AppSpecification.nameLimit), default: nil
        ))

    /// Apps in a group at most.
    public static let groupLimit = 64
}

/// Why an app moves.
public enum MoveCause: String, Codable, Sendable, CaseIterable {
    /// The placement strategy levels the load.
    case balance
    /// The operator has ordered this move.
    case byHand = "by-hand"
    /// The operator drains its node.
    case drain
    /// Its node leaves the site.
    case leaving
    /// Its former node was silent and is back. The app still has its memory there, so it goes on there.
    case returning
    /// A new version of it, or an app that shares its data, can't run on its node. Since format 3.
    case data
    /// Its node is short of memory, or makes room for another app. Since format 5.
    case memory
}

/// The operator has removed an app together with its volumes.
public struct DiscardedVolumes: Codable, Hashable, Sendable {
    public var app: String
    /// Volumes from this incarnation on belong to a new app of this name.
    public var incarnation: UInt64
    /// Its volumes that no other app uses. Nil in a site whose format is below 3: then those that were made for the app go.
    public var data: [DataName]?

    public init(app: String, incarnation: UInt64, data: [DataName]? = nil) {
        self.app = app
        self.incarnation = incarnation
        self.data = data
    }
}

/// A committed block, with this device's lease (planner → migrator): one line of `GET /commits`.
///
/// A device has a lease while a quorum has lately committed a block with its report. During the lease no block can place its apps
/// elsewhere.
public struct Commit: Codable, Hashable, Sendable {
    public var height: UInt64
    /// The height of the newest placement that planner has sent; nil if it has sent none since its start.
    public var placement: UInt64?
    /// The end of the lease in milliseconds of this device's monotonic clock (`CLOCK_BOOTTIME`). Nil if no known block has a report
    /// that this device made since planner's start.
    public var leaseUntil: Int64?
    /// True if the site is quiet and has this device as present. It then renews the lease only while an app here starts or moves, has
    /// just lost its memory, or has `poise.isolated: freeze`.
    public var isQuiet: Bool?

    public init(height: UInt64, placement: UInt64?, leaseUntil: Int64?, isQuiet: Bool = false) {
        self.isQuiet = isQuiet ? true : nil
        self.height = height
        self.placement = placement
        self.leaseUntil = leaseUntil
    }
}
