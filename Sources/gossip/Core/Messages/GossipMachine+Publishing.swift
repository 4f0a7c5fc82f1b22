import Contracts
import Machine

/// A message of this node, and where it goes.
struct OwnMessage: Sendable {
    var message: SignedMessage
    /// Nil for all nodes.
    var to: NodeID?
    /// See ``PublishRequest/isLocal``.
    var isLocal = false
    /// Its payload, if it is a report.
    var report: Report?
    /// That of the local service which waits for it.
    var request: RequestID?
}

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
        let hadDiskFailed = hasDiskFailed
        detectSlowness(now: now)
        // The report that tells of a failed disk is the last one.
        guard !hasLeft, !isHeld, recall == nil, !gossipAddress.isEmpty, !hadDiskFailed || !hasDiskFailed,
            var load = reports.load(now: now, isSmoothed: neighbourhood != nil) ?? reports.repeatedLoad(now: now)
        else {
            return
        }
        calledItselfAt = nil
        load.slowness = slowness.causes.isEmpty ? nil : Slowness(causes: slowness.causes)
        // Monitor has told its own.
        let format = min(load.facts.labels[SiteFormat.label].flatMap { UInt32($0) } ?? SiteFormat.first, newestFormat)
        load.facts.labels[SiteFormat.label] = format > SiteFormat.first ? "\(format)" : nil
        let whole = Report(
            name: configuration.name, gossipAddress: gossipAddress, migratorAddress: migratorAddress,
            vrf: key.vrf.publicKey, migratorKey: migratorKey, load: load,
            run: DeviceRun(id: run, phase: phase.value, conflicts: conflicts))
        guard let report = try? whole.limited(to: siteFormat) else { return drop(.badLoad) }
        guard schedule.take(report, neighbourhood?.site, pause: isAnswer ? 0 : reportPause, now: now) else { return }
        signAndSend(.report, report.encoded, report: report, now: now)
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
        // Without its disk a device can't vote, so it must not stay the leader.
        if publication.kind == .election, slowness.has(.disk) { return answer(request, Self.diskBusy) }
        // A transaction would tell the chain that the device is back.
        if hasDiskFailed { return answer(request, Self.diskBusy) }
        var own = OwnMessage(message: signed(publication.kind, payload, now: now))
        (own.to, own.isLocal, own.request) = (publication.to, publication.isLocal == true, request)
        sendOnceStored(.message(own), now: now)
    }

    /// Signs a message of gossip itself, and sends it to all nodes.
    mutating func signAndSend(_ kind: MessageKind, _ payload: [UInt8], report: Report? = nil, now: Int64) {
        guard recall == nil, !writes.isFull || writes.isStored(sequences.upcoming(kind), of: kind) else { return }
        sendOnceStored(.message(OwnMessage(message: signed(kind, payload, now: now), report: report)), now: now)
    }

    private mutating func signed(_ kind: MessageKind, _ payload: [UInt8], now: Int64) -> SignedMessage {
        let (sequence, mustPersist) = sequences.next(kind)
        if mustPersist { persist(.persistSequences(sequences.stored), now: now) }
        let bytes = SignedMessage.signedBytes(site: site, kind: kind, sequence: sequence, payload: payload)
        return SignedMessage(
            kind: kind, sender: key.nodeID, sequence: sequence, payload: payload, signature: key.sign(bytes))
    }

    /// Sends a message to all nodes or to one. A message to another node is not delivered to local services.
    ///
    /// - Precondition: its sequence number is on the disk.
    mutating func send(_ own: OwnMessage, now: Int64) {
        let message = own.message
        seen.insert(message.signature)
        effects.append(.count(.published(message.kind), 1))
        if let to = own.to, to != key.nodeID {
            send(message, toOnly: to)
        } else {
            if let report = own.report { pool(message, report, now: now) }
            if message.kind == .leave { leave(now: now) }
            deliver(message)
            if own.to == nil { own.isLocal ? sendToNeighbours(message) : flood(message, except: nil) }
        }
        if let request = own.request { effects.append(.answer(request, .published(message))) }
    }

    private mutating func pool(_ message: SignedMessage, _ report: Report, now: Int64) {
        if let evicted = senders.admit(key.nodeID, now: now).evicted { feed.forgetReport(of: evicted) }
        _ = senders.pool(message, report, now: now)
        effects.append(.pooled(senders.poolCount))
    }

    private mutating func leave(now: Int64) {
        hasLeft = true
        removeNode(key.nodeID, now: now)
        effects.append(.log(.notice, "this node has left the cluster; it reports again when gossip is started again"))
    }

    mutating func answer(_ request: RequestID, _ problem: Problem) {
        effects.append(.answer(request, .problem(problem)))
    }
}
