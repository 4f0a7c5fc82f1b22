public import Contracts
import Identity
// What the core tells of its state is part of its interface.
@_exported public import PlannerDocuments

/// The state of the site after a block, computed from all blocks up to it. Plans depend on nothing else.
public struct SiteState: Sendable, Equatable {
    /// Apps in a site at most, whatever their phase.
    public static let appLimit = 10_000
    /// Milliseconds of block time before an app is given again to a node that refused it.
    public static let exclusionTime: Int64 = 60_000
    /// Milliseconds after which a move gets no more time, though its source is still copying the app.
    static let longestMove: Int64 = 8 * 3_600_000
    /// Milliseconds after its deadline for which a move waits for the receipt of a target that has started the app.
    static let latestArrival: Int64 = 600_000
    /// Milliseconds of block time after which an app that its node no longer reports is placed anew. Migrator restarts a container
    /// that keeps exiting at least twice in this time.
    public static let missingAfter: Int64 = 60_000
    /// Milliseconds of a node's silence after which that time begins anew.
    static let missingSilence: Int64 = 10_000
    /// Milliseconds of block time in which a silent node can come back and go on with its apps, although they were started anew.
    static let returnTime: Int64 = 600_000
    /// The same for an app that has gone on from a copy, from then on. After a short silence the node has more of the app's state than
    /// the copy. Since format 4 an app with data doesn't return at all.
    static let shortSilence: Int64 = 60_000
    /// Milliseconds of block time for pausing the new copy of such an app.
    static let releaseTime: Int64 = 20_000
    /// Blocks in an epoch. Members propose in another order in each.
    public static let epoch: UInt64 = 100

    /// The format that all members can read: see ``SiteFormat``.
    public internal(set) var format: UInt32
    /// The chain's name: the hash of its genesis or of the newest recovery.
    public internal(set) var genesis: Digest
    /// The site that messages in blocks are signed for.
    public let site: Digest
    /// The operator key that founded the cluster. It may be revoked: see ``operatorKeys``.
    public let operatorKey: PublicKey
    /// The addresses of the apps.
    public let network: IPv4Network
    /// The address that was assigned last; the gateway before the first.
    public internal(set) var lastAddress: IPv4Address
    public internal(set) var parameters: SiteParameters
    /// Parameters that hold from a later block on.
    public internal(set) var scheduled: ScheduledParameters?
    /// The last block's height, time, term, ID and builder's signature; of 0 and zero before the first.
    public package(set) var height: UInt64
    public package(set) var time: Int64
    public internal(set) var term: UInt64
    public internal(set) var head: Digest
    public internal(set) var headSignature: Signature
    /// A random number that results from the draws of all builders, and that none of them could choose.
    public internal(set) var seed: Digest
    /// The seed as it was at the start of the running epoch.
    public internal(set) var epochSeed: Digest
    /// In ascending order of key.
    public package(set) var members: [Member]
    /// The members that decide the next block, in ascending order; empty if all do. Since format 3.
    public internal(set) var committee: [NodeID] = []
    /// The height of the block that last changed ``members`` or ``committee``; 0 while the founders are.
    public internal(set) var membersSince: UInt64
    /// The sequence numbers of the orders in the chain, for each ``Order/Series``.
    public internal(set) var orders: ReplayWindow
    var operatorOrders = ReplayWindow()
    var delegatedOrders = ReplayWindow()
    /// Used invitations that have not expired, in ascending order of key.
    public internal(set) var invitations: [SpentInvitation]
    /// One for each member.
    public package(set) var nodes: [NodeID: NodeRecord]
    public package(set) var apps: AppTable
    /// Pending apps in the order in which they are placed.
    public package(set) var queue: [String]
    /// The removed apps whose data still has standbys. Since format 5.
    var removedApps = AppTable()
    /// Of removed apps, in the order of their removal.
    public internal(set) var keptVolumes: [KeptVolumes]
    /// Where the newest state of each piece of data is. Since format 3.
    var data = DataTable()
    /// The oldest first. Since format 6.
    var deletions: [DataDeletion] = []
    /// The incarnation number that the next placement gets.
    public internal(set) var nextIncarnation: UInt64
    /// Who may see the site, in ascending order of ID.
    public internal(set) var viewers: [Viewer] = []
    /// Which keys may sign some of the operator's orders, in ascending order of key.
    public internal(set) var delegations: [Delegation] = []
    /// Encrypted, as ``Order/Action/alert(_:)`` has them.
    public internal(set) var alertAddresses: [String] = []
    /// What is wrong and was told to the operator, in ascending order: see ``Notice/id``.
    public internal(set) var notices: [String] = []
    /// The site's own address in the local network. Since format 3.
    public internal(set) var address: IPv4Address?
    var care = CareState()
    /// The oldest first. Since format 4.
    var exchanges: [ExchangeRecord] = []
    /// The oldest first. Since format 5.
    var transfers: [TransferRecord] = []
    var emptyStarts: [EmptyStart] = []
    /// Until the operator has decided about them, the oldest first. Since format 4.
    var lostWrites: [LostWrites] = []
    /// The oldest first. Since format 5.
    var unconfirmedMoves: [UnconfirmedMove] = []
    /// See ``Placement/fenceSession``. Since format 6.
    var fenceSession: UInt64?
    /// Nil while ``operatorKey`` is the only one. Since format 4.
    public internal(set) var operators: OperatorKeys?
    /// Only their names and public keys, the oldest first. Since format 4.
    public internal(set) var revokedKeys: [OperatorKey] = []

