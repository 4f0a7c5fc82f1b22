import Contracts

// Sends messages to all peers, which forward them: the paper's section 5, with "do you need this" (DYNT).
extension GossipMachine {
    /// Sends a message to all its receivers except its origin and its sender, which have it.
    mutating func flood(_ message: SignedMessage, except origin: NodeID?) {
        for peer in receivers(of: message) where peer != origin && peer != message.sender { enqueue(message, to: peer) }
    }

    /// Sends a message of this node that nobody forwards in a quiet site.
    mutating func sendToNeighbours(_ message: SignedMessage) {
        guard neighbourhood != nil else { return flood(message, except: nil) }
        for peer in receivers(of: message) { send(message, toOnly: peer) }
    }

    /// Sends a message to one node if it is connected. Other nodes do not forward it, so the publisher must repeat it.
    mutating func send(_ message: SignedMessage, toOnly peer: NodeID) {
        guard peers[peer]?.connected == true else {
            drop(.notConnected)
            return
        }
        let dropped = peers[peer]?.outbox.enqueue(Delivery(relay: false, message: message)) ?? 0
        drop(.queueFull, dropped)
        activePeers.insert(peer)
    }

    /// Adds a message to a connected peer's outbox. Where it saves data, the peer is asked first whether it needs the message.
    ///
    /// Messages of other nodes are always asked about, and later if their sender is connected to this peer. Statuses wait for the next
    /// request to the peer, such as that with this node's next report.
    mutating func enqueue(_ message: SignedMessage, to peer: NodeID) {
        let isOwn = message.sender == key.nodeID
        let dropped: Int?
        if isOwn, !Self.isAsked(message.kind) || message.encodedCount < GossipLimits.askFromBytes {
            dropped = peers[peer]?.outbox.enqueue(Delivery(relay: true, message: message))
        } else {
            dropped = peers[peer]?.outbox.offer(message)
            if isOwn { peers[peer]?.mayAsk = true }
            if peers[message.sender]?.neighbours.contains(peer) != true {
                askSoon(peer)
            }
        }
        drop(.queueFull, dropped ?? 0)
        if isOwn, message.kind != .status { activePeers.insert(peer) }
    }

    /// In a quiet site at once: most messages need several hops, and there are few.
    private mutating func askSoon(_ peer: NodeID) {
        guard neighbourhood == nil else {
            peers[peer]?.mayAsk = true
            activePeers.insert(peer)
            return
        }
        peers[peer]?.mustAskSoon = true
        discoverSoon()
    }

    /// Whether a peer is asked first. Not for kinds that agreement and elections wait for: the question would delay each step.
    /// And not for reports, which are always new.
    private static func isAsked(_ kind: MessageKind) -> Bool {
        switch kind {
        case .genesis, .blocks, .transaction, .snapshot: true
        case .report, .leave, .election, .status, .proposal, .vote: false
        }
    }

    mutating func deliver(_ message: SignedMessage) { effects.append(.deliver(feed.append(message))) }

    mutating func drop(_ reason: DropReason, _ count: Int = 1) {
        if count > 0 { effects.append(.count(.dropped(reason), count)) }
    }

    /// In ascending order.
    var connectedPeers: [NodeID] { peers.values.filter(\.connected).map(\.id).sorted() }

    /// Sends this node's urgent messages to a peer, and starts the next requests: one batch and one need request.
    ///
    /// Messages that arrive meanwhile wait for the next batch, so a slow peer gets larger batches and not more requests.
    mutating func sendNext(to id: NodeID, now: Int64) {
        guard let address = peers[id]?.address,
            let requests = peers[id]?.begin(ticket: &nextTicket, of: key.nodeID)
        else { return }
        if !requests.urgent.isEmpty {
            effects.append(.notify(id, Batch(site: site, from: key.nodeID, deliveries: requests.urgent), to: address))
            for delivery in requests.urgent { effects.append(.count(.sent(delivery.message.kind), 1)) }
        }
        if let (number, deliveries) = requests.batch {
            peers[id]?.sentAt = now
            let batch = Batch(site: site, from: key.nodeID, deliveries: deliveries)
            effects.append(.send(PeerRequestID(peer: id, number: number), batch, to: address))
        }
        if let (number, messages) = requests.question {
            let question = NeedRequest(site: site, from: key.nodeID, signatures: messages.map(\.signature))
            effects.append(.count(.asked, messages.count))
            effects.append(.ask(PeerRequestID(peer: id, number: number), question, to: address))
        }
    }

    /// Handles the result of a batch or need request. A late result has no effect.
    mutating func finishRequest(_ outcome: GossipEvent.Kind, now: Int64) {
        switch outcome {
        case .sent(let ticket):
            guard let sent = removeBatch(ticket) else { return }
            for delivery in sent { effects.append(.count(.sent(delivery.message.kind), 1)) }
            if let sentAt = peers[ticket.peer]?.sentAt { peers[ticket.peer]?.lastRoundTrip = (now - sentAt, now) }
            let pingedAt = sent.isEmpty && peers[ticket.peer]?.failures == 0 ? peers[ticket.peer]?.pingedAt : nil
            succeeded(ticket.peer, pingedAt.map { (now - $0) * 1_000 }, now: now)
            sendHeartbeat(now: now)
        case .answered(let ticket, let needed, let roundTrip):
            guard let offered = removeNeedRequest(ticket) else { return }
            guard needed.count == offered.count else {
                drop(.refusedByPeer, offered.count)
                return
            }
            let wanted = zip(offered, needed).filter(\.1).map(\.0)
            effects.append(.count(.needed, wanted.count))
            for message in wanted {
                drop(.queueFull, peers[ticket.peer]?.outbox.enqueue(Delivery(relay: true, message: message)) ?? 0)
            }
            succeeded(ticket.peer, roundTrip, now: now)
        case .failed(let ticket, let reason):
            // Several requests that fail together count as one failure.
            let isRepeated = peers[ticket.peer]?.waiting == true
            let sent = removeBatch(ticket)
            let offered = sent == nil ? removeNeedRequest(ticket) : nil
            if let sent { drop(.queueFull, peers[ticket.peer]?.outbox.restore(sent) ?? 0) }
            if offered != nil { peers[ticket.peer]?.mayAsk = true }
            if let offered { drop(.queueFull, peers[ticket.peer]?.outbox.restore(offers: offered) ?? 0) }
            if !isRepeated, sent != nil || offered != nil { failed(ticket.peer, reason, now: now) }
        case .refused(let ticket, let reason):
            guard let count = removeBatch(ticket)?.count ?? removeNeedRequest(ticket)?.count else { return }
            // After some refused pings this node looks for the key at another address.
            guard count > 0 else { return failed(ticket.peer, reason, now: now) }
            drop(.refusedByPeer, count)
            effects.append(.log(.warning, "\(description(of: ticket.peer)) refused \(count) messages: \(reason)"))
            activePeers.insert(ticket.peer)
        default: break
        }
    }

    private mutating func removeBatch(_ ticket: PeerRequestID) -> [Delivery]? {
        guard let sending = peers[ticket.peer]?.sending, sending.number == ticket.number else { return nil }
        peers[ticket.peer]?.sending = nil
        return sending.deliveries
    }

    private mutating func removeNeedRequest(_ ticket: PeerRequestID) -> [SignedMessage]? {
        guard let asking = peers[ticket.peer]?.asking, asking.number == ticket.number else { return nil }
        peers[ticket.peer]?.asking = nil
        return asking.messages
    }
}
