public import Contracts
import Identity

/// What the chain knows of a member.
public struct NodeRecord: ByteCodable, Hashable {
    /// The height of the block that made it a member; 0 for the founders.
    public private(set) var since: UInt64
    /// Block time until which its apps have time to move away, milliseconds; nil unless it leaves.
    public internal(set) var leaveDeadline: Int64?
    /// Whether the operator lets its apps move away and gives it no others.
    public internal(set) var isDrained: Bool
    /// Whether the drain restarts apps elsewhere that can't move live.
    public internal(set) var restartsApps = false
    /// Block time at which it was last known to work, milliseconds; before the first report, that of the first block.
    public var seenAt: Int64
    /// Whether it has been silent for so long that its apps were placed elsewhere. It still votes.
    public var absent: Bool
    /// The newest report's sequence; nil before the first.
    public private(set) var reportSequence: UInt64?
    public private(set) var report: Report?
    /// The hash of the newest report, for the state's root.
    private(set) var reportHash: Digest
    /// The sequence numbers of its transactions in the chain.
    public var transactions: ReplayWindow
    /// The bytes and milliseconds of moves to this node, older ones weighted less; nil before the first.
    public private(set) var received: TransferMeasurement?
    /// Its load without the chain's apps, smoothed; nil before the first report.
    public private(set) var steadyBase: SteadyResources?

    /// Block time of the first report after its last start; nil if none is known.
    public private(set) var restartedAt: Int64?
    /// Block time of the newest report; 0 if it is unknown. Since format 3.
    var reportedAt: Int64 = 0
    /// Set from a call to the next report. Since format 3.
    var call: Call.Cause?
    /// Its load without the chain's apps a while ago. Since format 4.
    var earlierBase: EarlierLoad?
    /// Since format 4.
    var spentBudget: SpentBudget?
    /// See ``PlacedNode/tunnelKey``. Since format 4.
    var tunnelKey: String?
    /// Block time of its last report of heat or of a lowered clock. Since format 5.
    var hotAt: Int64?
    /// In ascending order of path. Since format 5.
    var plugs: [Plug] = []
    /// Whether its migrator can hold and fence the packets of apps. This and the following since format 6.
    var canHoldPackets = false
    /// Whether its fenced apps fall silent without a lease, as far as the chain knows.
    var isFenced = false
    /// Block time of its last answer to a call.
    var answeredAt: Int64?
    var lastCrash: DeviceCrash?

    /// - Parameters:
    ///   - since: the height of the block that makes it a member.
    ///   - time: that block's.
    public init(since: UInt64 = 0, at time: Int64 = 0) {
        self.since = since
        leaveDeadline = nil
        isDrained = false
        seenAt = time
        absent = false
        reportSequence = nil
        report = nil
        reportHash = .zero
        transactions = ReplayWindow()
        received = nil
        steadyBase = nil
    }

    /// The same node with another key, whose messages are numbered anew.
    ///
    /// - Parameters:
    ///   - since: the height of the block with the new key.
    ///   - seenAt: counts as the time of its newest report.
    init(_ earlier: NodeRecord, since: UInt64, at seenAt: Int64) {
        self.init(since: since, at: seenAt)
        isDrained = earlier.isDrained
        restartsApps = earlier.restartsApps
        report = earlier.report
        reportHash = earlier.reportHash
        received = earlier.received
        steadyBase = earlier.steadyBase
        earlierBase = earlier.earlierBase
        spentBudget = earlier.spentBudget
        tunnelKey = earlier.tunnelKey
        hotAt = earlier.hotAt
        plugs = earlier.plugs
        canHoldPackets = earlier.canHoldPackets
    }

    /// Bytes a second of moves to this node; nil before the first.
    var measuredBandwidth: Int64? { received.map { max(1, Int64(Int128($0.bytes) * 1_000 / Int128($0.milliseconds))) } }

    /// Weights the old sum by 7/8, so that one small, slow move changes little.
    mutating func add(_ transfer: TransferMeasurement) {
        received =
            received.map {
                TransferMeasurement(
                    bytes: $0.bytes - $0.bytes / 8 + transfer.bytes,
                    milliseconds: $0.milliseconds - $0.milliseconds / 8 + transfer.milliseconds)
            } ?? transfer
    }

    /// Whether it can get apps: it has reported, is not absent and keeps its apps.
    public var isPresent: Bool { !isSilent && !losesApps && !phase.isShuttingDown && !isWitness }

    /// Whether it votes and runs no apps.
    public var isWitness: Bool { report?.load.facts.labels[Facts.witnessLabel] != nil }

