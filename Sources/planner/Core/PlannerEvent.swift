public import Contracts
public import Machine

/// An event with the time at which it reached the planner.
public struct PlannerEvent: Sendable {
    public enum Kind: Sendable {
        /// The first event. What was stored is already in the machine's initial state.
        case started
        /// A message of this site, whose signature gossip has verified. Also this node's own.
        case message(SignedMessage)
        case leadership(Leadership)
        /// Gossip's answer to ``PlannerEffect/sign(_:_:)``.
        case signed(SigningTag, Signature)
        case signingRefused(SigningTag, reason: String)
        /// Gossip's answer to ``PlannerEffect/draw(height:_:)``.
        case drawn(height: UInt64, VRFProof)
        case timer(PlannerTimer)
        /// An order of the operator, brought by a local client.
        case order(RequestID, SignedOrder)
        /// This node should leave the site.
        case leave(RequestID)
        /// This node should go on with another key.
        case changeKey(RequestID, KeyRotation)
        /// The operator recovers the chain without the members that are lost.
        case recover(RequestID, Recovery, force: Bool)
        case receipt(RequestID, Receipt)
        /// A local client lets somebody see the site.
        case viewer(RequestID, Viewer)
        /// The operator was told what is wrong.
        case notices(RequestID, Notices)
        /// This device's migrator has ended a chore.
        case chore(RequestID, ChoreResult)
    }

    /// Milliseconds of this device's monotonic clock.
    public var now: Int64
    /// Milliseconds since 1970 by this device's wall clock; goes into block timestamps only.
    public var wallTime: Int64
    public var kind: Kind

    public init(now: Int64, wallTime: Int64, _ kind: Kind) {
        self.now = now
        self.wallTime = wallTime
        self.kind = kind
    }
}

/// What gossip was asked to sign.
public enum SigningTag: Hashable, Sendable {
    case genesis
    /// The number of recoveries.
    case recoveries(Int)
    case header(height: UInt64, round: UInt32)
    case proposal(height: UInt64, round: UInt32)
    case vote(height: UInt64, round: UInt32, step: VoteStep)

    var purpose: SigningRequest.Purpose {
        switch self {
        case .genesis: .genesis
        case .recoveries: .recovery
        case .header: .header
        case .proposal: .proposal
        case .vote: .vote
        }
    }
}

/// The timers of Algorithm 1 and the planner's own.
public enum PlannerTimer: Hashable, Sendable {
    case propose(height: UInt64, round: UInt32)
    case prevote(height: UInt64, round: UInt32)
    case precommit(height: UInt64, round: UInt32)
    /// The block interval after a commit is over.
    case nextHeight(UInt64)
    /// Every second: time to send the status and what may be lost.
    case resend
}
