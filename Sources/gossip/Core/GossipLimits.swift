/// Limits of gossip's memory and messages.
public enum GossipLimits {
    public static let peers = 256
    /// Known addresses.
    public static let addresses = 512
    /// Nodes whose sequence numbers and newest report are kept.
    public static let senders = 1_000
    /// Signatures in each of two generations.
    public static let seenSignatures = 16_384
    /// Messages in the local feed besides the newest report of each node.
    public static let feedMessages = 4_096
    public static let feedBytes = 32 << 20
    /// Messages that wait for one peer.
    public static let queuedMessages = 1_024
    public static let queuedBytes = 4 << 20
    /// Messages without a reply that a peer may get while it owes a reply to a batch.
    public static let urgentMessages = 32
    /// Messages in one request to a peer.
    public static let batchMessages = 256
    public static let batchBytes = 1 << 20
    public static let questionSignatures = 1_024
    /// Body of a request between nodes: one batch and the largest message.
    public static let requestBytes = 4 << 20
    /// Sequence numbers that are reserved and stored at once. The next ones are reserved when half of them are used.
    public static let sequenceRun: UInt64 = 1_000
    /// Messages and signatures that may wait for the disk.
    public static let heldForDisk = 256
    /// How far a message may lag behind its sender's newest one of its kind.
    public static let sequenceWindow: UInt64 = 1_024
    /// Encoded messages below this many bytes are sent without asking (docs/decisions/0022-ask-before-sending.md).
    public static let askFromBytes = 512
    /// Samples in one report.
    public static let samples = 64
    /// Milliseconds without a sample after which monitor counts as slow, unless it is always that slow.
    public static let sampleAge: Int64 = 3_000
    /// Milliseconds between two samples of the slowest monitor.
    static let sampleInterval: Int64 = 60_000
    /// Milliseconds after which a device that has announced its shutdown, and still runs, takes apps again.
    public static let shutdownTime: Int64 = 600_000
    /// Milliseconds during which late reports of a node that left are ignored.
    public static let leaveQuiet: Int64 = 3_000
    /// Milliseconds without messages after which a new sender may replace an old one.
    public static let senderIdle: Int64 = 60_000
}
