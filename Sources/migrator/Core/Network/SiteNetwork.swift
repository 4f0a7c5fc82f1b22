import Contracts

/// The network of the site's apps, as this device must have it: which way packets to each app go, and which ports are published.
///
/// An app keeps its address when it moves. So only the routes change, and its connections stay open.
public struct SiteNetwork: Hashable, Sendable {
    /// Where this device sends the packets for an app.
    public enum Destination: Hashable, Sendable {
        /// To the bridge: the app runs here.
        case bridge
        /// To this device itself: the app runs here and uses the device's own network.
        case device
        /// To another device.
        case node(IPv4Address)
        /// Nowhere yet: the app has stopped here for a move. The kernel keeps the packets.
        case waiting
        /// To the bridge, as soon as the app is restored here. Until then the kernel keeps the packets.
        case restoring
        /// To the device that restores the app or has just done so. The packets that have waited go there, too.
        case target(IPv4Address)
    }

    public struct Route: Hashable, Sendable {
        public var app: String
        public var address: IPv4Address
        public var destination: Destination
        /// The app's own addresses in local networks. Packets to them take the same way.
        public var localAddresses: [LocalAddress] = []
        /// Its networks, while the site isolates them.
        var member: NetworkPolicy.Member?
    }

    /// A port of this device that leads to an app.
    public struct PublishedPort: Hashable, Sendable {
        public var app: String
        public var address: IPv4Address
        public var port: PortMapping
        /// Whether the app sees the address of a client, and not this device's.
        public var showsClient: Bool
        /// The apps that share its clients, or this one alone, in ascending order.
        public var replicas: [IPv4Address]
        /// Those that get new clients: the ones that work, or all if none does.
        public var ready: [IPv4Address]
        /// Only for HTTPS of the site's proxy: its port that serves no private names.
        var publicTarget: UInt16?

        public func with(port: PortMapping) -> PublishedPort {
            var part = self
            part.port = port
            return part
        }
    }

    /// What the routes follow within a phase of a move from here. The journal doesn't have it, because the app would wait for the disk.
    struct MoveProgress: Equatable, Sendable {
        /// Moves whose app is about to be frozen, and those whose target keeps the packets for the app.
        var freezing: Set<AppIncarnation> = []
        var accepted: Set<AppIncarnation> = []

        mutating func prune(_ outgoing: [OutgoingHandoff]) {
            freezing.formIntersection(outgoing.filter { $0.phase == .checkpointing }.map(\.id))
            accepted.formIntersection(outgoing.filter { $0.phase == .restoring }.map(\.id))
        }
    }

    /// The routes to apps that were just removed or stopped. They stay for a while: such an app still ends its work, and until each
    /// device has its new rules, some clients of its service are still led to it.
    struct FormerRoutes: Sendable {
        /// Milliseconds. That is enough for an app with Docker's usual time to stop.
        static let time: Int64 = 15_000

        private var kept: [(route: Route, until: Int64)] = []

        var routes: [Route] { kept.map(\.route) }
        var wakeTime: Int64? { kept.first?.until }

        /// - Parameter earlier: the routes until now.
        mutating func update(_ earlier: [Route], _ placement: Placement, _ now: Int64) {
            let placed = Set(placement.apps.map(\.address))
            kept += earlier.map { ($0, now + Self.time) }
            kept.removeAll { $0.until <= now || placed.contains($0.route.address) }
        }
    }

    /// The addresses of all apps.
    public var range: IPv4Network
    /// The address that this device tells the others; nil if it isn't known, as on a device without others.
    public var here: IPv4Address?
    /// The known addresses of the site's devices, in ascending order.
    public var nodes: [IPv4Address]
    /// In ascending order of address.
    public var routes: [Route]
    /// See ``FormerRoutes``. They are left as they are.
    var formerRoutes: [Route] = [] {
        didSet {
            for route in formerRoutes where route.member != nil {
                isolation?.policy.members[route.address] = route.member
            }
        }
    }
    public var ports: [PublishedPort]
    public var names: SiteNames
    public var webNames: WebNames
    /// The site's own address, the ports that answer there, and whether this device may take it from one that gives it up.
    public var address: IPv4Address?
    public var sitePorts: [PublishedPort]
    public var wantsAddress: Bool
    /// Of all apps whose packets go through a queue, wherever they run: see ``SynchronousGroup/all(in:)``.
    public var heldAddresses: [IPv4Address]
    /// Nil while no app needs a lease.
    public var fence: Fence?
    /// Of the apps that connect to other hosts from the site's address.
    var sourcePorts: [IPv4Address: SourcePorts]
    /// The apps that may not connect to everybody.
    var egress: [IPv4Address: Egress]
    /// Nil while all apps reach each other.
    public var isolation: NetworkIsolation?
    public var tunnel: SiteTunnel?
    /// Nil while clients of a device's port get the address of that device.
    public var clients: ClientRules?