    /// The state before the first block.
    public init(genesis: Genesis) {
        self.genesis = genesis.hash
        site = .site(named: genesis.site)
        operatorKey = genesis.operatorKey
        network = genesis.network
        lastAddress = genesis.network.gateway
        parameters = genesis.parameters
        scheduled = nil
        height = 0
        time = 0
        term = 0
        head = .zero
        headSignature = .zero
        seed = ChainSeed.initial(genesis: self.genesis)
        epochSeed = seed
        members = genesis.members
        membersSince = 0
        orders = ReplayWindow()
        invitations = []
        nodes = Dictionary(uniqueKeysWithValues: genesis.members.map { ($0.id, NodeRecord()) })
        apps = [:]
        queue = []
        keptVolumes = []
        nextIncarnation = 1
        committee = genesis.committee
        format = genesis.encodedFormat
    }

    public var memberIDs: [NodeID] { members.map(\.id) }

    public var quorum: Quorum {
        Quorum(members: committee.isEmpty ? members.count : committee.count, rule: parameters.quorum)
    }

    /// The input of the next block's draw.
    public var nextDraw: VRFInput { VRFInput(genesis: genesis, height: height + 1, seed: seed) }

    /// Adds the draw of this block's builder to the seed.
    mutating func addDraw(_ output: VRFOutput) {
        seed = ChainSeed.next(after: seed, output)
        if height.isMultiple(of: Self.epoch) { epochSeed = seed }
    }

    /// Whether every app that should run has a score in its incarnation, or has waited for one for `time` milliseconds. Until then
    /// loads will still change.
    public func isSettled(after time: Int64) -> Bool {
        apps.values.allSatisfy { app in
            switch app.phase {
            case .pending, .completed, .failed: true
            case .moving: false
            case .placed, .running: app.measuredIncarnation == app.incarnation || self.time - app.since >= time
            }
        }
    }

    /// Milliseconds after which the next block can declare a node absent of which the newest has no report; nil if there is none.
    var timeUntilAbsence: Int64? {
        members.lazy.compactMap { nodes[$0.id] }
            .filter { !$0.absent && (parameters.isQuiet ? $0.call != nil : $0.seenAt < time) }
            .map { $0.seenAt + absenceTimeout(of: $0) + 1 - time }.filter { $0 > 0 }.min()
    }

    /// Whether a member runs it, or may go on with it: after an absence, or from a copy. A removed node must stop it.
    private func isPlaced(_ app: AppRecord, for here: NodeID) -> Bool {
        guard app.phase.isPlaced || app.phase == .pending else { return false }
        // An app keeps its address and names until it has stopped.
        if let node = app.node ?? app.stoppingNode, nodes[node] != nil { return true }
        return app.node != here && (app.former != nil || !app.copies.isEmpty)
    }

    /// Where every app should run, for the migrator of `here`.
    public func placement(for here: NodeID) -> Placement {
        var placement = placementOfApps(for: here)
        placement.apps = placement.apps.map { withDefaults($0, for: here) }
        placement.fenceSession = fenceSession(of: here)
        placement.isolation = parameters.isolation
        placement.showsClients = supports(.clientAddresses) ? true : nil
        placement.encryption = parameters.encryption
        placement.formerTargets = care.settings.formerTargets
        placement.operators = operators
        placement.resting = restingApps
        placement.deletions = deletions.isEmpty ? nil : deletions
        let moves = unconfirmedMoves.filter { $0.source == here }.map(\.incarnation)
        placement.unconfirmedMoves = moves.isEmpty ? nil : moves
        return placement
    }

