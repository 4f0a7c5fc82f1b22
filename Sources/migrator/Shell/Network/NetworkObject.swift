import Contracts
import Glibc
import MigratorCore
import Runtime

/// One thing that the site network needs in this device's kernel: how it is made, checked and removed.
protocol NetworkObject: Sendable {
    /// Makes it, or brings it up to date. It can be repeated.
    func apply(_ change: NetworkChange) throws
    /// Asked every few seconds, so it must be cheap. If not, everything is set up again.
    func isIntact(_ applied: SiteNetwork) -> Bool
    /// Does nothing if it isn't there.
    func remove() throws
}

extension NetworkObject {
    /// Everything is set up again twice a minute in any case.
    func isIntact(_ applied: SiteNetwork) -> Bool { true }
}

/// In the order in which they are made; they are removed in the opposite one. A move waits only for the first seven.
let networkObjects: [any NetworkObject] = [
    HeldPackets(), FenceTable(), IsolationTables(), AppBridge(), TunnelLinks(), AppRoutes(), LeavingAddresses(),
    PortTable(), HeldPackets(removesRules: true), ClientRoutes(), ForwardingSettings(), DockerFirewall(),
    TrialNetwork(), WaitingClients(), SiteAddress(),
]

/// From what was set up last to what is wanted now.
struct NetworkChange {
    var wanted: SiteNetwork
    /// Nil at first, and after a step has failed.
    var applied: SiteNetwork?
    /// Whether to set everything up again, in case somebody has changed it.
    var isComplete: Bool
    var link: LocalInterface
    /// Of gossip and migrator.
    var servicePorts: [UInt16]
    var pagePort: UInt16
    /// This device's secret key for WireGuard.
    var tunnelKey: String
    /// The end of the fence's lease, in monotonic milliseconds.
    var leaseEnd: Int64 = 0
    /// Published ports that another program uses here.
    var portsInUse: [SiteNetwork.PublishedPort] = []

    /// What can be relied on to be there.
    var before: SiteNetwork? { isComplete ? nil : applied }
    var changesFilter: Bool { !wanted.hasSameFilter(as: before) }
}

/// The bridge of the apps. `poise-runtime` makes it, too, if an app starts before migrator.
private struct AppBridge: NetworkObject {
    private var exists: Bool { if_nametoindex(SiteNetwork.bridge) != 0 }

    func apply(_ change: NetworkChange) throws {
        let isMissing = !exists
        if isMissing { try SystemProgram.run("ip", "link", "add", SiteNetwork.bridge, "type", "bridge") }
        // When the bridge gets its hardware address, even the same again, the kernel forgets its neighbors and stops keeping their packets.
        // These would reach an app before its sockets are restored, and its clients would get a reset.
        let keepsPackets = change.wanted.routes.contains { $0.destination == .restoring }
        guard isMissing || change.before == nil && !keepsPackets else { return }
        try SystemProgram.run("ip", "-batch", "-", input: change.wanted.bridgeCommands)
    }

    func isIntact(_ applied: SiteNetwork) -> Bool { exists }
    func remove() throws { if exists { try SystemProgram.run("ip", "link", "delete", SiteNetwork.bridge) } }
}

/// One route to each app.
private struct AppRoutes: NetworkObject {
    private func existing() throws -> String {
        try SystemProgram.run("ip", "route", "show", "table", "all", "proto", "\(SiteNetwork.routeProtocol)")
    }

    func apply(_ change: NetworkChange) throws {
        let hasSameApps = change.wanted.routeNames == change.before?.routeNames
        let commands = change.wanted.routeCommands(
            change.link, existing: hasSameApps ? "" : try existing(), neighbors: try KernelTables.neighbors())
        try SystemProgram.run("ip", "-force", "-batch", "-", input: commands)
    }

    /// They vanish with the device's connection, for example when Wi-Fi connects again.
    func isIntact(_ applied: SiteNetwork) -> Bool {
        guard let routes = try? KernelTables.routes() else { return false }
        return applied.routes.allSatisfy { $0.destination == .device || routes.contains($0.address) }
    }

    func remove() throws {
        let deletions = SiteNetwork.deletions(of: try existing())
        try SystemProgram.run("ip", "-batch", "-", input: deletions.map { $0 + "\n" }.joined())
    }
}

