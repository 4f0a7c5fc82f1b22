import Contracts
import Identity
import Machine

/// Orders and receipts of local clients, and the transactions of all members that wait for a block.
struct Requests: Sendable {
    private let here: NodeID
    private(set) var pool = TransactionPool()
    private var clients = ClientRequests()

    init(here: NodeID) { self.here = here }

    // MARK: Local clients

    /// An order that is already in the chain is answered like a new one, so its sender may repeat it.
    mutating func order(_ id: RequestID, _ signed: SignedOrder, _ state: SiteState, at now: Int64) -> [PlannerAction] {
        let transaction = Transaction.order(signed)
        do throws(Refusal) {
            guard state.nodes[here] != nil else { throw Refusal(.senderNotMember, here.short) }
            try state.authenticate(transaction, sender: here)
            try state.check(signed.order)
            try state.check(formatOf: signed.order)
            if !state.isOperators(signed.signature, of: signed.order.signedBytes) {
                try state.checkLead(of: signed.order)
            }
            return send(transaction, for: id, at: now)
        } catch {
            return [.answer(id, error.reason == .replayedOrder ? nil : Problem(error))]
        }
    }

    /// This node asks to leave the site.
    mutating func leave(_ id: RequestID, _ state: SiteState, at now: Int64) -> [PlannerAction] {
        do throws(Refusal) {
            guard let record = state.nodes[here] else { throw Refusal(.senderNotMember, here.short) }
            guard record.leaveDeadline == nil else { return [.answer(id, nil)] }
            try state.check(removal: here)
            return send(.leave(since: record.since), for: id, at: now)
        } catch {
            return [.answer(id, Problem(error))]
        }
    }

    /// This node goes on with another key.
    mutating func changeKey(
        _ id: RequestID, _ rotation: KeyRotation, _ state: SiteState, at now: Int64
    ) -> [PlannerAction] {
        let transaction = Transaction.rotation(rotation)
        do throws(Refusal) {
            guard state.nodes[here] != nil else { throw Refusal(.senderNotMember, here.short) }
            try state.authenticate(transaction, sender: here)
            try state.check(rotation, sender: here)
            return send(transaction, for: id, at: now)
        } catch {
            return [.answer(id, Problem(error))]
        }
    }

    /// A receipt that is already known, or can have no effect any more, is answered like a new one, so its sender may repeat it.
    mutating func receipt(_ id: RequestID, _ receipt: Receipt, _ state: SiteState, at now: Int64) -> [PlannerAction] {
        guard receipt.outcome.format <= state.format else { return [.answer(id, nil)] }
        var receipt = receipt
        // The history is made of blocks alone, so the receipt also says what only the state knows.
        receipt.memoryLoss = state.memoryLoss(by: receipt).map(Self.shortened)
        receipt.companions = state.companions(arrivingBy: receipt)
        do {
            receipt = try Receipt(encoded: receipt.limited(to: state.format).encoded)
        } catch {
            return [.answer(id, Problem(400, "bad-receipt", "\(error)"))]
        }
        let transaction = Transaction.receipt(receipt)
        if pool.pending(of: here).contains(where: { $0.transaction == transaction }) { return [.answer(id, nil)] }
        do throws(Refusal) {
            try state.check(transaction, sender: here, sequence: .max, at: state.time + 1)
            return send(transaction, for: id, at: now)
        } catch {
            return [.count(error), .answer(id, nil)]
        }
    }

    /// A long reason must not keep a loss of memory from being known.
    private static func shortened(_ text: String) -> String {
        var text = String(text.prefix(Receipt.textLimit))
        while text.utf8.count > Receipt.textLimit { text.removeLast() }
        return text
    }

    /// Sends a transaction of this node that needs no signature of the operator.
    mutating func send(
        _ transaction: Transaction, for id: RequestID, _ state: SiteState, at now: Int64
    ) -> [PlannerAction] {
        do throws(Refusal) {
            try state.check(formatOf: transaction)
            try state.check(transaction, sender: here, sequence: .max, at: state.time + 1)
            return send(transaction, for: id, at: now)
        } catch {
            return [.answer(id, error.reason == .replayedMessage ? nil : Problem(error))]
        }
    }

    private mutating func send(_ transaction: Transaction, for id: RequestID, at now: Int64) -> [PlannerAction] {
        let payload = transaction.encoded
        if clients.isFull {
            let reason = "\(ClientRequests.limit) requests wait already: try again later"
            return [.answer(id, Problem(503, "too-many-requests", reason))]
        }
        guard payload.count <= Validity.payloadLimit else {
            let reason =
                "\(payload.count) bytes in one submission; at most \(Validity.payloadLimit) are allowed: split it"
            return [.answer(id, Problem(400, "submission-too-large", reason))]
        }
        let isSent = clients.contains(transaction)
        clients.add(id, transaction, at: now)
        if case .receipt = transaction, isSent { return [] }
        return [.publish(.transaction, payload)]
    }