    /// Adds what the cluster has decided in place of labels.
    private func withDefaults(_ placed: PlacedApp, for here: NodeID) -> PlacedApp {
        guard supports(.defaultProtection), let app = apps[placed.specification.name] else { return placed }
        var placed = placed
        placed.defaultProtection = app.defaultProtection
        placed.isHeldOnArrival = app.move?.to == here && isHeldOnArrival(app) ? true : nil
        placed.isFenced = fenceSession(of: here) != nil && needsFence(app) ? true : nil
        placed.staysDown = staysDown(app) ? true : nil
        placed.awaitedFindings = app.node == here ? awaitedFindings(of: app) : nil
        return placed
    }

    private func placementOfApps(for here: NodeID) -> Placement {
        Placement(
            height: height, here: here, network: network,
            // A witness has no migrator that another one could ask.
            nodes: members.filter { $0.id == here || nodes[$0.id]?.isWitness != true }.map(placedNode),
            apps: apps.values.filter { isPlaced($0, for: here) }.sorted { $0.name < $1.name }
                .map { app in
                    var order = app.move
                    if let move = app.move { order?.deadline = max(0, move.deadline - time) }
                    return PlacedApp(
                        specification: app.specification, address: app.address,
                        node: (app.node ?? app.stoppingNode).flatMap { nodes[$0] == nil ? nil : $0 } ?? .zero,
                        incarnation: app.incarnation, running: app.phase != .placed, move: order,
                        former: app.former.map { FormerCopy(node: $0.node, incarnation: $0.incarnation) },
                        copyTargets: app.copyTargets, copyNodes: app.copies.map(\.node),
                        replaces: app.earlier?.incarnation, earlierPorts: app.earlier?.specification.value.ports,
                        expectedData: expectedData(of: app), hasImageVolumes: app.hasImageVolumes ? true : nil,
                        condition: app.condition, startOrder: app.startOrder,
                        awaitsDependencies: app.isStopping || app.phase == .placed && missingDependency(of: app) != nil
                            ? true : nil, sharedPorts: sharedPorts(of: app), dataForUpdate: dataForUpdate(of: app),
                        synchronousStandby: app.synchronousStandby, takeover: app.takeover,
                        sourcePorts: address == nil ? nil : app.sourcePorts, wasHarmed: app.wasHarmed ? true : nil,
                        memoryLoss: app.node == here ? app.memoryLoss : nil, unheldSocket: app.unheldSocket)
                },
            discardedVolumes: keptVolumes.compactMap { kept in
                kept.discardedBefore.map {
                    DiscardedVolumes(app: kept.app, incarnation: $0, data: kept.data.isEmpty ? nil : kept.data)
                }
            }, kept: keptContainers, stopTimeouts: stopTimeouts, address: nodes[here] == nil ? nil : address,
            isDrained: nodes[here]?.losesApps == true ? true : nil, chores: nodes[here] == nil ? nil : chores(for: here)
        )
    }

    func placedNode(_ member: Member) -> PlacedNode {
        let report = nodes[member.id]?.report
        return PlacedNode(
            id: member.id, name: member.name, migratorAddress: report?.migratorAddress,
            migratorKey: report?.migratorKey ?? .zero, tunnelKey: nodes[member.id]?.tunnelKey)
    }

    func expectedData(of app: AppRecord) -> [DataName]? {
        let names = localRecords(of: app).filter { $0.isConfirmed && $0.node == app.node }.map(\.name)
        return names.isEmpty ? nil : names.filter(app.data.contains)
    }
}

// MARK: - Encoding

extension SiteState {
    private static let snapshotDomain = "poise/snapshot/11"

    /// The entry of ``StateTree`` that has a field. Apps and members have one entry each.
    enum Entry { case chain, `operator`, queue, volumes }

