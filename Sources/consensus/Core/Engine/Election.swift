public import Contracts
public import Machine

/// An election engine: a state machine that turns events into effects.
///
/// An engine is a folder beside this file and one line in ``ElectionEngines`` (docs/internals/elections.md shows how). The
/// first event is a head, and messages come only from members of the newest head. Messages can be lost, repeated or reordered.
///
/// Tests verify the engine's ``guarantee``. A wrong election can only delay blocks.
public protocol Election: Sendable {
    /// The name in settings, messages and ``Contracts/Leadership/engine``.
    static var name: String { get }

    /// What the engine guarantees under faults, and how soon it elects a leader without faults.
    static var guarantee: ElectionGuarantee { get }

    /// - Parameter stored: the bytes of the last ``ElectionEffect/persist(_:)``; nil if there never was one.
    /// - Throws: ``Contracts/ByteCodingError`` if `stored` isn't what this engine persists.
    init(_ configuration: ElectionConfiguration, stored: [UInt8]?) throws

    /// The leader that this node accepts, with its proof.
    var leadership: Leadership { get }

    /// The engine's current activity, for people: "asking for votes in term 7: 1 of the 2 needed".
    var progress: String { get }

    mutating func step(_ event: ElectionEvent) -> [ElectionEffect]

    /// Verifies a leadership's certificate. It does not check times, which needs the engine's state.
    ///
    /// - Returns: the reason if the certificate is invalid.
    static func refusal(of leadership: Leadership, at head: SiteHead, _ checks: ElectionChecks) -> String?

    /// A message of this engine as text.
    static func description(of body: [UInt8]) -> String
}

/// The guarantees of an engine. The same tests verify them for all engines.
public struct ElectionGuarantee: Sendable {
    /// The proof in a leadership's certificate.
    public enum Proof: Sendable {
        /// Votes of a quorum.
        case votes
        /// The leader's VRF proof. Its waiting time is over by the receiver's clock.
        case draw
        /// None: each node computes the leader from the chain.
        case computed
        /// None: each node reads the leader from etcd.
        case lookedUp
    }

    public var proof: Proof
    /// All nodes accept the same leader in one term.
    public var oneLeaderATerm: Bool
    /// At most one node considers itself the leader at any time, if clock rates are correct within 10 %.
    public var oneLeaderAtATime: Bool
    /// Maximum number of timeouts until a connected quorum accepts a new leader after a crash of the old one.
    public var timeoutsToRecover: Int64
}

/// Verifies signatures and VRF proofs. Simulations use faster functions.
public struct ElectionChecks: Sendable {
    /// Whether the signature of the bytes is valid for the node.
    public var signs: @Sendable (NodeID, Signature, [UInt8]) -> Bool
    /// The output of a VRF proof, or nil if the proof is invalid.
    public var draws: @Sendable (VRFKey, VRFProof, _ input: [UInt8]) -> VRFOutput?

    public init(
        signs: @escaping @Sendable (NodeID, Signature, [UInt8]) -> Bool,
        draws: @escaping @Sendable (VRFKey, VRFProof, [UInt8]) -> VRFOutput?
    ) {
        self.signs = signs
        self.draws = draws
    }
}

/// The settings of an engine.
public struct ElectionConfiguration: Sendable {
    /// This node.
    public var own: NodeID
    /// The seed of all random choices.
    public var seed: UInt64
    /// Milliseconds between two heartbeats of a leader, 10 to 60,000.
    public var heartbeat: Int64
    /// Milliseconds without a heartbeat after which an election starts, 2 × ``heartbeat`` to 600,000. The actual timeout is random, up
    /// to 1.5 times this value.
    public var timeout: Int64
    public var checks: ElectionChecks

    public init(own: NodeID, seed: UInt64, heartbeat: Int64, timeout: Int64, checks: ElectionChecks = .real) {
        self.own = own
        self.seed = seed
        self.heartbeat = heartbeat
        self.timeout = timeout
        self.checks = checks
    }
}

/// An event with its time in milliseconds of the monotonic clock.
public struct ElectionEvent: Sendable {
    public enum Kind: Sendable {
        /// The newest block and the members. It is the first event and follows each block.
        case head(SiteHead)
        case message(ElectionMessage)
        case timer(ElectionTimer)
        /// Planner reports a failed leader.
        case leaderFailed(LeaderFailure)
        /// The reply to a request; nil if it failed.
        case reply(ElectionRequest, ElectionReply?)
    }

    public var now: Int64
    public var kind: Kind

    public init(now: Int64, _ kind: Kind) {
        self.now = now
        self.kind = kind
    }
}

/// A message of a member's engine with its signature. Messages to all nodes are also delivered to their sender, because certificates
/// need its signature too.
public struct ElectionMessage: Hashable, Sendable {
    public var sender: NodeID
    public var sequence: UInt64
    public var signature: Signature
    public var body: [UInt8]
}

/// A timer of an engine. Setting it again replaces it, but the old one may still fire.
public struct ElectionTimer: Hashable, Sendable {
    public var name: String
    public init(_ name: String) { self.name = name }
}

/// A request of an engine to gossip or etcd. The engine repeats a failed request.
public enum ElectionRequest: Hashable, Sendable {
    /// This node's VRF proof, from gossip.
    case vrfProof(input: [UInt8])
    /// A call to etcd.
    case store(EtcdCall)
}

public enum ElectionReply: Hashable, Sendable {
    case vrfProof(VRFProof)
    case store(EtcdReply)
}

/// An action of the shell. Effects are performed in order. Data to persist is durable before the next effect starts, so an engine
/// never votes twice in a term.
public enum ElectionEffect: Hashable, Sendable {
    /// Replace the stored state of the election.
    case persist([UInt8])
    /// Send a message through gossip to one member, or to all if `to` is nil. The shell doesn't repeat a failed one; the engine does.
    /// ``ConsensusMachine`` puts the engine's bytes into an ``ElectionEnvelope``.
    case send(to: NodeID?, [UInt8])
    /// Start or restart a timer. It ends with ``ElectionEvent/Kind/timer(_:)``.
    case setTimer(ElectionTimer, afterMilliseconds: Int64)
    case cancelTimer(ElectionTimer)
    /// Ends with ``ElectionEvent/Kind/reply(_:_:)``.
    case request(ElectionRequest)
    /// Send the leadership to the readers of `GET /leadership`.
    case leadershipChanged(Leadership)
    case count(ElectionMetric)
    case log(LogLevel, String)
}

/// A counter of the metrics.
public enum ElectionMetric: Hashable, Sendable {
    case sent(type: String)
    case received(type: String)
    /// A refused message.
    case refused(reason: String)
    /// This node started an election.
    case electionStarted
    /// This node no longer accepts a leader after its failures.
    case leaderRejected
}
