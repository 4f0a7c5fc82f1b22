public import Contracts

// Read-only views for the shell: node, peers, scores and health.
extension GossipMachine {
    public var info: NodeInfo {
        NodeInfo(
            id: key.nodeID, vrf: key.vrf.publicKey, name: configuration.name, site: configuration.site,
            gossipAddress: gossipAddress, migratorAddress: migratorAddress, version: configuration.version,
            conflict: ownConflict, history: history, stalledAt: slowness.stalledAt)
    }

    /// Whether a message still waits for a connected peer, or for its reply.
    public var isSending: Bool { peers.values.contains { $0.connected && ($0.sending != nil || $0.outbox.hasReady) } }

    /// Sorted by name and key.
    public func peerStates(now: Int64) -> [PeerState] {
        peers.values.sorted { ($0.name, $0.id) < ($1.name, $1.id) }.map { peer in
            PeerState(
                id: peer.id, name: peer.name, address: peer.address, connected: peer.connected,
                latencyMicroseconds: peer.latency,
                reportAgeMilliseconds: senders.pooled(peer.id).map { now - $0.receivedAt })
        }
    }

    /// The newest reports, also this node's own, sorted by name and key.
    public func scores(now: Int64) -> [NodeScores] {
        nodeStates(now: now).map {
            NodeScores(
                id: $0.id, sequence: $0.message.sequence, ageMilliseconds: $0.ageMilliseconds, report: $0.report)
        }
    }

    public func nodeStates(now: Int64) -> [NodeState] {
        senders.pool.sorted { ($0.report.name, $0.message.sender) < ($1.report.name, $1.message.sender) }.map {
            NodeState(
                id: $0.message.sender, ageMilliseconds: now - $0.receivedAt, report: $0.report, message: $0.message)
        }
    }

    /// The health checks. The shell adds `monitor`.
    public func checks(now: Int64) -> [String: HealthCheck] {
        if isHeld { return ["identity": identityCheck] }
        if let check = recallCheck { return ["identity": check, "peers": peersCheck] }
        return ["identity": identityCheck, "names": names(now), "peers": peersCheck, "report": reporting(now)]
    }

    private func names(_ now: Int64) -> HealthCheck {
        var names: [String: Set<NodeID>] = [configuration.name: [key.nodeID]]
        // A node that has another key now reports no longer with the old one.
        for pooled in senders.pool where now - pooled.receivedAt < 10_000 {
            names[pooled.report.name, default: []].insert(pooled.message.sender)
        }
        for peer in peers.values where peer.connected { names[peer.name, default: []].insert(peer.id) }
        guard let (name, ids) = names.filter({ $0.value.count > 1 }).min(by: { $0.key < $1.key }) else {
            return HealthCheck(.pass)
        }
        let which = ids.sorted().map(\.short).joined(separator: ", ")
        return HealthCheck(.warn, "\(ids.count) nodes are called \"\(name)\" (\(which)): give each its own POISE_NAME")
    }

    private var peersCheck: HealthCheck {
        let connected = peers.values.count { $0.connected }
        var silent: [String] = []
        for (text, address) in addresses.sorted(by: { $0.key < $1.key })
        where address.configured && !isSpare(text, address) {
            switch address.owner {
            case .own, .held: continue
            case .foreign(let site): silent.append("\(text) is of cluster \"\(site)\"")
            case .peer(let id) where peers[id]?.connected == true: continue
            case .peer, .unknown: silent.append("\(text): \(address.lastFailure ?? "not asked yet")")
            }
        }
        if silent.isEmpty { return HealthCheck(.pass, "\(connected) connected") }
        let more = silent.count > 4 ? " and \(silent.count - 4) more" : ""
        return HealthCheck(
            .warn, "\(connected) connected; no answer from " + silent.prefix(4).joined(separator: "; ") + more)
    }

    private func reporting(_ now: Int64) -> HealthCheck {
        if hasLeft { return HealthCheck(.warn, "this node has left the cluster: start gossip again to bring it back") }
        if gossipAddress.isEmpty {
            return HealthCheck(.warn, "this device's address is not known yet: set POISE_ADVERTISE if that lasts")
        }
        if hasDiskFailed {
            return HealthCheck(.warn, "the disk has failed, so no report is sent and others see this node absent")
        }
        guard reports.hasRecentSample(now: now) else {
            let result =
                canReport(now: now)
                ? "reports repeat the last one" : "no report is sent and others see this node absent"
            return HealthCheck(.warn, "no recent sample from monitor, so \(result)")
        }
        return HealthCheck(.pass)
    }
}

/// A node's identity and addresses: `GET /node`.
public struct NodeInfo: Codable, Hashable, Sendable {
    public var id: NodeID
    /// Verifies the node's VRF proofs.
    public var vrf: VRFKey
    public var name: String
    public var site: String
    public var gossipAddress: String
    public var migratorAddress: String
    public var version: String
    /// Set if this device's disk is an older copy of another one's.
    public var conflict: KeyConflict?
    /// For planner.
    public var history: VotingHistory?
    /// When its disk or Docker has last stalled, in milliseconds of its monotonic clock.
    public var stalledAt: Int64?
    /// These two are for other devices only.
    public var use: KeyUse?
    public var caller: CallerRecord?
}

/// A node's newest report: one element of `GET /scores`.
public struct NodeScores: Codable, Hashable, Sendable {
    public var id: NodeID
    public var sequence: UInt64
    public var ageMilliseconds: Int64
    public var report: Report
}

/// A node's newest report with its signed message: one element of `GET /shared`.
public struct NodeState: Codable, Hashable, Sendable {
    public var id: NodeID
    public var ageMilliseconds: Int64
    public var report: Report
    public var message: SignedMessage
}

/// A peer's identity and address, as another node reports them.
public struct PeerHint: FieldCodable, Hashable {
    public var id: NodeID
    public var address: String
    /// Whether that node is connected to the peer, and so sends its messages there itself.
    public var connected: Bool

    public init(id: NodeID, address: String, connected: Bool) {
        self.id = id
        self.address = address
        self.connected = connected
    }

    public static let fields = ByteFields(
        Self.init, .value(\.id), .text(\.address, "a peer's address", limit: PeerAddress.limit), .value(\.connected))
}

/// A peer's connection: one element of `GET /peers`.
public struct PeerState: Codable, Hashable, Sendable {
    public var id: NodeID
    public var name: String
    /// `host:port`.
    public var address: String
    public var connected: Bool
    /// Moving average of the round trips; nil before the first.
    public var latencyMicroseconds: Int64?
    /// The age of its newest report; nil if there is none.
    public var reportAgeMilliseconds: Int64?

    /// What other nodes need to know of the peer.
    public var hint: PeerHint { PeerHint(id: id, address: address, connected: connected) }
}