    /// All that is not in the genesis, in the order of a snapshot. A new field goes to the end, with the format that adds it.
    static let fields: [(entry: Entry?, fields: [RecordField<SiteState>])] = [
        (.chain, RecordField.list(.value(\.genesis), .value(\.height), .value(\.time), .value(\.term))),
        // Blocks contain the ID and the signature of their parent.
        (nil, RecordField.list(.value(\.head), .value(\.headSignature))),
        (.chain, RecordField.list(.value(\.seed), .value(\.epochSeed))),
        (
            .operator,
            RecordField.list(
                .value(\.parameters), .optional(\.scheduled), .value(\.orders),
                .list(\.invitations, "the used invitations", limit: Genesis.memberLimit), .value(\.membersSince))
        ),
        (
            nil,
            RecordField.list(.list(\.members, "the members", limit: Genesis.memberLimit)) + [nodeRecords, appRecords]
        ),
        (.queue, RecordField.list(.texts(\.queue, "the queue", limit: appLimit, each: AppSpecification.nameLimit))),
        (.volumes, RecordField.list(.list(\.keptVolumes, "the kept volumes", limit: KeptVolumes.limit))),
        (
            .chain,
            RecordField.list(
                .value(\.nextIncarnation), .value(\.lastAddress),
                ByteField<SiteState, UInt32>.since(2, .value(\.format), default: SiteFormat.first))
        ),
        (
            .operator,
            RecordField.list(
                ByteField<SiteState, [Viewer]>.since(
                    2, .list(\.viewers, "the viewers", limit: Viewer.limit), default: []),
                ByteField<SiteState, [Delegation]>.since(
                    2, .list(\.delegations, "the delegations", limit: Delegation.limit), default: []),
                ByteField<SiteState, [String]>.since(
                    2,
                    .texts(
                        \.alertAddresses, "the addresses for alerts", limit: Order.alertLimit,
                        each: Order.alertAddressLimit), default: []),
                ByteField<SiteState, [String]>.since(
                    2, .texts(\.notices, "the notices", limit: Notice.limit, each: 255), default: []))
        ),
        (.volumes, RecordField.list(ByteField<SiteState, DataTable>.since(3, .value(\.data), default: DataTable()))),
        (
            .operator,
            RecordField.list(
                ByteField<SiteState, ReplayWindow>.since(3, .value(\.operatorOrders), default: ReplayWindow()),
                ByteField<SiteState, ReplayWindow>.since(3, .value(\.delegatedOrders), default: ReplayWindow()),
                ByteField<SiteState, IPv4Address?>.since(3, .optional(\.address), default: nil),
                ByteField<SiteState, CareState>.since(3, .value(\.care), default: CareState()),
                ByteField<SiteState, [NodeID]>.since(
                    3, .list(\.committee, "the committee", limit: Genesis.memberLimit), default: []))
        ),
        (
            .volumes,
            RecordField.list(
                ByteField<SiteState, [ExchangeRecord]>.since(
                    4, .list(\.exchanges, "the exchanges", limit: ExchangeRecord.limit), default: []),
                ByteField<SiteState, [LostWrites]>.since(
                    4, .list(\.lostWrites, "the lost writes", limit: appLimit), default: []),
                ByteField<SiteState, [EmptyStart]>.since(
                    4, .list(\.emptyStarts, "the empty starts", limit: appLimit), default: []))
        ),
        (
            .operator,
            RecordField.list(
                ByteField<SiteState, OperatorKeys?>.since(4, .optional(\.operators), default: nil),
                ByteField<SiteState, [OperatorKey]>.since(
                    4, .list(\.revokedKeys, "the revoked keys", limit: revokedKeyLimit), default: []))
        ),
        (
            .volumes,
            RecordField.list(
                ByteField<SiteState, [UnconfirmedMove]>.since(
                    5, .list(\.unconfirmedMoves, "the unconfirmed moves", limit: appLimit), default: []),
                ByteField<SiteState, [TransferRecord]>.since(
                    5, .list(\.transfers, "the transfers", limit: transferLimit), default: []),
                ByteField<SiteState, [AppRecord]>.since(
                    5, .list(\.removedApps.ascending, "the removed apps", limit: removedAppLimit), default: []),
                ByteField<SiteState, [DataDeletion]>.since(
                    6, .list(\.deletions, "the deletions", limit: deletionLimit), default: []),
                ByteField<SiteState, UInt64?>.since(6, .optional(\.fenceSession), default: nil))
        ),
    ]

    /// In the order of the members.
    private static let nodeRecords = RecordField<SiteState>(
        write: { state, writer in for member in state.members { writer.value(state.nodes[member.id] ?? NodeRecord()) }
        },
        read: { state, reader in
            state.nodes = [:]
            for member in state.members { state.nodes[member.id] = try reader.value() }
        })

    /// In ascending order of name.
    private static let appRecords = RecordField<SiteState>(
        write: { $1.list($0.apps.ascending) },
        read: { $0.apps.ascending = try $1.list("the apps", of: AppRecord.self, limit: appLimit) })

    /// This state in bytes, to start without computing it again from every block.
    public var snapshot: [UInt8] {
        ByteWriter.bytes { writer in
            writer.text(Self.snapshotDomain)
            for group in Self.fields { writer.fields(group.fields, of: self) }
        }
    }

    /// The state that `snapshot` holds.
    /// - Throws: ``ByteCodingError``, also for a snapshot of another chain.
    public init(snapshot: [UInt8], genesis founding: Genesis) throws {
        self.init(genesis: founding)
        let expected = genesis
        var reader = try ByteReader(snapshot, upTo: SiteFormat.newest)
        try reader.domain(Self.snapshotDomain)
        for group in Self.fields { try reader.fields(group.fields, of: &self) }
        try reader.finish()
        guard genesis == expected else {
            throw ByteCodingError.invalid(
                what: "a snapshot's genesis", value: "\(genesis.short), not \(expected.short)")
        }
    }
}