/// Keeps the packets for an app's own interface in the local network while the app moves away.
private struct LeavingAddresses: NetworkObject {
    func apply(_ change: NetworkChange) throws {
        let isOfEarlierProcess = change.applied == nil && change.wanted.routes.contains { !$0.localAddresses.isEmpty }
        guard isOfEarlierProcess || change.wanted.leavingAddresses != change.applied?.leavingAddresses ?? [] else {
            return
        }
        let interfaces = LocalInterface.all.sorted { $0 == change.link && $1 != change.link }
        let rules = change.wanted.leavingRules { own in
            interfaces.first { $0.network?.contains(own.address) == true }?.name
                ?? own.parent.flatMap { if_nametoindex($0) == 0 ? nil : $0 }
        }
        try SystemProgram.run("nft", "-f", "-", input: rules)
    }

    func remove() { try? removeTable("netdev poise") }
}

/// The tables of nft with the published ports, and who may reach whom.
private struct PortTable: NetworkObject {
    func apply(_ change: NetworkChange) throws {
        if change.changesFilter {
            var network = change.wanted
            network.leaveOut(change.portsInUse)
            try loadTables(network.table(change.link, servicePorts: change.servicePorts, pagePort: change.pagePort))
            refuseIPv6(network)
            // The kernel knows a UDP sender that was sending before its port led to an app, and would never ask the new rules.
            for new in network.ports where new.port.transport == "udp" {
                let old = change.applied?.ports.first {
                    $0.port == new.port && !Set($0.ready).isDisjoint(with: new.replicas)
                }
                if old?.showsClient != new.showsClient { forgetSenders("--orig-port-dst", "\(new.port.published)") }
                for unready in old?.ready ?? [] where !new.ready.contains(unready) {
                    forgetSenders("--reply-src", "\(unready)")
                }
            }
        }
        // It would go on sending a UDP client that never pauses to an app that is gone, and not to the app that has the port now.
        let earlier = Set(change.applied?.routes.map(\.address) ?? [])
        for gone in earlier.subtracting(change.wanted.routes.map(\.address)) { forgetSenders("--reply-src", "\(gone)") }
    }

    private func refuseIPv6(_ wanted: SiteNetwork) {
        var network = wanted
        // A program of the device may have a port for IPv6 alone.
        network.leaveOut(wanted.ports.flatMap { entry in entry.port.portsInUseForIPv6.map(entry.with(port:)) })
        // A kernel may have no IPv6.
        try? loadTables(network.refusalOfIPv6)
    }

    private func forgetSenders(_ option: String, _ value: String) {
        // It fails if there are none.
        _ = try? SystemProgram.run("conntrack", "--delete", "--proto", "udp", option, value)
    }

    func remove() throws {
        for name in ["poise", SiteNetwork.addressTable, ClientRules.table] { try removeTable("ip \(name)") }
        try? removeTable("ip6 poise")
    }
}

/// The site's address on this device's interface, which ``AddressKeeper`` takes and gives up. No other interface answers for it.
private struct SiteAddress: NetworkObject {
    func apply(_ change: NetworkChange) {
        guard change.changesFilter, change.wanted.address != nil || change.applied?.address != nil else { return }
        // Only a device with two interfaces in one network needs it, and not every kernel has such tables.
        try? loadTables(change.wanted.answerRules(change.link))
    }

    func remove() throws {
        try AddressKeeper.removeAddress()
        try? removeTable("arp \(SiteNetwork.addressTable)")
    }
}

/// Runs a script that replaces tables of nft, and keeps their hooks if it can.
func loadTables(_ script: String) throws {
    if (try? SystemProgram.run("nft", "-f", "-", input: TableScript.inPlace(script))) != nil { return }
    try SystemProgram.run("nft", "-f", "-", input: script)
}

/// Only a table that exists can be deleted.
func removeTable(_ name: String) throws {
    try SystemProgram.run("nft", "-f", "-", input: "table \(name)\ndelete table \(name)\n")
}

/// Lets the kernel forward packets, also those to localhost. Only while ``PortTable`` is there, which keeps others from reaching localhost.
private struct ForwardingSettings: NetworkObject {
    func apply(_ change: NetworkChange) throws {
        guard change.changesFilter else { return }
        for name in [change.link.name, SiteNetwork.bridge] {
            try KernelSetting.write("conf/\(name)/route_localnet", "1")
        }
        try KernelSetting.write("ip_forward", "1")
    }

    /// Docker needs `ip_forward`, too.
    func remove() throws {
        for link in LocalInterface.candidates { try KernelSetting.write("conf/\(link.name)/route_localnet", "0") }
    }
}
