public import Contracts
import Identity

/// A specification and its hash. A class, so that copying a state, as every block does, copies no specification.
final class SharedSpecification: Sendable, Equatable {
    let value: AppSpecification
    let hash: Digest
    let needs: [PlacementNeed]
    let hardware: [String]
    let data: [DataName]
    let pauseLimit: Int64
    /// Equal for the replicas of one service.
    let service: String
    /// See ``ReplicaRules/perNode``.
    let replicasPerNode: Int

    init(_ value: AppSpecification) {
        self.value = value
        hash = Digest(of: value.encoded, domain: "poise/specification/6")
        needs = PlacementNeed.all(of: value)
        hardware = PlacementNeed.hardware(of: value)
        data = value.data
        pauseLimit = value.pauseLimit
        service = value.fullServiceName
        replicasPerNode = value.options.replicaRules.perNode
    }

    static func == (a: SharedSpecification, b: SharedSpecification) -> Bool { a === b || a.hash == b.hash }
}

/// What the chain knows of one app.
public struct AppRecord: ByteCodable, Equatable {
    private(set) var shared: SharedSpecification
    public var specification: AppSpecification { shared.value }
    /// The hash of the specification's encoding, which stands for it in the state's root.
    public var specificationHash: Digest { shared.hash }
    /// Empty if it may run anywhere.
    var needs: [PlacementNeed] { shared.needs }
    /// With its hardware.
    var needsOfStart: [PlacementNeed] {
        shared.hardware.isEmpty ? needs : needs + shared.hardware.map { .hardware($0) }
    }
    // From the specification. Kept here too, as every plan reads them of every app.
    let name: String
    private(set) var movesLive: Bool
    /// Whether it can be moved at all, though perhaps without its memory.
    private(set) var isMovable: Bool
    let hasVolumes: Bool
    let isBoundToVolumes: Bool
    /// The app whose network it uses: it goes where that goes.
    let networkOwner: String?
    /// What it publishes only on its own node.
    let hostPorts: [PortMapping]
    /// Its address from its submission to its removal.
    public private(set) var address: IPv4Address
    /// The node that the operator prefers for the first placement; nil after that.
    public var preferredNode: NodeID?
    public var phase: AppPhase
    /// The node that runs it; while it moves, the source; of a completed or failed app, the last. A pending app has one only if
    /// it waits for the absent node with its volumes.
    public var node: NodeID?
    /// The number of its current placement; 0 before the first. A running move has its own in ``move``.
    public var incarnation: UInt64
    public var move: MoveOrder?
    /// Block time at which the phase began, milliseconds.
    public var since: Int64
    /// Why it is in this phase: the last refusal, failure, deadline or absence.
    var why = AppReason.none
    /// What it needs by its newest score; nil before the first.
    public var demand: Resources?
    /// The demand without noise: each score changes it by an eighth of the difference.
    public var steadyDemand: Resources?
    /// Block time at which its last move ended, also one that failed, milliseconds; 0 before the first.
    public var movedAt: Int64
    /// Those of the node that it was started on. A move doesn't change them, a restart does.
    public var features: ProcessorFeatures
    /// The incarnation that ``demand`` was measured at.
    public var measuredIncarnation: UInt64
    /// In ascending order of node.
    public var exclusions: [Exclusion]
    /// Nodes that failed to start it since it last ran, in ascending order.
    public var failedNodes: [NodeID]
    /// The only node that it is placed on again, because of its data; nil if any will do, and ``NodeID/zero`` if none does now.
    public var volumeNode: NodeID?
    /// Block time at which its node last reported this incarnation, or started it, milliseconds.
    public var seenAt: Int64
    /// Set after the app's node fell silent, until its new copy stays for good.
    var former: FormerPlacement?
    /// The nodes that get the copies of a protected app.
    public internal(set) var copyTargets: [NodeID] = []
    /// Newest first.
    public internal(set) var copies: [AppCopy] = []
    /// Set after an update, until the new version runs.
    var earlier: EarlierVersion?
    /// It may be that of the version before an update: see ``liveMoveRefusal``.
    var lastingRefusal: LastingRefusal?
    /// How many moves in a row have failed, whatever their targets.
    var failedMoves: UInt32 = 0
    /// Why it was stopped while it ran, until it runs again.
    var interruption: String?
    public internal(set) var memoryLoss: MemoryLoss?
    /// Block time at which its newest copy was last too old, milliseconds; nil if its copies are in time.
    var copyOverdueAt: Int64?
    /// Why its copies are late, as its node says.
    var copyDelay: String?
    /// Whether its node has said that it has volumes without a name.
    var hasImageVolumes = false
    /// A new version that waits until this one has taken the data to a node that may run it.
    var waitingVersion: WaitingVersion?
    /// Whether the operator keeps it from being placed.
    var isStopped = false
    /// How many starts in a row have failed.
    var failedStarts: UInt32 = 0
    /// The apps that share data or a network on its node, with itself, in ascending order; empty if it is alone.
    var group: [String] = []
    /// The node on which another app, or its own new version, waits for it.
    var goal: NodeID?
    /// As its node says. That of a failed app tells how it has exited.
    public internal(set) var condition: AppCondition?
    /// The node that keeps the container of ``incarnation`` while the app is not placed.
    var keptOn: NodeID?
    /// Whether that node has yet to confirm that it has stopped the container.
    var isStopping = false
    /// See ``PlacedApp/startOrder``.
    var startOrder: UInt64?
    /// Seconds that the operator has given it to stop, for that order or while it ``isStopping``.
    var stopTimeout: UInt16?
    /// Whether its next start waits for the apps that it depends on, as the first one does.
    var awaitsDependencies = false
    /// Whether it has just updated itself. Its earlier data is on its node, so it stays there.
    var isWatched = false
    /// Its demand a while ago. Since format 4.
    var earlierDemand: EarlierLoad?
    /// Since format 4.
    public internal(set) var synchronousStandby: SynchronousStandby?
    /// Its last failover to such a standby. Since format 4.
    var takeover: Takeover?
    /// Its last move, if it has not been started anew since then. Since format 4.
    var liveMove: LiveMove?
    /// They stay with it through updates. Since format 4.
    var sourcePorts: SourcePorts?
    /// Block time at which its standby was last replaced, milliseconds. Since format 5.
    var standbyReplacedAt: Int64?
    /// The last block times at which its synchronous standby fell behind, the oldest first. Since format 5.
    var standbyLapses: [Int64] = []
    /// Since format 5.
    var rest: RestingData?
    /// A Unix socket through which this version can confirm writes that its standby lacks. Since format 5.
    var unheldSocket: String?
    /// It stays through restarts and updates. Since format 5.
    var need: AppNeed?
    /// If it was not the operator who has stopped it: the app that has got its memory. Since format 5.
    var preemptedBy: String?
    /// What the cluster has chosen, as it has no label `poise.protect`. This and the following since format 6.
    public internal(set) var defaultProtection: Protection?
    /// Whether its node has seen it wait for clients. It stays through updates.
    var isListening = false
    /// The path of a database that only its container has.
    var layerDatabase: String?

