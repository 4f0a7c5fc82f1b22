/// One thing that the runtime does to the device.
package enum Step: Equatable, Sendable {
    /// Gives the app's network namespace its name: that of a file in /proc, or a new one.
    case nameNetwork(String?)
    case forgetNetwork
    case onDevice(LinkChange)
    case inApp(LinkChange)
    case firewall([NetlinkMessage])
    /// A path below /proc/sys/net of the app.
    case setting(String, String)
    case write(String, String, mode: UInt16 = 0o600)
    case remove(String)
    case giveToRoot(String)
    /// Makes a link in the container's files.
    case link(String, to: String, root: String)
    /// The files of an image have times with parts of a second where it was built, and without them on the devices that got it from
    /// there. A moved app would think that they have changed.
    case cutFileTimes(layer: String)
    /// A failure of this step is no failure of the others.
    indirect case attempt(Step)
}

/// An app's address in the site's network.
package struct AppAddress: Equatable, Sendable {
    package var own: Subnet
    package var gateway: Subnet

    /// - Returns: nil for a container without a way out.
    init?(_ annotation: (String) -> String?) {
        guard let own = annotation("address").flatMap(Subnet.init),
            let gateway = annotation("gateway").flatMap(Subnet.init)
        else {
            return nil
        }
        (self.own, self.gateway) = (own, gateway)
    }

    /// That of IEEE 802.3's pause frames, which a bridge drops at once. Frames for other addresses pass the device's firewall if it has the
    /// module br_netfilter. That would lead the answers for translated connections to their clients after all.
    private static let nowhere: [UInt8] = [0x01, 0x80, 0xC2, 0, 0, 0x01]

    /// After the first, the app's packets reach nobody, and nothing tells the app so. The second ends that.
    package var silence: Step {
        .inApp(.neighbor(gateway, on: "eth0", hardware: Self.nowhere, isPermanent: true))
    }
    package var voice: Step {
        .inApp(.neighbor(gateway, on: "eth0", hardware: gateway.hardwareAddress, isPermanent: true))
    }

    /// After the first, the device keeps the packets for the app. The second sends them.
    package var waiting: Step { .attempt(.onDevice(.unknownNeighbor(own, on: AppNetwork.bridge))) }
    package var delivery: Step {
        .attempt(.onDevice(.neighbor(own, on: AppNetwork.bridge, hardware: own.hardwareAddress, isPermanent: false)))
    }
}

extension ContainerConfiguration {
    package var address: AppAddress? { AppAddress(annotation) }
    /// The addresses of all apps.
    package var appNetwork: Subnet? { annotation("apps").flatMap(Subnet.init) }
}

