import Contracts
import Machine
import PlannerCore

/// An operator who keeps changing a project whose two apps share a volume: updates, pins, new names, `down` and `up`.
///
/// Each order is repeated until a block has it. Then comes the next, whether the apps run or not.
final class DataChanges {
    private unowned let site: SimulatedSite
    /// Of its own, so that the seed decides all else as it would without these changes.
    private var random: SplitMix64
    private var database: AppSpecification
    private var reader: AppSpecification
    private var orders: [Order.Action] = []
    private var isBusy = false
    private var changes = 0
    /// All names that its apps have had.
    private(set) var names: Set<String> = []

    init(site: SimulatedSite, seed: UInt64) {
        self.site = site
        random = SplitMix64(seed: seed)
        func app(_ name: String, _ volumes: [String]) -> AppSpecification {
            AppSpecification(
                name: name, image: "busybox",
                volumes: volumes.map { VolumeMount(kind: .volume, source: $0, target: "/\($0)") },
                restart: .always, cpuMillicores: 20)
        }
        database = app("db", ["tables"])
        reader = app("reader", random.next(below: 2) == 0 ? ["tables"] : ["index", "tables"])
        orders = [submission(database, reader)]
    }

    /// The apps that should run in the end.
    var wanted: [String] { [database.name, reader.name] }
    var isDone: Bool { orders.isEmpty && !isBusy }

    func start() { site.time.after(500) { [self] in step() } }

    private func submission(_ apps: AppSpecification...) -> Order.Action {
        names.formUnion(apps.map(\.name))
        return .submit(apps.map { SubmittedApp(specification: $0) })
    }

    private func step() {
        site.time.after(Int64(random.next(in: 300...1_500))) { [self] in step() }
        guard !isBusy, let state = site.checker.chain?.state, SiteFormat.supports(.dataRecords, in: state.format) else {
            return
        }
        if orders.isEmpty, site.time.now < site.dataChangesEnd { change() }
        // In the end each app may run where its data is.
        if orders.isEmpty, !(database.constraints + reader.constraints).isEmpty, isStuck(state) {
            (database.constraints, reader.constraints) = ([], [])
            orders = [submission(database, reader)]
        }
        if orders.isEmpty, hasContraryPins(state) { orders = [submission(database, reader)] }
        guard !orders.isEmpty else { return }
        isBusy = true
        send(orders.removeFirst(), site.nextOrder())
    }

    private func change() {
        changes += 1
        let pin = [PlacementConstraint(.hostname, "pi\(random.next(in: 1...site.setup.founders))")]
        switch random.next(below: 7) {
        case 0:
            database.image = "busybox:\(changes)"
            orders = [submission(database)]
        case 1, 2:
            (database.constraints, reader.constraints) = (pin, [])
            orders = [submission(database, reader)]
        case 3:
            let old = database.name
            database.name = "db\(changes)"
            (database.constraints, reader.constraints) = (random.next(below: 2) == 0 ? pin : [], [])
            orders = [submission(database, reader), .remove(app: old)]
            if random.next(below: 2) == 0 { orders.reverse() }
        case 4:
            (database.constraints, reader.constraints) = ([], random.next(below: 2) == 0 ? pin : [])
            orders = [.remove(app: database.name), .remove(app: reader.name), submission(database, reader)]
        case 5: orders = [.remove(app: reader.name), submission(reader)]
        default:
            (database.constraints, reader.constraints) = ([], pin)
            orders = [submission(database, reader)]
        }
    }

    /// Whether a failed update has left one app with its old pin, while the other has its new one. No device may run
    /// both, so the operator has to repeat the update.
    private func hasContraryPins(_ state: SiteState) -> Bool {
        let versions = wanted.compactMap { state.apps[$0]?.newestSpecification }
        return Set(versions.flatMap(\.constraints).map(\.value)).count > 1
    }

    /// Whether an app is pinned to a device that can't take it: one that has left, or lies about its load.
    private func isStuck(_ state: SiteState) -> Bool {
        (database.constraints + reader.constraints).contains { pin in
            site.devices.contains { device in
                device.name == pin.value
                    && (device.liar != nil || state.nodes[device.id].map { $0.leaveDeadline != nil } ?? true)
            }
        }
    }

    private func send(_ action: Order.Action, _ sequence: UInt64, tries: Int = 0) {
        if site.checker.chain?.state.orders.contains(sequence) == true { return isBusy = false }
        let device = site.devices[random.next(in: 0...site.devices.count - 1)]
        if tries == 0 { site.log(device, "gets the operator's order: \(action.summary)") }
        if tries.isMultiple(of: 3) { device.planner.order(action, sequence) { _ in } }
        site.time.after(250) { [self] in send(action, sequence, tries: tries + 1) }
    }
}
