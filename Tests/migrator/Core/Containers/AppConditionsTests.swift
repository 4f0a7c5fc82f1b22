import Contracts
import Testing

@testable import MigratorCore

/// What a device tells the chain about its apps, and what it does when the operator stops or restarts one.
@Suite struct AppConditionsTests: DeviceScenario {
    /// Passes seconds. The app exits after each run of `runs` seconds, and the chain applies each condition.
    private func pass(_ seconds: Int, runs: Int = .max, _ app: inout PlacedApp, _ device: inout TestDevice) {
        var age = 0
        for _ in 0..<seconds {
            age = device.containers.first?.state == .running ? age + 1 : 0
            if age >= runs {
                device.containers[0].state = .exited(1)
                device.step(.containersChanged)
            }
            device.commit()
            device.pass(1_000)
            device.finish()
            guard let last = device.receipts.last(where: { $0.outcome == .condition }), last.condition != app.condition
            else { continue }
            app.condition = last.condition
            device.place([app])
        }
    }

    @Test(arguments: [1, 15, 120]) func aCrashLoopIsToldWithFewReceipts(_ runs: Int) {
        var app = Self.app("a")
        var device = device([app], [Self.container("a")])
        pass(3 * runs + 8, runs: runs, &app, &device)
        #expect(app.condition?.isCrashLoop == true && app.condition?.exitCode == 1)
        pass(3_600, runs: runs, &app, &device)
        device.receipts = []
        pass(3_600, runs: runs, &app, &device)
        #expect((1...12).contains(device.receipts.count))
        #expect(device.receipts.allSatisfy { $0.condition?.isCrashLoop == true })
        pass(700, &app, &device)
        #expect(app.condition == nil)
    }

    @Test(arguments: [(false, "restart", false), (true, "restart", true), (true, "keep", false)])
    func onlyAnAppThatWasHealthyIsRestarted(_ wasHealthy: Bool, _ label: String, _ isRestarted: Bool) {
        var app = Self.app("a")
        app.specification.healthCheck = AppHealthCheck(test: ["CMD", "true"])
        app.specification.labels[UnhealthyPolicy.label] = label
        var container = Self.container("a")
        container.health = wasHealthy ? .healthy : .starting
        var device = device([app], [container])
        device.containers[0].health = .unhealthy
        device.step(.containersChanged)
        device.pass(1_000)
        #expect(device.operations == (isRestarted ? ["restart a"] : []))
        #expect(device.receipts.first?.condition?.kind == .unhealthy)
        device.finish()
        device.pass(60_000)
        #expect(device.operations == [])
    }

    @Test func aContainerOfSomebodyElseIsReplacedAndNamed() {
        var app = Self.app("a")
        var device = device([app], [Self.container("a")])
        device.containers[0].id = "other"
        device.step(.containersChanged)
        #expect(device.operations == ["fetch-image a"])
        device.finish()
        #expect(device.operations == ["remove a"])
        device.containers = []
        pass(5, &app, &device)
        #expect(device.containers.map(\.id) == ["a-1"] && app.condition?.kind == .replaced)
        pass(601, &app, &device)
        #expect(app.condition == nil)
    }

    @Test func anOrderedRestartIsDoneOnceAndIsNoCrash() {
        var app = Self.app("a")
        var device = device([app], [Self.container("a")])
        (app.running, app.startOrder) = (false, 20)
        device.place([app])
        #expect(device.operations == ["restart a"] && device.receipts.isEmpty)
        device.finish()
        #expect(device.receipts == [Receipt(app: "a", incarnation: 1, outcome: .running)])
        var next = TestDevice()
        (next.machine, next.containers) = (MigratorMachine(journal: device.machine.journal), device.containers)
        next.start([app])
        #expect(next.operations == [])
    }

    @Test func aStoppedContainerStays() {
        var device = device([Self.app("a")], [Self.container("a")])
        let kept = KeptContainer(app: "a", incarnation: 1, node: Self.here, isStopping: true)
        device.step(
            .placement(
                Placement(
                    height: 20, here: Self.here, network: .standard, nodes: [], apps: [Self.app("a")], kept: [kept])))
        #expect(device.operations == ["stop a"] && device.receipts.isEmpty)
        device.containers[0].state = .exited(0)
        device.finish()
        device.pass(60_000)
        #expect(device.operations == [] && device.receipts.first?.outcome == .completed)
    }
}
