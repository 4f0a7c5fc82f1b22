/// An app's macvlan interface in a local network.
package struct LocalLink: Equatable, Sendable {
    package static let all = (0..<4).map(LocalLink.init)

    /// Its place among the app's addresses. The first has the default route.
    let place: UInt32

    package var name: String { "lan\(place)" }
    /// It is the same on every device, because the app's sockets know the interface by it.
    var index: UInt32 { 7_700 + place }
    /// For answers from its address.
    fileprivate var table: UInt32 { 7_710 + place }

    package var silence: Step { .inApp(.mute(name)) }

    /// Also tells the switches where the app is. The kernel announces a hardware address, even if it is the same as
    /// before, and reports the groups of IPv6 multicast again when the interface gets a group.
    package func voice(_ hardware: String) -> [Step] {
        [
            .attempt(.inApp(.unmute(name))), .inApp(.switchOn(name, hardware: Self.hardware(hardware))),
            .attempt(.inApp(.group(name, of: .everything))),
        ]
    }

    fileprivate static func hardware(_ text: String) -> [UInt8]? {
        [UInt8](hexDigits: text.words.joined().parts(":").joined()).flatMap { $0.count == 6 ? $0 : nil }
    }
}

extension AppNetwork {
    private static let failure = "the app can't have its address in the local network"
    /// The address that the kernel makes of a router's prefix follows from the hardware address, and so stays in a
    /// move. Thread's border routers announce their routes with up to 64 bits.
    private static let settingsOfIPv6 = [
        ("accept_dad", "0"), ("addr_gen_mode", "0"), ("accept_ra", "2"), ("accept_ra_rt_info_max_plen", "64"),
        ("router_solicitation_interval", "1"), ("ndisc_notify", "1"),
    ]

    func localInterfaces(of container: ContainerConfiguration, _ inSite: AppAddress) throws(RuntimeError) -> [Step] {
        let entries = container.annotation("lan")?.words.map { $0.parts(",") } ?? []
        guard !entries.isEmpty else { return [] }
        var steps: [Step] = [
            .setting("ipv4/conf/all/rp_filter", "2"),
            // Reports for multicast groups are repeated for some seconds, because the first ones of a restored app are
            // dropped.
            .setting("ipv4/igmp_qrv", "7"),
        ]
        var near = ["site", "apps"].compactMap { container.annotation($0).flatMap(Subnet.init) }
        for (link, words) in zip(LocalLink.all, entries) {
            let (made, cable) = try add(link, words, container.networkSettings)
            steps += made
            if let cable { near.append(Subnet(bytes: cable.address.bytes)) }
        }
        // What has come through eth0 is answered there. The own device can't be reached through a local network.
        let routes: [LinkChange] =
            [
                .route(.everything, on: "eth0", via: inSite.gateway, table: Self.answerTable),
                .rule(from: inSite.own, table: Self.answerTable),
            ] + near.map { .route($0, on: "eth0", via: inSite.gateway, from: inSite.own) }
        let hardware = entries.map { $0[1] }
        steps += routes.map(Step.inApp) + [.write(call.path(.lan), hardware.map { $0 + "\n" }.joined())]
        return steps + (isSilent ? [] : zip(LocalLink.all, hardware).flatMap { $0.voice($1) })
    }

    /// - Parameters:
    ///   - words: the address, the hardware address, the router, and perhaps the parent.
    ///   - settings: the app's own `sysctls`, which take precedence.
    private func add(_ link: LocalLink, _ words: [String], _ settings: [(path: String, value: String)])
        throws(RuntimeError) -> (steps: [Step], cable: Cable?)
    {
        guard (3...4).contains(words.count), let own = Subnet(words[0]), let hardware = LocalLink.hardware(words[1]),
            let router = Subnet(words[2])
        else { throw RuntimeError("\(Self.failure): its annotation is damaged") }
        let (name, cable) = (link.name, cables.first { $0.address.contains(own) })
        guard let parent = cable?.name ?? words.dropFirst(3).first(where: bareInterfaces.contains) else {
            throw RuntimeError("\(Self.failure): this device has no Ethernet link to the network of \(own)")
        }
        let usual = Self.settingsOfIPv6.filter { key, _ in !settings.contains { $0.path == "ipv6/conf/default/\(key)" }
        }
        let chosen = settings.filter { $0.path.parts("/").contains(name) }
        let tuning =
            usual.map { Step.setting("ipv6/conf/\(name)/\($0)", $1) } + chosen.map { .setting($0.path, $0.value) }
        let routes: [LinkChange] =
            link.place == 0
            ? [.route(.everything, on: name, via: router)]
            : [
                .route(own.network, on: name, table: link.table),
                .route(.everything, on: name, via: router, table: link.table), .rule(from: own, table: link.table),
            ]
        let start: [Step] = [
            .onDevice(.addMacvlan(name, index: link.index, parent: parent, hardware: hardware)), link.silence,
            .setting("ipv4/conf/\(name)/arp_notify", "1"),
        ]
        let changes: [LinkChange] = [.address(own, on: name), .switchOn(name)] + routes
        return (start + tuning.map(Step.attempt) + changes.map(Step.inApp), cable)
    }
}

