public import Contracts
public import Glibc

/// An IPv4 address of one of this device's network interfaces.
public struct InterfaceAddress: Sendable {
    /// The names of loopback, and of the bridges and links of containers.
    private static let internalPrefixes = ["lo", "poise", "docker", "br-", "veth"]

    public let interface: String
    public let address: IPv4Address
    /// The length of its network's mask.
    public let prefix: UInt8
    /// Whether the interface has a carrier and can broadcast, unlike an unplugged one or a VPN.
    public let isOnLink: Bool

    /// Whether it may lead to other devices. The site's address is in no network.
    public var isExternal: Bool { prefix < 32 && !Self.internalPrefixes.contains { interface.hasPrefix($0) } }

    public var isOfContainers: Bool { Self.isOfContainers(interface) }

    /// Whether Docker or Poise has made an interface. Unlike ``isExternal``, it doesn't take `br-lan` for one.
    public static func isOfContainers(_ name: String) -> Bool {
        let hasID = ["br-", "po"].contains { name.hasPrefix($0) && name.dropFirst($0.count).allSatisfy(\.isHexDigit) }
        return hasID || name.contains("poise") || ["docker", "veth"].contains(where: name.hasPrefix)
    }

    public static var all: [InterfaceAddress] {
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0 else { return [] }
        defer { freeifaddrs(list) }
        func number(_ socket: UnsafeMutablePointer<sockaddr>) -> UInt32 {
            UInt32(bigEndian: UnsafeRawPointer(socket).load(as: sockaddr_in.self).sin_addr.s_addr)
        }
        let linkFlags = UInt32(IFF_RUNNING | IFF_BROADCAST)
        return sequence(first: list, next: { $0?.pointee.ifa_next }).compactMap { entry in
            guard let entry = entry?.pointee, let socket = entry.ifa_addr, socket.pointee.sa_family == AF_INET else {
                return nil
            }
            // An address can have a label, such as eth0:1.
            return InterfaceAddress(
                interface: String(String(cString: entry.ifa_name).prefix { $0 != ":" }),
                address: IPv4Address(number(socket)),
                prefix: UInt8(entry.ifa_netmask.map(number)?.nonzeroBitCount ?? 32),
                isOnLink: entry.ifa_flags & linkFlags == linkFlags)
        }
    }
}

extension sockaddr_in {
    public static var length: socklen_t { socklen_t(MemoryLayout<Self>.size) }

    public init(_ address: IPv4Address, port: UInt16) {
        self.init()
        sin_family = sa_family_t(AF_INET)
        sin_port = port.bigEndian
        sin_addr.s_addr = address.number.bigEndian
    }

    public mutating func asGeneric<T>(_ body: (UnsafeMutablePointer<sockaddr>) -> T) -> T {
        withUnsafeMutablePointer(to: &self) { $0.withMemoryRebound(to: sockaddr.self, capacity: 1, body) }
    }
}
