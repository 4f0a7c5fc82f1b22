/// A message to or from the network of the kernel (RFC 3549).
package struct NetlinkMessage: Equatable, Sendable {
    package struct Flags: OptionSet, Sendable {
        package let rawValue: UInt16
        package init(rawValue: UInt16) { self.rawValue = rawValue }

        package static let request = Self(rawValue: 1)
        package static let answer = Self(rawValue: 4)
        package static let replace = Self(rawValue: 0x100)
        package static let exclusive = Self(rawValue: 0x200)
        package static let create = Self(rawValue: 0x400)
        package static let append = Self(rawValue: 0x800)
        package static let all = Self(rawValue: 0x300)
    }

    package static let errorType: UInt16 = 2
    package static let endType: UInt16 = 3

    package var type: UInt16
    package var flags: Flags
    package var body: [UInt8]

    package init(_ type: UInt16, _ flags: Flags, _ parts: [UInt8]...) {
        (self.type, self.flags, body) = (type, flags.union(.request), Array(parts.joined()))
    }

    package var bytes: [UInt8] {
        (UInt32(16 + body.count).nativeBytes + type.nativeBytes + flags.rawValue.nativeBytes).padded(to: 16) + body
    }

    package static func all(in bytes: [UInt8]) -> [NetlinkMessage] {
        var (rest, messages) = (bytes[...], [NetlinkMessage]())
        while case let length = Int(rest.native(at: 0, as: UInt32.self)), length >= 16, length <= rest.count {
            messages.append(NetlinkMessage(rest.native(at: 4), [], Array(rest.prefix(length).dropFirst(16))))
            rest = rest.dropFirst((length + 3) & ~3)
        }
        return messages
    }

    /// By type.
    ///
    /// - Parameter header: the bytes before them.
    package func attributes(after header: Int) -> [UInt16: [UInt8]] { Array(body.dropFirst(header)).attributes }
}

package func attribute(_ type: UInt16, _ value: [UInt8]) -> [UInt8] {
    (UInt16(4 + value.count).nativeBytes + type.nativeBytes + value).padded(to: (value.count + 7) & ~3)
}

package func attribute(_ type: UInt16, _ text: String) -> [UInt8] { attribute(type, text.rawBytes + [0]) }
package func nested(_ type: UInt16, _ inner: [UInt8]...) -> [UInt8] { attribute(type | 0x8000, Array(inner.joined())) }

extension [UInt8] {
    /// The attributes of netlink in these bytes, by type.
    var attributes: [UInt16: [UInt8]] {
        var (rest, all) = (self[...], [UInt16: [UInt8]]())
        while case let length = Int(rest.native(at: 0, as: UInt16.self)), length >= 4, length <= rest.count {
            all[rest.native(at: 2) & 0x3FFF] = Array(rest.prefix(length).dropFirst(4))
            rest = rest.dropFirst((length + 3) & ~3)
        }
        return all
    }

    /// Up to its zero byte.
    var cText: String { String(rawBytes: prefix { $0 != 0 }) }
}

/// An address of IPv4, or a network.
package struct Subnet: Hashable, Sendable, CustomStringConvertible {
    package var bytes: [UInt8]
    package var prefix: UInt8

    package static let everything = Subnet(bytes: [0, 0, 0, 0], prefix: 0)

    package init(bytes: [UInt8], prefix: UInt8 = 32) { (self.bytes, self.prefix) = (bytes, prefix) }

    package init?(_ text: String) {
        let parts = text.parts("/")
        (bytes, prefix) = (
            parts.first?.parts(".").compactMap { UInt8($0) } ?? [], parts.count == 2 ? UInt8(parts[1]) ?? 99 : 32
        )
        guard bytes.count == 4, prefix <= 32 else { return nil }
    }

    package var description: String { bytes.map { "\($0)" }.joined(separator: ".") }

    private var number: UInt32 { bytes.reversed().native(at: 0) }
    private var hostBits: UInt32 { .max >> prefix }
    var mask: [UInt8] { (~hostBits).networkBytes }
    var network: Subnet { Subnet(bytes: (number & ~hostBits).networkBytes, prefix: prefix) }
    var broadcast: [UInt8] { (number | hostBits).networkBytes }

    package func contains(_ address: Subnet) -> Bool { (number ^ address.number) & ~hostBits == 0 }

    /// It is the same on every device, so that neighbours find an app at once after a move.
    package var hardwareAddress: [UInt8] { [2, 0x50] + bytes }
}

