import Contracts

// Finds other nodes and checks whether they answer.
extension GossipMachine {
    /// Milliseconds between two checks of addresses and peers: while an address may answer soon, and else.
    static let discoveryInterval: Int64 = 250
    static let calmInterval: Int64 = 1_000
    /// Milliseconds between two questions to a peer about messages that it should get from their sender.
    static let askInterval: Int64 = 2_000
    /// Milliseconds between two requests for a peer's own peers. They also detect a lost connection, which pings do in a quiet site.
    var askPeersInterval: Int64 { neighbourhood == nil && !isOneOfManyFounders ? 3_000 : 30_000 }
    /// Milliseconds until an address of this node or of another site is checked again.
    static let settledInterval: Int64 = 30_000
    /// Failed requests in a row after which a peer is disconnected.
    static let failuresToDisconnect = 3
    /// Failed attempts after which an address that is not in the settings is removed: about ten minutes.
    static let triesToForget = 150
    /// Each costs a TLS handshake here and there, and must end within three seconds on a busy device, too.
    static let triesAtOnce = 4

    mutating func discover(now: Int64) {
        isCalm = !tryAddresses(now: now) && neighbourhood?.isAboutToNotice(at: now) != true
        effects.append(.setTimer(.discovery, afterMilliseconds: isCalm ? Self.calmInterval : Self.discoveryInterval))
        for id in connectedPeers {
            if let peer = peers[id], peer.mustAskSoon || now - (peer.askedAt ?? 0) >= Self.askInterval {
                peers[id]?.mayAsk = true
                peers[id]?.askedAt = now
            }
            activePeers.insert(id)
            guard let peer = peers[id], !peer.askingPeers,
                peer.askedPeersAt.map({ now - $0 >= askPeersInterval }) ?? true
            else { continue }
            peers[id]?.askingPeers = true
            peers[id]?.askedPeersAt = now
            effects.append(.askPeers(id, address: peer.address))
        }
    }

    /// Has the next check come soon.
    mutating func discoverSoon() {
        guard isCalm else { return }
        isCalm = false
        effects.append(.setTimer(.discovery, afterMilliseconds: Self.discoveryInterval))
    }

    /// Asks which nodes are at the addresses that are due.
    /// - Returns: whether one is being asked, or will be soon.
    private mutating func tryAddresses(now: Int64) -> Bool {
        var trying = addresses.values.count { $0.trying }
        for (text, address) in addresses.sorted(by: { ($0.value.nextTry, $0.key) < ($1.value.nextTry, $1.key) }) {
            if case .peer(let id) = address.owner, peers[id]?.connected == true, !address.isInDoubt { continue }
            guard !address.trying, address.nextTry < now + Self.calmInterval, !isSpare(text, address) else { continue }
            guard trying < Self.triesAtOnce, address.nextTry <= now else { return true }
            trying += 1
            addresses[text]?.trying = true
            effects.append(.identify(address: text))
        }
        return trying > 0
    }

    /// Adds an address at which a node may answer.
    mutating func addAddress(_ text: String, now: Int64) {
        guard PeerAddress.isValid(text), text != gossipAddress, addresses[text] == nil,
            neighbourhood?.needs(address: text) != false
        else { return }
        if addresses.count >= GossipLimits.addresses {
            let worst = addresses.filter { !$0.value.configured && $0.value.failures > Self.failuresToDisconnect }
                .max { ($0.value.failures, $0.key) < ($1.value.failures, $1.key) }
            guard let worst else { return }
            addresses[worst.key] = nil
        }
        addresses[text] = PeerAddress(configured: false, nextTry: now)
        discoverSoon()
    }

    mutating func identified(_ text: String, _ info: NodeInfo, roundTrip: Int64, now: Int64) {
        guard var address = addresses[text] else { return }
        address.trying = false
        address.failures = 0
        address.lastFailure = nil
        address.nextTry = now + Self.settledInterval
        address.isInDoubt = false
        defer { addresses[text] = address }
        if let conflict = info.conflict, conflict.isHeld, info.id != key.nodeID || info.use?.run != run {
            if peers[info.id]?.address == text { disconnect(info.id, "it is held", now: now) }
            // It goes into this node's reports.
            let isValid = conflict.name.utf8.count <= 63 && PeerAddress.isValid(conflict.address)
            address.owner = isValid ? .held(conflict) : .unknown
            address.lastFailure = "it has the key of another device"
            address.nextTry = now + Self.conflictInterval
            return
        }
        if info.id == key.nodeID {
            address.owner = .own
            if meet(info, now: now) { address.nextTry = now + Self.conflictInterval }
            return
        }
        guard info.site == configuration.site else {
            if address.owner != .foreign(site: info.site) {
                let mine = configuration.site
                effects.append(
                    .log(.warning, "\(text) is a node of cluster \"\(info.site)\", not of \"\(mine)\": not a peer"))
            }
            address.owner = .foreign(site: info.site)
            return
        }
        address.owner = .peer(info.id)
        guard info.caller.map({ check($0, now: now) }) ?? !isHeld else {
            address.nextTry = now + (isHeld ? Self.conflictInterval : Self.discoveryInterval)
            return discoverSoon()
        }
        noteAnswer(of: info, now: now)
        if let peer = peers[info.id], peer.connected {
            // A node with two addresses keeps the one that works. A clone knows within a minute what it is.
            address.isInDoubt = peer.address != text && (info.use?.uptimeMilliseconds ?? .max) < 60_000
            if address.isInDoubt { address.nextTry = now + Self.conflictInterval }
            return
        }
        addPeer(info, at: text, roundTrip: roundTrip, now: now)
    }

