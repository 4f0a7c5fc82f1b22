import Contracts
import MigratorCore

/// What a device's kernel does with the packets of apps, and the part of migrator's shell that keeps the lease there.
final class SimulatedFence {
    private unowned let device: SimulatedDevice
    // The kernel's part outlasts migrator.
    private var network: SiteNetwork?
    private var leaseEnd: Int64 = 0
    private var lease = FenceLease()
    /// What migrator tells gossip; nil until it has set the network up.
    private(set) var status: HoldingStatus?

    init(on device: SimulatedDevice) { self.device = device }

    func losePower() { (network, leaseEnd, status) = (nil, 0, nil) }
    func endProcess() { lease = FenceLease() }

    func configure(_ new: SiteNetwork) {
        if new.fence != network?.fence { device.site.log(device, "fences \(new.fence.map { "\($0)" } ?? "nothing")") }
        network = new
        lease.follow(new.fence, at: device.now)
        leaseEnd = max(leaseEnd, lease.end)
        tell()
    }

    func receive(_ heartbeat: Heartbeat) {
        guard device.migrator.isUp else { return }
        if lease.receive(heartbeat, at: device.now) { leaseEnd = lease.end }
        tell()
    }

    func look(at machine: MigratorMachine) {
        guard lease.hasLapsed(at: device.now), lease.receive(proven: machine.provenLease(at: device.now)) else {
            return
        }
        leaseEnd = lease.end
    }

    private func tell() {
        status = network.map { .able(session: $0.fence?.session ?? 0, request: lease.request) }
    }

    func holds(_ address: IPv4Address) -> Bool { network?.heldAddresses.contains(address) == true }

    func letsPass(_ address: IPv4Address) -> Bool {
        device.site.ledger?.bug == .noFence
            || network?.fence?.addresses.contains(address) != true || device.now < leaseEnd
    }
}

extension SiteChecker {
    /// Of the containers of an app without data that the cluster has confirmed, the outside hears one at most.
    func checkVoices() {
        guard let state = chain?.state else { return }
        for app in state.apps.values where app.specification.volumes.isEmpty && app.specification.isolated == .run {
            let name = app.specification.name
            let heard = site.devices.filter { device in
                device.fence.letsPass(app.address) && !device.fence.holds(app.address)
                    && device.docker.containers(of: name).contains {
                        $0.state == .running
                            && confirmedIncarnations.contains(AppIncarnation(app: name, incarnation: $0.incarnation))
                    }
            }
            if heard.count > 1 {
                report("the outside hears \(name) from \(heard.map(\.name).joined(separator: " and "))")
            }
        }
    }

    /// After the last fault every device is heard again.
    var silentApps: [String] {
        (chain?.state.apps.values.map(\.self) ?? []).compactMap { app in
            let device = site.devices.first { $0.id == app.node }
            return device?.fence.letsPass(app.address) == false ? "\(app.specification.name) is still fenced" : nil
        }.sorted()
    }
}
