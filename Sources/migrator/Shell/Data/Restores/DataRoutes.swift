import Contracts
import Identity
import MigratorCore
import Runtime
import Synchronization
import Transport

/// Lets the operator list, read and change the data of this device, from any device of the site.
///
/// Every member may ask what is here. To read or change it, another device must show the operator's signature. A signed
/// request names this device and one of its tickets, so it can't be used elsewhere, or twice.
final class DataRoutes: Sendable {
    private static let ticketLimit = 1_024

    private let client: HTTPClient
    private let placements: PlacementReader
    private let planner: PlannerClient
    private let access: DataAccess
    private let tickets = Mutex<[String]>([])

    init(access: DataAccess, client: HTTPClient, placements: PlacementReader, planner: PlannerClient) {
        self.access = access
        self.client = client
        self.placements = placements
        self.planner = planner
    }

    func add(to router: ServiceRouter, _ remoteRouter: ServiceRouter) {
        router.post("data/inventory") { [self] request, _ in
            let query: DataQuery = try await request.json()
            guard let other = try await endpoint(of: request.text("node").map { NodeID(hex: $0) ?? .zero }) else {
                return try await inventory(query)
            }
            let forwarded = ClientRequest("POST", other, "/data/inventory", timeout: .seconds(query.isWhole ? 840 : 30))
            return try Response.json(
                try await client.send(forwarded, json: query).successful().decode(DataInventory.self))
        }
        remoteRouter.post("data/inventory") { [self] request, _ in try await inventory(try await request.json()) }
        router.post("data/requests") { [self] request, _ in
            let asked = try Self.decode(request).request
            guard let other = try await endpoint(of: asked.node) else {
                return try await access.perform(asked, request.body)
            }
            do { return try await forward(request, asked.action, to: other) } catch let error as HTTPClientError {
                throw Problem(502, "unreachable", "the connection to the device has failed: \(error)")
            }
        }
        remoteRouter.post("data/requests") { [self] request, _ in
            let (asked, json) = try Self.decode(request)
            try Self.check(request.headers[DataRequest.signatureHeader], of: json, by: try await planner.operatorKeys())
            let here = try await placements.current().here
            let isValid = tickets.withLock { tickets in
                defer { tickets.removeAll { $0 == asked.ticket } }
                return tickets.contains(asked.ticket)
            }
            guard isValid, asked.node == here else {
                throw Problem(403, "used-request", "the request is for another device, or was used before: try again")
            }
            return try await access.perform(asked, request.body)
        }
    }

    static func check(_ header: String?, of json: [UInt8], by keys: [PublicKey]) throws {
        guard let signature = header.flatMap(Base64Bytes.decode).flatMap({ Signature($0) }),
            keys.contains(where: { $0.verifies(signature, of: DataRequest.signedBytes(json)) })
        else {
            throw Problem(403, "not-the-operator", "only the operator may read or change the data of another device")
        }
    }

    private static func decode(_ request: Request) throws -> (request: DataRequest, json: [UInt8]) {
        guard let json = request.headers[DataRequest.header].flatMap(Base64Bytes.decode),
            let asked = try? JSON.decode(DataRequest.self, from: json)
        else { throw Problem(400, "invalid-json", "\(DataRequest.header) must be a request as JSON in base 64") }
        return (asked, json)
    }

    private func inventory(_ query: DataQuery) async throws -> Response {
        var inventory = try await access.inventory(query)
        let ticket = Hex.encode(Entropy.bytes(16))
        tickets.withLock { $0 = $0.suffix(Self.ticketLimit) + [ticket] }
        inventory.ticket = ticket
        return try Response.json(inventory)
    }

    /// Nil for this device.
    private func endpoint(of node: NodeID?) async throws -> Endpoint? {
        let placement = try await placements.current()
        guard let node, node != placement.here else { return nil }
        guard let other = placement.nodes.first(where: { $0.id == node }) else {
            throw Problem(404, "unknown-node", "no member of the cluster has this key")
        }
        return try other.migrator
    }

    private func forward(_ request: Request, _ action: DataRequest.Action, to other: Endpoint) async throws -> Response
    {
        let headers = [DataRequest.header, DataRequest.signatureHeader].compactMap { name in
            request.headers[name].map { (name: name, value: $0) }
        }
        var forwarded = ClientRequest(
            "POST", other, "/data/requests", headers: headers, timeout: nil, stall: .seconds(900))
        switch action {
        case .read, .pick, .list, .merge:
            if action != .read { forwarded.body = try await request.bytes(limit: DataAccess.syncLimit) }
            // The device may read many files before it answers.
            forwarded.stall = action == .list || action == .merge ? nil : .seconds(120)
            let chunks = try await client.stream(forwarded).successful().body
            return .stream(type: "application/octet-stream") { writer in
                for try await chunk in chunks { try await writer.write(chunk) }
            }
        case .receive: try await client.upload(forwarded, from: request.body).successful()
        case .fetch, .fetchFiles, .prepareExchange:
            // The device says nothing until it has all.
            forwarded.stall = nil
            try await client.send(forwarded).successful()
        case .exchange, .setAside, .remove: try await client.send(forwarded).successful()
        }
        return Response.empty()
    }
}
