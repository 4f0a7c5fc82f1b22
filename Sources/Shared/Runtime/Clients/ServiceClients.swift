public import Contracts
public import Identity
public import Transport

// The services of a device as the others see them: one client for each, with one function for each route that they use. Only
// `firstNode` repeats a request. The APIs are described in each service's openapi.yaml.

/// Sends requests to one service of this device.
private struct ServiceConnection: Sendable {
    /// How long an answer may take. Long, because a busy device would have even more to do if it were asked again. A service that has ended
    /// breaks its connections at once.
    private static let timeout = Duration.seconds(60)

    let client: HTTPClient
    let socket: String

    init(_ service: String, _ client: HTTPClient, _ runDirectory: String) {
        self.client = client
        socket = ServiceSocket.path(of: service, in: runDirectory)
    }

    /// - Throws: `Problem` if the service refuses; `HTTPClientError`.
    @discardableResult
    func send(
        _ method: String, _ path: String, _ body: (some Encodable)?, timeout: Duration = timeout
    ) async throws -> ClientResponse {
        let request = ClientRequest(method, .unix(socket), path, timeout: timeout)
        guard let body else { return try await client.send(request).successful() }
        return try await client.send(request, json: body).successful()
    }

    func feed<Line: Decodable & Sendable>(
        _ name: String, _ path: String, cursor: @escaping @Sendable (Line) -> String? = { _ in nil }
    ) -> FeedReader<Line> {
        FeedReader(
            name, client: client, socket: socket, path: { path + ($0.map { "&cursor=\($0)" } ?? "") }, cursor: cursor)
    }
}

/// monitor: the load of this device and its apps.
public struct MonitorClient: Sendable {
    private let service: ServiceConnection

    public init(_ client: HTTPClient, runDirectory: String) {
        service = ServiceConnection("monitor", client, runDirectory)
    }

    public func load() -> FeedReader<LoadMatrix> { service.feed("monitor", "/load") }
}

/// gossip: this device's key, and messages to and from the other devices.
public struct GossipClient: Sendable {
    private let service: ServiceConnection

    public init(_ client: HTTPClient, runDirectory: String) {
        service = ServiceConnection("gossip", client, runDirectory)
    }

    /// This device as gossip knows it: a part of `GET /node`.
    public struct Node: Codable, Sendable {
        public var id: NodeID
        public var vrf: VRFKey
        public var name: String
        public var site: String
        /// Set if this device's disk is an older copy of another one's.
        public var conflict: KeyConflict?
        public var history: VotingHistory?
        /// When this device's disk or Docker has last stalled, in milliseconds of its monotonic clock.
        public var stalledAt: Int64?

        public init(id: NodeID, vrf: VRFKey, name: String, site: String) {
            (self.id, self.vrf, self.name, self.site) = (id, vrf, name, site)
        }
    }

    public func node() async throws -> Node { try await service.send("GET", "/node", nil as Never?).decode() }

    /// Messages of these kinds. Gossip has checked their signatures and sequences.
    public func messages(_ kinds: [MessageKind]) -> FeedReader<FeedMessage> {
        service.feed("gossip", "/messages?kinds=" + kinds.map(\.name).joined(separator: ","), cursor: \.cursor)
    }

    public func heartbeats() -> FeedReader<Heartbeat> { service.feed("gossip's heartbeats", "/heartbeats") }

    public func publish(_ message: PublishRequest) async throws {
        try await service.send("POST", "/messages", message)
    }

    public func sign(_ request: SigningRequest) async throws -> SigningResponse {
        try await service.send("POST", "/sign", request).decode()
    }

    public func vrfProof(_ input: VRFRequest) async throws -> VRFProof {
        try await service.send("POST", "/vrf", input).decode(VRFResponse.self).proof
    }

    /// Tells which devices may connect.
    public func replaceAccess(by access: SiteAccess) async throws { try await service.send("PUT", "/access", access) }

    /// Tells the key of this device's migrator.
    public func announce(_ key: MigratorKey) async throws { try await service.send("PUT", "/migrator", key) }

    /// Makes another key for this device.
    public func newKey() async throws -> KeyRotation {
        let response: NewKey = try await service.send("POST", "/rotation", nil as Never?).decode()
        return try KeyRotation(encoded: response.rotation.bytes)
    }

    /// Waits until gossip answers. Calls `waiting` with each error until then.
    public func firstNode(waiting: (any Error) -> Void) async throws -> Node {
        var delay = Duration.milliseconds(50)
        while true {
            do { return try await node() } catch let error where !(error is CancellationError) { waiting(error) }
            try await Task.sleep(for: delay)
            delay = min(delay * 2, .seconds(1))
        }
    }

    /// Throws ``IdentityChanged`` if gossip has started again with another key. Call it when its feed has connected.
    public func checkIdentity(_ own: NodeID) async throws {
        guard let id = try? await node().id, id != own else { return }
        throw IdentityChanged(from: own, to: id)
    }
}

/// Gossip has another key. The service ends and starts again as the new node.
public struct IdentityChanged: Error, CustomStringConvertible {
    var from: NodeID
    var to: NodeID
    public var description: String {
        "this device's key was \(from.short) and is \(to.short) now: this service starts again"
    }
}

/// consensus: who leads.
public struct ConsensusClient: Sendable {
    private let service: ServiceConnection

    public init(_ client: HTTPClient, runDirectory: String) {
        service = ServiceConnection("consensus", client, runDirectory)
    }

    public func leadership() -> FeedReader<Leadership> { service.feed("consensus", "/leadership") }
    public func send(_ head: SiteHead) async throws { try await service.send("PUT", "/head", head) }
    public func send(_ failure: LeaderFailure) async throws {
        try await service.send("POST", "/leader-failures", failure)
    }
}

