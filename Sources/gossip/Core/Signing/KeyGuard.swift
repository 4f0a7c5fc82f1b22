public import Contracts

/// What shows whether this device's disk is an older copy of another one: see docs/decisions/0062-one-key-one-device.md.
///
/// A precommit is on the disk before it is sent. So a precommit of this key that the ledger lacks was made with another disk. Each device
/// keeps the newest votes of the others, and shows them to whoever connects with their key.
struct KeyGuard: Sendable {
    /// Blocks by which a ledger may be behind. Some memory cards lose their last writes in a power cut.
    static let margin: UInt64 = 2
    /// Milliseconds for which an older disk waits for the newer one.
    static let waitTime: Int64 = 180_000
    /// Milliseconds for which a device tells that it has gone on with an older disk.
    static let warningTime: Int64 = 86_400_000
    /// Milliseconds between two writes of the others' votes.
    private static let storeInterval: Int64 = 5_000
    /// Addresses that are kept of one key.
    static let addressLimit = 3

    private struct Record: FieldCodable {
        /// So many fit into a `RecordFile`.
        static let voteLimit = 9

        var owner: NodeID
        var isClone: Bool
        var claimedHeight: UInt64
        var precommits: [SignedVote]

        static let fields = ByteFields(
            domain: "poise/key-guard/1", Self.init, .value(\.owner), .value(\.isClone), .value(\.claimedHeight),
            .list(\.precommits, "the precommits of others", limit: voteLimit))
    }

    private let own: NodeID
    /// What is wrong with this device, and since when.
    var conflict: (kind: KeyConflict.Kind, since: Int64)?
    /// The height up to which this disk answers for the votes of another one.
    var claimedHeight: UInt64 = 0
    var startedAt: Int64 = 0
    /// Whether it has sent messages to a peer since its start.
    var hasJoined = false
    /// When it began to look for another device at addresses that peers have named.
    var searchedSince: Int64?
    /// When another device with this key was last known to work.
    var otherSeenAt: Int64?

    /// The newest prevote and precommit of each key.
    private var votes: [NodeID: [VoteStep: SignedVote]] = [:]
    /// From where each key has asked who this node is, the newest first.
    private var callers: [NodeID: [String]] = [:]
    private var hasNewVotes = false
    private var storedAt: Int64 = 0

    /// - Parameter stored: what ``store(at:)`` returned last. If it is damaged, the next votes replace it.
    init(own: NodeID, stored: [UInt8]?) {
        self.own = own
        guard let record = stored.flatMap({ try? Record(encoded: $0) }) else { return }
        for vote in record.precommits { remember(vote) }
        // The device may have another key now.
        guard record.owner == own else { return }
        claimedHeight = record.claimedHeight
        if record.isClone { conflict = (.clone, 0) }
    }

    static func canRead(_ stored: [UInt8]) -> Bool { (try? Record(encoded: stored)) != nil }

    var isHeld: Bool { conflict.map { $0.kind != .restored } ?? false }

    /// - Precondition: the vote is genuine.
    mutating func remember(_ signed: SignedVote) {
        let vote = signed.vote
        if let known = votes[signed.voter]?[vote.step]?.vote, (known.height, known.round) >= (vote.height, vote.round) {
            return
        }
        if votes[signed.voter] == nil, votes.count >= GossipLimits.peers,
            let oldest = votes.keys.min(by: { (height(of: $0), $0) < (height(of: $1), $1) })
        {
            votes[oldest] = nil
        }
        votes[signed.voter, default: [:]][vote.step] = signed
        hasNewVotes = true
    }

    /// In the order in which they were made.
    func votes(of node: NodeID) -> [SignedVote] {
        func position(_ vote: Vote) -> (UInt64, UInt32, UInt8) { (vote.height, vote.round, vote.step.rawValue) }
        return (votes[node] ?? [:]).values.sorted { position($0.vote) < position($1.vote) }
    }

    /// That of the newest known precommit; 0 if there is none.
    func height(of node: NodeID) -> UInt64 { votes[node]?[.precommit]?.vote.height ?? 0 }

    mutating func remember(caller node: NodeID, at address: String) {
        guard PeerAddress.isValid(address), callers[node] != nil || callers.count < GossipLimits.senders else { return }
        callers[node] = Array(([address] + addresses(of: node).filter { $0 != address }).prefix(Self.addressLimit - 1))
    }

    func addresses(of node: NodeID) -> [String] { callers[node] ?? [] }

    func mustStore(at now: Int64) -> Bool { hasNewVotes && now - storedAt >= Self.storeInterval }

    /// The record to store. In a large site each device stores the precommits of those keys that follow its own.
    mutating func store(at now: Int64) -> [UInt8] {
        (hasNewVotes, storedAt) = (false, now)
        let keys = votes.keys.sorted()
        let precommits = (keys.filter { $0 > own } + keys.filter { $0 < own }).compactMap { votes[$0]?[.precommit] }
        // Keys of former members must not take the room.
        let newest = precommits.map(\.vote.height).sorted().dropLast(precommits.count / 2).last ?? 0
        let isRecent: (SignedVote) -> Bool = { newest - min(newest, $0.vote.height) < 100_000 }
        let chosen = (precommits.filter(isRecent) + precommits.filter { !isRecent($0) }).prefix(Record.voteLimit)
        return Record(
            owner: own, isClone: conflict?.kind == .clone, claimedHeight: claimedHeight, precommits: Array(chosen)
        ).encoded
    }
}

/// How a device has used its key. Two devices with one key compare this.
public struct KeyUse: Codable, Hashable, Sendable {
    /// See ``DeviceRun/id``.
    public var run: UInt64
    public var uptimeMilliseconds: Int64
    /// That of its newest precommit; 0 if its ledger has none, as after a recovery.
    public var votedHeight: UInt64
    /// Whether it has sent messages to a peer since its start.
    public var hasJoined: Bool

    /// Whether the other device has the newer state, or the same one and the better right to it.
    func yields(to other: KeyUse) -> Bool {
        let (low, high) = (min(votedHeight, other.votedHeight), max(votedHeight, other.votedHeight))
        if low > 0, high - low > KeyGuard.margin { return votedHeight == low }
        if hasJoined != other.hasJoined { return other.hasJoined }
        let (own, others) = (uptimeMilliseconds, max(0, other.uptimeMilliseconds))
        return abs(own - others) > 10_000 ? own < others : run < other.run
    }
}

/// What a device knows of the key with which it is asked.
public struct CallerRecord: Codable, Hashable, Sendable {
    /// The key's newest prevote and precommit, each an encoded ``SignedVote``.
    public var votes: [Base64Bytes]
    /// Where the key was used lately.
    public var addresses: [String]
    /// Since its newest report, or another sign of life.
    public var reportAgeMilliseconds: Int64?
}
