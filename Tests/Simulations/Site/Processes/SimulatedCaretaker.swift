import Contracts
import MigratorCore

/// The part of migrator that does the chain's chores, one at a time. What a crash interrupts begins again.
final class SimulatedCaretaker {
    private unowned let migrator: MigratorProcess
    private var placement: Placement?
    private var isBusy = false
    /// The chore for which the device has last restarted. It is on the disk.
    private var restartedFor: UInt64?

    private var device: SimulatedDevice { migrator.device }
    private var site: SimulatedSite { migrator.site }

    init(of migrator: MigratorProcess) { self.migrator = migrator }

    func forget() {
        placement = nil
        isBusy = false
    }

    func receive(_ placement: Placement) {
        self.placement = placement
        if !isBusy { beginNext() }
    }

    private func beginNext() {
        let chore = placement?.chores?.due.first
        isBusy = chore != nil
        guard let chore else { return }
        site.log(device, "begins chore \(chore.number): \(chore.kind) of \(chore.subject)")
        switch chore.kind {
        case .backup where chore.subject != Chore.site:
            let apps = (placement?.apps ?? []).map(\.specification).filter { chore.apps.contains($0.name) }
            migrator.take(SnapshotRequest(.backup, data: apps.flatMap(\.data))) { [self] problem in
                migrator.after(100) { [self] in problem == nil ? report(chore) : beginNext() }
            }
        case .restart where restartedFor != chore.number, .upgrade where restartedFor != chore.number:
            migrator.after(100) { [self] in restart(for: chore) }
        case .transfer:
            migrator.after(site.time.draw(10...600)) { [self] in transfer(chore) ? report(chore) : beginNext() }
        default: migrator.after(site.time.draw(10...300)) { [self] in report(chore) }
        }
    }

    /// - Returns: false if the step has to wait, or is no longer due.
    private func transfer(_ chore: Chore) -> Bool {
        guard let record = placement?.chores?.transfer(of: chore) else { return false }
        let order = record.order
        let names = order.data.map(\.name)
        guard !names.contains(where: device.docker.isInUse) else { return false }
        switch record.step {
        case .copying:
            guard let target = site.devices.first(where: { $0.id == order.target }), target.isOn else { return false }
            target.docker.transferred[order.id] = device.docker.volumes.filter { names.contains($0.key) }
        case .placing:
            device.docker.volumes.merge(device.docker.transferred.removeValue(forKey: order.id) ?? [:]) { $1 }
        case .clearing, .ended: for name in names { device.docker.volumes[name] = nil }
        }
        return true
    }

    private func restart(for chore: Chore) {
        restartedFor = chore.number
        guard chore.kind == .upgrade else { return site.cutPower(of: device, for: site.time.draw(1_000...8_000)) }
        for service in Service.allCases { device.restart(service, after: site.time.draw(50...1_500)) }
    }

    /// Repeats the result until the chore is no longer due.
    private func report(_ chore: Chore, waited: Int64 = 0) {
        guard placement?.chores?.due.contains(where: { $0.number == chore.number }) == true else { return beginNext() }
        if waited.isMultiple(of: 5_000) {
            let result = ChoreResult(
                kind: chore.kind, subject: chore.subject, number: chore.number,
                companions: chore.apps.filter { $0 != chore.subject }, needsRestart: chore.kind == .system)
            site.checker.authorized.add(result, of: device.id)
            device.planner.request({ .chore($0, result) }, { _ in })
        }
        migrator.after(100) { [self] in report(chore, waited: waited + 100) }
    }
}
