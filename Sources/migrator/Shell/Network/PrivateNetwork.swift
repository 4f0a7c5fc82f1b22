import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

/// The tables of `NetworkIsolation`. They come before the routes, so after a boot no app is reached without them.
struct IsolationTables: NetworkObject {
    func apply(_ change: NetworkChange) throws {
        let wanted = change.wanted.isolation
        if let wanted, wanted != change.before?.isolation {
            do { try loadTables(wanted.rules) } catch {
                throw SystemProgramError(
                    "isolation needs a kernel with CONFIG_NF_TABLES_BRIDGE: update the kernel, "
                        + "or run sudo poise configure --isolation off (\(error))")
            }
        } else if wanted == nil, change.applied == nil || change.applied?.isolation != nil {
            remove()
        }
    }

    /// It fails on a kernel without tables for bridges, which has none of ours.
    func remove() { _ = try? SystemProgram.run("nft", "-f", "-", input: NetworkIsolation.removal) }

    /// Gives the links of containers their group. The container runtime of an earlier version has not.
    static func label(_ containers: [AppContainer], _ names: SiteNames) {
        let commands = containers.compactMap { container -> String? in
            let link = TrialNetwork.link(of: container.id)
            let group = try? DurableFile(path: "/sys/class/net/\(link)/netdev_group").read()
            guard group == Array("0\n".utf8), let address = names.address(ofApp: container.app) else { return nil }
            return "link set \(link) group \(NetworkIsolation.linkGroup(of: address))\n"
        }
        // A container may have ended meanwhile.
        if !commands.isEmpty { _ = try? SystemProgram.run("ip", "-force", "-batch", "-", input: commands.joined()) }
    }
}

/// The interfaces, routes and rules of `SiteTunnel`.
struct TunnelLinks: NetworkObject {
    private let rule = RoutingRule(table: "\(SiteTunnel.routingTable)")

    private static func exists(_ name: String) -> Bool { if_nametoindex(name) != 0 }

    /// Whether this device has WireGuard: in its kernel, or as a program such as wireguard-go that has made the
    /// interface.
    static func prepare() -> Bool {
        exists(SiteTunnel.wireGuard)
            || (try? SystemProgram.run("ip", "link", "add", SiteTunnel.wireGuard, "type", "wireguard")) != nil
    }

    func apply(_ change: NetworkChange) throws {
        guard let tunnel = change.wanted.tunnel else {
            if Self.exists(SiteTunnel.link) { try switchOff() }
            return
        }
        guard tunnel != change.before?.tunnel || change.wanted.here != change.before?.here else { return }
        let hasWireGuard = Self.prepare()
        let interfaces = (hasWireGuard ? [SiteTunnel.wireGuard] : []) + [SiteTunnel.link]
        try loadTables(tunnel.rules(change.link))
        try makeLink(change.link)
        if hasWireGuard {
            try SystemProgram.run(
                "wg", "syncconf", SiteTunnel.wireGuard, "/dev/stdin",
                input: tunnel.configuration(secretKey: change.tunnelKey))
        }
        // A table that is empty doesn't exist.
        let routes = try? SystemProgram.run("ip", "route", "show", "table", "\(SiteTunnel.routingTable)")
        try SystemProgram.run(
            "ip", "-batch", "-", input: tunnel.commands(existing: routes ?? "", interfaces: interfaces))
        if hasWireGuard { try SystemProgram.run("bridge", "-batch", "-", input: tunnel.forwardingEntries) }
        // Packets come through the tunnel from addresses whose route is another one.
        for name in interfaces { try KernelSetting.write("conf/\(name)/rp_filter", "2") }
        try KernelSetting.write("conf/\(SiteTunnel.link)/route_localnet", "1")
        try rule.add(tunnel.selector)
    }

    /// The interface is bound to the device's address, which may have changed.
    private func makeLink(_ own: LocalInterface) throws {
        if Self.exists(SiteTunnel.link) {
            let details = try SystemProgram.run("ip", "-details", "link", "show", SiteTunnel.link)
            if details.contains("local \(own.address) ") { return }
            try SystemProgram.run("ip", "link", "delete", SiteTunnel.link)
        }
        try SystemProgram.run(["ip"] + SiteTunnel.creation(own))
    }

    /// wireguard-go may have been started anew, and then knows no peer.
    func isIntact(_ applied: SiteNetwork) -> Bool {
        let configured = InterfaceAddress.all.map(\.interface)
        return applied.tunnel == nil
            || configured.contains(SiteTunnel.link)
                && configured.contains(SiteTunnel.wireGuard) == Self.exists(SiteTunnel.wireGuard)
    }

    /// The interface ``SiteTunnel/link`` goes last, because it tells the next process that something is left.
    private func switchOff() throws {
        try rule.remove()
        if Self.exists(SiteTunnel.wireGuard) {
            try SystemProgram.run("ip", "link", "set", SiteTunnel.wireGuard, "down")
        }
        try removeTable("ip \(SiteTunnel.table)")
        if Self.exists(SiteTunnel.link) { try SystemProgram.run("ip", "link", "delete", SiteTunnel.link) }
    }

    func remove() throws {
        try switchOff()
        if Self.exists(SiteTunnel.wireGuard) { try SystemProgram.run("ip", "link", "delete", SiteTunnel.wireGuard) }
    }
}

/// Tells which connections the apps have, so that a switch to isolation can say what it would cut.
struct ConnectionRoutes: Sendable {
    let placements: PlacementReader
    let gate: OperatorGate

    func add(to router: ServiceRouter, _ remoteRouter: ServiceRouter) {
        router.post("network/connections") { request, _ in
            guard let answer = try await gate.forward(request, "/network/connections") else { return try await own() }
            return try Response.json(try answer.decode([AppConnection].self))
        }
        remoteRouter.post("network/connections") { _, _ in try await own() }
    }

    private func own() async throws -> Response {
        let range = try await placements.current().network
        let table = try await runBlocking { try SystemProgram.run("conntrack", "--dump") }
        return try Response.json(Array(AppConnection.all(in: table, from: range)))
    }
}
