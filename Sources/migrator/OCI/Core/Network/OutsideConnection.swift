/// A TCP connection of an app over IPv4, as the connection tracking of its own network knows it. The numbers are those
/// of linux/netfilter/nfnetlink_conntrack.h.
///
/// If it has got another source port (see ``AppFirewall/sourcePorts(_:of:in:)``), only that table knows which. CRIU
/// restores the table without its translations. So the checkpoint has the port as a fact.
package struct OutsideConnection: Equatable, Sendable {
    /// The end of that fact's name.
    package static let portDetail = ", source port outside"

    private enum Request: UInt16 { case create = 0x100, get, delete }

    private struct End: Equatable {
        var host: [UInt8]
        var port: [UInt8]

        /// Nil for IPv6. Java uses sockets of IPv6 for IPv4, too.
        init?(_ address: SocketAddress) {
            guard !address.isLong || address.bytes[8..<20] == ([UInt8]().padded(to: 10) + [255, 255])[...] else {
                return nil
            }
            host = Array(address.bytes[address.isLong ? 20..<24 : 4..<8])
            port = Array(address.bytes[2..<4])
        }
    }

    private let own: End
    private let peer: End

    /// Nil unless the peer is another host.
    package init?(own: SocketAddress, peer: SocketAddress) {
        guard let own = End(own), let peer = End(peer), peer.host[0] != 127 else { return nil }
        self.own = own
        self.peer = peer
    }

    package func leaves(_ network: Subnet) -> Bool { !network.contains(Subnet(bytes: peer.host)) }

    /// Asks the kernel for its entry.
    package var question: NetlinkMessage { Self.message(.get, [], Self.tuple(1, from: own, to: peer)) }

    /// - Returns: nil if it has kept its own port, or if the peer has opened it. The kernel finds an entry in both
    ///   directions.
    package func sourcePort(in answer: NetlinkMessage) -> UInt16? {
        let reply = answer.attributes(after: 4)[2]?.attributes
        let isFromPeer = reply?[1]?.attributes[1] == peer.host && reply?[2]?.attributes[2] == peer.port
        guard isFromPeer, let port = reply?[2]?.attributes[3], port != own.port else { return nil }
        return port.reversed().native(at: 0)
    }

    /// Replaces its entry by one that translates its port.
    package func translation(to port: UInt16) -> Step {
        let (established, anyWindow, fiveDays): (UInt8, [UInt8], UInt32) = (3, [8, 8], 432_000)
        let original = Self.tuple(1, from: own, to: peer)
        let state = nested(4, nested(1, attribute(1, [established]), attribute(4, anyWindow), attribute(5, anyWindow)))
        let ports = nested(3, attribute(1, port.networkBytes), attribute(2, port.networkBytes))
        let entry = Self.message(
            .create, [.create, .exclusive],
            original + Self.tuple(2, from: peer, to: own) + state + nested(6, attribute(1, own.host), ports)
                + attribute(7, fiveDays.networkBytes))
        return .attempt(.firewall([Self.message(.delete, [], original), entry]))
    }

    private static func message(_ request: Request, _ flags: NetlinkMessage.Flags, _ body: [UInt8]) -> NetlinkMessage {
        NetlinkMessage(request.rawValue, flags, [2, 0, 0, 0], body)
    }

    private static func tuple(_ type: UInt16, from source: End, to target: End) -> [UInt8] {
        nested(
            type, nested(1, attribute(1, source.host), attribute(2, target.host)),
            nested(2, attribute(1, [6]), attribute(2, source.port), attribute(3, target.port)))
    }
}
