public import Contracts
public import Machine

/// An action of the shell. Effects are performed in order, and none waits for the disk.
///
/// Data to persist is written in the background, in order, and each write ends with `.stored`. The core holds a
/// sequence number or a vote back until then.
public enum GossipEffect: Sendable {
    /// Replace the stored ranges of sequence numbers.
    case persistSequences([UInt8])
    /// Replace the stored ``SigningLedger``. If it need not be durable, it must only outlive the process.
    case persistLedger([UInt8], isDurable: Bool)
    /// Replace the stored ``KeyGuard``.
    case persistKeyGuard([UInt8], isDurable: Bool)
    /// Send a batch to a peer. It ends with `.sent`, `.failed` or `.refused`.
    case send(PeerRequestID, Batch, to: String)
    /// Send a batch to a peer that needs no reply: if it is lost, agreement and elections send the messages again.
    case notify(NodeID, Batch, to: String)
    /// Ask a peer which messages it needs. It ends with `.answered`, `.failed` or `.refused`.
    case ask(PeerRequestID, NeedRequest, to: String)
    /// Ask which node is at an address. It ends with `.identified` or `.unidentified`.
    case identify(address: String)
    /// Ask a peer for its peers. It ends with `.peersLearned` or `.peersNotLearned`.
    case askPeers(NodeID, address: String)
    /// Send a message to the readers of the local feed.
    case deliver(FeedMessage)
    /// Send a line to the readers of `GET /heartbeats`.
    case heartbeat(Heartbeat)
    case answer(RequestID, GossipReply)
    /// Start or restart a timer. It ends with `.timer`.
    case setTimer(GossipTimer, afterMilliseconds: Int64)
    case count(GossipCounter, Int)
    /// The number of connected peers has changed.
    case connected(Int)
    /// The number of nodes with a report has changed.
    case pooled(Int)
    case log(LogLevel, String)
}

/// The reply to a request.
public enum GossipReply: Sendable {
    case published(SignedMessage)
    case signed(SigningResponse)
    case drawn(VRFResponse)
    /// The numbers of accepted and dropped messages of a batch.
    case received(accepted: Int, dropped: Int)
    /// For each signature, whether its message is needed.
    case needed([Bool])
    /// The node API has changed an entry; `created` is true for a new node.
    case shared(created: Bool)
    case done
    case problem(Problem)
}

/// A counter of the metrics.
public enum GossipCounter: Hashable, Sendable {
    /// A message from another node.
    case received(MessageKind)
    /// A message sent to a peer.
    case sent(MessageKind)
    /// A message of this node.
    case published(MessageKind)
    case dropped(DropReason)
    /// Messages that peers were asked about.
    case asked
    /// Messages that peers needed.
    case needed
    /// A signature for the chain was made or refused.
    case signed(SigningRequest.Purpose)
    case signingRefused(SigningRequest.Purpose)
    /// A VRF proof for the chain was made or refused.
    case drawn
    case drawRefused
}
