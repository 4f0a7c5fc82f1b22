import Contracts

// In a quiet site: keeps connections to the neighbours only, pings them, and calls those that are silent.
extension GossipMachine {
    /// Milliseconds after a start in which a device that was never heard has probably stopped together with this one.
    private static let startTime: Int64 = 300_000
    /// Bytes of a transaction that may be a call.
    private static let callBytes = 64

    /// Milliseconds between two reports with the same facts, however slow or large a site is. Founders forget a device after 30 seconds.
    private static let longestReportPause: Int64 = 10_000

    /// Before the first block all devices are connected, and the work for their reports grows with the cube of their number.
    var isOneOfManyFounders: Bool { isFounding && peers.count >= QuietSite.meshLimit }

    /// Milliseconds between two reports with the same facts at least. In a large site the reports that the chain waits for must not make it
    /// so slow that it waits for more.
    var reportPause: Int64 {
        if isOneOfManyFounders { return Self.longestReportPause }
        guard let site = neighbourhood?.site, site.devices.count > QuietSite.meshLimit else { return 0 }
        let delays = peers.values.filter(\.connected).compactMap(\.latency).sorted()
        guard !delays.isEmpty else { return 0 }
        return min(Self.longestReportPause, 16 * delays[delays.count / 2] / 1_000)
    }

    mutating func follow(_ site: QuietSite?, now: Int64) {
        guard let site else { return neighbourhood = nil }
        let isNewlyAwaited = site.reportInterval == 0 && neighbourhood?.site.reportInterval != 0
        let wasCalled = isCalled
        if neighbourhood?.update(site) == nil {
            neighbourhood = Neighbourhood(own: key.nodeID, site)
            // Some of them rely on this device until they know the same.
            for id in connectedPeers { neighbourhood?.addCaller(id, at: now) }
        }
        watchNeighbours(now: now)
        // A report in the same block as the call is no answer.
        if isNewlyAwaited || isCalled && !wasCalled { report(now: now, isAnswer: true) }
    }

    private var isCalled: Bool { neighbourhood?[key.nodeID]?.call != nil }

    /// About once a second.
    mutating func watchNeighbours(now: Int64) {
        guard !isHeld, !hasLeft, var hood = neighbourhood.take() else { return }
        // A slow site must not add calls and new connections to its load.
        let slowest = peers.values.lazy.filter(\.connected).compactMap(\.latency).max() ?? 0
        let silent = hood.choose(at: now) { [peers] in 4 * (peers[$0]?.latency ?? slowest) / 1_000 }
        for id in hood.chosen.sorted() where hood.takePing(id, at: now) {
            peers[id]?.pingDueAt = now
            activePeers.insert(id)
        }
        var calls: [Call] = []
        if hood[key.nodeID] != nil, canReport(now: now) {
            calls = silent.map { id in
                let isSinceStart = hood.heardAt(id) == nil && now - keyGuard.startedAt < Self.startTime
                return Call(node: id, cause: isSinceStart ? .silenceSinceStart : .silence)
            }.filter { hood.takeCall($0.node, $0.cause, at: now) }
        }
        neighbourhood = hood
        connect(to: hood, now: now)
        for call in calls + ownCall(hood, now: now) {
            signAndSend(.transaction, Transaction.call(call).encoded, now: now)
        }
    }

    /// Notes a sign of life. If the node was called for its silence, the chain learns at once that it is only slow.
    mutating func heard(_ node: NodeID, now: Int64) {
        guard neighbourhood?.heard(node, at: now) == true, !hasLeft, canReport(now: now) else {
            return
        }
        signAndSend(.transaction, Transaction.call(Call(node: node, cause: .delay)).encoded, now: now)
    }

    /// A device that can't report still answers pings. So it calls itself, and becomes absent.
    private mutating func ownCall(_ hood: Neighbourhood, now: Int64) -> [Call] {
        // Without its disk, planner can't tell gossip what the chain has decided since.
        guard !canReport(now: now), let own = hood[key.nodeID],
            own.call == nil && !own.isAbsent || hasDiskFailed,
            now - (calledItselfAt ?? keyGuard.startedAt) >= (calledItselfAt == nil ? 1 : 10) * hood.site.absentAfter
        else { return [] }
        calledItselfAt = now
        return [Call(node: key.nodeID, cause: .silence)]
    }

    /// Looks for the nodes that this one needs, and forgets the others.
    private mutating func connect(to hood: Neighbourhood, now: Int64) {
        for id in hood.needed where peers[id]?.connected != true {
            let known = [hood[id]?.address, senders.pooled(id)?.report.gossipAddress, keyGuard.addresses(of: id).first]
            for address in known.compactMap(\.self) { addAddress(address, now: now) }
        }
        for id in peers.keys.sorted() where !hood.needs(id) { removePeer(id, now: now) }
        for (text, address) in addresses where !address.configured && address.owner == .unknown && !address.trying {
            if !hood.needs(address: text) { addresses[text] = nil }
        }
    }

    /// Whether an address is left alone, because this device needs no connection to its node.
    func isSpare(_ text: String, _ address: PeerAddress) -> Bool {
        guard let neighbourhood, !address.owner.isHeld, peers.values.contains(where: \.connected) else { return false }
        guard case .peer(let id) = address.owner else { return !neighbourhood.needs(address: text) }
        return !neighbourhood.needs(id) && !neighbourhood.needs(address: text, lastOf: id)
    }

    /// The connected peers that get a message from this node, in ascending order.
    ///
    /// In a quiet site these are its neighbours. A voter also sends its own messages straight to the other voters, and only voters get those of
    /// the election.
    func receivers(of message: SignedMessage) -> [NodeID] {
        guard let neighbourhood else { return connectedPeers }
        return connectedPeers.filter { peer in
            let isFellow = neighbourhood.fellowVoters.contains(peer)
            guard isFellow || message.kind != .election else { return false }
            return neighbourhood.isNeighbour(peer) || isFellow && message.sender == key.nodeID
        }
    }

    /// Answers a call of this device, without waiting for the block that has it.
    mutating func answerIfCalled(by message: SignedMessage, now: Int64) {
        guard let neighbourhood, message.kind == .transaction, message.payload.bytes.count <= Self.callBytes,
            case .call(let call)? = try? Transaction(encoded: message.payload.bytes), call.node == key.nodeID
        else { return }
        let wasAnswering = now < schedule.answersUntil
        schedule.answersUntil = now + neighbourhood.site.absentAfter
        if !wasAnswering { report(now: now, isAnswer: true) }
    }
}
