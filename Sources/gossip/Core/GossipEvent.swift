public import Contracts
public import Machine

/// An event with the time at which it reached gossip.
public struct GossipEvent: Sendable {
    public enum Kind: Sendable {
        /// The first event.
        case started
        case timer(GossipTimer)
        /// How other devices reach this one, as `host:port`, and migrator's key. No report is sent before this event.
        case advertise(gossip: String, migrator: String, migratorKey: PublicKey)
        /// The newest format that all services of this device read, and the site's: see ``SiteFormat``.
        case formats(newest: UInt32, ofSite: UInt32)
        /// What planner knows of a quiet site; nil in another one.
        case site(QuietSite?)
        /// Whether this device still lacks a chain.
        case founding(Bool)
        /// Who is in this device's site; nil if planner says that it has none.
        case membership(Membership?)
        /// The device is about to stop, or no longer is.
        case phase(RunPhase)
        /// The operator says that no other device has this key any more.
        case claimKey(RequestID)
        /// A sample of monitor.
        case load(LoadMatrix)
        /// The oldest write that was still open is done.
        case stored
        /// The disk has refused a write. The process ends soon.
        case diskFailed
        /// The milliseconds for which the kernel's requests to the disk have waited without any being completed.
        case diskStalled(Int64)
        /// A local service asks to sign and send a message.
        case publish(RequestID, PublishRequest)
        case sign(RequestID, SigningRequest)
        case draw(RequestID, VRFRequest)
        /// Another node sent messages.
        case received(RequestID, Batch)
        /// Another node asks which of these messages this node needs.
        case asked(RequestID, NeedRequest)
        /// A request to the node API of the paper's section 6.1 that changes an entry.
        case shared(RequestID, NodeChange)
        /// The peer has received a batch.
        case sent(PeerRequestID)
        /// The reply to a need request, one value for each signature. Round trips are in microseconds.
        case answered(PeerRequestID, needed: [Bool], roundTrip: Int64)
        /// A batch or need request failed. It can be repeated.
        case failed(PeerRequestID, reason: String)
        /// The peer refused a batch or need request. It is not repeated.
        case refused(PeerRequestID, reason: String)
        case identified(address: String, NodeInfo, roundTrip: Int64)
        case unidentified(address: String, reason: String)
        case peersLearned(from: NodeID, [PeerHint], roundTrip: Int64)
        case peersNotLearned(from: NodeID, reason: String)
        /// A node claims to be reachable at `address`. Gossip checks the address.
        case hinted(address: String)
        /// The same from a node that has proven its key.
        case called(by: NodeID, address: String)
    }

    /// Milliseconds of this device's monotonic clock.
    public var now: Int64
    public var kind: Kind

    public init(now: Int64, _ kind: Kind) {
        self.now = now
        self.kind = kind
    }
}

/// Identifies a running request to a peer.
public struct PeerRequestID: Hashable, Sendable {
    public var peer: NodeID
    public var number: UInt64
}

public enum GossipTimer: Hashable, Sendable {
    /// The report interval, ΔST in the paper's section 5, is over.
    case report
    /// Check addresses and peers.
    case discovery
    /// Retry requests to a peer after a failure.
    case retry(NodeID)
}
