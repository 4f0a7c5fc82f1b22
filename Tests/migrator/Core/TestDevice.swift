import Contracts

@testable import MigratorCore

/// A machine with the operations that it has started.
struct TestDevice: DeviceScenario {
    var machine = MigratorMachine(journal: Journal())
    var now: Int64 = 100_000
    var height: UInt64 = 10
    var containers: [AppContainer] = []
    var pending: [(OperationID, MigratorOperation)] = []
    var receipts: [Receipt] = []
    var network: SiteNetwork?
    /// The newest step of each snapshot, until it is answered.
    var steps: [SnapshotID: SnapshotStep] = [:]
    var journalWrites = 0
    var disk = Journal()
    var isCancelled = false
    /// Besides `here` and `there`.
    var otherNodes: [PlacedNode] = []
    var unconfirmedMoves: [UInt64]?

    mutating func step(_ kind: MigratorEvent.Kind) {
        for effect in machine.step(MigratorEvent(now: now, wallTime: now, kind)) {
            switch effect {
            case .listContainers(let number): step(.containersListed(number, containers))
            case .perform(let id, let operation): pending.append((id, operation))
            case .performTogether(let id, let operations): pending += operations.map { (id, $0) }
            case .sendReceipt(let receipt): receipts.append(receipt)
            case .cancel: isCancelled = true
            case .snapshot(let id, let step): steps[id] = step
            case .persist(_, let lasting?): (journalWrites, disk) = (journalWrites + 1, lasting)
            case .configureNetwork(let wanted): network = wanted
            case .persist, .replicate, .reply, .setTimer: break
            }
        }
    }

    mutating func start(_ apps: [PlacedApp]) {
        step(.started(boot: "b"))
        place(apps)
    }

    mutating func place(_ apps: [PlacedApp]) {
        height += 1
        let nodes = [Self.here, Self.there].map {
            PlacedNode(id: $0, name: "n", migratorAddress: "n")
        }
        var placement = Placement(
            height: height, here: Self.here, network: .standard, nodes: nodes + otherNodes, apps: apps)
        placement.unconfirmedMoves = unconfirmedMoves
        step(.placement(placement))
    }

    /// A block with this device's report renews the lease.
    mutating func commit() {
        step(.blockCommitted(Commit(height: height, placement: height, leaseUntil: now + 4_000)))
    }

    mutating func pass(_ milliseconds: Int64) {
        now += milliseconds
        step(.timer)
    }

    /// Completes all operations.
    mutating func finish() {
        let all = pending
        pending = []
        for (id, operation) in all {
            switch operation {
            case .pause(let container): set(container.id, .paused)
            case .unpause(let container), .restart(let container): set(container.id, .running)
            case .setAside(let container, let ended):
                set(container.id, ended ? .exited(137) : container.state == .running ? .paused : container.state)
                containers = containers.map { $0.id == container.id ? aside($0) : $0 }
            case .takeBack(let container):
                for index in containers.indices where containers[index].id == container.id {
                    containers[index].isSetAside = false
                }
            case .start(let placed, _):
                containers.append(
                    Self.container(
                        placed.specification.name, placed.specification.isolated, placed.incarnation))
            default: break
            }
            let app = operation.app
            step(.operationFinished(id, .done(), containers.filter { $0.app == app }))
        }
    }

    private func aside(_ container: AppContainer) -> AppContainer {
        var container = container
        container.isSetAside = true
        return container
    }

    private mutating func set(_ id: String, _ state: AppContainer.State) {
        for index in containers.indices where containers[index].id == id { containers[index].state = state }
    }

    var operations: [String] { pending.map { "\($0.1.name) \($0.1.app)" } }

    func state(_ app: String) -> AppContainer.State? { containers.first { $0.app == app && !$0.isSetAside }?.state }
}

/// Short forms for tests with one device.
protocol DeviceScenario {}

extension DeviceScenario {
    static var here: NodeID { NodeID(unchecked: [UInt8](repeating: 1, count: 32)) }
    static var there: NodeID { NodeID(unchecked: [UInt8](repeating: 2, count: 32)) }

    static func app(
        _ name: String, _ policy: IsolationPolicy = .run, on node: NodeID = here, _ incarnation: UInt64 = 1,
        running: Bool = true, move: MoveOrder? = nil, former: FormerCopy? = nil
    ) -> PlacedApp {
        PlacedApp(
            specification: AppSpecification(name: name, image: "i", restart: .always, isolated: policy),
            address: IPv4Network.standard.gateway, node: node, incarnation: incarnation, running: running, move: move,
            former: former)
    }

    static func container(
        _ app: String, _ policy: IsolationPolicy = .run, _ incarnation: UInt64 = 1,
        _ state: AppContainer.State = .running
    ) -> AppContainer {
        AppContainer(id: "\(app)-\(incarnation)", app: app, incarnation: incarnation, state: state, isolated: policy)
    }

    func device(_ apps: [PlacedApp], _ containers: [AppContainer]) -> TestDevice {
        var device = TestDevice()
        device.containers = containers
        device.start(apps)
        device.commit()
        return device
    }
}