    var next: SharedSpecification? {
        get { waitingVersion?.specification }
        set { waitingVersion = newValue.map(WaitingVersion.init) }
    }

    public init(specification: AppSpecification, address: IPv4Address, preferredNode: NodeID?, since: Int64) {
        shared = SharedSpecification(specification)
        name = specification.name
        movesLive = specification.move == .live
        isMovable = specification.move != .never
        hasVolumes = specification.hasVolumes
        isBoundToVolumes = specification.isBoundToVolumes
        networkOwner = specification.networkOwner
        hostPorts = Self.hostPorts(of: specification)
        self.address = address
        self.preferredNode = preferredNode
        self.since = since
        phase = .pending
        node = nil
        incarnation = 0
        move = nil
        demand = nil
        steadyDemand = nil
        movedAt = 0
        features = ProcessorFeatures()
        measuredIncarnation = 0
        exclusions = []
        failedNodes = []
        volumeNode = nil
        seenAt = 0
    }

    /// Takes a new version that needs no new container, and keeps all else.
    mutating func adopt(_ specification: AppSpecification) {
        // The operator can have a harmed app tried again.
        let refusal = wasHarmed && specification.move != self.specification.move ? nil : lastingRefusal
        let isOverruled = specification.options.insistsOnLiveMoves != self.specification.options.insistsOnLiveMoves
        lastingRefusal = liveMoveRefusal == nil || isOverruled ? nil : refusal
        shared = SharedSpecification(specification)
        movesLive = specification.move == .live
        isMovable = specification.move != .never
        lastingRefusal?.version = shared.hash
    }

