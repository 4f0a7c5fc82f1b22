import Contracts
import Identity
import Machine

// Checks the messages of other nodes, delivers them to local services and forwards them.
extension GossipMachine {
    mutating func receive(_ batch: Batch, _ request: RequestID, now: Int64) {
        var dropped = batch.unreadable.count
        for reason in batch.unreadable { drop(reason) }
        if batch.site != site {
            drop(.foreignSite, batch.deliveries.count)
            dropped += batch.deliveries.count
        } else {
            heard(batch.from, now: now)
            // An empty batch is a ping. A device that joins sends none yet.
            if batch.deliveries.isEmpty || neighbourhood?[batch.from] == nil {
                neighbourhood?.addCaller(batch.from, at: now)
            }
            // The sender of a message has it.
            peers[batch.from]?.outbox.remove(batch.deliveries.lazy.map(\.message.signature), butOf: key.nodeID)
            for delivery in batch.deliveries where receive(delivery, from: batch.from, now: now) != nil { dropped += 1 }
        }
        let count = batch.deliveries.count + batch.unreadable.count
        effects.append(.answer(request, .received(accepted: count - dropped, dropped: dropped)))
    }

    /// Replies which messages are needed here. The node that asks has all of them.
    mutating func answer(_ question: NeedRequest, _ request: RequestID, now: Int64) {
        guard question.site == site else {
            answer(request, Self.foreign)
            return
        }
        heard(question.from, now: now)
        peers[question.from]?.outbox.remove(question.signatures, butOf: key.nodeID)
        effects.append(.answer(request, .needed(question.signatures.map { !seen.contains($0) })))
    }

    static let foreign = Problem(
        409, "foreign-site", "this node belongs to another cluster; compare POISE_SITE on both devices")

    /// Checks one message, delivers it and forwards it.
    ///
    /// - Returns: the reason if it was dropped.
    mutating func receive(_ delivery: Delivery, from origin: NodeID?, now: Int64) -> DropReason? {
        let message = delivery.message
        let reason = check(message, now: now)
        if let reason {
            drop(reason)
            return reason
        }
        effects.append(.count(.received(message.kind), 1))
        if message.kind == .leave { removeNode(message.sender, now: now) }
        deliver(message)
        if delivery.relay { flood(message, except: origin) }
        answerIfCalled(by: message, now: now)
        return nil
    }

    /// Checks a message. Nothing is stored before the signature is verified, so a forged message can't keep out a genuine one.
    private mutating func check(_ message: SignedMessage, now: Int64) -> DropReason? {
        if seen.contains(message.signature) { return .duplicate }
        guard message.sender.verifies(message.signature, of: message.signedBytes(site: site)) else {
            return .illSigned
        }
        if message.sender == key.nodeID { return .own }
        let admission = senders.admit(message.sender, now: now)
        if let evicted = admission.evicted { feed.forgetReport(of: evicted) }
        guard admission.admitted else { return .tooManySenders }
        seen.insert(message.signature)
        var report: Report?
        if message.kind == .report {
            do {
                report = try Report(encoded: message.payload.bytes)
            } catch {
                return .malformedReport
            }
        }
        if message.isOwnVote {
            // It has no sequence number, and a repeated vote is harmless.
            guard let vote = try? Vote(encoded: message.payload.bytes) else { return .malformed }
            keyGuard.remember(SignedVote(voter: message.sender, vote: vote, signature: message.signature))
            return nil
        }
        switch senders.accept(message) {
        case .fresh: break
        case .replayed: return .replayed
        case .stale: return .stale
        }
        guard let report else { return nil }
        if let reason = senders.pool(message, report, now: now) { return reason }
        effects.append(.pooled(senders.poolCount))
        addAddress(report.gossipAddress, now: now)
        // A clone doesn't know the members that have joined since its disk was copied.
        for conflict in report.run?.conflicts ?? [] { addAddress(conflict.address, now: now) }
        return nil
    }

    /// Removes the report and the peer of a node that left, until it sends messages again.
    mutating func removeNode(_ node: NodeID, now: Int64) {
        senders.leave(node, now: now)
        feed.forgetReport(of: node)
        effects.append(.pooled(senders.poolCount))
        removePeer(node, now: now)
    }

    mutating func changeNode(_ change: NodeChange, _ request: RequestID, now: Int64) {
        let message = change.message
        let kind = change.verb.kind(of: message)
        guard message.sender == change.node,
            message.sender.verifies(message.signature, of: message.signedBytes(site: site))
        else {
            drop(.illSigned)
            answer(
                request,
                Problem(
                    403, "not-the-owner",
                    "the entry of \(change.node.short) changes only by a message of this cluster signed with its own key"
                ))
            return
        }
        guard message.kind == kind else {
            answer(
                request, Problem(400, "wrong-kind", "this takes a \(kind.name) message, not a \(message.kind.name)"))
            return
        }
        let known = senders.pooled(change.node) != nil
        if case .replace = change.verb, !known {
            answer(
                request,
                Problem(404, "unknown-node", "no report of \(change.node.short) is here: introduce it with POST first"))
            return
        }
        let reason = receive(Delivery(relay: true, message: message), from: nil, now: now)
        switch reason {
        case nil, .duplicate:
            if case .introduce(let address?) = change.verb { addAddress(address, now: now) }
            effects.append(.answer(request, .shared(created: kind == .report && !known)))
        case .malformedReport:
            answer(request, Problem(400, "malformed-report", "the message's payload is not a report"))
        case .tooManySenders:
            answer(request, Problem(503, "too-many-nodes", "\(GossipLimits.senders) nodes are known here already"))
        case let reason?:
            answer(
                request,
                Problem(409, reason.rawValue, "the message changes nothing (\(reason.rawValue)): sign a newer one"))
        }
    }
}

extension NodeChange.Verb {
    /// The required kind of message for this change. In a site with a chain, joining and leaving are transactions.
    fileprivate func kind(of message: SignedMessage) -> MessageKind {
        guard message.kind == .transaction else {
            if case .leave = self { return .leave } else { return .report }
        }
        switch (self, try? Transaction(encoded: message.payload.bytes)) {
        case (.introduce, .join), (.leave, .leave): return .transaction
        case (.leave, _): return .leave
        default: return .report
        }
    }
}