    /// Why it is slow, by its newest report and its neighbours.
    var slowness: [Slowness.Cause] {
        let causes = report?.load.slowness?.causes ?? []
        return call == .delay && !causes.contains(.network) ? causes + [.network] : causes
    }

    /// What its newest report announces.
    var phase: RunPhase { report?.run?.phase ?? .running }

    /// Whether nobody knows what it runs now.
    var isSilent: Bool { absent || report == nil }

    /// Whether its apps move away, because it is drained, leaves or shuts down.
    var losesApps: Bool { isDrained || leaveDeadline != nil || phase == .moving }

    /// Called for transactions, too: a receipt may come a block before the report, and an app that has just arrived must not be
    /// taken off an absent node.
    mutating func markHeard(at time: Int64) {
        seenAt = time
        absent = false
    }

    /// - Parameter base: the report's load without the chain's apps.
    package mutating func apply(_ report: Report, base: Resources, sequence: UInt64, at time: Int64) {
        if let run = self.report?.run, run.id != report.run?.id { restartedAt = time }
        self.report = report
        if steadyBase == nil { steadyBase = SteadyResources(base) } else { steadyBase?.add(base) }
        reportHash = Self.hash(report)
        reportSequence = sequence
        seenAt = time
        absent = false
    }

    /// Counts the newest report as many times again.
    mutating func repeatBase(_ base: Resources, times: Int) { for _ in 0..<times { steadyBase?.add(base) } }

    /// Without what each block of a quiet site changes.
    var withoutFigures: NodeRecord {
        var rest = self
        (rest.seenAt, rest.reportedAt, rest.steadyBase) = (0, 0, nil)
        rest.earlierBase = nil
        return rest
    }

    /// Takes the figures of a report that no block has yet.
    mutating func show(_ load: LoadMatrix) {
        report?.load.device = load.device
        report?.load.apps = load.apps
        report?.load.condition = load.condition
        report?.load.storage = load.storage
        report?.load.host = load.host
    }

    private static func hash(_ report: Report) -> Digest { Digest(of: report.encoded, domain: "poise/report/2") }

    private static let fields = fields(report: RecordField.list(.optional(\.report))) + laterFields + fieldsOfFormat6
    /// Those of its entry in ``StateTree``, which has the report's hash.
    static let fieldsInTree = fields(report: RecordField.list(.value(\.reportHash))) + laterFields + fieldsOfFormat6

    private static func fields(report: [RecordField<NodeRecord>]) -> [RecordField<NodeRecord>] {
        RecordField.list(
            .value(\.since), .optional(\.leaveDeadline), .value(\.isDrained), .value(\.seenAt), .value(\.absent),
            .optional(\.reportSequence)) + report
            + RecordField.list(.value(\.transactions), .optional(\.received), .optional(\.steadyBase))
            + RecordField.list(ByteField<NodeRecord, Bool>.since(3, .value(\.restartsApps), default: false))
            + RecordField.list(ByteField<NodeRecord, Int64?>.since(3, .optional(\.restartedAt), default: nil))
            + RecordField.list(ByteField<NodeRecord, Int64>.since(3, .value(\.reportedAt), default: 0))
            + RecordField.list(ByteField<NodeRecord, Call.Cause?>.since(3, .optional(\.call), default: nil))
    }

    private static let laterFields: [RecordField<NodeRecord>] = RecordField.list(
        ByteField<NodeRecord, EarlierLoad?>.since(4, .optional(\.earlierBase), default: nil),
        ByteField<NodeRecord, SpentBudget?>.since(4, .optional(\.spentBudget), default: nil),
        ByteField<NodeRecord, String?>.since(
            4, .optional(\.tunnelKey, "a key of WireGuard", limit: Facts.labelValueLimit), default: nil),
        ByteField<NodeRecord, Int64?>.since(5, .optional(\.hotAt), default: nil),
        ByteField<NodeRecord, [Plug]>.since(5, .list(\.plugs, "a device's hardware", limit: Plug.limit), default: []))

    private static let fieldsOfFormat6: [RecordField<NodeRecord>] = RecordField.list(
        ByteField<NodeRecord, Bool>.since(6, .value(\.canHoldPackets), default: false),
        ByteField<NodeRecord, Bool>.since(6, .value(\.isFenced), default: false),
        ByteField<NodeRecord, Int64?>.since(6, .optional(\.answeredAt), default: nil),
        ByteField<NodeRecord, DeviceCrash?>.since(6, .optional(\.lastCrash), default: nil))

    public func encode(to writer: inout ByteWriter) { writer.fields(Self.fields, of: self) }

    public init(from reader: inout ByteReader) throws {
        self.init()
        try reader.fields(Self.fields, of: &self)
        reportHash = report.map(Self.hash) ?? .zero
    }
}
