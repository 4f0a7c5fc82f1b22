/// What a service's `networks` and `external_links` say. Since format 4.
public struct AppNetworks: FieldCodable, Codable, Hashable {
    public static let limit = 64
    public static let nameLimit = 255

    /// One of Compose's networks.
    public struct Network: FieldCodable, Codable, Hashable {
        /// As Docker would name it, such as `shop_default`. Projects share a network by this name.
        public var name: String
        public var isInternal: Bool
        /// Those of the app's aliases that count only in the networks that list them.
        public var aliases: [String]

        public init(name: String, isInternal: Bool = false, aliases: [String] = []) {
            self.name = name
            self.isInternal = isInternal
            self.aliases = aliases
        }

        public static let fields = ByteFields(
            Self.init, .text(\.name, "a network's name", limit: nameLimit), .value(\.isInternal),
            .texts(\.aliases, "an app's aliases"))
    }

    /// In ascending order of name.
    public var joined: [Network]
    /// Apps that it may connect to without a common network. `NAME:ALIAS` gives one a further name.
    public var links: [String]

    public init(joined: [Network], links: [String] = []) {
        self.joined = joined
        self.links = links
    }

    /// Those of a service that names none. All apps without a project share one.
    public init(defaultOf project: String?) { self.init(joined: [Network(name: "\(project ?? "")_default")]) }

    public static let fields = ByteFields(
        Self.init, .list(\.joined, "an app's networks", limit: limit),
        .texts(\.links, "an app's links", limit: limit, each: nameLimit))
}

extension AppSpecification {
    public var networks: AppNetworks { options.networks ?? AppNetworks(defaultOf: project) }

    /// The same for all replicas: the whole name of the first.
    public var fullServiceName: String { replicatedService.map { $0 + (project.map { ".\($0)" } ?? "") } ?? fullName }

    /// What Docker Compose would call its container, such as `shop-db-1`.
    public var composeContainerName: String? {
        guard let project, options.global == nil else { return nil }
        return "\(project)-\(service)" + (replicatedService == nil ? "-1" : "")
    }

    /// The words of its environment, its command and its small files that may be host names. It must not be encrypted.
    public var mentionedHosts: Set<String> {
        let texts = (Array(environment.values) + (command ?? []) + (entrypoint ?? [])).map { Array($0.utf8) }
        func isOfName(_ byte: UInt8) -> Bool {
            (0x61...0x7A).contains(byte | 0x20) || (0x30...0x39).contains(byte) || "-_.".utf8.contains(byte)
        }
        let words = (texts + files.map(\.content.bytes)).flatMap { text in text.split { !isOfName($0) } }
        return Set(words.map { String(decoding: $0, as: UTF8.self) })
    }
}

/// Which app may connect to which while the site isolates its networks.
public struct NetworkPolicy: Hashable, Sendable {
    public struct Member: Hashable, Sendable {
        /// In ascending order.
        public var networks: [String]
        /// Whether all of them are `internal`, so that it reaches nothing but apps.
        public var isInternal: Bool
    }

    /// An app may connect to another without a common network.
    public struct Link: Hashable, Sendable {
        public var client: IPv4Address
        public var server: IPv4Address
        /// The only TCP port; nil for everything.
        public var port: UInt16?
    }

    /// An app that uses the network of another one is no member.
    public var members: [IPv4Address: Member] = [:]
    public var links: Set<Link> = []

    /// - Parameter mentions: by the name of an app, its ``AppSpecification/mentionedHosts``.
    public init(_ apps: [PlacedApp], mentions: [String: Set<String>]) {
        let owners = apps.filter { $0.specification.networkOwner == nil }
        let closed = Set(owners.flatMap(\.specification.networks.joined).filter(\.isInternal).map(\.name))
        var addresses: [String: [IPv4Address]] = [:]
        for app in owners {
            let names = app.specification.networks.joined.map(\.name)
            let isInternal = names.allSatisfy(closed.contains) && app.specification.localAddress == nil
            members[app.address] = Member(networks: names, isInternal: isInternal)
            for name in [app.specification.name, app.specification.fullName, app.specification.fullServiceName] {
                addresses[name, default: []].append(app.address)
            }
            if let name = app.specification.composeContainerName { addresses[name, default: []].append(app.address) }
        }
        let byName = Dictionary(owners.map { ($0.specification.name, $0.address) }) { first, _ in first }
        for app in apps {
            let specification = app.specification
            guard let own = byName[specification.networkOwner ?? specification.name] else { continue }
            // A single word, such as `redis`, says too little.
            let mentioned = (mentions[specification.name] ?? []).filter { $0.contains(".") }
            let named = mentioned + specification.networks.links.map { String($0.prefix { $0 != ":" }) }
            for server in named.flatMap({ addresses[$0] ?? [] }) where !shareNetwork(own, server) {
                links.insert(Link(client: own, server: server))
            }
            guard let proxy = byName[WebProxy.name] else { continue }
            for name in specification.webNames { links.insert(Link(client: proxy, server: own, port: name.port)) }
        }
    }

    public func commonNetworks(_ first: IPv4Address, _ second: IPv4Address) -> [String] {
        let others = members[second]?.networks ?? []
        return members[first]?.networks.filter(others.contains) ?? []
    }

    public func shareNetwork(_ first: IPv4Address, _ second: IPv4Address) -> Bool {
        first == second || !commonNetworks(first, second).isEmpty
    }

    /// - Parameter port: of TCP; nil to ask for all ports.
    public func allows(_ client: IPv4Address, _ server: IPv4Address, port: UInt16? = nil) -> Bool {
        shareNetwork(client, server) || links.contains(Link(client: client, server: server))
            || links.contains(Link(client: client, server: server, port: port))
    }
}

/// A connection from an app that a device's kernel knows: an entry of migrator's `POST /network/connections`.
public struct AppConnection: Codable, Hashable, Sendable {
    public var client: IPv4Address
    /// Before any translation of addresses.
    public var server: IPv4Address
    public var port: UInt16
    public var transport: String

    public init(client: IPv4Address, server: IPv4Address, port: UInt16, transport: String) {
        self.client = client
        self.server = server
        self.port = port
        self.transport = transport
    }
}
