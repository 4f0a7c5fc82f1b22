import Contracts
import Identity
import Runtime
import Synchronization
import Transport

/// Lets through what the operator has signed for this device, once: see `OperatorRequest`.
final class OperatorGate: Sendable {
    /// Tickets that are not used yet, at most, and the milliseconds for which each holds.
    private static let ticketLimit = 1_024
    private static let ticketTime: Int64 = 120_000

    let client: HTTPClient
    let operatorKeys: @Sendable () async throws -> [PublicKey]
    private let currentPlacement: @Sendable () async -> Placement?
    private let tickets = Mutex<[(text: String, until: Int64)]>([])

    init(
        client: HTTPClient, operatorKeys: @escaping @Sendable () async throws -> [PublicKey],
        placement: @escaping @Sendable () async -> Placement?
    ) {
        (self.client, self.operatorKeys, currentPlacement) = (client, operatorKeys, placement)
    }

    func add(to router: ServiceRouter, _ remoteRouter: ServiceRouter) {
        router.post("operator/tickets") { [self] request, _ in
            let answer = try await forward(request, "/operator/tickets")
            return try Response.json(try answer?.decode([String: String].self) ?? ["ticket": newTicket()])
        }
        remoteRouter.post("operator/tickets") { [self] _, _ in try Response.json(["ticket": newTicket()]) }
    }

    func newTicket() -> String {
        let ticket = (text: Hex.encode(Entropy.bytes(16)), until: MonotonicClock.nowMilliseconds() + Self.ticketTime)
        tickets.withLock { $0 = $0.suffix(Self.ticketLimit - 1) + [ticket] }
        return ticket.text
    }

    /// - Throws: `Problem` 403 unless the operator's key has signed this action for this device, with an unused ticket.
    func check(_ request: Request, action: String) async throws -> OperatorRequest {
        try await check(action: action) { request.headers[$0] }
    }

    func check(action: String, header: (String) -> String?) async throws -> OperatorRequest {
        let asked = try OperatorRequest.verified(header, by: try await operatorKeys())
        let here = try await placement().here
        let until = tickets.withLock { all in
            all.firstIndex { $0.text == asked.ticket }.map { all.remove(at: $0).until }
        }
        guard let until, until > MonotonicClock.nowMilliseconds(), asked.node == here, asked.action == action else {
            throw Problem(
                403, "used-request", "the request is too old, was used before, or is for something else: try again")
        }
        return asked
    }

    /// A member's migrator; nil for this device.
    func endpoint(of node: NodeID) async throws -> Endpoint? { try await other(node)?.migrator }

    /// Passes a request with its signature on to the device that its parameter `node` names.
    ///
    /// - Returns: nil if it is for this device.
    func forward(_ request: Request, _ path: String, body: [UInt8] = []) async throws -> ClientResponse? {
        guard let text = request.text("node"), let other = try await other(NodeID(hex: text) ?? .zero) else {
            return nil
        }
        let headers = OperatorRequest.headerNames.compactMap { name in
            request.headers[name].map { (name: name, value: $0) }
        }
        let forwarded = ClientRequest(
            "POST", try other.migrator, path, headers: headers, body: body, timeout: .seconds(100))
        let response: ClientResponse
        do { response = try await client.send(forwarded) } catch is HTTPClientError {
            throw Problem(503, "no-answer", "\(other.name) doesn't answer: switch it on, or see `poise nodes`")
        }
        return try response.successful()
    }

    private func other(_ node: NodeID) async throws -> PlacedNode? {
        let placement = try await placement()
        guard node != placement.here else { return nil }
        guard let other = placement.nodes.first(where: { $0.id == node }) else {
            throw Problem(404, "unknown-node", "no member of the cluster has this key")
        }
        return other
    }

    private func placement() async throws -> Placement {
        guard let placement = await currentPlacement() else {
            throw Problem(503, "no-placement", "planner has not sent a placement yet")
        }
        return placement
    }
}
