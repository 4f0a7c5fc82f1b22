import Contracts
import MigratorCore
import Runtime
import Transport

/// Before an update, has the devices of the apps that it depends on keep their data, too.
///
/// A device does that in a task of its own, and answers each few seconds. So a device that dies holds up no update.
actor DependencySnapshots {
    struct Order: Codable, Hashable {
        enum Stage: String, Codable {
            /// While the earlier version still runs, so that the snapshot is quick.
            case copy
            case keep
        }

        /// The app that is updated, its new incarnation, and the app that it depends on.
        var app: String
        var incarnation: UInt64
        var dependency: String
        var stage: Stage
    }

    private static let answerTime = Duration.seconds(3)
    /// For how long it tries a device that doesn't answer, or an app that is moving.
    private static let patience = Duration.seconds(60)
    private static let underWay = Problem(503, "under-way", "the snapshot is being taken")

    private let earlier: RollbackSnapshots
    private let placements: PlacementReader
    private let client: HTTPClient
    /// Nil while it is under way.
    private var results: [Order: Result<Void, any Error>?] = [:]

    init(_ earlier: RollbackSnapshots, placements: PlacementReader, client: HTTPClient) {
        self.earlier = earlier
        self.placements = placements
        self.client = client
    }

    nonisolated func add(to remoteRouter: ServiceRouter) {
        remoteRouter.post("updates/snapshots") { [self] request, _ in
            try await perform(try await request.json())
            return Response.empty()
        }
    }

    /// - Throws: `Problem` if the update needs a way back, and there is none.
    func request(_ stage: Order.Stage, for placed: PlacedApp) async throws {
        for state in placed.dataForUpdate?.dependencies ?? [] {
            let order = Order(
                app: placed.specification.name, incarnation: placed.incarnation, dependency: state.app, stage: stage)
            do { try await insist(on: order) } catch {
                try Task.checkCancellation()
                // The snapshot itself copies what is missing.
                guard stage == .keep else { continue }
                let problem = Problem(409, "refused", "the data of \(state.app) was not kept: \(error)")
                try earlier.goOnWithoutWayBack(placed, after: problem)
            }
        }
    }

    private func insist(on order: Order) async throws {
        var end = ContinuousClock.now + Self.patience
        while true {
            do { return try await send(order) } catch let problem as Problem where problem.code == Self.underWay.code {
                end = .now + Self.patience
            } catch let error where .now < end && !Self.isFinal(error) {
                try await Task.sleep(for: .milliseconds(500))
            }
        }
    }

    private static func isFinal(_ error: any Error) -> Bool {
        error is CancellationError || LocalSnapshot.hasNoPlace(error) || (error as? Problem)?.code == "refused"
    }

    /// Both devices take it from their own placement.
    private func subject(of order: Order, in placement: Placement) throws -> (RollbackSnapshots.Subject, node: NodeID) {
        let placed = placement.apps.first { $0.specification.name == order.app && $0.incarnation == order.incarnation }
        guard let placed, let state = placed.dataForUpdate?.dependencies?.first(where: { $0.app == order.dependency })
        else { throw Problem(409, "not-committed", "\(order.dependency) doesn't run, or the update has ended") }
        return (RollbackSnapshots.Subject(state, for: placed), state.node)
    }

    private func send(_ order: Order) async throws {
        let placement = try await placements.current()
        let node = try subject(of: order, in: placement).node
        guard node != placement.here, let device = placement.nodes.first(where: { $0.id == node }) else {
            return try await perform(order)
        }
        let request = ClientRequest("POST", try device.migrator, "/updates/snapshots", timeout: Self.answerTime * 5)
        try await client.send(request, json: order).successful()
    }

    private func perform(_ order: Order) async throws {
        let placement = try await placements.current()
        let (subject, node) = try subject(of: order, in: placement)
        guard node == placement.here else { throw Problem(409, "moved", "\(order.dependency) is on another device") }
        results = results.filter { $0.value == nil || (try? self.subject(of: $0.key, in: placement)) != nil }
        if results[order] == nil {
            results[order] = .some(nil)
            Task {
                do {
                    if order.stage == .copy {
                        try await earlier.copyAhead(subject)
                    } else {
                        try await earlier.keep(subject)
                    }
                    results[order] = .some(.success(()))
                } catch { results[order] = .some(.failure(error)) }
            }
        }
        let end = ContinuousClock.now + Self.answerTime
        while .now < end {
            if let result = results[order] ?? nil {
                results[order] = .none
                return try result.get()
            }
            try await Task.sleep(for: .milliseconds(20))
        }
        throw Self.underWay
    }
}