/// The steps that give a container its network, and take it away.
package struct AppNetwork: Sendable {
    /// An interface of the device with a cable.
    package struct Cable: Equatable, Sendable {
        package var name: String
        /// The device's own, with the length of its network's mask.
        package var address: Subnet

        package init(name: String, address: Subnet) { (self.name, self.address) = (name, address) }
    }

    package static let bridge = "poise0"
    /// The interface of an app that has its own address in the local network.
    package static let localInterface = "lan0"
    /// The routing table of the device for new versions of apps, and that of an app for its answers through `eth0`.
    private static let (trialTable, answerTable): (UInt32, UInt32) = (7_702, 7_700)

    package var call: RuncCall
    /// Whether it is a new version of an app whose earlier one runs.
    package var isTrial = false
    /// A restored app neither sends nor hears anything until it is accepted.
    package var isSilent = false
    package var hasBridge = true
    package var cables: [Cable] = []

    package init(_ call: RuncCall) { self.call = call }

    /// The kernel keeps the namespace while it sends data of closed connections. Its interfaces must not stay: they have the app's addresses,
    /// which another container of the app may need.
    ///
    /// - Parameter isOwn: false if it is the network of another container.
    package func removal(isOwn: Bool = true) -> [Step] {
        let links: [Step] = [.inApp(.delete(Self.localInterface)), .onDevice(.delete(call.link))]
        return ((isOwn ? links : [AppFirewall.unlock(call)]) + [.remove(call.path(.lan)), .forgetNetwork]).map(
            Step.attempt)
    }

    /// - Parameter namespace: the file in /proc of one that runc has made.
    package func steps(for container: ContainerConfiguration, namespace: String? = nil) throws(RuntimeError) -> [Step] {
        // Docker's usual settings: every user may open low ports and ping. But no Multipath TCP, which CRIU can't save: servers built
        // with Go 1.24 or newer use it where they can, and otherwise TCP.
        var steps =
            removal() + [
                .nameNetwork(namespace), .inApp(.switchOn("lo")), .setting("ipv4/ip_unprivileged_port_start", "0"),
                .attempt(.setting("ipv4/ping_group_range", "0 2147483647")), .attempt(.setting("mptcp/enabled", "0")),
            ]
        // runc makes these in the app's first process, which a restore leaves out.
        steps += container.networkSettings.map { .attempt(.setting($0.path, $0.value)) }
        if isSilent { steps.append(AppFirewall.lock(call)) }
        guard let address = container.address else { return steps }
        steps +=
            cable(address) + [
                .inApp(.address(address.own, on: "eth0")), .inApp(.switchOn("eth0")),
                .inApp(.route(address.gateway, on: "eth0")),
                .inApp(.route(.everything, on: "eth0", via: address.gateway)),
                isSilent ? address.silence : address.voice,
                .attempt(.setting("ipv4/conf/eth0/route_localnet", "1")),
                .attempt(.firewall(AppFirewall.nameServer(for: address))),
            ]
        return steps + sourcePorts(of: container, address) + (try localInterface(of: container, address))
    }

    private func sourcePorts(of container: ContainerConfiguration, _ address: AppAddress) -> [Step] {
        let ends = container.annotation("source-ports")?.parts("-").compactMap { UInt16($0) } ?? []
        guard ends.count == 2, ends[0] <= ends[1], let apps = container.appNetwork else { return [] }
        return [
            .attempt(.firewall(AppFirewall.sourcePorts(ends[0]...ends[1], of: address, in: apps))),
            // Otherwise a late packet would stay untranslated, and get a reset.
            .attempt(.setting("netfilter/nf_conntrack_tcp_be_liberal", "1")),
            .write(call.path(.sourcePorts), ""),
        ]
    }

    /// Its other end is on the bridge. But if the earlier version of the app runs, that is there already: then only packets that migrator has
    /// marked reach the new version.
    private func cable(_ address: AppAddress) -> [Step] {
        let (link, gateway) = (call.link, address.gateway)
        // migrator or another container may be making the bridge, too.
        let bridge: [LinkChange] = [
            .addBridge(Self.bridge, hardware: gateway.hardwareAddress), .address(gateway, on: Self.bridge),
            .switchOn(Self.bridge),
        ]
        let end: [LinkChange] =
            isTrial
            ? [
                .switchOn(link, hardware: gateway.hardwareAddress),
                .neighbor(address.own, on: link, hardware: address.own.hardwareAddress, isPermanent: true),
                .route(address.own, on: link, table: Self.trialTable),
            ]
            // Without hairpin the app could not reach its own published ports.
            : [.switchOn(link, bridge: Self.bridge), .hairpin(link)]
        return (hasBridge ? [] : bridge.map { .attempt(.onDevice($0)) })
            + ([.addCable(link, appHardware: address.own.hardwareAddress), .group(link, of: address.own)] + end).map(
                Step.onDevice)
    }

    private func localInterface(of container: ContainerConfiguration, _ inSite: AppAddress) throws(RuntimeError)
        -> [Step]
    {
        guard let words = container.annotation("lan")?.parts(",") else { return [] }
        let (name, failure) = (Self.localInterface, "the app can't have its address in the local network")
        guard words.count == 3, let own = Subnet(words[0]), let hardware = Self.hardware(words[1]),
            let router = Subnet(words[2])
        else {
            throw RuntimeError("\(failure): its annotation is damaged")
        }
        guard let cable = cables.first(where: { $0.address.contains(own) }) else {
            throw RuntimeError("\(failure): this device has no Ethernet link to the network of \(own)")
        }
        // What has come through eth0 is answered there. The own device can't be reached through the local network.
        let near =
            [Subnet(bytes: cable.address.bytes)]
            + ["site", "apps"].compactMap { container.annotation($0).flatMap(Subnet.init) }
        let routes: [LinkChange] =
            [
                .address(own, on: name), .switchOn(name), .route(.everything, on: name, via: router),
                .route(.everything, on: "eth0", via: inSite.gateway, table: Self.answerTable),
                .rule(from: inSite.own, table: Self.answerTable),
            ] + near.map { .route($0, on: "eth0", via: inSite.gateway, from: inSite.own) }
        let ofIPv6 = [("accept_dad", "0"), ("accept_ra", "0"), ("ndisc_notify", "1")].map {
            Step.attempt(.setting("ipv6/conf/\(name)/\($0)", $1))
        }
        // Reports for multicast groups are repeated for some seconds, because the first ones of a restored app are dropped.
        return [
            .onDevice(.addMacvlan(name, index: 7_700, parent: cable.name, hardware: hardware)),
            .write(call.path(.lan), words[1] + "\n"),
            Self.localSilence, .setting("ipv4/conf/\(name)/arp_notify", "1"), .setting("ipv4/conf/all/rp_filter", "2"),
            .setting("ipv4/igmp_qrv", "7"),
        ] + ofIPv6 + routes.map(Step.inApp) + (isSilent ? [] : Self.localVoice(words[1]))
    }

    private static func hardware(_ text: String) -> [UInt8]? {
        [UInt8](hexDigits: text.words.joined().parts(":").joined()).flatMap { $0.count == 6 ? $0 : nil }
    }

    package static let localSilence = Step.inApp(.mute(localInterface))

    /// Also tells the switches where the app is: the kernel announces a hardware address, even if it is the same as before.
    package static func localVoice(_ hardware: String) -> [Step] {
        [
            .attempt(.inApp(.unmute(localInterface))),
            .inApp(.switchOn(localInterface, hardware: Self.hardware(hardware))),
        ]
    }
}
