import Contracts
import Dispatch
import Logging
import MigratorCore
import Runtime
import Synchronization

/// Sets up this device's part of the site network with ip, nft and iptables, and keeps it so.
final class SiteNetworkController: Sendable {
    /// So often the ``networkObjects`` are checked.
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
        /// Nil until it is known.
        var hasWireGuard: Bool?
        var canHoldPackets: Bool?
        /// That of the fence in the kernel, or 0 without one; nil until the network was first set up.
        var fenceSession: UInt64?
        /// The devices that did not answer WireGuard's handshake at the last two complete checks.
        var silentPeers: (last: Set<IPv4Address>, before: Set<IPv4Address>) = ([], [])
    }

    let address = AddressKeeper()
    let fence = FenceKeeper()
    private let responder: MulticastResponder
    private let state = Mutex(State())
    /// One change at a time, in order, and outside the threads of Swift's tasks.
    private let queue = DispatchQueue(label: "poise.network")
    private let nameServer = NameServer()
    private let log = Logger(label: "network")
    private let servicePorts: [UInt16]
    private let pagePort: UInt16
    private let tunnelKeys: (secret: String, public: String)

    /// - Parameter servicePorts: of gossip and migrator.
    init(servicePorts: [UInt16], pagePort: UInt16 = 0, tunnelKeys: (secret: String, public: String) = ("", "")) {
        self.tunnelKeys = tunnelKeys
        (self.servicePorts, self.pagePort, responder) = (servicePorts, pagePort, MulticastResponder(address))
    }

    var wanted: SiteNetwork? { state.withLock { $0.wanted } }
    var names: SiteNames? { wanted?.names }

    /// See `MigratorKey.tunnelKey`.
    var tunnelKey: String? { state.withLock { $0.hasWireGuard }.map { $0 ? tunnelKeys.public : MigratorKey.noTunnel } }

    /// Nil until it is known.
    var holding: HoldingStatus? {
        let (isAble, session) = state.withLock { ($0.canHoldPackets, $0.fenceSession) }
        guard isAble == true else { return isAble.map { _ in .unable } }
        return session.map { .able(session: $0, request: fence.request) }
    }

    func configure(_ network: SiteNetwork) {
        fence.follow(network.fence)
        state.withLock { $0.wanted = network }
        nameServer.update(network)
        queue.async { [self] in apply(all: false) }
    }

    /// Calls `body` when everything that was configured until now is set up, or has failed.
    func afterChanges(_ body: @escaping @Sendable () -> Void) { queue.async(execute: body) }

    func awaitChanges() async { await withCheckedContinuation { changed in afterChanges { changed.resume() } } }

    func run() async throws {
        queue.async { [self] in
            checkTunnel()
            let isPossible = HeldPackets.isPossible()
            state.withLock { $0.canHoldPackets = isPossible }
        }
        for check in 1... {
            try await waitForNextCheck(in: Self.interval)
            queue.async { [self] in
                if check % Self.checksForAll == 0 || !isIntact { apply(all: true) }
                if check % Self.checksForAll == 0 { checkTunnel() }
            }
            // On a slow device the checks would pile up, and each start and move waits behind them.
            await awaitChanges()
        }
    }

    private func checkTunnel() {
        let hasWireGuard = TunnelLinks.prepare()
        let tunnel = state.withLock { $0.applied?.tunnel }
        let dump = tunnel == nil ? nil : try? SystemProgram.run("wg", "show", SiteTunnel.wireGuard, "dump")
        state.withLock { state in
            state.hasWireGuard = hasWireGuard
            state.silentPeers = (tunnel?.silentPeers(in: dump ?? "") ?? [], state.silentPeers.last)
        }
    }

    /// Nil while all devices answer.
    var tunnelCheck: HealthCheck? {
        let silent = state.withLock { $0.silentPeers.last.intersection($0.silentPeers.before) }
        guard !silent.isEmpty else { return nil }
        let addresses = silent.sorted().map(\.description).joined(separator: ", ")
        return HealthCheck(
            .warn,
            "WireGuard gets no answer from \(addresses), so the apps there can't be reached: open UDP port \(SiteTunnel.port) on all devices"
        )
    }

    var check: HealthCheck {
        state.withLock { $0.problem }.map { HealthCheck(.warn, "the cluster network can't be set up: \($0)") }
            ?? HealthCheck(.pass)
    }

    func status(_ placement: Placement) -> NetworkStatus? {
        state.withLock { state in
            state.wanted.map {
                NetworkStatus($0, placement, portsInUse: state.portsInUse, problem: state.problem)
            }
        }
    }

    private var isIntact: Bool {
        guard let applied = state.withLock({ $0.applied }) else { return false }
        return networkObjects.allSatisfy { $0.isIntact(applied) }
    }

    private func apply(all: Bool) {
        let (wanted, applied) = state.withLock { ($0.wanted, $0.applied) }
        guard let wanted, all || wanted != applied else { return }
        do {
            guard let link = LocalInterface.find(wanted.here, in: wanted.range) else {
                try self.address.update(wanted, nil)
                let address = wanted.here.map { "\($0)" } ?? ""
                throw SystemProgramError("the other devices know this one as \(address), but it has no such address")
            }
            var change = NetworkChange(
                wanted: wanted, applied: applied, isComplete: all, link: link, servicePorts: servicePorts,
                pagePort: pagePort, tunnelKey: tunnelKeys.secret, leaseEnd: fence.end)
            if change.changesFilter { change.portsInUse = findPortsInUse(wanted) }
            for object in networkObjects { try object.apply(change) }
            try address.update(wanted, link)
            try responder.update(wanted.webNames, link)
            state.withLock { ($0.applied, $0.problem, $0.fenceSession) = (wanted, nil, wanted.fence?.session ?? 0) }
        } catch {
            let reason = "\(error)"
            let isNew = state.withLock { state in
                defer { (state.applied, state.problem) = (nil, reason) }
                return state.problem != reason
            }
            if isNew { log.warning("the cluster network can't be set up: \(reason)") }
        }
    }

    private func findPortsInUse(_ network: SiteNetwork) -> [SiteNetwork.PublishedPort] {
        // No program of the device answers at the site's address.
        let own = network.ports.filter { $0.port.address == nil || $0.port.address != network.address }
        let taken = own.flatMap { $0.port.portsInUse.map($0.with(port:)) }
        let known = state.withLock { state in
            defer { state.portsInUse = taken }
            return state.portsInUse
        }
        for port in taken where !known.contains(port) {
            let name = port.port.publishedPort
            log.notice("port \(name) doesn't lead to \(port.app) on this device: another program here uses it")
        }
        return taken
    }
}