/// One change of interfaces, addresses or routes.
package enum LinkChange: Equatable, Sendable {
    case addBridge(String, hardware: [UInt8])
    /// The other end, `eth0`, is in the app's network.
    case addCable(String, appHardware: [UInt8])
    /// It is in the app's network. Sockets of the app know the interface by its number.
    case addMacvlan(String, index: UInt32, parent: String, hardware: [UInt8])
    case switchOn(String, hardware: [UInt8]? = nil, bridge: String? = nil)
    /// Lets a bridge send packets back to this link.
    case hairpin(String)
    /// migrator's rules know by it which address an app may send from.
    case group(String, of: Subnet)
    case delete(String)
    case address(Subnet, on: String)
    case route(Subnet, on: String, via: Subnet? = nil, from: Subnet? = nil, table: UInt32 = 254)
    case rule(from: Subnet, table: UInt32)
    /// - Parameter isPermanent: otherwise the kernel checks it later.
    case neighbor(Subnet, on: String, hardware: [UInt8], isPermanent: Bool)
    /// The kernel keeps the packets for a neighbour whose hardware address it doesn't know.
    case unknownNeighbor(Subnet, on: String)
    /// A queue without room drops every packet, and nothing tells the app so. CRIU can't save an app that has unread
    /// news of its interfaces.
    case mute(String)
    case unmute(String)
    case learned(LearnedIPv6, place: UInt32)

    /// The numbers are those of linux/rtnetlink.h and linux/if_link.h.
    ///
    /// - Parameters:
    ///   - appNetwork: an open file of the app's network namespace.
    ///   - index: finds the number of an interface.
    package func message(appNetwork: Int32, index: (String) throws -> UInt32) rethrows -> NetlinkMessage {
        let (new, any): (NetlinkMessage.Flags, NetlinkMessage.Flags) = (
            [.create, .exclusive, .answer], [.create, .replace, .answer]
        )
        let (newLink, setLink, inApp) = (UInt16(16), UInt16(19), attribute(28, appNetwork.nativeBytes))
        func link(_ index: UInt32 = 0, isUp: Bool = false) -> [UInt8] {
            [0, 0, 0, 0] + index.nativeBytes + [isUp ? 1 : 0, 0, 0, 0, isUp ? 1 : 0, 0, 0, 0]
        }
        func kind(_ name: String, _ details: [UInt8] = []) -> [UInt8] {
            nested(18, attribute(1, name), details.isEmpty ? [] : nested(2, details))
        }
        func queue(_ name: String) throws -> [UInt8] {
            ([0, 0, 0, 0] + (try index(name)).nativeBytes + [0, 0, 0, 0, 255, 255, 255, 255]).padded(to: 20)
        }
        switch self {
        case .addBridge(let name, let hardware):
            return NetlinkMessage(newLink, new, link(), attribute(3, name), attribute(1, hardware), kind("bridge"))
        case .addCable(let name, let hardware):
            let peer = attribute(1, link() + attribute(3, "eth0") + attribute(1, hardware) + inApp)
            return NetlinkMessage(newLink, new, link(), attribute(3, name), kind("veth", peer))
        case .addMacvlan(let name, let own, let parent, let hardware):
            let asBridge = attribute(1, UInt32(4).nativeBytes)
            return NetlinkMessage(
                newLink, new, link(own), attribute(3, name), attribute(1, hardware),
                attribute(5, try index(parent).nativeBytes), inApp,
                kind("macvlan", asBridge))
        case .switchOn(let name, let hardware, let bridge):
            let master = try bridge.map { attribute(10, try index($0).nativeBytes) }
            return NetlinkMessage(
                setLink, .answer, link(try index(name), isUp: true), hardware.map { attribute(1, $0) } ?? [],
                master ?? [])
        case .hairpin(let name):
            return NetlinkMessage(
                newLink, .answer, link(try index(name)),
                nested(18, attribute(4, "bridge"), nested(5, attribute(4, [1]))))
        case .group(let name, let app):
            let number = app.bytes.dropFirst().reduce(1) { $0 << 8 | UInt32($1) }
            return NetlinkMessage(setLink, .answer, link(try index(name)), attribute(27, number.nativeBytes))
        case .delete(let name): return NetlinkMessage(17, .answer, link(try index(name)))
        case .address(let address, let name):
            return NetlinkMessage(
                20, any, [2, address.prefix, 0, 0], try index(name).nativeBytes, attribute(2, address.bytes),
                attribute(1, address.bytes),
                address.prefix < 31 ? attribute(4, address.broadcast) : [])
        case .route(let target, let name, let gateway, let source, let table):
            // A gateway counts as a neighbour, whatever the other routes say.
            let (scope, flags): (UInt8, UInt32) = gateway == nil ? (253, 0) : (0, 4)
            return NetlinkMessage(
                24, any, [2, target.prefix, 0, 0, 0, 3, scope, 1], flags.nativeBytes, attribute(1, target.bytes),
                attribute(4, try index(name).nativeBytes), attribute(15, table.nativeBytes),
                gateway.map { attribute(5, $0.bytes) } ?? [],
                source.map { attribute(7, $0.bytes) } ?? [])
        case .rule(let source, let table):
            return NetlinkMessage(
                32, new, [2, 0, 32, 0, 0, 0, 0, 1, 0, 0, 0, 0], attribute(2, source.bytes),
                attribute(15, table.nativeBytes))
        case .neighbor(let address, let name, let hardware, let isPermanent):
            return NetlinkMessage(
                28, any, [2, 0, 0, 0], try index(name).nativeBytes, [isPermanent ? 0x80 : 4, 0, 0, 0],
                attribute(1, address.bytes),
                attribute(2, hardware))
        case .unknownNeighbor(let address, let name):
            return NetlinkMessage(
                28, any, [2, 0, 0, 0], try index(name).nativeBytes, [1, 0, 0, 0], attribute(1, address.bytes))
        case .mute(let name):
            return NetlinkMessage(36, any, try queue(name), attribute(1, "pfifo"), attribute(2, [0, 0, 0, 0]))
        case .unmute(let name): return NetlinkMessage(37, .answer, try queue(name))
        case .learned(let entry, let place): return entry.message(place: place, any)
        }
    }
}
