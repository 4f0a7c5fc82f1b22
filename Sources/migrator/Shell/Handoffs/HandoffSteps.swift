import Contracts
import Machine
import MigratorCore
import Runtime
import Transport

/// An operation for several apps has failed for this one.
struct OperationFailure: Error {
    var app: String
    var outcome: OperationOutcome

    /// Does the part of one app.
    static func naming<T>(_ app: String, _ work: () async throws -> T) async throws -> T {
        do { return try await work() } catch { throw OperationFailure(app: app, outcome: OperationOutcome(error)) }
    }
}

/// Performs the steps of handoffs that the machine orders.
struct HandoffSteps: Sendable {
    /// Milliseconds. A step that fails later than this has probably waited for Docker or a disk in vain.
    private static let slowStep: Int64 = 25_000

    let source: HandoffSource
    let target: HandoffTarget
    let standbySender: StandbySender
    let departure: Departure
    let containers: ContainerOperations
    let network: SiteNetworkController
    let replicators: GroupReplicators
    let loop: MachineLoop<MigratorMachine>

    private var placements: PlacementReader { PlacementReader(loop) }

    private func send(_ kind: MigratorEvent.Kind) { loop.send(MigratorEvent(kind)) }

    /// Performs a step of a handoff, for one app or for all that move together.
    func perform(_ operations: [MigratorOperation]) async throws -> OperationOutcome {
        let outgoing = operations.compactMap(\.outgoing)
        switch operations.first {
        case .prepare(_, let peer, let remaining): return try await prepare(outgoing, to: peer, remaining: remaining)
        case .checkpoint: return try await checkpoint(outgoing)
        case .ship(_, let peer, let remaining):
            return try await source.ship(
                outgoing, from: try await placements.current().here, to: peer, remaining: remaining)
        case .requestRestore(_, let peer, let remaining):
            return try await requestRestore(outgoing, at: peer, remaining: remaining)
        case .restore(let handoff) where handoff.group == nil: return try await target.restore(handoff)
        case .restore:
            return try await target.restore(
                together: operations.compactMap { if case .restore(let handoff) = $0 { handoff } else { nil } })
        case .writeToDisk:
            return try await target.writeToDisk(
                operations.compactMap { if case .writeToDisk(let id) = $0 { id } else { nil } })
        case .discard:
            return try await target.discard(operations.compactMap { if case .discard(let id) = $0 { id } else { nil } })
        case .remove(let app, let ids, let gracefully, volumes: false):
            return try await containers.remove(app, ids, gracefully: gracefully, volumes: false)
        default:
            var moved: [(app: String, container: String)] = []
            for case .remove(let app, let ids, _, _) in operations { moved += ids.map { (app, $0) } }
            try await departure.finish(moved)
            return .done()
        }
    }

    private func requestRestore(_ group: [OutgoingHandoff], at peer: PlacedNode, remaining: Int64) async throws
        -> OperationOutcome
    {
        let placement = try await placements.current()
        let keeping = placement.apps.filter { $0.synchronousStandby.map { $0.isCurrent && $0.node != peer.id } == true }
        let standbys = await replicators.flush(keeping.map(\.specification.name).filter(group.map(\.app).contains))
        return try await source.requestRestore(
            group, from: placement.here, to: peer, remaining: remaining, standbys: standbys
        ) { [self] in
            for handoff in group { send(.restoreAccepted(handoff.id)) }
        }
    }

    private func prepare(_ group: [OutgoingHandoff], to peer: PlacedNode, remaining: Int64) async throws
        -> OperationOutcome
    {
        let placement = try await placements.current()
        let began = MonotonicClock.nowMilliseconds()
        try await source.versions.check(peer.id)
        for handoff in group { try await updateStandby(of: handoff, at: peer, placement) }
        do { return try await source.prepare(group, from: placement.here, to: peer, remaining: remaining) } catch {
            // Any answer shows that the target is there.
            let probe = ClientRequest("GET", try peer.migrator, "/", timeout: .seconds(5))
            guard case .retryLater(let reason) = (error as? OperationFailure)?.outcome ?? OperationOutcome(error),
                MonotonicClock.nowMilliseconds() - began > Self.slowStep, (try? await source.client.send(probe)) != nil
            else { throw error }
            return .slow(reason)
        }
    }

