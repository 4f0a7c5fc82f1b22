import Contracts

/// The apps' addresses and published ports.
extension SiteState {
    /// Ports of every device that gossip and migrator use.
    private static let ownPorts: [UInt16] = [7700, 7701]

    /// Assigns free addresses in ascending order from the last one on, and from the first one again after the end. So an address that
    /// becomes free is not used again soon.
    ///
    /// - Precondition: so many are free.
    mutating func assignAddresses(_ count: Int) -> [IPv4Address] {
        var used = Set(apps.values.map(\.address))
        return (0..<count).map { _ in
            repeat { lastAddress = network.appAddress(after: lastAddress) } while !used.insert(lastAddress).inserted
            return lastAddress
        }
    }

    /// Gives ``SourcePorts`` to the apps that can move live, as long as some are free.
    mutating func assignSourcePorts() {
        guard supports(.sourcePorts), address != nil else { return }
        var free = Set(SourcePorts.all).subtracting(apps.values.compactMap(\.sourcePorts))
        guard !free.isEmpty else { return }
        let wanting = apps.values.filter {
            $0.sourcePorts == nil && $0.movesLive && $0.specification.connectsFromSiteAddress
        }
        for name in wanting.map(\.name).sorted() {
            guard let ports = SourcePorts.all.first(where: free.contains) else { return }
            free.remove(ports)
            apps[name]?.sourcePorts = ports
        }
    }

    /// Keeps the keys for WireGuard from the reports. The first reports after a boot say nothing of them, and
    /// the device must stay in the tunnel meanwhile.
    mutating func noteTunnelKeys() {
        guard supports(.isolation) else { return }
        for member in members {
            guard let text = nodes[member.id]?.report?.load.facts.labels[MigratorKey.tunnelLabel],
                text != nodes[member.id]?.tunnelKey
            else { continue }
            nodes[member.id]?.tunnelKey = Base64Bytes.decode(text)?.count == PublicKey.count ? text : nil
        }
    }

    /// Whether a device lacks WireGuard while others have it, so that it is the worse place for any app.
    func isOutsideTunnel(_ record: NodeRecord) -> Bool {
        parameters.encryption == true && record.lacksWireGuard && supports(.appsStayInTunnel)
            && nodes.values.contains { $0.tunnelKey != nil }
    }

    /// The names of the devices that are cut off from the apps on the others, because the site encrypts and they can't.
    public var devicesWithoutTunnel: [String] {
        let devices = members.filter { nodes[$0.id]?.isWitness == false }
        guard parameters.encryption == true, devices.count > 1 else { return [] }
        return devices.filter { nodes[$0.id]?.lacksWireGuard == true }.map(\.name).sorted()
    }

    /// The name of the device that has the site's address, as far as the chain knows.
    public var addressHolder: String? { address == nil ? nil : reported(MigratorKey.addressLabel).first?.device }

    /// What the devices that are there say under a label.
    func reported(_ label: String) -> [(device: String, value: String)] {
        members.compactMap { member in
            nodes[member.id].flatMap { $0.absent ? nil : $0.report?.load.facts.labels[label] }.map { (member.name, $0) }
        }
    }

    /// See ``PlacedApp/sharedPorts``.
    func sharedPorts(of app: AppRecord) -> [PortMapping]? {
        var first = app.specification
        guard let service = first.replicatedService, first.ports.isEmpty else { return nil }
        first.setName(service: service)
        return apps[first.name].flatMap { $0.specification.publishing == .site ? $0.specification.ports : nil }
    }

    /// Whether the apps' published ports are free, also of each other.
    /// - Throws: ``Refusal`` `port-taken`.
    func checkPorts(of submission: [SubmittedApp]) throws(Refusal) {
        guard submission.contains(where: { !$0.specification.ports.isEmpty }) else { return }
        var holders = PortHolders<AppSpecification>()
        let updated = Set(submission.map(\.specification.name))
        for app in apps.values where !updated.contains(app.name) {
            for port in app.specification.ports { holders.add(port, of: app.specification) }
        }
        for app in submission.map(\.specification) {
            for port in app.ports {
                if let own = Self.ownPorts.first(where: port.range.contains) {
                    throw Refusal(
                        .portTaken,
                        "\(app.name) can't publish port \(own), which Poise itself uses: choose another one")
                }
                // Apps that publish it only on their own device go to different ones.
                if let holder = holders.all(of: port).first(where: { $0.publishing == .site || app.publishing == .site }
                ) {
                    throw Refusal(
                        .portTaken,
                        "\(app.name) can't publish port \(port.publishedPort), which \(holder.name) publishes: choose another one"
                    )
                }
                holders.add(port, of: app)
            }
        }
    }
}

extension NodeRecord {
    fileprivate var lacksWireGuard: Bool { report?.load.facts.labels[MigratorKey.tunnelLabel] == MigratorKey.noTunnel }
}

extension IPv4Network {
    /// How many apps can have an address: all but the base, the gateway and the broadcast address.
    var appCount: Int { Int(count) - 3 }

    fileprivate func appAddress(after address: IPv4Address) -> IPv4Address {
        let broadcast = base.number + (count - 1)
        return IPv4Address((address.number + 1 < broadcast ? address.number : gateway.number) + 1)
    }
}
