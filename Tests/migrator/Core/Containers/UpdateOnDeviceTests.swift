import Contracts
import Testing

@testable import MigratorCore

/// How a device replaces an app by a new version.
@Suite struct UpdateOnDeviceTests {
    private static let here = NodeID(unchecked: [UInt8](repeating: 1, count: 32))
    private var apps = LocalApps()

    private func placed(volumes: [VolumeMount] = []) -> PlacedApp {
        var app = AppSpecification(name: "web", image: "web:2", restart: .always)
        app.volumes = volumes
        app.labels[UpdateOrder.label] = UpdateOrder.startFirst.rawValue
        return PlacedApp(
            specification: app, address: IPv4Address("10.99.0.2")!, node: Self.here, incarnation: 2, running: false,
            replaces: 1)
    }

    private func container(
        _ incarnation: UInt64, _ state: AppContainer.State, health: AppContainer.Health? = nil
    ) -> AppContainer {
        AppContainer(id: "c\(incarnation)", app: "web", incarnation: incarnation, state: state, health: health)
    }

    private mutating func next(
        _ placed: PlacedApp, _ containers: [AppContainer], at now: Int64 = 0, failure: String? = nil,
        setAside: [AppContainer] = [], hasOtherTrial: Bool = false
    ) -> [MigratorAction] {
        var lease = Lease()
        lease.start(at: 0)
        lease.receive(Commit(height: 1, placement: 1, leaseUntil: 1 << 40), placementHeight: 1)
        let placement = Placement(height: 1, here: Self.here, network: .standard, nodes: [], apps: [placed])
        let context = AppContext(
            now: now, wallTime: now, placement: placement, lease: lease, app: "web", placed: placed, moveDeadline: nil,
            containers: containers, setAside: setAside, isOutdated: false, interrupted: [], endedByBoot: [],
            startFailure: failure,
            retryReason: nil, hasOtherTrial: hasOtherTrial)
        return apps.next(placed, context)
    }

    @Test mutating func theEarlierVersionRunsUntilTheImageIsHere() {
        let (new, old) = (placed(), container(1, .running))
        #expect(next(new, [old]) == [.perform(.fetchImage(new, peers: []))])
        let failed = next(new, [old], failure: "no such image")
        #expect(failed == [.sendReceipt(AppIncarnation(app: "web", incarnation: 2), .failed, reason: "no such image")])
        apps.updates.imageFetched(for: new, fitsBeside: false)
        #expect(next(new, [old]) == [.perform(.setAside(old, stopping: true))])
    }

