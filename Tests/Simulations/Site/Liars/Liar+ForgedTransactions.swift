import Contracts
import Identity
import PlannerCore

/// A transaction that must never get into the chain, with the message that carries it.
struct ForgedTransaction {
    var message: SignedMessage
    var transaction: Transaction
}

extension Liar {
    func forgeTransaction(_ state: SiteState) {
        guard let victim = randomHonestMember() else { return }
        switch time.draw(0...7) {
        case 0, 1: publish(.order(forgedOrder(against: victim, state)), "an order that only the operator may give")
        case 2:
            guard !receivedOrders.isEmpty else { return }
            let order = receivedOrders[Int(time.draw(0...receivedOrders.count - 1))]
            guard state.orders.contains(order.order.sequence) else { return }
            publish(.order(order), "order \(order.order.sequence) for the second time")
        case 3, 4: forgeJoin(state)
        case 5:
            let leave = Transaction.leave(since: state.nodes[victim.id]?.since ?? 0)
            send(leave, as: victim.id, signedBy: device.key, "a leave of \(victim.name)")
        case 6:
            guard let evidence = forgedEvidence(against: victim, state) else { return }
            publish(.evidence(evidence), "evidence that \(victim.name) has voted twice")
        default:
            guard let receipt = forgedReceipt(state) else { return }
            publish(.receipt(receipt), "a receipt for \(receipt.app), which is on another device")
        }
    }

    private func forgedOrder(against victim: SimulatedDevice, _ state: SiteState) -> SignedOrder {
        let act: Order.Action
        switch time.draw(0...3) {
        case 0:
            let app = AppSpecification(name: "stolen", image: "busybox")
            act = .submit([SubmittedApp(specification: app, preferredNode: device.id)])
        case 1: act = .remove(app: state.apps.names.first ?? "app0")
        case 2: act = .dismiss(victim.id)
        default:
            var parameters = state.parameters
            parameters.idleInterval += 1_000
            act = .configure(parameters, from: state.height + 5)
        }
        let order = Order(genesis: state.genesis, sequence: UInt64(time.draw(100_000...200_000)), action: act)
        return SignedOrder(order: order, signature: device.key.sign(order.signedBytes))
    }

    /// A new node asks to join, with an invitation that is forged, expired or used.
    private func forgeJoin(_ state: SiteState) {
        guard let key = SigningKey(seed: randomBytes(SigningKey.seedCount)) else { return }
        let token: InvitationToken?
        let problem: String
        let seed = randomBytes(SigningKey.seedCount)
        switch time.draw(0...2) {
        case 0:
            problem = "forged"
            var forged = site.invitation(after: state, to: "mole", seed: seed, validFor: 600_000)
            if let bytes = forged?.invitation.signedBytes { forged?.signature = device.key.sign(bytes) }
            token = forged
        case 1:
            problem = "expired"
            token = site.invitation(after: state, to: "mole", seed: seed, validFor: 0)
        default:
            problem = "used"
            token = site.devices.compactMap(\.invitation).first { token in
                state.invitations.contains { $0.key == token.invitation.key }
            }
        }
        guard let token, let invitationKey = SigningKey(seed: token.seed) else { return }
        let member = Member(id: key.nodeID, name: token.invitation.name, vrf: key.vrf.publicKey)
        let proof = invitationKey.sign(Join.provenBytes(token.invitation, member))
        let join = Join(invitation: token.invitation, signature: token.signature, member: member, proof: proof)
        send(.join(join), as: key.nodeID, signedBy: key, "the join of a node whose invitation is \(problem)")
    }

    /// Two votes that contradict each other, neither signed by the victim.
    private func forgedEvidence(against victim: SimulatedDevice, _ state: SiteState) -> Evidence? {
        let votes = [randomDigest(), randomDigest()].map { block in
            let vote = Vote(genesis: state.genesis, height: state.height, round: 0, step: .precommit, block: block)
            let signature = time.chance(perMille: 500) ? wrongSignature() : device.key.sign(vote.encoded)
            return SignedVote(voter: victim.id, vote: vote, signature: signature)
        }
        return Evidence(votes[0], votes[1])
    }

    /// A receipt for an app on another device.
    private func forgedReceipt(_ state: SiteState) -> Receipt? {
        let apps = state.apps.ascending.filter {
            $0.phase.isPlaced && $0.node != device.id && $0.move?.to != device.id
        }
        guard !apps.isEmpty else { return nil }
        let app = apps[Int(time.draw(0...apps.count - 1))]
        let outcomes = Receipt.Outcome.allCases
        return Receipt(
            app: app.specification.name, incarnation: app.move?.incarnation ?? app.incarnation,
            outcome: outcomes[Int(time.draw(0...outcomes.count - 1))], reason: "forged")
    }

    // MARK: - Sending

    /// Has gossip send the transaction in this device's name, so that its sequences stay in order.
    private func publish(_ transaction: Transaction, _ text: String) {
        log("sends \(text)")
        let publication = PublishRequest(kind: .transaction, payload: transaction.encoded)
        device.gossip.request({ .publish($0, publication) }) { [self] answer in
            guard case .published(let message) = answer else { return }
            forgedTransaction = ForgedTransaction(message: message, transaction: transaction)
        }
    }

    private func send(_ transaction: Transaction, as sender: NodeID, signedBy key: SigningKey, _ text: String) {
        log("sends \(text)")
        let message = signedMessage(
            .transaction, transaction.encoded, sequence: UInt64(time.draw(0...5_000)), as: sender, by: key)
        send(message, to: otherDevices, isRelayed: true)
        forgedTransaction = ForgedTransaction(message: message, transaction: transaction)
    }

    /// A block with the last forged transaction. If the transaction can have an effect, the state root includes it.
    func blockWithForgedTransaction(like block: Block, _ state: SiteState) -> Block? {
        guard let forged = forgedTransaction else { return nil }
        forgedTransaction = nil
        var result = build(state, like: block, with: forged)
        guard !result.body.transactions.contains(forged.message) else { return result }
        func order(_ message: SignedMessage, _ transaction: Transaction) -> TransactionOrder {
            TransactionOrder(transaction, sender: message.sender, sequence: message.sequence)
        }
        let own = order(forged.message, forged.transaction)
        let index = result.body.transactions.firstIndex { message in
            (try? Transaction(encoded: message.payload.bytes)).map { own < order(message, $0) } ?? false
        }
        result.body.transactions.insert(forged.message, at: index ?? result.body.transactions.endIndex)
        result.header.body = result.body.hash
        return signed(result.header, result.body)
    }
}