    // MARK: Messages

    mutating func receive(_ report: Report, in message: SignedMessage, at now: Int64) {
        pool.add(report, in: message, at: now)
    }

    /// - Precondition: the message's signature is verified.
    mutating func receive(_ message: SignedMessage, _ state: SiteState, at now: Int64) -> [PlannerAction] {
        guard message.payload.bytes.count <= Validity.payloadLimit else { return [.count(.messageTooLarge)] }
        guard let transaction = try? Transaction(encoded: message.payload.bytes, upTo: state.format) else {
            return [.count("undecodable-transaction")]
        }
        do throws(Refusal) {
            // First what costs no signature.
            try state.check(transaction, sender: message.sender, sequence: message.sequence, at: state.time + 1)
            try state.authenticate(transaction, sender: message.sender)
        } catch {
            // Gossip repeats its messages after an interruption, so one that is in the chain is no error.
            let count: [PlannerAction] = error.reason == .replayedMessage ? [] : [.count(error)]
            return count + (clients.refused(message, error).map { [$0] } ?? [])
        }
        switch pool.add(message, transaction, at: now) {
        case .added: return [.transactionArrived]
        case .known: return []
        case .full: return [.count("pool-full")]
        }
    }

    /// A transaction of this node has come back from gossip.
    mutating func sent(_ message: SignedMessage) -> [PlannerAction] {
        clients.sent(message).map { .answer($0, nil) }
    }

    /// Keeps the transactions of a valid proposal, which are authentic.
    mutating func keep(_ body: BlockBody, _ state: SiteState, at now: Int64) -> [PlannerAction] {
        var actions: [PlannerAction] = []
        for message in body.transactions {
            guard let transaction = try? Transaction(encoded: message.payload.bytes, upTo: state.format),
                (try? state.check(transaction, sender: message.sender, sequence: message.sequence, at: state.time + 1))
                    != nil
            else { continue }
            if pool.add(message, transaction, at: now) == .full { actions.append(.count("pool-full")) }
        }
        return actions
    }

    // MARK: Blocks

    /// Answers the clients whose transactions are in a new block.
    mutating func committed(_ body: BlockBody) -> [PlannerAction] {
        body.transactions.filter { $0.sender == here }.flatMap { clients.committed($0) }.map { .answer($0, nil) }
    }

    /// Removes transactions that are in the chain or can have no effect any more.
    ///
    /// - Parameter isRenamed: whether the operator has recovered the chain, which makes orders for its old name void.
    mutating func prune(_ state: SiteState, isRenamed: Bool) -> [PlannerAction] {
        var actions: [PlannerAction] = []
        for (entry, refusal) in pool.prune(state, isRenamed: isRenamed) {
            if let refusal {
                actions.append(.count(refusal))
                if let answer = clients.refused(entry.message, refusal) { actions.append(answer) }
            } else if entry.message.sender == here {
                // Later messages of this node may have passed it. Then its client must not be told that it is done.
                if case .order(let signed) = entry.transaction, !state.hasApplied(signed.order) { continue }
                actions += clients.committed(entry.message).map { .answer($0, nil) }
            }
        }
        return actions
    }

    /// This node's transactions that others may have missed: they are at least `age` milliseconds old.
    func unconfirmed(olderThan age: Int64, at now: Int64) -> [SignedMessage] {
        var size = 0
        let own = pool.pending(of: here).filter { now - $0.since >= age }.map(\.message)
        return Array(
            own.prefix(ChainStatus.pendingLimit).prefix { message in
                size += message.payload.bytes.count + 256
                return size <= 768 << 10
            })
    }

    /// Sends again what gossip seems to have lost.
    mutating func resend(at now: Int64) -> [PlannerAction] {
        clients.unsent(at: now).map { .publish(.transaction, $0) }
    }

    mutating func removeExpired(at now: Int64) -> [ClientRequests.Request] { clients.expired(at: now) }

    /// - Parameter reason: why the next block isn't decided.
    static func expiryAnswers(_ requests: [ClientRequests.Request], _ reason: String) -> [PlannerAction] {
        requests.map { .answer($0.id, expiry(of: $0, reason)) }
    }

    private static func expiry(of request: ClientRequests.Request, _ pendingReason: String) -> Problem {
        guard request.key != nil else {
            return Problem(503, "not-published", "gossip has not sent it within 10 s: is gossip up?")
        }
        return Problem(
            503, "not-committed",
            "no block has it yet: \(pendingReason). Members keep it, so a later block may still have it")
    }
}
