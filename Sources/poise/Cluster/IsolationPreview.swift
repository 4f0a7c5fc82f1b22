import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// What a switch to isolated networks would cut.
enum IsolationPreview {
    /// Lists that, and asks if there is any.
    static func confirm(_ client: OperatorClient, yes: Bool) async throws {
        let placement = try await client.planner.placement()
        let secret = try await client.secrets().site
        var connections: Set<AppConnection> = []
        var unknown: [String] = []
        for node in placement.nodes {
            let answer = try? await client.migrator.send("POST", "/network/connections?node=\(node.id)")
            let found = try? answer?.decode([AppConnection].self)
            if found == nil { unknown.append(node.name) }
            connections.formUnion(found ?? [])
        }
        let mentions = placement.apps.map {
            ($0.specification.name, secret.decrypt($0.specification)?.mentionedHosts ?? [])
        }
        let rows = cuts(of: connections, in: placement, mentions: Dictionary(mentions) { first, _ in first })
        if !unknown.isEmpty {
            Console.show("warning: the connections on \(unknown.joined(separator: ", ")) are unknown")
        }
        Console.show(
            rows.isEmpty ? "Isolation cuts no connection that apps have now." : "Isolation cuts these connections:")
        if !rows.isEmpty { Console.show(Table(["FROM", "TO", "PORT"], rows).text) }
        Console.show(
            """
            Connections that ended more than two minutes ago are not listed. To keep one between two apps, put both \
            into one network, or name the server in the client's `external_links`. For other hosts, an app needs a \
            network that is not `internal`. If you last ran `poise up` with an earlier version of Poise, run it again \
            first, so that the cluster knows the project's networks.
            """)
        guard yes || rows.isEmpty && unknown.isEmpty || Console.confirms("Switch isolation on?") else {
            throw InputError("nothing was changed", "answer yes, or add --yes")
        }
    }

    /// For each: client, server and port.
    static func cuts(of connections: Set<AppConnection>, in placement: Placement, mentions: [String: Set<String>])
        -> [[String]]
    {
        let policy = NetworkPolicy(placement.apps, mentions: mentions)
        let names = Dictionary(placement.apps.map { ($0.address, $0.specification.name) }) { first, _ in first }
        let rows = connections.compactMap { connection -> [String]? in
            let (client, server) = (connection.client, connection.server)
            guard let name = names[client], server != placement.network.gateway else { return nil }
            let port = connection.transport == "tcp" ? connection.port : nil
            let isCut =
                names[server] == nil
                ? policy.members[client]?.isInternal == true : !policy.allows(client, server, port: port)
            return isCut ? [name, names[server] ?? "\(server)", "\(connection.port)/\(connection.transport)"] : nil
        }
        let unpublished = placement.apps.filter { policy.members[$0.address]?.isInternal == true }.flatMap { app in
            app.specification.ports.map { ["other hosts", app.specification.name, $0.publishedPort] }
        }
        return (rows + unpublished).sorted { $0.lexicographicallyPrecedes($1) }
    }
}
