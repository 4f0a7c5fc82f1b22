import Contracts
import Dispatch
import Glibc
import Logging
import MigratorCore
import Runtime
import Synchronization

/// Sets up this device's part of the site network with ip, nft and iptables, and keeps it so.
final class SiteNetworkController: Sendable {
    /// So often the routes are checked. They vanish with the device's connection, for example when Wi-Fi connects again.
    private static let interval = Duration.seconds(3)
    /// At every tenth check all is set up again, in case somebody has changed it.
    private static let checksForAll = 10

    private struct State {
        var wanted: SiteNetwork?
        /// What was set up last; nil if a step failed.
        var applied: SiteNetwork?
        var problem: String?
        /// Published ports that another program uses here.
        var portsInUse: [SiteNetwork.PublishedPort] = []
    }

    private let state = Mutex(State())
    /// One change at a time, in order, and outside the threads of Swift's tasks.
    private let queue = DispatchQueue(label: "poise.network")
    private let nameServer = NameServer()
    private let log = Logger(label: "network")

    var names: SiteNames? { state.withLock { $0.wanted?.names } }

    func configure(_ network: SiteNetwork) {
        state.withLock { $0.wanted = network }
        nameServer.update(network)
        queue.async { [self] in apply(all: false) }
    }

    /// Calls `body` when everything that was configured until now is set up, or has failed.
    func afterChanges(_ body: @escaping @Sendable () -> Void) { queue.async(execute: body) }

    func run() async throws {
        for check in 1... {
            try await Task.sleep(for: Self.interval)
            queue.async { [self] in
                if check % Self.checksForAll == 0 || !hasAllRoutes { apply(all: true) }
            }
        }
    }

    var check: HealthCheck {
        state.withLock { $0.problem }.map { HealthCheck(.warn, "the site network can't be set up: \($0)") }
            ?? HealthCheck(.pass)
    }

    func status(_ placement: Placement) -> NetworkStatus? {
        state.withLock { state in
            state.wanted.map {
                NetworkStatus($0, placement, portsInUse: state.portsInUse, problem: state.problem)
            }
        }
    }

    private var hasAllRoutes: Bool {
        guard let applied = state.withLock({ $0.applied }), let routes = try? KernelTables.routes() else {
            return false
        }
        return applied.routes.allSatisfy { $0.destination == .device || routes.contains($0.address) }
    }

    private func apply(all: Bool) {
        let (wanted, applied) = state.withLock { ($0.wanted, $0.applied) }
        guard let wanted, all || wanted != applied else { return }
        let before = all ? nil : applied
        do {
            guard let link = LocalInterface.find(wanted.here, in: wanted.range) else {
                let address = wanted.here.map { "\($0)" } ?? ""
                throw SystemProgramError("the other devices know this one as \(address), but it has no such address")
            }
            try applyRoutes(wanted, link, since: before)
            if !wanted.hasSameFilter(as: before) { try applyFilter(wanted, link) }
            Self.forgetClients(of: Set(applied?.routes.map(\.address) ?? []).subtracting(wanted.routes.map(\.address)))
            state.withLock { ($0.applied, $0.problem) = (wanted, nil) }
        } catch {
            let reason = "\(error)"
            let isNew = state.withLock { state in
                defer { (state.applied, state.problem) = (nil, reason) }
                return state.problem != reason
            }
            if isNew { log.warning("the site network can't be set up: \(reason)") }
        }
    }

    /// Only this is needed during a move, so it comes first.
    private func applyRoutes(_ network: SiteNetwork, _ link: LocalInterface, since before: SiteNetwork?) throws {
        let isMissing = if_nametoindex(SiteNetwork.bridge) == 0
        if isMissing { try SystemProgram.run("ip", "link", "add", SiteNetwork.bridge, "type", "bridge") }
        // When the bridge gets its hardware address, even the same again, the kernel forgets its neighbors and stops keeping their packets.
        // These would reach an app before its sockets are restored, and its clients would get a reset.
        let keepsPackets = network.routes.contains { $0.destination == .restoring }
        if isMissing || before == nil && !keepsPackets {
            try SystemProgram.run("ip", "-batch", "-", input: network.bridgeCommands)
        }
        let hasSameApps = network.routes.map(\.address) == before?.routes.map(\.address)
        let commands = network.routeCommands(
            link, existing: hasSameApps ? "" : try Self.routes(), neighbors: try KernelTables.neighbors())
        try SystemProgram.run("ip", "-force", "-batch", "-", input: commands)
    }

    /// The kernel would go on sending a UDP client that never pauses to an app that is gone, and not to the app that has the
    /// port now.
    private static func forgetClients(of gone: Set<IPv4Address>) {
        for address in gone {
            // It fails if there are none.
            _ = try? SystemProgram.run("conntrack", "--delete", "--proto", "udp", "--reply-src", "\(address)")
        }
    }

    /// The kernel knows a UDP sender that was sending before its port led to an app, and would never ask the new rules.
    private static func forgetSenders(to new: Set<SiteNetwork.PublishedPort>) {
        for port in new where port.port.transport == "udp" {
            // It fails if there are none.
            _ = try? SystemProgram.run(
                "conntrack", "--delete", "--proto", "udp", "--orig-port-dst", "\(port.port.published)")
        }
    }

    static func routes() throws -> String {
        try SystemProgram.run("ip", "route", "show", "table", "all", "proto", "\(SiteNetwork.routeProtocol)")
    }

    private func applyFilter(_ network: SiteNetwork, _ link: LocalInterface) throws {
        var network = network
        let taken = network.ports.filter(\.port.isInUse)
        let known = state.withLock { state in
            defer { state.portsInUse = taken }
            return state.portsInUse
        }
        for port in taken where !known.contains(port) {
            let name = "\(port.port.published)/\(port.port.transport)"
            log.notice("port \(name) doesn't lead to \(port.app) on this device: another program here uses it")
        }
        network.ports.removeAll(where: taken.contains)
        let earlier = Set(state.withLock { $0.applied }?.ports ?? [])
        try SystemProgram.run("nft", "-f", "-", input: network.table(link))
        Self.forgetSenders(to: Set(network.ports).subtracting(earlier))
        // Only now, as the table keeps others from reaching localhost.
        for name in [link.name, SiteNetwork.bridge] { try KernelSetting.write("conf/\(name)/route_localnet", "1") }
        try KernelSetting.write("ip_forward", "1")
        try DockerFirewall.accept(network)
    }
}
