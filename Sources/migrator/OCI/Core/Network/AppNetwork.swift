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
    /// The files of an image have times with parts of a second where it was built, and without them on the devices that
    /// got it from there. A moved app would think that they have changed.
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

    /// That of IEEE 802.3's pause frames, which a bridge drops at once. Frames for other addresses pass the device's
    /// firewall if it has the module br_netfilter. That would lead the answers for translated connections to their
    /// clients after all.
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
    /// The routing table of the device for new versions of apps, and that of an app for its answers through `eth0`.
    static let (trialTable, answerTable): (UInt32, UInt32) = (7_702, 7_700)

    package var call: RuncCall
    /// Whether it is a new version of an app whose earlier one runs.
    package var isTrial = false
    /// A restored app neither sends nor hears anything until it is accepted.
    package var isSilent = false
    package var hasBridge = true
    package var cables: [Cable] = []
    /// The names of the device's interfaces that have no IPv4 address.
    package var bareInterfaces: [String] = []

    package init(_ call: RuncCall) { self.call = call }

    /// The kernel keeps the namespace while it sends data of closed connections. Its interfaces must not stay: they
    /// have the app's addresses, which another container of the app may need.
    ///
    /// - Parameter isOwn: false if it is the network of another container.
    package func removal(isOwn: Bool = true) -> [Step] {
        let links: [Step] = LocalLink.all.map { .inApp(.delete($0.name)) } + [.onDevice(.delete(call.link))]
        return ((isOwn ? links : [AppFirewall.unlock(call)]) + [.remove(call.path(.lan)), .forgetNetwork]).map(
            Step.attempt)
    }

    /// - Parameter namespace: the file in /proc of one that runc has made.
    package func steps(for container: ContainerConfiguration, namespace: String? = nil) throws(RuntimeError) -> [Step] {
        // Docker's usual settings: every user may open low ports and ping. But no Multipath TCP, which CRIU can't save:
        // servers built with Go 1.24 or newer use it where they can, and otherwise TCP.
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
        return steps + sourcePorts(of: container, address) + (try localInterfaces(of: container, address))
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

    /// Its other end is on the bridge. But if the earlier version of the app runs, that is there already: then only
    /// packets that migrator has marked reach the new version.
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
}