    /// A standby holds changes back until the pause of a move to it. After an update, few are left for that pause.
    private func updateStandby(of handoff: OutgoingHandoff, at peer: PlacedNode, _ placement: Placement) async throws {
        guard let placed = placement.apps.first(where: { $0.specification.name == handoff.app }),
            placed.copyNodes.contains(peer.id), placed.synchronousStandby == nil
        else { return }
        // The move works without it, and the target refuses it if this is a second try.
        _ = try? await standbySender.copy(placed, handoff.containerID, placement, to: peer) { _ in }
        try Task.checkCancellation()
    }

    private func checkpoint(_ group: [OutgoingHandoff]) async throws -> OperationOutcome {
        for handoff in group where handoff.isCold && handoff.group == nil { source.pauses.begin(handoff.id) }
        // The others of a group end with the same reason.
        let earlier = await loop.read { $0.moves }.filter { $0.app == group.first?.app && $0.outcome != .inProgress }
        let outcome = try await containers.checkpoint(
            group, after: earlier.map(\.reason), known: { source.copies[$0]?.memory.round }
        ) { [self] in
            for handoff in group {
                source.pauses.begin(handoff.id)
                send(.freezing(handoff.id))
            }
            // A checkpoint has no datagrams that reach the frozen app. So its packets must wait before it stops.
            await loop.read { _ in }
            await withCheckedContinuation { changed in network.afterChanges { changed.resume() } }
        }
        guard case .done(var result) = outcome, let first = group.first(where: { !$0.isCold }) else { return outcome }
        for handoff in group { source.pauses.add(containers.runtime.marks(of: first.containerID), to: handoff.id) }
        result.pause = source.pauses.milliseconds(of: first.id)
        result.byApp = group.reduce(into: [:]) { [result] in $0[$1.app] = result }
        return .done(result)
    }
}

/// Passes the requests of a handoff's source on to the machine, and waits for its replies.
struct HandoffRequests: Sendable {
    let target: HandoffTarget
    let peers: PeerAccess
    let loop: MachineLoop<MigratorMachine>
    let replies: PendingReplies<HandoffReply>

    func offer(_ offer: HandoffOffer) async throws {
        guard AppSpecification.isValid(name: offer.app), offer.image.layers.count <= 1_000 else {
            throw Problem(400, "invalid-json", "the offer names no app, or more than 1000 layers")
        }
        try await sendAndWait { .handoffOffered($0, offer) }
    }

    private func sendAndWait(_ event: (RequestID) -> MigratorEvent.Kind) async throws {
        let reply = try await replies.reply { loop.send(MigratorEvent(event($0))) }
        if case .problem(let problem) = reply { throw problem }
    }

    /// Creates the container of an app that moves here. The first one makes room for the data of all that come with it.
    func createContainer(_ id: AppIncarnation, _ request: ContainerRequest) async throws {
        let (app, network) = try await peers.checkReceiving(id, from: [request.from])
        let group = await loop.read { $0.journal.incoming.first { $0.id == id }?.group } ?? [id]
        let apps = try await PlacementReader(loop).current().apps.map(\.specification).filter {
            group.map(\.app).contains($0.name)
        }
        try await target.createContainer(app, id, request, network, room: (apps, group))
    }

    func restore(_ id: AppIncarnation, _ request: RestoreRequest) async throws {
        for handoff in await loop.read({ $0.journal.incoming }) where handoff.from == request.from {
            if let reason = request.restarts?[handoff.id.app] { target.noteRestart(of: handoff.id, reason) }
            target.noteStandby(of: handoff.id, request.standbys?[handoff.id.app])
        }
        try await sendAndWait {
            .restoreRequested(
                $0, id, from: request.from, request.parts, remaining: request.remaining, waits: request.waits,
                paused: request.paused.map { min(max(0, $0), 3_600_000) }, others: request.others ?? [:])
        }
    }
}
