public import Contracts
import Machine

/// The election half of Raft (Ongaro, "Consensus: Bridging Theory and Practice", 2014, section 3.4), with pre-vote
/// (9.6), check-quorum (6.2) and leader stickiness (4.2.3). There is no log: the chain is planner's.
///
/// Four things differ from Raft:
/// - A leader sends the votes of its election, and other nodes verify them before they accept the leader.
/// - A node votes only for candidates whose chain is at most two blocks behind its own. This prevents leaders without a working planner.
/// - A node no longer accepts a leader in its term after it has failed at two heights.
/// - A change of members ends all earlier terms.
public struct RaftElection: Election {
    public static let name = "raft"
    public static let guarantee = ElectionGuarantee(
        proof: .votes, oneLeaderATerm: true, oneLeaderAtATime: false, timeoutsToRecover: 8)
    static let heartbeatTimer = ElectionTimer("heartbeat")

    enum Role: Equatable {
        case follower
        /// Asks who would vote for it. The record is not changed yet.
        case preCandidate(grants: Set<NodeID>)
        /// `height` is its newest block at the start of the election.
        case candidate(votes: [NodeID: QuorumCertificate.Signer], height: UInt64)
        /// `heard` are the nodes that accepted it since the last quorum check, `beats` heartbeats ago.
        case leader(heard: Set<NodeID>, beats: Int64)
    }

    let own: NodeID
    let heartbeat: Int64
    let timeout: Int64
    let checks: ElectionChecks
    var electionTimeout: ElectionTimeout

    var record = RaftRecord()
    var head: SiteHead?
    var role = Role.follower
    /// The proven leader of the record's term, even if it is no longer accepted.
    var winner: NodeID?
    /// The verified ``QuorumCertificate`` of ``winner``.
    var certificate: [UInt8]?
    /// The leader that this node accepts: nil or ``winner``.
    var leader: NodeID?
    /// The time of the leader's last heartbeat.
    var leaderHeard: Int64 = 0
    /// The failures of ``winner``.
    var failed = LeaderFailures()
    var candidateBan = TemporaryBans()
    var invalidProofs = TemporaryBans()
    var replyLimit = ReplyLimit()

    /// Elections in a row with replies but without a leader. The network may be slower than the timeout.
    var failures = 0
    var wasAnswered = false
    /// When this node last asked for pre-votes, and who has refused since.
    var asked = (at: Int64(0), refusedBy: Set<NodeID>())
    var patience = Patience()

    var effects: [ElectionEffect] = []

    public init(_ configuration: ElectionConfiguration, stored: [UInt8]?) throws {
        own = configuration.own
        heartbeat = configuration.heartbeat
        timeout = configuration.timeout
        checks = configuration.checks
        electionTimeout = ElectionTimeout(seed: configuration.seed)
        if let stored { record = try RaftRecord(encoded: stored) }
    }

    public var leadership: Leadership {
        Leadership(
            engine: Self.name, term: record.term, leader: leader, certificate: leader == nil ? nil : certificate)
    }

    public var progress: String {
        guard let head else { return "waiting for a head" }
        guard isMember else { return "this node is not a member and only listens" }
        return switch role {
        case .follower where leader != nil: "following in term \(record.term)"
        case .follower where failed.isLimitReached:
            "no longer accepting the leader of term \(record.term) after its failures"
        case .follower: "waiting for a leader, term \(record.term)"
        case .preCandidate(let grants):
            "asking who would vote for it in term \(record.term + 1): \(grants.count) of the \(head.quorum) needed"
        case .candidate(let votes, _):
            "asking for votes in term \(record.term): \(votes.count) of the \(head.quorum) needed"
        case .leader: "leading in term \(record.term)"
        }
    }

    public mutating func step(_ event: ElectionEvent) -> [ElectionEffect] {
        let before = leadership
        switch event.kind {
        case .head(let head): receive(head, now: event.now)
        case .timer(ElectionTimeout.timer): electionTimerFired(now: event.now)
        case .timer(Self.heartbeatTimer): heartbeatTimerFired(now: event.now)
        case .timer, .reply: break
        case .leaderFailed(let failure): receive(failure, now: event.now)
        case .message(let message): receive(message, now: event.now)
        }
        if leadership != before { effects.append(.leadershipChanged(leadership)) }
        defer { effects = [] }
        return effects
    }