/// An IPv6 address or route that an app has from a router. A restored app needs it at once, and can't ask the router
/// before it is accepted. The numbers are those of linux/rtnetlink.h and linux/if_addr.h.
package struct LearnedIPv6: Equatable, Sendable {
    /// In a checkpoint, with one on each line.
    package static let fileName = "ipv6"
    package static let limit = 64
    /// Requests for all addresses, and all routes.
    package static let questions = [
        NetlinkMessage(22, .all, [family].padded(to: 8)), NetlinkMessage(26, .all, [family].padded(to: 12)),
    ]

    private static let family: UInt8 = 10
    private static let (newAddress, newRoute): (UInt16, UInt16) = (20, 24)
    private static let addressLength = 16
    /// Seconds. A router repeats its routes sooner, and can't withdraw those that were restored.
    private static let longestRoute: UInt32 = 3_600
    /// Worse than that of the routes which the kernel learns anew.
    private static let firstMetric: UInt32 = 2_048

    var isRoute: Bool
    var index: UInt32
    var address: [UInt8]
    var prefix: UInt8
    /// Empty for an address, and for a network on the link.
    var router: [UInt8] = []
    /// Seconds for which it is valid, and for which an address is preferred.
    var valid: UInt32
    var preferred: UInt32 = 0

    /// - Parameter answers: to the ``questions``.
    package static func all(in answers: [NetlinkMessage]) -> [LearnedIPv6] {
        var all: [LearnedIPv6] = []
        // The kernel lists the better one of two routes first.
        for var entry in answers.compactMap({ $0.type == newAddress ? address(in: $0) : route(in: $0) })
        where entry.isValid && !entry.address.starts(with: [0xFE, 0x80]) {
            let same = all.firstIndex { $0.isSame(as: entry) }
            if let same { entry.valid = max(entry.valid, all[same].valid) }
            if let same { all[same] = entry } else { all.append(entry) }
        }
        return Array(all.prefix(limit))
    }

    private func isSame(as other: LearnedIPv6) -> Bool {
        (isRoute, index, address, prefix, router) == (
            other.isRoute, other.index, other.address, other.prefix, other.router
        )
    }

    private static func address(in message: NetlinkMessage) -> LearnedIPv6? {
        let values = message.attributes(after: 8)
        guard let address = values[1], let times = values[6] else { return nil }
        return LearnedIPv6(
            isRoute: false, index: message.body.native(at: 4), address: address, prefix: message.body.native(at: 1),
            valid: times.native(at: 4), preferred: times.native(at: 0))
    }

    private static func route(in message: NetlinkMessage) -> LearnedIPv6? {
        let (mainTable, unicast, ticksPerSecond): (UInt8, UInt8, Int32) = (254, 1, 100)
        let values = message.attributes(after: 12)
        guard message.type == newRoute, message.body.native(at: 4) == mainTable, message.body.native(at: 7) == unicast,
            let index = values[4]
        else { return nil }
        let ticks = values[12]?.native(at: 8, as: Int32.self) ?? 0
        return LearnedIPv6(
            isRoute: true, index: index.native(at: 0), address: values[1] ?? [UInt8]().padded(to: addressLength),
            prefix: message.body.native(at: 1), router: values[5] ?? [],
            valid: ticks == 0 ? longestRoute : UInt32(clamping: ticks / ticksPerSecond))
    }

    /// A checkpoint comes from another device, and may change only the app's own interfaces in local networks.
    private var isValid: Bool {
        LocalLink.all.contains { $0.index == index } && address.count == Self.addressLength && prefix <= 128
            && [0, Self.addressLength].contains(router.count) && valid > 0
    }

    package var line: String {
        let numbers = [isRoute ? 1 : 0, index, UInt32(prefix), valid, preferred] + (address + router).map(UInt32.init)
        return numbers.map { "\($0)" }.joined(separator: " ")
    }

    /// Puts back those of a file.
    package static func steps(of lines: [String]) -> [Step] {
        lines.prefix(limit).enumerated().compactMap { place, line in
            let numbers = line.words.compactMap { UInt32($0) }
            guard numbers.count > 5 else { return nil }
            let bytes = numbers[5...].map(UInt8.init(truncatingIfNeeded:))
            let entry = LearnedIPv6(
                isRoute: numbers[0] == 1, index: numbers[1], address: Array(bytes.prefix(addressLength)),
                prefix: UInt8(clamping: numbers[2]), router: Array(bytes.dropFirst(addressLength)), valid: numbers[3],
                preferred: numbers[4])
            return entry.isValid ? .attempt(.inApp(.learned(entry, place: UInt32(place)))) : nil
        }
    }

    /// - Parameter place: gives each route a metric of its own, so that two routers don't become one route.
    func message(place: UInt32, _ flags: NetlinkMessage.Flags) -> NetlinkMessage {
        guard isRoute else {
            let withoutProbeAndRoute: UInt32 = 0x202
            let times = (min(preferred, valid).nativeBytes + valid.nativeBytes).padded(to: 16)
            return NetlinkMessage(
                Self.newAddress, flags, [Self.family, prefix, 0, 0], index.nativeBytes, attribute(1, address),
                attribute(6, times), attribute(8, withoutProbeAndRoute.nativeBytes))
        }
        return NetlinkMessage(
            Self.newRoute, flags, [Self.family, prefix, 0, 0, 254, 3, 0, 1].padded(to: 12), attribute(1, address),
            attribute(4, index.nativeBytes), router.isEmpty ? [] : attribute(5, router),
            attribute(6, (Self.firstMetric + place).nativeBytes),
            attribute(23, min(valid, Self.longestRoute).nativeBytes))
    }
}