    /// What keeps the packets of an app from going where they must not. It may start only when that is set up.
    public enum Restriction: Hashable, Sendable {
        case holding(IPv4Address)
        case egress, fence
    }

    public func restrictions(of app: String) -> [Restriction] {
        guard let address = names.address(ofApp: app) else { return [] }
        return (heldAddresses.contains(address) ? [.holding(address)] : []) + (egress[address] == nil ? [] : [.egress])
            + (fence?.addresses.contains(address) == true ? [.fence] : [])
    }

    /// - Parameter mentions: see `NetworkPolicy`.
    init(
        _ placement: Placement, _ journal: Journal, _ progress: MoveProgress = MoveProgress(),
        mentions: [String: Set<String>] = [:]
    ) {
        let policy = placement.isolation == true ? NetworkPolicy(placement.apps, mentions: mentions) : nil
        let addresses = Dictionary(
            placement.nodes.compactMap { node in node.address.map { (node.id, $0) } }, uniquingKeysWith: { $1 })
        here = addresses[placement.here]
        range = placement.network
        names = SiteNames(placement, policy)
        webNames = WebNames(placement)
        nodes = addresses.values.sorted()
        let apps = placement.apps.sorted { $0.address < $1.address }
        routes = apps.compactMap { app in
            let destination = Destination(app, journal, progress, here: placement.here, addresses: addresses)
            return destination.map {
                Route(
                    app: app.specification.name, address: app.address, destination: $0,
                    localAddresses: app.specification.localAddresses, member: policy?.members[app.address])
            }
        }
        let here = Set(routes.filter { $0.destination == .bridge }.map(\.address))
        // Docker publishes no port of a container that has only internal networks.
        let open = apps.filter { policy?.members[$0.address]?.isInternal != true }
        ports = Self.ports(of: open.filter { $0.specification.publishing == .site || here.contains($0.address) })
        address = placement.address
        sitePorts = address == nil ? [] : Self.ports(of: open, at: placement.address)
        wantsAddress = placement.isDrained != true && placement.isShuttingDown != true && !placement.isOutsideTunnel
        sourcePorts = Dictionary(apps.compactMap { app in app.sourcePorts.map { (app.address, $0) } }) { $1 }
        egress = Dictionary(apps.compactMap { app in app.specification.egress.map { (app.address, $0) } }) { $1 }
        heldAddresses = placement.heldApps.filter { $0.specification.networkOwner == nil }.map(\.address).sorted()
        fence = Fence(placement)
        tunnel = SiteTunnel(placement)
        if placement.showsClients == true {
            clients = ClientRules(range: range, nodes: nodes, ports: Self.ports(of: open), isInTunnel: tunnel != nil)
        }
        if let policy { isolation = NetworkIsolation(range: range, nodes: nodes, policy: policy, sitePorts: sitePorts) }
    }

    /// - Parameter site: the site's address, for only the ports that answer there. At that address the apps of a global
    ///   service share its clients, as replicas do.
    private static func ports(of apps: [PlacedApp], at site: IPv4Address? = nil) -> [PublishedPort] {
        func service(_ app: PlacedApp) -> String {
            guard site != nil, let global = app.specification.options.global else {
                return app.specification.fullServiceName
            }
            return "\(global.service).\(app.specification.project ?? "")"
        }
        let sharers = Dictionary(
            grouping: apps.filter { $0.sharedPorts != nil || $0.specification.options.global != nil }, by: service)
        // The first replica may have no device.
        let offers = apps.map { ($0, $0.publishedPorts) } + apps.compactMap { app in app.sharedPorts.map { (app, $0) } }
        // Updates can give a port of one app to another. Both have it until the new versions run. And apps on different devices may
        // have the same port there.
        var taken: Set<String> = []
        return offers.flatMap { app, ports -> [PublishedPort] in
            let offered = site == nil ? ports : ports.filter { ($0.address ?? site) == site }.map { $0.bound(to: nil) }
            let free = offered.filter { taken.insert($0.publishedPort).inserted }
            guard !free.isEmpty else { return [] }
            let others = sharers[service(app)]?.filter { $0.address != app.address } ?? []
            let all = (others + [app]).sorted { $0.address < $1.address }
            let ready = all.contains(where: \.isReady) ? all.filter(\.isReady) : all
            return free.map {
                PublishedPort(
                    app: app.specification.name, address: app.address, port: $0,
                    showsClient: app.specification.publishing == .host, replicas: all.map(\.address),
                    ready: ready.map(\.address), publicTarget: app.specification.publicTarget(of: $0))
            }
        }
    }
}