/// migrator: the containers of this device, and the key to encrypted values.
public struct MigratorClient: Sendable {
    private let service: ServiceConnection

    public init(_ client: HTTPClient, runDirectory: String) {
        service = ServiceConnection("migrator", client, runDirectory)
    }

    /// The last lines that an app has written, on whichever device it runs.
    public func output(of app: String, lines: Int) async throws -> [UInt8] {
        try await service.send("GET", "/apps/\(app)/logs?tail=\(lines)", nil as Never?).body
    }

    /// What these devices are copying. One that doesn't answer at once is left out.
    public func transfers(on devices: [String]) async throws -> [TransferStatus] {
        let path = "/transfers?devices=\(ClientRequest.escaped(devices.joined(separator: ",")))"
        return try await service.send("GET", path, nil as Never?, timeout: .seconds(3)).decode()
    }

    /// The newest image of this name. This may take minutes, as the device gets it.
    public func newestImage(_ name: String) async throws -> ImageDigests {
        let path = "/images/digests?name=\(ClientRequest.escaped(name))&newest=true"
        return try await service.send("GET", path, nil as Never?, timeout: .seconds(1_800)).decode()
    }

    /// The key that signs what home automation orders.
    public func automationKey(matching key: PublicKey) async throws -> SigningKey {
        let answer = try await service.send("POST", "/secret/programs", AutomationKey(key: key)).decode(
            AutomationKey.self)
        guard let found = answer.seed.flatMap({ SigningKey(seed: $0.bytes) }), found.publicKey == key else {
            throw Problem(500, "wrong-key", "migrator has answered with another key")
        }
        return found
    }

    /// A text that the operator has encrypted for all devices.
    ///
    /// - Parameter context: where it belongs.
    public func decrypt(_ text: String, _ context: String) async throws -> String {
        let request = EncryptedText(text: text, context: context)
        return try await service.send("POST", "/secret/open", request).decode(DecryptedText.self).text
    }
}

/// The body of migrator's `/secret/open`, and its answer.
public struct EncryptedText: Codable, Sendable {
    public var text: String
    public var context: String

    public init(text: String, context: String) { (self.text, self.context) = (text, context) }
}

public struct DecryptedText: Codable, Sendable {
    public var text: String

    public init(text: String) { self.text = text }
}

/// The body of migrator's `/secret/programs`, and its answer.
public struct AutomationKey: Codable, Sendable {
    /// The public half.
    public var key: PublicKey
    public var seed: Base64Bytes?

    public init(key: PublicKey, seed: Base64Bytes? = nil) { (self.key, self.seed) = (key, seed) }
}

/// The metrics that each service has.
public struct MetricsClient: Sendable {
    private let service: ServiceConnection

    public init(_ name: String, _ client: HTTPClient, runDirectory: String) {
        service = ServiceConnection(name, client, runDirectory)
    }

    /// It gives up before Prometheus does, which waits ten seconds.
    public func text() async throws -> String {
        let response = try await service.send("GET", "/metrics", nil as Never?, timeout: .seconds(6))
        return String(decoding: response.body, as: UTF8.self)
    }
}

/// planner: where the apps run.
public struct PlannerClient: Sendable {
    private let service: ServiceConnection

    public init(_ client: HTTPClient, runDirectory: String) {
        service = ServiceConnection("planner", client, runDirectory)
    }

    public func placements() -> FeedReader<Placement> { service.feed("planner", "/placement") }
    /// The commits that renew this device's lease.
    public func commits() -> FeedReader<Commit> { service.feed("planner's commits", "/commits") }
    public func send(_ receipt: Receipt) async throws { try await service.send("POST", "/receipts", receipt) }
    /// Returns when a block has it, or when it can have no effect.
    public func send(_ result: ChoreResult) async throws { try await service.send("POST", "/care/results", result) }
    public func site() async throws -> SiteDescription {
        try await service.send("GET", "/care/site", nil as Never?).decode()
    }

    public func images() async throws -> [NeededImage] {
        try await service.send("GET", "/images", nil as Never?).decode()
    }

    /// Also of an app that is in no placement, because it has ended.
    public func specification(of app: String) async throws -> AppSpecification {
        try await service.send("GET", "/apps/\(app)/specification", nil as Never?).decode()
    }

    /// Also those of apps that wait or have ended.
    public func appNames() async throws -> [String] {
        struct App: Decodable { var name: String }
        let apps: [App] = try await service.send("GET", "/apps", nil as Never?).decode()
        return apps.map(\.name)
    }

    /// The newest ``SiteFormat`` that each member reads, and the one that the cluster is in.
    public func formats() async throws -> (members: [NodeID: UInt32], site: UInt32?) {
        struct Node: Decodable {
            var id: NodeID
            var format: UInt32
            var siteFormat: UInt32
        }
        let nodes: [Node] = try await service.send("GET", "/nodes", nil as Never?).decode()
        return (nodes.reduce(into: [:]) { $0[$1.id] = $1.format }, nodes.first?.siteFormat)
    }

    public func revokedKeys() async throws -> [PublicKey] {
        struct Head: Decodable { var revokedKeys: [PublicKey]? }
        return try await service.send("GET", "/chain/head", nil as Never?).decode(Head.self).revokedKeys ?? []
    }

    /// The keys that may manage the site.
    public func operatorKeys() async throws -> [PublicKey] {
        struct Head: Decodable {
            var operatorKey: PublicKey
            var operators: OperatorKeys?
        }
        let head: Head = try await service.send("GET", "/chain/head", nil as Never?).decode()
        return head.operators?.valid.map(\.key) ?? [head.operatorKey]
    }
}
