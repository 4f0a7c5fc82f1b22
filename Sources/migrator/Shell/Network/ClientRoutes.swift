import Contracts
import MigratorCore
import MigratorStorage
import Runtime

/// The routes by which the answers of apps return to the devices that their clients have come through. See
/// `ClientRules`.
struct ClientRoutes: NetworkObject {
    private static let map = "ip \(ClientRules.table) ways"

    func apply(_ change: NetworkChange) throws {
        guard change.changesFilter else { return }
        try Self.route(change.wanted.clients, besides: change.link.address)
    }

    func remove() throws { try Self.route(nil, besides: nil) }

    private static func route(_ rules: ClientRules?, besides own: IPv4Address?) throws {
        let existing = try SystemProgram.run("ip", "rule", "show", "priority", "\(ClientRules.priority)")
        let commands = ClientRules.routeCommands(for: rules, besides: own, existing: existing)
        guard !commands.isEmpty else { return }
        // A device that still has an address of an earlier network has no route, and the others must get theirs.
        _ = try? SystemProgram.run("ip", "-force", "-batch", "-", input: commands)
    }

    /// The connections that this device knows of these apps.
    static func ways(to apps: [IPv4Address]) async throws -> [ClientWay] {
        try await runBlocking { listed().filter { apps.contains($0.app) } }
    }

    /// Empty if the table isn't there.
    private static func listed() -> [ClientWay] {
        ClientWay.all(in: (try? SystemProgram.run("nft", "--numeric", "--numeric-time", "list map \(map)")) ?? "")
    }

    /// For an app that is about to arrive.
    static func add(_ ways: [ClientWay]) async throws {
        guard !ways.isEmpty else { return }
        try await runBlocking {
            let addition = "add element \(map) { \(ways.map(\.element).joined(separator: ", ")) }\n"
            if (try? SystemProgram.run("nft", "-f", "-", input: addition)) != nil { return }
            // An earlier stay of the app has left another entrance for one of them.
            let keys = Set(ways.map(\.key))
            let deletions = listed().filter { keys.contains($0.key) }.map { "delete element \(map) { \($0.key) }\n" }
            try SystemProgram.run("nft", "-f", "-", input: deletions.joined() + addition)
        }
    }
}