    private static func hostPorts(of app: AppSpecification) -> [PortMapping] {
        app.publishing == .host ? app.ports : []
    }

    /// Whether it waits, outside the queue, for the absent node with its volumes.
    public var isWaiting: Bool { phase == .pending && node != nil }

    /// Whether a copy that a node reports is the app. Each incarnation belongs to one node, so any other copy is superseded, or
    /// comes with a move that is not confirmed yet.
    func isCurrent(on node: NodeID, as incarnation: UInt64) -> Bool {
        (phase == .placed || phase == .running) && self.node == node && self.incarnation == incarnation
    }

    /// Whether the app must not be given to `node` at block time `time`.
    public func excludes(_ node: NodeID, at time: Int64) -> Bool {
        exclusions.contains { $0.node == node && $0.until > time }
    }

    mutating func exclude(_ node: NodeID, until: Int64, failures: UInt32 = 1) {
        exclusions.removeAll { $0.node == node }
        exclusions.append(Exclusion(node: node, until: until, failures: failures))
        exclusions.sort { $0.node < $1.node }
    }

    /// After a move to `node` that failed.
    mutating func excludeTarget(_ node: NodeID, at time: Int64, format: UInt32) {
        let before = exclusions.first { $0.node == node }?.failures ?? 0
        let failures = SiteFormat.supports(.moveBackOff, in: format) ? min(before, .max - 1) + 1 : 1
        exclude(node, until: time + Exclusion.time(after: failures), failures: failures)
        if SiteFormat.supports(.movesByRestart, in: format) { failedMoves = min(failedMoves, .max - 1) + 1 }
    }

    /// For an app that runs nowhere: it can start on a node that it could not move to. Only failed starts still count.
    mutating func forgetFailedMoves() {
        exclusions = exclusions.filter { $0.failures == 1 && (failedNodes.contains($0.node) || $0.node == volumeNode) }
    }

    /// All but the specification, in the order of their encoding. A new field goes to the end, with the format that adds it.
    static let fields: [RecordField<AppRecord>] =
        RecordField.list(
            .value(\.address), .optional(\.preferredNode), .name(\.phase, "an app's phase"), .optional(\.node),
            .value(\.incarnation), .optional(\.move), .value(\.since),
            .text(\.quotedReason, "an app's reason", limit: AppReason.textLimit),
            .optional(\.demand), .optional(\.steadyDemand), .value(\.movedAt), .value(\.features))
        + RecordField.list(
            .value(\.measuredIncarnation), .list(\.exclusions, "an app's exclusions", limit: Genesis.memberLimit),
            .list(\.failedNodes, "the nodes an app failed on", limit: Genesis.memberLimit), .optional(\.volumeNode),
            .value(\.seenAt), .optional(\.former),
            .list(\.copyTargets, "the nodes that get copies", limit: Int(Protection.counts.upperBound)),
            .list(\.copies, "an app's copies", limit: Int(Protection.counts.upperBound)), .optional(\.earlier))
        + fieldsOfFormat3 + fieldsOfData + fieldsOfContainer + fieldsOfStandby + fieldsOfMoves + fieldsOfFormat5
        + fieldsOfFormat6

    private static let fieldsOfFormat3: [RecordField<AppRecord>] = RecordField.list(
        ByteField<AppRecord, LastingRefusal?>.since(3, .optional(\.lastingRefusal), default: nil),
        ByteField<AppRecord, UInt32>.since(3, .value(\.failedMoves), default: 0),
        ByteField<AppRecord, String?>.since(
            3, .optional(\.interruption, "the cause of an interruption", limit: 4_096), default: nil),
        ByteField<AppRecord, MemoryLoss?>.since(3, .optional(\.memoryLoss), default: nil),
        ByteField<AppRecord, Int64?>.since(3, .optional(\.copyOverdueAt), default: nil),
        ByteField<AppRecord, String?>.since(
            3, .optional(\.copyDelay, "the reason of late copies", limit: Receipt.textLimit), default: nil))

