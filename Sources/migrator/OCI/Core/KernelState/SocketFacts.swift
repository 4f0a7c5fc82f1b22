/// An option of a socket whose value is a number of 32 bits, and that every program may set. CRIU forgets most of them.
package struct SocketOption: Equatable, Sendable {
    package var name: String
    package var number: Int32

    package var level: Int32 { ["SO": 1, "IPV6": 41, "TCP": 6, "UDP": 17][name.parts("_")[0]] ?? 0 }

    package static let ofConnections = list([
        "SO_KEEPALIVE": 9, "IP_TTL": 2, "IP_MTU_DISCOVER": 10, "IP_RECVERR": 11, "TCP_NODELAY": 1, "TCP_CORK": 3,
        "TCP_KEEPIDLE": 4,
        "TCP_KEEPINTVL": 5, "TCP_KEEPCNT": 6, "TCP_DEFER_ACCEPT": 9, "TCP_USER_TIMEOUT": 18, "TCP_FASTOPEN": 23,
        "TCP_NOTSENT_LOWAT": 25,
    ])
    package static let ofDatagrams = list([
        "SO_BROADCAST": 6, "SO_TIMESTAMP": 29, "SO_TIMESTAMPNS": 35, "SO_RXQ_OVFL": 40, "IP_TOS": 1, "IP_TTL": 2,
        "IP_RECVOPTS": 6,
        "IP_RETOPTS": 7, "IP_PKTINFO": 8, "IP_MTU_DISCOVER": 10, "IP_RECVERR": 11, "IP_RECVTTL": 12, "IP_RECVTOS": 13,
        "IP_RECVORIGDSTADDR": 20, "IP_MULTICAST_IF": 32, "IP_MULTICAST_TTL": 33, "IP_MULTICAST_LOOP": 34,
        "IP_MULTICAST_ALL": 49,
        "IPV6_UNICAST_HOPS": 16, "IPV6_MULTICAST_IF": 17, "IPV6_MULTICAST_HOPS": 18, "IPV6_MULTICAST_LOOP": 19,
        "IPV6_MTU_DISCOVER": 23,
        "IPV6_RECVERR": 25, "IPV6_MULTICAST_ALL": 29, "IPV6_RECVPKTINFO": 49, "IPV6_RECVHOPLIMIT": 51,
        "IPV6_DONTFRAG": 62,
        "IPV6_RECVTCLASS": 66, "IPV6_TCLASS": 67, "IPV6_RECVORIGDSTADDR": 74, "UDP_SEGMENT": 103, "UDP_GRO": 104,
    ])

    private static func list(_ numbers: KeyValuePairs<String, Int32>) -> [SocketOption] {
        numbers.map { SocketOption(name: $0, number: $1) }
    }

    static func named(_ name: String) -> SocketOption? { (ofConnections + ofDatagrams).first { $0.name == name } }
}

/// A `sockaddr_storage` of IPv4 or IPv6.
package struct SocketAddress: Equatable, Sendable {
    package static let size = 128

    package let bytes: [UInt8]

    package init(_ bytes: some Collection<UInt8>) { self.bytes = bytes.prefix(Self.size).padded(to: Self.size) }

    /// The opposite of ``host``.
    package init?(host: String) {
        if let long = [UInt8](hexDigits: host.parts(":").joined()), long.count == 16 {
            self.init([10].padded(to: 8) + long)
        } else if let short = Subnet(host) {
            self.init([2, 0, 0, 0] + short.bytes)
        } else {
            return nil
        }
    }

    package var isLong: Bool { bytes[0] == 10 }

    package var host: String {
        isLong
            ? stride(from: 8, to: 24, by: 2).map { bytes[$0...$0 + 1].hexDigits }.joined(separator: ":")
            : "\(Subnet(bytes: Array(bytes[4..<8])))"
    }

    package var fact: String { "\(host) port \(Int(bytes[2]) << 8 | Int(bytes[3]))" }
}

/// A multicast group that a socket is in.
package struct MulticastGroup: Equatable, Sendable {
    package static let senderLimit = 64
    /// Bytes of a `group_req`, and of a `group_filter` without its senders.
    private static let (requestSize, filterSize) = (136, 144)

    package var address: SocketAddress
    /// Whether the socket hears only these senders, or all others.
    package var wantsSenders = false
    package var senders: [SocketAddress] = []

    package var level: Int32 { address.isLong ? 41 : 0 }
    package var fact: String {
        ([wantsSenders ? "only" : "without"] + senders.map(\.host).sorted()).joined(separator: " ")
    }

    /// For MCAST_JOIN_GROUP.
    package func request(on interface: UInt32) -> [UInt8] { interface.nativeBytes.padded(to: 8) + address.bytes }

    /// For MCAST_MSFILTER.
    package func filter(on interface: UInt32) -> [UInt8] {
        request(on: interface) + [wantsSenders ? 1 : 0, 0, 0, 0] + UInt32(senders.count).nativeBytes
            + senders.flatMap(\.bytes)
    }

    /// Asks a socket for its filter, with room for all senders.
    package func question(on interface: UInt32) -> [UInt8] {
        MulticastGroup(address: address, senders: Array(repeating: SocketAddress([]), count: Self.senderLimit)).filter(
            on: interface)
    }

    package func answered(_ filter: [UInt8]) throws(RuntimeError) -> MulticastGroup {
        let count = Int(filter.native(at: Self.requestSize + 4, as: UInt32.self))
        guard count <= Self.senderLimit else {
            throw RuntimeError("a socket has more than \(Self.senderLimit) senders for a multicast group")
        }
        return MulticastGroup(
            address: address, wantsSenders: filter.native(at: Self.requestSize, as: UInt32.self) != 0,
            senders: (0..<count).map { SocketAddress(filter.dropFirst(Self.filterSize + $0 * SocketAddress.size)) })
    }

    /// A group that an interface is in.
    package struct Membership: Equatable, Sendable {
        package var index: UInt32
        package var interface: String
        package var group: MulticastGroup
    }

    /// - Parameter text: the files `igmp` and `igmp6` of a network.
    package static func all(in text: String) -> [Membership] {
        var (all, interface): ([Membership], (index: UInt32, name: String)) = ([], (0, ""))
        for line in text.lines {
            let words = line.words
            guard words.count > 2 else { continue }
            if line.hasPrefix("\t"), let number = UInt32(words[0], radix: 16) {
                let group = MulticastGroup(address: SocketAddress([2, 0, 0, 0] + number.nativeBytes))
                all.append(Membership(index: interface.index, interface: interface.name, group: group))
            } else if let index = UInt32(words[0]) {
                interface = (index, words[1].parts(":").first ?? "")
                guard words[2].count == 32, let address = SocketAddress(host: words[2]) else { continue }
                all.append(Membership(index: index, interface: words[1], group: MulticastGroup(address: address)))
            }
        }
        return all
    }
}