extension SiteNetwork {
    /// Of the apps that have one in the local network, as elements of a map of nft.
    var localAddresses: [String] {
        routes.flatMap { route in route.localAddresses.map { "\($0.address) : \(route.address)" } }
    }

    /// Whether only routes differ.
    public func hasSameFilter(as other: SiteNetwork?) -> Bool {
        guard let other else { return false }
        return (range, here, nodes, ports) == (other.range, other.here, other.nodes, other.ports)
            && (address, sitePorts, localAddresses) == (other.address, other.sitePorts, other.localAddresses)
            && egress == other.egress && sourcePorts == other.sourcePorts && tunnel == other.tunnel
            && heldAddresses == other.heldAddresses && clients == other.clients
    }

    /// Leaves ports to the other programs of this device that use them.
    public mutating func leaveOut(_ taken: [PublishedPort]) {
        ports = ports.flatMap { entry in
            let own = taken.map(\.port).filter {
                $0.transport == entry.port.transport && $0.address == entry.port.address
            }.map(\.published)
            return entry.port.subtracting(own).map(entry.with(port:))
        }
    }
}

extension SiteNetwork.Destination {
    /// - Returns: nil if no device of the site has the app, or if the device's address isn't known.
    fileprivate init?(
        _ app: PlacedApp, _ journal: Journal, _ progress: SiteNetwork.MoveProgress, here: NodeID,
        addresses: [NodeID: IPv4Address]
    ) {
        let name = app.specification.name
        if let handoff = journal.outgoing.first(where: { $0.app == name }) {
            switch handoff.phase {
            case .checkpointing where !handoff.isCold && !progress.freezing.contains(handoff.id): break
            case .checkpointing, .shipping, .restoring, .awaitingBlock:
                let isThere = handoff.isRestored || progress.accepted.contains(handoff.id)
                let target = isThere ? addresses[handoff.order.to] : nil
                self = target.map { .target($0) } ?? .waiting
                return
            case .preparing, .resuming, .refused, .removing: break
            }
        }
        let incoming = journal.incoming.first { $0.id.app == name }
        switch incoming?.phase {
        case .restoring: self = .restoring
        // The source still sends the packets here.
        case .refused where incoming?.isDiscarded == false && incoming?.digests.isEmpty == false: self = .restoring
        case .restored: self = .bridge
        case .receiving, .refused, nil:
            if app.node == here {
                self = app.specification.network == .host ? .device : .bridge
            } else {
                guard let address = addresses[app.node] else { return nil }
                self = .node(address)
            }
        }
    }
}

extension AppSpecification {
    fileprivate func publicTarget(of port: PortMapping) -> UInt16? {
        guard name == WebProxy.name, port.published == WebProxy.port else { return nil }
        return labels[WebProxy.publicPortLabel].flatMap { UInt16($0) }
    }
}

extension PlacedApp {
    /// Whether new clients of its service may come to it. During an update the earlier version may still run.
    public var isReady: Bool { node != .zero && (running || replaces != nil) && condition?.isUnready != true }

    /// While an app is being updated, clients reach the earlier version.
    fileprivate var publishedPorts: [PortMapping] {
        running ? specification.ports : earlierPorts ?? specification.ports
    }
}

extension PlacedNode {
    /// Its address in the local network; nil if it isn't known, or isn't an IPv4 address.
    public var address: IPv4Address? {
        migratorAddress.flatMap { IPv4Address(String($0.prefix { $0 != ":" })) }
    }
}
