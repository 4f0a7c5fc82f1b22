public import Contracts
public import Identity
public import Machine

/// Signs and sends this node's messages, checks and forwards those of others, and keeps the newest report of each node.
///
/// Each node forwards a new message to its peers, as in section 5 of the paper that the README names.
public struct GossipMachine: StateMachine {
    let key: SigningKey
    let configuration: GossipConfiguration
    /// The hash of the site's name. All signatures of messages contain it.
    let site: Digest
    var gossipAddress = ""
    var migratorAddress = ""
    var migratorKey = PublicKey.zero
    var sequences: SequenceReserve
    var ledger: SigningLedger
    var writes = PendingWrites()
    var slowness = SlownessDetector()
    var reports = ReportBuilder()
    var schedule = ReportSchedule()
    /// Set in a quiet site.
    var neighbourhood: Neighbourhood?
    /// Whether this device still lacks a chain.
    var isFounding = false
    /// When this node has last called itself, as it can't report.
    var calledItselfAt: Int64?
    /// That of the last ``Heartbeat``.
    var leaseUntil: Int64 = 0
    var senders = Senders()
    var seen = SeenSignatures()
    public internal(set) var feed: FeedHistory
    var peers: [NodeID: Peer] = [:]
    var addresses: [String: PeerAddress] = [:]
    /// Whether this node has left the site. Then it sends no reports until its next start.
    var hasLeft = false
    var newestFormat = SiteFormat.first
    var siteFormat = SiteFormat.first
    /// See ``DeviceRun/id``.
    let run: UInt64
    /// What the reports announce, and since when.
    var phase = (value: RunPhase.running, since: Int64(0))
    var keyGuard: KeyGuard
    var membership: Membership?
    /// Set while the records of what this key has signed are lost.
    var recall: Recall?
    var nextTicket: UInt64 = 1
    /// Whether the next check of peers and addresses may take its time.
    var isCalm = false
    /// Peers whose outbox is checked at the end of this step.
    var activePeers: Set<NodeID> = []
    var effects: [GossipEffect] = []

    /// - Parameters:
    ///   - sequences: what ``GossipEffect/persistSequences(_:)`` stored last; nil for a new key.
    ///   - ledger: what ``GossipEffect/persistLedger(_:)`` stored last; nil for a new key.
    ///   - keyGuard: what ``GossipEffect/persistKeyGuard(_:isDurable:)`` stored last, if anything.
    ///   - hasLostRecords: whether `sequences` or `ledger` is nil though the key isn't new.
    ///   - epoch: a number that no earlier run of this node used, for the feed's cursors.
    /// - Throws: ``ByteCodingError`` if the stored records are damaged.
    public init(
        key: SigningKey, configuration: GossipConfiguration, sequences: [UInt8]?, ledger: [UInt8]?,
        keyGuard: [UInt8]? = nil, hasLostRecords: Bool = false, epoch: UInt64
    ) throws {
        self.key = key
        self.configuration = configuration
        site = Self.siteDigest(configuration.site)
        self.sequences = try sequences.map { try SequenceReserve(stored: $0) } ?? SequenceReserve()
        self.ledger = try ledger.map { try SigningLedger(encoded: $0) } ?? SigningLedger()
        self.keyGuard = KeyGuard(own: key.nodeID, stored: keyGuard)
        recall = hasLostRecords ? Recall() : nil
        run = epoch
        feed = FeedHistory(epoch: epoch)
    }

    /// The records to store for a new key before its first signature.
    public static var initialRecords: (sequences: [UInt8], ledger: [UInt8]) {
        (SequenceReserve().stored, SigningLedger().encoded)
    }

    /// The hash of a site's name in messages.
    public static func siteDigest(_ name: String) -> Digest { Digest(of: Array(name.utf8), domain: "poise/site/1") }

    public mutating func step(_ event: GossipEvent) -> [GossipEffect] {
        let now = event.now
        switch event.kind {
        case .started: start(now: now)
        case .timer(let timer): fire(timer, now: now)
        case .advertise(let gossip, let migrator, let key):
            gossipAddress = gossip
            migratorAddress = migrator
            migratorKey = key
        case .formats(let newest, let site): (newestFormat, siteFormat) = (newest, site)
        case .site(let site): follow(site, now: now)
        case .founding(let new): isFounding = new
        case .membership(let new): follow(new, now: now)
        case .phase(let new): announce(new, now: now)
        case .claimKey(let request): claimKey(request, now: now)
        case .called(let node, let address):
            keyGuard.remember(caller: node, at: address)
            neighbourhood?.addCaller(node, at: now)
            addAddress(address, now: now)
            if neighbourhood != nil, peers[node]?.connected != true { addresses[address]?.nextTry = now }
        case .publish(let request, _) where isHeld, .sign(let request, _) where isHeld,
            .draw(let request, _) where isHeld, .received(let request, _) where isHeld,
            .asked(let request, _) where isHeld, .shared(let request, _) where isHeld:
            answer(request, Self.held)
        case .publish(let request, _) where recall != nil, .sign(let request, _) where recall != nil:
            answer(request, Self.recalling)
        case .publish(let request, _) where writes.isFull, .sign(let request, _) where writes.isFull:
            answer(request, Self.diskBusy)
        case .stored: finishWrite(now: now)
        case .diskFailed:
            slowness.hasWriteFailed = true
            report(now: now)
        case .diskStalled(let duration): slowness.stall = duration
        case .load(let sample): addSample(sample, now: now)
        case .publish(let request, let publication): publish(publication, request, now: now)
        case .sign(let request, let what): sign(what, request, now: now)
        case .draw(let request, let what): draw(what, request)
        case .received(let request, let batch): receive(batch, request, now: now)
        case .asked(let request, let question): answer(question, request, now: now)
        case .shared(let request, let change): changeNode(change, request, now: now)
        case .sent, .answered, .failed, .refused: finishRequest(event.kind, now: now)
        case .identified(let address, let info, let roundTrip):
            identified(address, info, roundTrip: roundTrip, now: now)
        case .unidentified(let address, let reason): unidentified(address, reason, now: now)
        case .peersLearned(let peer, let hints, let roundTrip):
            learned(hints, from: peer, roundTrip: roundTrip, now: now)
        case .peersNotLearned(let peer, let reason): notLearned(from: peer, reason, now: now)
        case .hinted(let address): addAddress(address, now: now)
        }
        for peer in activePeers.sorted() { sendNext(to: peer, now: now) }
        activePeers = []
        defer { effects = [] }
        return effects
    }

    private mutating func start(now: Int64) {
        keyGuard.startedAt = now
        // Numbers that are lost must not be stored as if they were known.
        if recall == nil { reserveSequences(now: now) }
        for address in configuration.peers.prefix(GossipLimits.peers) {
            addresses[address] = PeerAddress(configured: true, nextTry: now)
        }
        effects.append(.setTimer(.report, afterMilliseconds: configuration.reportInterval))
        discover(now: now)
    }

    private mutating func fire(_ timer: GossipTimer, now: Int64) {
        switch timer {
        case .report:
            effects.append(.setTimer(.report, afterMilliseconds: configuration.reportInterval))
            report(now: now)
        case .discovery:
            guardKey(now: now)
            askAgain(now: now)
            watchNeighbours(now: now)
            discover(now: now)
        case .retry(let peer):
            peers[peer]?.waiting = false
            activePeers.insert(peer)
        }
    }
}
