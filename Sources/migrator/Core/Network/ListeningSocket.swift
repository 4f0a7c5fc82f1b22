public import Contracts

/// A socket of this device that waits for clients.
public struct ListeningSocket: Hashable, Sendable {
    /// Linux gives the ports from here on to clients.
    private static let firstEphemeralPort: UInt16 = 32_768

    public var port: UInt16
    /// 0.0.0.0 for all addresses; nil for a single one of IPv6.
    var address: IPv4Address?
    /// Whether it may as well be a client: it is of UDP, and has a port that Linux chooses.
    var mayBeClient: Bool

    /// - Parameter line: of `/proc/net/tcp`, `udp`, `tcp6` or `udp6`, on a little-endian processor.
    /// - Returns: nil for the heading, and for a connection.
    public init?(line: String) {
        let (listening, unconnected): (Substring, Substring) = ("0A", "07")
        let words = line.split(separator: " ")
        guard words.count > 3, [listening, unconnected].contains(words[3]),
            let port = UInt16(words[1].suffix(4), radix: 16)
        else { return nil }
        let digits = words[1].dropLast(5)
        let isIPv4 = ["", "0000000000000000FFFF0000"].contains(digits.dropLast(8)) || digits.allSatisfy { $0 == "0" }
        self.port = port
        address = isIPv4 ? UInt32(digits.suffix(8), radix: 16).map { IPv4Address($0.byteSwapped) } : nil
        mayBeClient = words[3] == unconnected && port >= Self.firstEphemeralPort
    }

    /// Whether a client on another host can reach it, as far as that is sure.
    public var servesOthers: Bool { !mayBeClient && address?.isLoopback == false }

    /// Whether it has a port of the mapping, at any address.
    public func hasPort(of mapping: PortMapping) -> Bool {
        mapping.range.contains(port) && (mapping.last == nil || !mayBeClient)
    }

    /// Whether the mapping would take clients from it. One for all addresses leaves most loopback addresses alone, such
    /// as that of systemd-resolved.
    public func collides(with mapping: PortMapping) -> Bool {
        guard hasPort(of: mapping), let address else { return false }
        guard address.number != 0 else { return true }
        return mapping.address.map { $0 == address } ?? (!address.isLoopback || SiteNetwork.localhost.contains(address))
    }
}