    private mutating func addPeer(_ info: NodeInfo, at text: String, roundTrip: Int64, now: Int64) {
        // A device with a new key is another node.
        for peer in peers.values where peer.address == text && peer.id != info.id && !peer.connected {
            peers[peer.id] = nil
        }
        if peers[info.id] != nil {
            peers[info.id]?.address = text
            peers[info.id]?.name = info.name
        } else {
            if peers.count >= GossipLimits.peers {
                guard let gone = peers.values.filter({ !$0.connected }).map(\.id).min() else { return }
                peers[gone] = nil
            }
            peers[info.id] = Peer(id: info.id, name: info.name, address: text)
        }
        peers[info.id]?.measured(roundTrip)
        // Any node is better than none: it knows the new addresses of the neighbours.
        if connectedPeers.isEmpty { neighbourhood?.addCaller(info.id, at: now) }
        heard(info.id, now: now)
        connect(info.id)
        addAddress(info.gossipAddress, now: now)
    }

    /// Marks a peer as connected and offers it the newest report of every node.
    private mutating func connect(_ id: NodeID) {
        peers[id]?.connected = true
        peers[id]?.pingDueAt = nil
        keyGuard.hasJoined = true
        effects.append(.connected(connectedPeers.count))
        effects.append(.log(.info, "connected to \(description(of: id)) at \(peers[id]?.address ?? "")"))
        peers[id]?.mayAsk = true
        activePeers.insert(id)
        for pooled in senders.pool where pooled.message.sender != id { enqueue(pooled.message, to: id) }
    }

    mutating func unidentified(_ text: String, _ reason: String, now: Int64) {
        guard var address = addresses[text] else { return }
        address.trying = false
        address.failures += 1
        address.isInDoubt = false
        if address.owner.isHeld { address.owner = .unknown }
        address.lastFailure = reason
        address.nextTry = now + PeerAddress.backOff(failures: address.failures)
        addresses[text] = address
        guard !address.configured, address.failures >= Self.triesToForget else { return }
        addresses[text] = nil
        if case .peer(let id) = address.owner, peers[id]?.address == text { peers[id] = nil }
    }

    mutating func learned(_ hints: [PeerHint], from id: NodeID, roundTrip: Int64, now: Int64) {
        guard let peer = peers[id], peer.askingPeers else { return }
        peers[id]?.askingPeers = false
        succeeded(id, roundTrip, now: now)
        peers[id]?.neighbours = Set(hints.lazy.filter(\.connected).map(\.id))
        for hint in hints.prefix(GossipLimits.peers) where hint.id != key.nodeID && peers[hint.id]?.connected != true {
            addAddress(hint.address, now: now)
        }
    }

    mutating func notLearned(from id: NodeID, _ reason: String, now: Int64) {
        guard let peer = peers[id], peer.askingPeers else { return }
        peers[id]?.askingPeers = false
        failed(id, reason, now: now)
    }

    mutating func succeeded(_ id: NodeID, _ roundTrip: Int64?, now: Int64) {
        heard(id, now: now)
        peers[id]?.failures = 0
        peers[id]?.urgentMessages = 0
        if let roundTrip { peers[id]?.measured(roundTrip) }
        activePeers.insert(id)
    }

    mutating func failed(_ id: NodeID, _ reason: String, now: Int64) {
        guard var peer = peers[id], peer.connected else { return }
        peer.failures += 1
        guard peer.failures >= Self.failuresToDisconnect else {
            if !peer.waiting {
                peer.waiting = true
                effects.append(.setTimer(.retry(id), afterMilliseconds: PeerAddress.backOff(failures: peer.failures)))
            }
            peers[id] = peer
            return
        }
        disconnect(id, reason, now: now)
    }

    mutating func disconnect(_ id: NodeID, _ reason: String, now: Int64) {
        guard var peer = peers[id], peer.connected else { return }
        effects.append(.log(.notice, "lost \(description(of: id)) at \(peer.address): \(reason)"))
        peer.disconnect()
        peers[id] = peer
        effects.append(.connected(connectedPeers.count))
        for (text, address) in addresses where address.owner == .peer(id) {
            addresses[text]?.nextTry = now
            addresses[text]?.lastFailure = reason
        }
        discoverSoon()
    }

    mutating func removePeer(_ id: NodeID, now: Int64) {
        guard peers.removeValue(forKey: id) != nil else { return }
        effects.append(.connected(connectedPeers.count))
        for (text, address) in addresses where address.owner == .peer(id) {
            addresses[text] = address.configured ? address : nil
            addresses[text]?.nextTry = now + Self.settledInterval
        }
    }

    func description(of id: NodeID) -> String { peers[id].map { "\($0.name) (\(id.short))" } ?? id.short }
}
