public import Contracts
import OCICore

/// The netlink messages of one of netfilter's packet queues. The names are those of linux/netfilter/nfnetlink_queue.h.
public struct PacketQueueMessages: Sendable {
    private enum Kind: UInt16 { case packet, verdict, configuration, batchVerdict }
    private enum Setting: UInt16 { case command = 1, parameters, maximumLength, mask, flags }

    private static let subsystem: UInt16 = 3
    private static let bindCommand: UInt8 = 1
    private static let copyOnlyMetadata: UInt8 = 1
    /// Large packets are queued whole, and not cut into segments.
    private static let segmentationOffload: UInt32 = 1 << 2
    private static let packetHeader: UInt16 = 1
    private static let verdictHeader: UInt16 = 2
    private static let markAttribute: UInt16 = 3
    private static let accept: UInt32 = 1
    /// The bytes of `struct nfgenmsg`.
    private static let headerSize = 4
    /// Further packets are dropped, and TCP sends them again.
    public static let packetLimit: UInt32 = 2_048

    public let number: UInt16

    /// The queue of an app's packets. Other programs use low numbers.
    public init(of address: IPv4Address) { number = UInt16(truncatingIfNeeded: address.number) ^ 0x8000 }

    /// Makes a socket the queue's reader. The kernel answers it.
    public var binding: [UInt8] {
        let flags = Self.segmentationOffload.networkBytes
        let settings: [(Setting, [UInt8])] = [
            (.command, [Self.bindCommand, 0, 0, 0]), (.parameters, [0, 0, 0, 0, Self.copyOnlyMetadata]),
            (.maximumLength, Self.packetLimit.networkBytes), (.mask, flags), (.flags, flags),
        ]
        return message(.configuration, .answer, settings.flatMap { attribute($0.rawValue, $1) })
    }

    /// Lets this packet pass, and all before it.
    public func release(upTo packet: UInt32) -> [UInt8] {
        let verdict = attribute(Self.verdictHeader, Self.accept.networkBytes + packet.networkBytes)
        let mark = attribute(Self.markAttribute, SiteNetwork.releaseMark.networkBytes)
        return message(.batchVerdict, [], verdict + mark)
    }

    private func message(_ kind: Kind, _ flags: NetlinkMessage.Flags, _ attributes: [UInt8]) -> [UInt8] {
        NetlinkMessage(Self.subsystem << 8 | kind.rawValue, flags, [0, 0] + number.networkBytes, attributes).bytes
    }

    /// Whether a datagram from the kernel tells of a packet. It only looks at the message's type.
    public static func isPacket(_ datagram: ArraySlice<UInt8>) -> Bool {
        datagram.native(at: 4, as: UInt16.self) == subsystem << 8 | Kind.packet.rawValue
    }

    /// The ID of the packet that a datagram tells of.
    public static func packet(in datagram: [UInt8]) -> UInt32? {
        let header = NetlinkMessage.all(in: datagram).last?.attributes(after: headerSize)[packetHeader]
        return header.map { $0.native(at: 0, as: UInt32.self).bigEndian }
    }

    /// The `errno` in the kernel's answer, which is 0 for success; nil if the datagram is no answer.
    public static func error(in datagram: [UInt8]) -> Int32? {
        NetlinkMessage.all(in: datagram).first { $0.type == NetlinkMessage.errorType }.map { -$0.body.native(at: 0) }
    }
}