    public static func refusal(of leadership: Leadership, at head: SiteHead, _ checks: ElectionChecks) -> String? {
        QuorumCertificate.refusal(of: leadership, engine: name, at: head, checks) { statement in
            guard case .vote(let term, let candidate, _) = try RaftMessage(encoded: statement) else { return nil }
            return (term, candidate)
        }
    }

    // MARK: - Events from planner

    private mutating func receive(_ newHead: SiteHead, now: Int64) {
        let old = head
        head = newHead
        if record.genesis != newHead.genesis {
            // Votes for another chain don't matter.
            record = RaftRecord()
            record.genesis = newHead.genesis
            advance(to: newHead.firstTerm, now: now)
        } else if record.term < newHead.firstTerm {
            let led = leader == own
            advance(to: newHead.firstTerm, now: now)
            // The current leader can be elected again without a delay.
            if led, isMember { armElectionTimer(after: 0, now: now) }
        } else if old == nil {
            follow(nil, now: now)
        } else if !isMember, case .leader = role {
            follow(nil, now: now)
        }
    }

    private mutating func receive(_ failure: LeaderFailure, now: Int64) {
        guard failure.term == record.term, failure.leader == winner, failed.add(failure.height) else { return }
        effects.append(.count(.leaderRejected))
        effects.append(
            .log(
                .notice,
                "\(failed.description(of: failure.leader)) and is no longer accepted in term \(record.term)")
        )
        candidateBan = TemporaryBans(failure.leader, until: now + 2 * timeout)
        follow(nil, now: now)
        // Other nodes notice the failure at the same time, so a random delay avoids split votes. The failed leader itself waits for the
        // full timeout.
        if failure.leader != own { armElectionTimer(after: electionTimeout.next(in: 0...heartbeat), now: now) }
    }

    // MARK: - Roles

    var isMember: Bool { head?.has(own) ?? false }

    /// Becomes a follower of `leader`, or waits for a leader if it is nil.
    mutating func follow(_ leader: NodeID?, now: Int64) {
        if case .leader = role { effects.append(.cancelTimer(Self.heartbeatTimer)) }
        role = .follower
        self.leader = leader
        if leader != nil {
            leaderHeard = now
            failures = 0
        }
        armElectionTimer(now: now)
    }

    /// Enters a higher term without a vote or leader, and stores it.
    mutating func advance(to term: UInt64, now: Int64) {
        enter(term, vote: nil)
        follow(nil, now: now)
    }

    mutating func advance(towards term: UInt64, now: Int64) {
        guard let head else { return }
        advance(to: head.term(towards: term, from: record.term), now: now)
    }

    mutating func enter(_ term: UInt64, vote: NodeID?) {
        record.term = term
        record.vote = vote
        winner = nil
        certificate = nil
        patience.hasGivenUp = false
        failed.forget()
        replyLimit.forgetAll()
        effects.append(.persist(record.encoded))
    }

    // MARK: - Timers and messages out

    var patientTimeout: Int64 { timeout << patience.doublings }

    /// Starts a random timeout between t and 1.5 t. It is longer after failed elections.
    mutating func armElectionTimer(now: Int64) {
        let base = patientTimeout << min(failures, 4)
        armElectionTimer(after: electionTimeout.next(in: base...(base + base / 2)), now: now)
    }

    mutating func armElectionTimer(after delay: Int64, now: Int64) {
        effects.append(electionTimeout.start(delay, now: now))
    }

    mutating func send(_ message: RaftMessage, to node: NodeID? = nil) {
        effects.append(.send(to: node, message.encoded))
        effects.append(.count(.sent(type: message.type)))
    }

    mutating func refuse(_ reason: String) { effects.append(.count(.refused(reason: reason))) }
}
