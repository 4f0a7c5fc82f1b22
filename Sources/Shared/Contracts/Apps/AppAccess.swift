// Labels that say how an app is reached, and what it sees of others. Only a site of format 3 gets them.

/// The name under which the site's proxy offers an app by HTTPS, and the app's port for plain HTTP: `notes.example.org:8080`.
public struct WebName: Hashable, Sendable, LosslessStringConvertible {
    public static let label = "poise.web"
    /// The site's own authority signs names with these endings. No public one does.
    public static let privateEndings = ["local", "home.arpa", "internal", "lan"]
    /// The proxy serves those names only to clients in these networks. VPNs such as Tailscale use the fourth.
    public static let privateNetworks = [
        "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16",
    ]
    /// With the value `off`, the proxy sends the app no header `X-Forwarded-For`.
    public static let forwardedForLabel = "poise.web.forwarded-for"
    /// With the value `on`, clients from the internet reach the app's names in the user's own domains.
    public static let publicLabel = "poise.web.public"
    /// Of one app.
    public static let limit = 16

    /// In small letters. Empty until `poise up` has given the app the usual one.
    public var host: String
    public var port: UInt16

    public init?(_ text: String) {
        let parts = text.lowercased().split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count <= 2, let last = parts.last, last.first != "+", let port = UInt16(last), port > 0 else {
            return nil
        }
        (host, self.port) = (parts.count == 2 ? String(parts[0]) : "", port)
        let labels = host.split(separator: ".", omittingEmptySubsequences: false)
        // The proxy adds an ending to it when it asks for the app.
        let isValid = host.utf8.count <= 200 && labels.count > 1 && UInt(labels[labels.count - 1]) == nil
        guard parts.count == 1 || isValid && labels.allSatisfy(Self.isLabel) else { return nil }
    }

    /// The names in a label, which has commas between them; nil if one is not valid.
    public static func list(_ text: String) -> [WebName]? {
        let words = text.split { $0 == "," || $0 == " " }
        let names = words.compactMap { WebName(String($0)) }
        let isValid = (1...limit).contains(words.count) && Set(names.map(\.host)).count == words.count
        return isValid ? names : nil
    }

    public func isInDomain(_ domain: String) -> Bool { host == domain || host.hasSuffix(".\(domain)") }

    private static func isLabel(_ text: Substring) -> Bool {
        (1...63).contains(text.utf8.count) && text.first != "-" && text.last != "-"
            && text.utf8.allSatisfy { (0x61...0x7A).contains($0) || (0x30...0x39).contains($0) || $0 == 0x2D }
    }

    /// One label before `.local`: with more, Linux and Windows don't ask by mDNS.
    public static func usualHost(of service: String, in site: String) -> String {
        let words = "\(service)-\(site)".map { "_.".contains($0) ? "-" : $0 }
        return String(words) + ".local"
    }

    public var isPrivate: Bool { Self.privateEndings.contains { host.hasSuffix(".\($0)") } }

    public var description: String { host.isEmpty ? "\(port)" : "\(host):\(port)" }
}

/// What all services know of the app that serves the names of `poise.web`.
public enum WebProxy {
    public static let name = "proxy.poise"
    public static let port: UInt16 = 443
    /// Its value is a second port of the proxy, which serves only public names. A proxy without this label was made by
    /// version 0.2.0, and serves all names to every client.
    public static let publicPortLabel = "org.poise.public-port"
    /// It has a file here for each of the user's own domains, with the access to the provider of its DNS.
    public static let domainFolder = "/etc/poise-domains/"

    public static func domains(of proxy: AppSpecification) -> [String] {
        proxy.files.filter { $0.path.hasPrefix(domainFolder) }.map { String($0.path.dropFirst(domainFolder.count)) }
    }
}

/// An app's own interface in a local network: `192.168.7.53/24,02:42:c0:a8:07:35,192.168.7.1`. Since format 5 the name
/// of its ``parent`` may follow, and the label may have several, with spaces between them.
public struct LocalAddress: Hashable, Sendable, LosslessStringConvertible {
    public static let label = "poise.lan"
    /// Of one app.
    public static let limit = 4

    public let address: IPv4Address
    public let network: IPv4Network
    /// Six bytes. It is the same on every device.
    public let hardware: [UInt8]
    public let router: IPv4Address
    /// The interface that leads to the network on a device that has no address there.
    public var parent: String?

    /// Nil unless both addresses are those of hosts in the network.
    ///
    /// - Parameters:
    ///   - hardware: nil for one that follows from the address.
    ///   - router: nil for the network's first address, as with Docker.
    public init?(_ address: IPv4Address, in network: IPv4Network, hardware: String? = nil, router: IPv4Address? = nil) {
        (self.address, self.network, self.router) = (address, network, router ?? network.gateway)
        let given = hardware?.split(separator: ":").map { $0.count == 2 ? Hex.decode($0.lowercased())?.first : nil }
        self.hardware = given?.compactMap(\.self) ?? [2, 0x42] + address.bytes
        guard self.hardware.count == 6, given?.count ?? 6 == 6, self.hardware[0] & 1 == 0,
            self.hardware.contains(where: { $0 != 0 }),
            network.hasHost(address), network.hasHost(self.router), address != self.router
        else { return nil }
    }

    public init?(_ text: String) {
        let parts = text.split { ",/".contains($0) }.map(String.init)
        guard (4...5).contains(parts.count), parts.dropFirst(4).allSatisfy(Self.isValid(parent:)),
            let address = IPv4Address(parts[0]), let router = IPv4Address(parts[3]),
            let network = UInt8(parts[1]).flatMap({ IPv4Network(around: address, prefix: $0) })
        else { return nil }
        self.init(address, in: network, hardware: parts[2], router: router)
        parent = parts.dropFirst(4).first
    }

    public var withoutParent: LocalAddress {
        var copy = self
        copy.parent = nil
        return copy
    }

    public static func isValid(parent name: String) -> Bool {
        (1...Attachments.nameLimit).contains(name.utf8.count)
            && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
    }

    /// Those of a label; nil if one is not valid.
    public static func list(_ text: String) -> [LocalAddress]? {
        let words = text.split(separator: " ")
        let all = words.compactMap { LocalAddress(String($0)) }
        return (1...limit).contains(words.count) && all.count == words.count ? all : nil
    }

    public var description: String {
        "\(address)/\(network.prefix),\(hardware.map { Hex.encode([$0]) }.joined(separator: ":")),\(router)"
            + (parent.map { ",\($0)" } ?? "")
    }
}

extension AppSpecification {
    /// The path at which the app finds a socket that shows all apps of the site in Docker's form. `device` leaves it Docker's own.
    public static let dockerLabel = "poise.docker"

    public var webNames: [WebName] { labels[WebName.label].flatMap(WebName.list) ?? [] }
    public var webName: WebName? { webNames.first }
    /// The first has the app's default route.
    public var localAddresses: [LocalAddress] {
        get { labels[LocalAddress.label].flatMap(LocalAddress.list) ?? [] }
        set { labels[LocalAddress.label] = newValue.isEmpty ? nil : newValue.map(\.description).joined(separator: " ") }
    }
    public var localAddress: LocalAddress? { localAddresses.first }

    public var dockerViewPath: String? { labels[Self.dockerLabel].flatMap { Self.isValid(viewPath: $0) ? $0 : nil } }

    /// The container runtime reads it without a parser.
    public static func isValid(viewPath path: String) -> Bool {
        path.hasPrefix("/") && path.hasSuffix(".sock")
            && path.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "/._-".contains($0)) }
    }
}