    @Test mutating func theEarlierVersionRunsUntilTheNewOneWorks() {
        let (new, old) = (placed(), container(1, .running))
        apps.updates.imageFetched(for: new, fitsBeside: true)
        #expect(next(new, [old]) == [.perform(.startNewVersion(new))])
        // It has been created, and migrator was killed then.
        #expect(next(new, [old, container(2, .created)]) == [.perform(.startNewVersion(new))])
        #expect(next(new, [old, container(2, .running, health: .starting)], at: 9_000) == [])
        let healthy = container(2, .running, health: .healthy)
        #expect(next(new, [old, healthy], at: 10_000) == [])
        #expect(next(new, [old, healthy], at: 15_000) == [.perform(.switchVersion(to: healthy, from: old))])
        #expect(
            next(new, [healthy], at: 15_100) == [.sendReceipt(AppIncarnation(app: "web", incarnation: 2), .running)])
    }

    @Test mutating func onlyOneNewVersionIsOnTrialAtATime() {
        let old = container(1, .running)
        var new = placed()
        apps.updates.imageFetched(for: new, fitsBeside: true)
        #expect(next(new, [old], hasOtherTrial: true) == [])
        // It may need the new version of an app that it depends on.
        new.awaitsDependencies = true
        #expect(next(new, [old]) == [])
        new.awaitsDependencies = nil
        #expect(next(new, [old]) == [.perform(.startNewVersion(new))])
        // A start that was cancelled may still have succeeded.
        var stray = container(3, .running)
        stray.isSetAside = true
        #expect(next(new, [old], setAside: [stray]) == [.perform(.setAside(stray, stopping: true))])
    }

    @Test(arguments: [AppContainer.State.exited(0), .exited(3), .running])
    mutating func theEarlierVersionGoesOnIfTheNewOneFails(_ state: AppContainer.State) {
        let (new, old) = (placed(), container(1, .running))
        let failed = container(2, state, health: state == .running ? .unhealthy : nil)
        let reason = state == .running ? "its health check fails" : "it exited with code \(state == .exited(0) ? 0 : 3)"
        let id = AppIncarnation(app: "web", incarnation: 2)
        #expect(next(new, [old, failed]) == [.sendReceipt(id, .failed, reason: reason)])
        // The site has the earlier version again.
        var earlier = new
        (earlier.incarnation, earlier.replaces, earlier.running) = (1, nil, true)
        #expect(next(earlier, [old, failed]) == [.perform(.setAside(failed, stopping: true))])
        #expect(next(earlier, [old]) == [])
    }

    /// A power cut has ended both, or migrator was killed while it exchanged them.
    @Test mutating func aNewVersionGetsItsPlaceIfTheEarlierOneHasEnded() {
        let old = container(1, .exited(255))
        var new = container(2, .exited(255))
        new.isOnTrial = true
        #expect(next(placed(), [old, new]) == [.perform(.setAside(old, stopping: true))])
        #expect(next(placed(), [new]) == [.perform(.switchVersion(to: new, from: nil))])
    }

    @Test mutating func aSecondUpdateReplacesTheFirst() {
        var second = container(2, .running)
        var third = placed()
        third.incarnation = 3
        // It has replaced the first one already, and the site doesn't know that yet.
        #expect(next(third, [second]) == [.perform(.fetchImage(third, peers: []))])
        second.isOnTrial = true
        #expect(next(third, [container(1, .running), second]) == [.perform(.setAside(second, stopping: true))])
    }

    private func startsFirst(_ app: AppSpecification, beside others: [AppSpecification] = []) -> Bool {
        let all = ([app] + others).map {
            PlacedApp(specification: $0, address: IPv4Address(1), node: Self.here, incarnation: 1, running: true)
        }
        return app.startsFirst(in: Placement(height: 1, here: Self.here, network: .standard, nodes: [], apps: all))
    }

    @Test func appsThatShareDataAreNeverUpdatedSideBySide() {
        #expect(
            !startsFirst(placed(volumes: [VolumeMount(kind: .volume, source: "data", target: "/data")]).specification))
        var app = placed(volumes: [VolumeMount(kind: .tmpfs, source: "", target: "/tmp")]).specification
        #expect(startsFirst(app))
        app.isolated = .freeze
        #expect(!startsFirst(app))
    }

    @Test func onlyReplicasRunSideBySideUnasked() {
        var first = AppSpecification(name: "web", image: "web:2")
        let second = AppSpecification(name: "web-2", image: "web:2", aliases: ["web"])
        #expect(!startsFirst(first) && !startsFirst(first, beside: [AppSpecification(name: "web-2", image: "other")]))
        #expect(startsFirst(first, beside: [second]) && startsFirst(second, beside: [first]))
        first.labels[UpdateOrder.label] = UpdateOrder.stopFirst.rawValue
        #expect(!startsFirst(first, beside: [second]))
    }

    @Test mutating func aNewVersionIsOnTrial() {
        let id = AppIncarnation(app: "web", incarnation: 2)
        #expect(next(placed(), [container(2, .running)], at: 1_000) == [])
        #expect(next(placed(), [container(2, .running)], at: 6_000) == [.sendReceipt(id, .running)])
        #expect(
            next(placed(), [container(2, .exited(3))]) == [.sendReceipt(id, .failed, reason: "it exited with code 3")])
        #expect(next(placed(), [container(2, .running, health: .starting)], at: 9_000) == [])
        #expect(
            next(placed(), [container(2, .running, health: .unhealthy)], at: 9_000) == [
                .sendReceipt(id, .failed, reason: "its health check fails")
            ])
    }

    @Test(arguments: [false, true]) mutating func aNewVersionThatHasWrittenStays(hasWritten: Bool) {
        var new = placed()
        new.dataForUpdate = DataForUpdate(needsWayBack: false, restores: nil)
        let crashed = container(2, .exited(3))
        #expect(next(new, [crashed]) == [.perform(.findWrites(new))])
        apps.updates.noteWrites(of: new, exist: hasWritten)
        let failure = MigratorAction.sendReceipt(crashed.appIncarnation, .failed, reason: "it exited with code 3")
        #expect(next(new, [crashed]) == (hasWritten ? [] : [failure]))
        #expect(next(new, [crashed], at: 2_000) == [hasWritten ? .perform(.restart(crashed)) : failure])
    }

    @Test mutating func onlyAFailoverIsReportedBeforeTheHealthCheck() {
        let starting = [container(2, .running, health: .starting)]
        let receipt = MigratorAction.sendReceipt(AppIncarnation(app: "web", incarnation: 2), .running)
        var first = placed()
        first.replaces = nil
        #expect(next(first, starting) == [])
        var fromStandby = first
        fromStandby.copyNodes = [Self.here]
        #expect(next(fromStandby, starting) == [receipt])
        var fresh = first
        fresh.specification.recovery = .fresh
        #expect(next(fresh, starting) == [receipt])
        fresh.replaces = 1
        #expect(next(fresh, starting) == [])
        #expect(next(fresh, starting, at: 9_000) == [])
    }

    @Test mutating func anUnhealthyVersionThatWritesDataGoesOn() {
        let app = placed(volumes: [VolumeMount(kind: .volume, source: "data", target: "/data")])
        let unhealthy = container(2, .running, health: .unhealthy)
        #expect(next(app, [unhealthy], at: 0) == [])
        #expect(next(app, [unhealthy], at: 5_000) == [.sendReceipt(unhealthy.appIncarnation, .running)])
    }
}
