/// The rules of nftables in an app's own network. The numbers are those of linux/netfilter/nf_tables.h.
package enum AppFirewall {
    private enum Family: UInt8 { case both = 1, ipv4 = 2 }
    private enum Hook: UInt32 { case prerouting, input, output = 3, postrouting }
    private typealias Expression = [UInt8]

    private static let (namesTable, lockTable) = ("poise", "poise-lock")
    /// CRIU's own packets have it.
    private static let criuMark: UInt32 = 0xC114

    /// Apps expect a name server at 127.0.0.11, as in Docker's own networks. migrator's is at the gateway.
    package static func nameServer(for app: AppAddress) -> [NetlinkMessage] {
        let (table, local, nameServer) = (namesTable, [127] as [UInt8], [127, 0, 0, 11] as [UInt8])
        let questions = [UInt8(6), 17].map { transport in
            rule(
                .ipv4, table, "out",
                header(16, is: nameServer) + meta(16, is: [transport]) + header(2, is: [0, 53], base: 2)
                    + translate(to: app.gateway, port: 7_704))
        }
        return batch(
            [
                message(0, .create, .ipv4, attribute(1, table)),
                chain(.ipv4, table, "in", .prerouting, priority: -300),
                chain(.ipv4, table, "out", .output, priority: -100, type: "nat"),
                chain(.ipv4, table, "source", .postrouting, priority: 100, type: "nat"),
                rule(.ipv4, table, "in", meta(6, is: "eth0\0".rawBytes) + header(16, is: local) + drop),
                rule(
                    .ipv4, table, "source",
                    header(12, is: local) + header(16, is: app.gateway.bytes) + translate(to: app.own)),
            ] + questions)
    }

    /// Gives new TCP connections to hosts outside the apps' network one of these source ports. The device then sends
    /// them from the site's address. Call it after ``nameServer(for:)``.
    ///
    /// A closed connection keeps its port for two minutes. So if an app opens connections to one host faster than its
    /// ports become free, the further ones keep their own port, and get the device's address.
    package static func sourcePorts(_ ports: ClosedRange<UInt16>, of app: AppAddress, in apps: Subnet)
        -> [NetlinkMessage]
    {
        let (hosts, perSecond, burst, memory): (String, UInt64, UInt32, UInt64) = ("hosts", 2, 200, 120_000)
        let (timeoutsAndExpressions, ofAddresses, update): (UInt32, UInt32, UInt32) = (0x30, 7, 1)
        let (syn, ack): (UInt8, UInt8) = (2, 16)
        let set = message(
            9, .create, .ipv4, attribute(1, namesTable), attribute(2, hosts), number(3, timeoutsAndExpressions),
            number(4, ofAddresses), number(5, 4), number(10, 1), attribute(11, memory.networkBytes),
            number(12, UInt32(memory)))
        let isNew = meta(16, is: [6]) + load(13, size: 1, base: 2) + masked([syn | ack]) + compare([syn])
        let isOutside =
            load(16, size: 1) + compare([127], isEqual: false) + load(16, size: 4) + masked(apps.mask)
            + compare(apps.bytes, isEqual: false)
        let rate = [attribute(1, perSecond.networkBytes), attribute(2, UInt64(1).networkBytes), number(3, burst)]
        let isInTime = expression(
            "dynset", attribute(1, hosts), number(2, 1), number(3, update), number(4, 1),
            nested(7, attribute(1, "limit"), nested(2, Array(rate.joined()))))
        let translation =
            constant(1, app.own.bytes) + constant(2, ports.lowerBound.networkBytes)
            + constant(3, ports.upperBound.networkBytes)
            + expression("nat", number(1, 0), number(2, 2), number(3, 1), number(5, 2), number(6, 3))
        return batch([
            set, rule(.ipv4, namesTable, "source", isNew + isOutside + load(16, size: 4) + isInTime + translation),
        ])
    }

    /// Lets no packet of TCP reach the app's sockets, also none from its other sockets. So they stay as they are while
    /// CRIU saves them, and none is reset while its other end is still missing.
    ///
    /// CRIU could do that, but waits for the kernel to free its rules. Containers that share a network have a lock
    /// each.
    ///
    /// It also drops router advertisements: CRIU can't save an app that has unread news of its addresses.
    package static func lock(_ call: RuncCall) -> Step {
        let (icmpOfIPv6, advertisement): (UInt8, UInt8) = (58, 134)
        let dropped = [
            meta(16, is: [6]) + meta(3, is: criuMark.nativeBytes, isEqual: false),
            meta(16, is: [icmpOfIPv6]) + header(0, is: [advertisement], base: 2),
        ]
        return .firewall(batch(lockChain(call) + dropped.map { rule(.both, lockTable, call.link, $0 + drop) }))
    }

    package static func unlock(_ call: RuncCall) -> Step {
        .firewall(batch(lockChain(call) + [message(8, [], .both, attribute(1, lockTable), attribute(2, call.link))]))
    }

    private static func lockChain(_ call: RuncCall) -> [NetlinkMessage] {
        [
            message(0, .create, .both, attribute(1, lockTable)),
            chain(.both, lockTable, call.link, .input, priority: -300),
        ]
    }

    // MARK: What the app has made

    /// Requests for all tables, chains and rules.
    package static let questions = [1, 4, 7].map { (kind: UInt16) in NetlinkMessage(0xA00 + kind, .all, [0, 0, 0, 0]) }

    /// - Parameter answers: to the ``questions``.
    /// - Returns: a table in which the app has made something; nil if there is none.
    package static func ownTable(in answers: [NetlinkMessage]) -> String? {
        let entries = answers.map { (kind: $0.type & 0xFF, values: $0.attributes(after: 4)) }
        let hasOurTable = entries.contains { $0.values[1]?.cText == namesTable }
        // A container that Poise 0.2 has started has these rules for the name server.
        var earlier = hasOurTable ? [] : ["raw PREROUTING", "nat OUTPUT", "nat OUTPUT", "nat POSTROUTING"]
        return entries.first { kind, values in
            let table = values[1]?.cText ?? ""
            if table == namesTable || table == lockTable { return false }
            switch kind {
            // To list the rules of iptables makes these, too.
            case 0: return !["raw", "nat", "filter", "mangle"].contains(table)
            case 3: return values[5] == [0, 0, 0, 0]
            default:
                return earlier.firstIndex(of: "\(table) \(values[2]?.cText ?? "")").map { earlier.remove(at: $0) }
                    == nil
            }
        }?.values[1]?.cText
    }

    // MARK: Encoding

    private static func batch(_ messages: [NetlinkMessage]) -> [NetlinkMessage] {
        [NetlinkMessage(16, [], [0, 0, 0, 10])] + messages + [NetlinkMessage(17, [], [0, 0, 0, 10])]
    }

    private static func message(_ kind: UInt16, _ flags: NetlinkMessage.Flags, _ family: Family, _ parts: [UInt8]...)
        -> NetlinkMessage
    {
        NetlinkMessage(0xA00 + kind, flags.union(.answer), [family.rawValue, 0, 0, 0], Array(parts.joined()))
    }

    private static func number(_ type: UInt16, _ value: UInt32) -> [UInt8] { attribute(type, value.networkBytes) }

    private static func chain(
        _ family: Family, _ table: String, _ name: String, _ hook: Hook, priority: Int32, type: String = "filter"
    ) -> NetlinkMessage {
        let place = nested(4, number(1, hook.rawValue), number(2, UInt32(bitPattern: priority)))
        return message(3, .create, family, attribute(1, table), attribute(3, name), place, attribute(7, type))
    }

    private static func rule(_ family: Family, _ table: String, _ chain: String, _ expressions: Expression)
        -> NetlinkMessage
    {
        message(6, [.create, .append], family, attribute(1, table), attribute(2, chain), nested(4, expressions))
    }

    private static func expression(_ name: String, _ parts: [UInt8]...) -> Expression {
        nested(1, attribute(1, name), nested(2, Array(parts.joined())))
    }

    private static func compare(_ value: [UInt8], isEqual: Bool = true) -> Expression {
        expression("cmp", number(1, 1), number(2, isEqual ? 0 : 1), nested(3, attribute(1, value)))
    }

    /// - Parameter base: 1 for the header of IP, 2 for that of TCP or UDP.
    private static func header(_ offset: UInt32, is value: [UInt8], base: UInt32 = 1) -> Expression {
        load(offset, size: value.count, base: base) + compare(value)
    }

    private static func load(_ offset: UInt32, size: Int, base: UInt32 = 1) -> Expression {
        expression("payload", number(1, 1), number(2, base), number(3, offset), number(4, UInt32(size)))
    }

    private static func masked(_ mask: [UInt8]) -> Expression {
        expression(
            "bitwise", number(1, 1), number(2, 1), number(3, UInt32(mask.count)), nested(4, attribute(1, mask)),
            nested(5, attribute(1, mask.map { _ in 0 })))
    }

    private static func constant(_ register: UInt32, _ value: [UInt8]) -> Expression {
        expression("immediate", number(1, register), nested(2, attribute(1, value)))
    }

    /// - Parameter key: 3 for the mark, 6 for the interface, 16 for the protocol.
    private static func meta(_ key: UInt32, is value: [UInt8], isEqual: Bool = true) -> Expression {
        expression("meta", number(1, 1), number(2, key)) + compare(value, isEqual: isEqual)
    }

    private static let drop = expression("immediate", number(1, 0), nested(2, nested(2, number(1, 0))))

    /// With a port it replaces the destination, otherwise the source.
    private static func translate(to address: Subnet, port: UInt16? = nil) -> Expression {
        guard let port else {
            return constant(1, address.bytes) + expression("nat", number(1, 0), number(2, 2), number(3, 1))
        }
        return constant(1, address.bytes) + constant(2, port.networkBytes)
            + expression("nat", number(1, 1), number(2, 2), number(3, 1), number(5, 2))
    }
}
