import Contracts
import Glibc
import PlannerDocuments
import Runtime
import Transport

/// Asks the planner of this device: one function for each route of `openapi.yaml` that a command uses.
///
/// Each throws planner's `Problem`, or `ServiceUnreachable`.
package struct SiteClient: Sendable {
    private let planner: LocalClient

    package init(_ common: CommonOptions) throws { planner = try LocalClient("planner", common) }

    private func get<T: Decodable>(_ path: String, as type: T.Type = T.self) async throws -> T {
        try await planner.get(path)
    }

    @discardableResult
    private func post(_ path: String, _ body: some Encodable) async throws -> ClientResponse {
        try await planner.send("POST", path, body: try JSON.encode(body))
    }

    // MARK: Apps

    package func apps() async throws -> [AppStatus] { try await get("/apps") }
    package func app(_ name: String) async throws -> AppStatus { try await get("/apps/\(name)") }
    package func explanation(of app: String) async throws -> Explanation { try await get("/apps/\(app)/explanation") }
    package func data() async throws -> [DataStatus] { try await get("/data") }
    package func placement() async throws -> Placement { try await get("/placement/latest") }

    /// Nil if there is no such app.
    package func specification(of app: String) async throws -> AppSpecification? {
        let response = try await planner.response("GET", "/apps/\(app)/specification")
        return response.status == 404 ? nil : try response.successful().decode()
    }

    /// The names of the nodes that could run the app.
    package func nodes(for app: AppSpecification) async throws -> [String] {
        try await post("/nodes/fitting", app).decode()
    }

    /// Throws what an order for these apps would be refused with. It changes nothing.
    package func check(_ submission: SubmissionCheck) async throws { try await post("/apps/checks", submission) }

    package func care() async throws -> CareStatus { try await get("/care") }

    // MARK: Nodes

    package func nodes() async throws -> [NodeStatus] { try await get("/nodes") }
    package func forecasts() async throws -> [FailureForecast] { try await get("/nodes/forecasts") }
    /// By the nodes' names.
    package func facts() async throws -> [String: Facts] { try await get("/nodes/facts") }
    package func leave() async throws { try await planner.send("POST", "/leave") }
    package func rotateKey() async throws { try await planner.send("POST", "/rotate") }

    /// Also if a check fails.
    package func health() async throws -> Health {
        try await planner.response("GET", "/health", timeout: .seconds(5)).decode()
    }

    // MARK: The chain

    package func head() async throws -> ChainHead { try await get("/chain/head") }

    /// Returns as soon as this device has a later block, and at the latest after the limit.
    package func awaitBlock(after height: UInt64, atMost limit: Duration = .seconds(1)) async throws {
        let request = ClientRequest("GET", .unix(planner.socket), "/commits", timeout: limit)
        do {
            for try await line in try await planner.client.stream(request).successful().lines() {
                if try JSON.decode(Commit.self, from: line).height > height { return }
            }
        } catch is HTTPClientError {
            // The caller's next request tells whether planner is gone.
        }
    }

    /// - Parameter height: of the first one; nil for the newest blocks.
    package func blocks(from height: Int?, limit: Int) async throws -> [BlockSummary] {
        try await get("/chain/blocks?limit=\(limit)" + (height.map { "&from=\($0)" } ?? ""))
    }

    package func nextOrderNumber() async throws -> OrderNumber { try await get("/orders/next") }

    /// Returns when a block holds the order.
    package func submit(_ order: SignedOrder) async throws {
        try await post("/orders", OrderRequest(order: Base64Bytes(order.encoded)))
    }

    package func recoveryDraft(without lost: [String], quorum: String?, force: Bool) async throws -> RecoveryDraft {
        let rule = quorum.map { "&quorum=\($0)" } ?? ""
        return try await get("/chain/recovery?without=\(lost.joined(separator: ","))&force=\(force)\(rule)")
    }

    package func recover(_ recovery: Recovery, force: Bool) async throws {
        try await post("/recoveries", RecoveryRequest(recovery: Base64Bytes(recovery.encoded), force: force))
    }

    // MARK: Watching

    package func problems() async throws -> [SiteProblem] { try await get("/problems") }
    /// - Parameter time: block time.
    package func events(after time: Int64) async throws -> [SiteEvent] { try await get("/events?after=\(time)") }
    /// Encrypted.
    package func alertAddresses() async throws -> [String] { try await get("/alerts") }
    package func delegations() async throws -> [Delegation.Holder] { try await get("/delegations") }
    package func viewers() async throws -> [Viewer] { try await get("/viewers") }
    package func admit(_ viewer: ViewerRequest) async throws -> ViewerSecret {
        try await post("/viewers", viewer).decode()
    }

    package func testAlerts() async throws -> [AlertDelivery] {
        try await planner.send("POST", "/alerts/test", timeout: .seconds(300)).decode()
    }

    /// The key that a browser has made; nil until it has opened its link.
    package func key(ofViewer name: String) async throws -> PublicKey? {
        try await get("/viewers/\(ClientRequest.escaped(name))/key", as: ViewerKey.self).key
    }

    package func revoke(viewer name: String) async throws {
        try await planner.send("DELETE", "/viewers/\(ClientRequest.escaped(name))")
    }
}

/// The body of `POST /apps/checks`.
package struct SubmissionCheck: Codable, Sendable {
    /// Bytes of its JSON.
    package static let limit = 32 << 20

    package var submissions: [Submission]
    /// The apps that would be removed first.
    package var removed: [String]

    package init(submissions: [Submission], removed: [String]) {
        self.submissions = submissions
        self.removed = removed
    }
}

extension WallClock {
    /// Microseconds since 1970: a new number for each order of an operator.
    package static func microseconds() -> UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return UInt64(max(0, time.tv_sec)) * 1_000_000 + UInt64(max(0, time.tv_nsec)) / 1_000
    }
}