    private static let fieldsOfData: [RecordField<AppRecord>] = RecordField.list(
        ByteField<AppRecord, Bool>.since(3, .value(\.hasImageVolumes), default: false),
        ByteField<AppRecord, WaitingVersion?>.since(3, .optional(\.waitingVersion), default: nil),
        ByteField<AppRecord, Bool>.since(3, .value(\.isStopped), default: false),
        ByteField<AppRecord, UInt32>.since(3, .value(\.failedStarts), default: 0),
        ByteField<AppRecord, [String]>.since(
            3, .texts(\.group, "a group of apps", limit: SiteState.appLimit, each: AppSpecification.nameLimit),
            default: []),
        ByteField<AppRecord, NodeID?>.since(3, .optional(\.goal), default: nil))

    private static let fieldsOfContainer: [RecordField<AppRecord>] = RecordField.list(
        ByteField<AppRecord, AppCondition?>.since(3, .optional(\.condition), default: nil),
        ByteField<AppRecord, NodeID?>.since(3, .optional(\.keptOn), default: nil),
        ByteField<AppRecord, Bool>.since(3, .value(\.isStopping), default: false),
        ByteField<AppRecord, UInt64?>.since(3, .optional(\.startOrder), default: nil),
        ByteField<AppRecord, UInt16?>.since(3, .optional(\.stopTimeout), default: nil),
        ByteField<AppRecord, Bool>.since(3, .value(\.awaitsDependencies), default: false),
        ByteField<AppRecord, Bool>.since(3, .value(\.isWatched), default: false),
        ByteField<AppRecord, EarlierLoad?>.since(4, .optional(\.earlierDemand), default: nil))

    private static let fieldsOfStandby: [RecordField<AppRecord>] = RecordField.list(
        ByteField<AppRecord, SynchronousStandby?>.since(4, .optional(\.synchronousStandby), default: nil),
        ByteField<AppRecord, Takeover?>.since(4, .optional(\.takeover), default: nil))

    private static let fieldsOfMoves: [RecordField<AppRecord>] = RecordField.list(
        ByteField<AppRecord, LiveMove?>.since(4, .optional(\.liveMove), default: nil),
        ByteField<AppRecord, SourcePorts?>.since(4, .optional(\.sourcePorts), default: nil))

    private static let fieldsOfFormat5: [RecordField<AppRecord>] = RecordField.list(
        ByteField<AppRecord, Int64?>.since(5, .optional(\.standbyReplacedAt), default: nil),
        ByteField<AppRecord, [Int64]>.since(
            5, .list(\.standbyLapses, "a standby's lapses", limit: SiteState.lapseLimit), default: []),
        ByteField<AppRecord, RestingData?>.since(5, .optional(\.rest), default: nil),
        ByteField<AppRecord, String?>.since(
            5, .optional(\.unheldSocket, "a socket's path", limit: Receipt.textLimit), default: nil),
        ByteField<AppRecord, AppNeed?>.since(5, .optional(\.need), default: nil),
        ByteField<AppRecord, String?>.since(
            5, .optional(\.preemptedBy, "an app's name", limit: AppSpecification.nameLimit), default: nil),
        ByteField<AppRecord, [AppReason.Clause]>.since(
            5, .list(\.codedReason, "an app's reason", limit: AppReason.clauseLimit), default: []))

    private static let fieldsOfFormat6: [RecordField<AppRecord>] = RecordField.list(
        ByteField<AppRecord, Protection?>.since(6, .optional(\.defaultProtection), default: nil),
        ByteField<AppRecord, Bool>.since(6, .value(\.isListening), default: false),
        ByteField<AppRecord, String?>.since(
            6, .optional(\.layerDatabase, "a database's path", limit: Receipt.textLimit), default: nil))

    public func encode(to writer: inout ByteWriter) {
        writer.value(specification)
        writer.fields(Self.fields, of: self)
    }

    public init(from reader: inout ByteReader) throws {
        self.init(specification: try reader.value(), address: IPv4Address(0), preferredNode: nil, since: 0)
        try reader.fields(Self.fields, of: &self)
    }
}
