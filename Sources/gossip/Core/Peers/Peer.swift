import Contracts

/// Another node and the requests to it.
struct Peer: Sendable {
    let id: NodeID
    var name: String
    var address: String
    var connected = false
    /// Failed requests since the last successful one.
    var failures = 0
    var outbox = Outbox()
    /// Urgent messages sent since its last reply.
    var urgentMessages = 0
    /// The running batch.
    var sending: (number: UInt64, deliveries: [Delivery])?
    /// When the running batch was sent.
    var sentAt: Int64 = 0
    /// Of the newest batch that has a reply, in milliseconds.
    var lastRoundTrip: (duration: Int64, endedAt: Int64)?
    /// Since when an empty batch, a ping, should be sent; and the same time of the last one that was.
    var pingDueAt: Int64?
    var pingedAt: Int64?
    /// The running need request.
    var asking: (number: UInt64, messages: [SignedMessage])?
    /// Whether the next need request may start.
    var mayAsk = false
    /// When ``mayAsk`` was last set because it was time.
    var askedAt: Int64?
    /// Whether a message waits that this peer can't get from its sender, as the two are not connected.
    var mustAskSoon = false
    /// Whether requests wait after a failure.
    var waiting = false
    /// Moving average of the round trips in microseconds. Each new one counts an eighth.
    var latency: Int64?
    var askedPeersAt: Int64?
    var askingPeers = false
    /// The peers that it is connected to itself.
    var neighbours: Set<NodeID> = []

    init(id: NodeID, name: String, address: String) {
        self.id = id
        self.name = name
        self.address = address
    }

    mutating func measured(_ roundTrip: Int64) {
        let roundTrip = max(0, roundTrip)
        latency = latency.map { $0 + (roundTrip - $0) / 8 } ?? roundTrip
    }

    /// Removes the messages for the next requests from the outbox.
    ///
    /// - Parameter node: this node. Its urgent messages don't wait for a running batch.
    mutating func begin(ticket: inout UInt64, of node: NodeID) -> Requests {
        guard connected, !waiting else { return Requests() }
        var requests = Requests()
        // A peer that can't keep up gets them together in its next batch.
        if sending == nil || urgentMessages < GossipLimits.urgentMessages {
            requests.urgent = outbox.removeUrgent(of: node)
            urgentMessages += requests.urgent.count
        }
        if sending == nil, outbox.hasReady || pingDueAt != nil {
            if !outbox.hasReady { pingedAt = pingDueAt.take() }
            sending = (ticket, outbox.removeBatch())
            requests.batch = sending
            ticket += 1
        }
        if asking == nil, mayAsk, outbox.hasOffers {
            mayAsk = false
            mustAskSoon = false
            asking = (ticket, outbox.removeOffers())
            requests.question = asking
            ticket += 1
        }
        return requests
    }

    struct Requests {
        /// Messages that need no reply.
        var urgent: [Delivery] = []
        var batch: (number: UInt64, deliveries: [Delivery])?
        var question: (number: UInt64, messages: [SignedMessage])?
    }

    /// Drops all running requests and waiting messages.
    mutating func disconnect() {
        connected = false
        failures = 0
        urgentMessages = 0
        outbox = Outbox()
        sending = nil
        pingDueAt = nil
        asking = nil
        mayAsk = false
        mustAskSoon = false
        neighbours = []
        waiting = false
        askingPeers = false
        askedPeersAt = nil
    }
}
