import Contracts
import Machine

// Signs and sends this node's reports and the messages of local services.
extension GossipMachine {
    mutating func addSample(_ sample: LoadMatrix, now: Int64) {
        do {
            try reports.add(sample, now: now)
        } catch {
            drop(.badLoad)
            effects.append(.log(.warning, "monitor sent an invalid sample: \(error)"))
        }
    }

    /// Tells the site at once. The end of gossip is a part of a shutdown, and doesn't replace it.
    mutating func announce(_ new: RunPhase, now: Int64) {
        if new != .ending || phase.value == .running { phase = (new, now) }
        report(now: now)
    }

    /// - Parameter isAnswer: whether the site has just asked for it.
    mutating func report(now: Int64, isAnswer: Bool = false) {
        if now - phase.since >= GossipLimits.shutdownTime { phase.value = .running }
        guard !hasLeft, !isHeld, recall == nil, !gossipAddress.isEmpty,
            var load = reports.load(now: now, isSmoothed: neighbourhood != nil)
        else {
            return
        }
        calledItselfAt = nil
        // Monitor has told its own.
        let format = min(load.facts.labels[SiteFormat.label].flatMap { UInt32($0) } ?? SiteFormat.first, newestFormat)
        load.facts.labels[SiteFormat.label] = format > SiteFormat.first ? "\(format)" : nil
        if siteFormat < 4 { load.storage = nil }
        let report = Report(
            name: configuration.name, gossipAddress: gossipAddress, migratorAddress: migratorAddress,
            vrf: key.vrf.publicKey, migratorKey: migratorKey, load: load,
            run: siteFormat < 3 ? nil : DeviceRun(id: run, phase: phase.value, conflicts: conflicts))
        guard schedule.take(report, neighbourhood?.site, pause: isAnswer ? 0 : reportPause, now: now) else { return }
        _ = signAndSend(.report, report.encoded(upTo: siteFormat), to: nil, report: report, now: now)
    }

    mutating func publish(_ publication: PublishRequest, _ request: RequestID, now: Int64) {
        let payload = publication.payload.bytes
        guard publication.kind != .report else {
            answer(request, Problem(400, "reserved-kind", "only gossip publishes reports, from monitor's samples"))
            return
        }
        guard payload.count <= SignedMessage.payloadLimit else {
            answer(
                request,
                Problem(
                    413, "payload-too-large",
                    "the payload has \(payload.count) bytes; at most \(SignedMessage.payloadLimit) fit into a message"))
            return
        }
        let message = signAndSend(
            publication.kind, payload, to: publication.to, isLocal: publication.isLocal == true, now: now)
        effects.append(.answer(request, .published(message)))
    }

    /// Signs a message and sends it to all nodes or to one. A message to another node is not delivered to local services.
    mutating func signAndSend(
        _ kind: MessageKind, _ payload: [UInt8], to: NodeID?, isLocal: Bool = false, report: Report? = nil, now: Int64
    ) -> SignedMessage {
        let (sequence, persist) = sequences.next(kind)
        if persist { effects.append(.persistSequences(sequences.stored)) }
        let bytes = SignedMessage.signedBytes(site: site, kind: kind, sequence: sequence, payload: payload)
        let message = SignedMessage(
            kind: kind, sender: key.nodeID, sequence: sequence, payload: payload, signature: key.sign(bytes))
        seen.insert(message.signature)
        effects.append(.count(.published(kind), 1))
        if let to, to != key.nodeID {
            send(message, toOnly: to)
            return message
        }
        if let report { pool(message, report, now: now) }
        if kind == .leave { leave(now: now) }
        deliver(message)
        if to == nil { isLocal ? sendToNeighbours(message) : flood(message, except: nil) }
        return message
    }

    private mutating func pool(_ message: SignedMessage, _ report: Report, now: Int64) {
        if let evicted = senders.admit(key.nodeID, now: now).evicted { feed.forgetReport(of: evicted) }
        _ = senders.pool(message, report, now: now)
        effects.append(.pooled(senders.poolCount))
    }

    private mutating func leave(now: Int64) {
        hasLeft = true
        removeNode(key.nodeID, now: now)
        effects.append(.log(.notice, "this node has left the site; it reports again when gossip is started again"))
    }

    mutating func answer(_ request: RequestID, _ problem: Problem) {
        effects.append(.answer(request, .problem(problem)))
    }
}
