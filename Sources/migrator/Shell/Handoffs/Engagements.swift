import Contracts
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// Knows the apps of this device in which a move would end a user's command, or reset a connection. The device's report
/// names them, so the balancer leaves them alone.
final class Engagements: Sendable {
    private static let interval = Duration.seconds(30)
    /// Milliseconds for which a connection counts after it was seen. Each change of the report costs a block.
    private static let connectionMemory: Int64 = 300_000
    /// Milliseconds after which a session is reported. Most end sooner.
    private static let sessionDelay: Int64 = 3_000

    private struct State {
        /// By app: how many are open, and since when there has been one.
        var sessions: [String: (count: Int, since: Int64)] = [:]
        /// The apps of the commands of `exec --detach`, by their path in Docker's API.
        var executions: [String: String] = [:]
        /// By app: when a connection was last seen.
        var connected: [String: Int64] = [:]
    }

    private let docker: DockerClient
    private let placements: PlacementReader
    private let state = Mutex(State())

    init(docker: DockerClient, placements: PlacementReader) { (self.docker, self.placements) = (docker, placements) }

    /// See `DeviceStorage.engagedApps`.
    var apps: [String]? {
        let now = MonotonicClock.nowMilliseconds()
        let found = state.withLock { state in
            Set(state.sessions.filter { now - $0.value.since >= Self.sessionDelay }.keys)
                .union(state.executions.values).union(state.connected.keys)
        }
        return found.isEmpty ? nil : Array(found.sorted().prefix(AppSize.limit))
    }

    func beginSession(in app: String) {
        state.withLock { $0.sessions[app, default: (0, MonotonicClock.nowMilliseconds())].count += 1 }
    }

    func endSession(in app: String) {
        state.withLock { state in
            state.sessions[app]?.count -= 1
            if state.sessions[app]?.count == 0 { state.sessions[app] = nil }
        }
    }

    func watch(execution path: String, in app: String) { state.withLock { $0.executions[path] = app } }

    /// Looks again, because the report that the move was planned with may be older than the command or connection.
    ///
    /// - Throws: a refusal if one of the apps is engaged.
    func refuse(_ apps: [String]) async throws {
        guard !apps.isEmpty else { return }
        let connections = try await look()
        for app in apps {
            if state.withLock({ $0.sessions[app] != nil || $0.executions.values.contains(app) }) {
                throw Problem(409, "refused", "a move would end a command that runs in \(app)")
            }
            guard let peer = connections[app] else { continue }
            throw Problem(409, "refused", "a move would reset the connection of \(app) to \(peer)")
        }
    }

    func run() async throws {
        while true {
            try await waitForNextCheck(in: Self.interval)
            _ = try? await look()
        }
    }

    /// - Returns: by app, the other end of a connection that it has now.
    private func look() async throws -> [String: String] {
        struct Execution: Decodable { var Running: Bool }
        for path in state.withLock({ Array($0.executions.keys) })
        where try await docker.find(path + "/json", as: Execution.self)?.Running != true {
            state.withLock { $0.executions[path] = nil }
        }
        let placement = try await placements.current()
        let local = placement.apps.filter { $0.node == placement.here }
        let question = ["conntrack", "--dump", "--proto", "tcp", "--state", "ESTABLISHED", "--src-nat"]
        let table = local.isEmpty ? "" : try await runBlocking { try SystemProgram.run(question) }
        let peers = BoundConnections.byApp(in: table, from: placement.network)
        let found = local.reduce(into: [String: String]()) { $0[$1.specification.name] = peers[$1.address] }
        let (now, names) = (MonotonicClock.nowMilliseconds(), Set(local.map(\.specification.name)))
        state.withLock { state in
            state.connected = state.connected.filter { names.contains($0) && now - $1 < Self.connectionMemory }
            for app in found.keys { state.connected[app] = now }
        }
        return found
    }
}
