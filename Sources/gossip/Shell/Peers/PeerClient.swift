import Contracts
import GossipCore
import Identity
import Runtime
import Synchronization
import Transport

/// Sends requests to other nodes over TCP. Both sides prove their keys with TLS.
final class PeerClient: Sendable {
    /// The request header with the sender's address.
    static let addressHeader = "Poise-Address"
    private static let timeout = Duration.seconds(10)

    private let client: HTTPClient
    private let access: AccessControl
    private let links = Mutex<[NodeID: PeerLink]>([:])

    init(client: HTTPClient, access: AccessControl) {
        self.client = client
        self.access = access
    }

    /// Shows this certificate on new connections.
    func prove(_ certificate: DeviceCertificate) { client.certificate = certificate }

    enum Outcome<Value: Sendable>: Sendable {
        /// The round trip is in microseconds.
        case done(Value, roundTrip: Int64)
        /// The request can be repeated.
        case failed(String)
        /// The request must not be repeated.
        case refused(String)
    }

    /// Asks which node is at an address. With this node's own address it can be found from there, too.
    ///
    /// The response isn't authenticated. A link to the node is, because it accepts only the node's key.
    /// A device that claims to share its key with another one is asked again, and must prove the key then.
    func identify(_ address: String, own: NodeInfo) async -> Outcome<NodeInfo> {
        let outcome = await identify(address, own: own.gossipAddress, as: nil)
        guard case .done(let info, _) = outcome, info.id == own.id || info.conflict != nil else { return outcome }
        return await identify(address, own: own.gossipAddress, as: info.id)
    }

    private func identify(_ address: String, own: String, as node: NodeID?) async -> Outcome<NodeInfo> {
        do {
            let key = node.map { PublicKey(unchecked: $0.bytes) }
            let request = ClientRequest(
                "GET", try .device(parsing: address, defaultPort: GossipSettings.defaultPort, key: key), "/node",
                headers: own.isEmpty ? [] : [(Self.addressHeader, own)], timeout: Self.timeout,
                responseLimit: 1 << 20)
            let began = ContinuousClock.now
            let response = try await client.send(request).successful()
            let roundTrip = Int64(began.duration(to: .now) / .microseconds(1))
            let info = try response.decode(NodeInfo.self)
            guard node ?? info.id == info.id else { return .failed("it has answered with two different keys") }
            guard access.level(of: info.id) != nil else {
                return .failed("\(info.name) (\(info.id.short)) is not a member of this cluster")
            }
            return .done(info, roundTrip: roundTrip)
        } catch { return .failed("\(error)") }
    }

    /// Sends a request on the lasting connection to a peer. Requests arrive in the order of the calls.
    func send(_ request: PeerRequest, to peer: NodeID, at address: String, complete: @escaping PeerLink.Completion) {
        do { try link(to: peer, at: address).send(request, complete: complete) } catch { complete(.failed("\(error)")) }
    }

    /// Sends messages that need no reply on the same connection.
    func notify(_ batch: Batch, to peer: NodeID, at address: String) {
        // A wrong address is reported when a request fails.
        try? link(to: peer, at: address).notify(batch)
    }

    /// Ends connections whose peers don't answer, until the task is cancelled.
    func endStalledLinks() async throws {
        var allowed: [NodeID: AllowedSilence] = [:]
        while true {
            try await waitForNextCheck(in: .seconds(1))
            let all = links.withLock { links in
                links = links.filter { !$0.value.hasEnded }
                return links
            }
            for (peer, link) in all { link.check(&allowed[peer, default: AllowedSilence()]) }
        }
    }

    private func link(to peer: NodeID, at address: String) throws -> PeerLink {
        let (link, old) = try links.withLock { links in
            if let link = links[peer], link.address == address, !link.hasEnded { return (link, nil as PeerLink?) }
            let link = try PeerLink(client: client, peer: peer, address: address)
            Task { await onOneThread { await link.run() } }
            return (link, links.updateValue(link, forKey: peer))
        }
        old?.end("\(peer.short) has another address now")
        return link
    }
}
