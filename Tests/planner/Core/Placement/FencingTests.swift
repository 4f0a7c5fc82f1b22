import Contracts
import Testing

@testable import PlannerCore

/// An app is started elsewhere only if the outside can't hear its earlier instance.
@Suite struct FencingTests {
    /// `web` has no data, and runs on the first node.
    private func site(nodes: Int = 3, _ change: (inout AppSpecification) -> Void = { _ in }) throws -> TestChain {
        var chain = try TestChain.withDefaults(nodes: nodes)
        var app = AppSpecification.test("web")
        change(&app)
        try chain.up(app, on: 0)
        try chain.work()
        return chain
    }

    @Test(arguments: [(2, nil), (3, 1), (4, 1), (5, 2)] as [(Int, Int?)])
    func aLeaseNeedsSoManyVotersThatTheRestIsNoQuorum(nodes: Int, voters: Int?) throws {
        var chain = try site(nodes: nodes)
        chain.state.parameters.quorum = .crash
        try chain.work()
        #expect(chain.state.quietSite(for: chain.id(0), Plan())?.lease?.voters == voters)
        #expect(try (chain.placed("web", for: 0).isFenced == true) == (voters != nil))
    }

    @Test func aFencedAppFailsOverAndTheLastTwoDevicesNeedNoLease() throws {
        var chain = try site()
        try chain.work(silent: [0])
        #expect(chain.place("web") != nil && chain.state.placement(for: chain.id(1)).fenceSession == nil)
        #expect(chain.state.placement(for: chain.id(0)).fenceSession != nil, "it may still get blocks")
        try chain.expectSnapshotRestoresState()
    }

    @Test(arguments: [false, true]) func anAppOfADeviceWithoutAFenceWaits(hasLabel: Bool) throws {
        var chain = try site { $0.labels[IsolationPolicy.label] = hasLabel ? "run" : nil }
        try chain.work(silent: [2])
        try chain.work(silent: [0], blocks: 20)
        #expect((chain.place("web") != nil) == hasLabel)
        if !hasLabel { #expect(try chain.web.why.code == .awaitsUnfenced) }
    }

    @Test(arguments: [nil, HoldingStatus.unable])
    func onlyADeviceThatCannotFenceLosesItsAppsWithoutAFence(status: HoldingStatus?) throws {
        var chain = try site()
        chain.facts[0]?.labels[HoldingStatus.label] = status?.description
        chain.state.nodes[chain.id(0)]?.canHoldPackets = false
        chain.state.nodes[chain.id(0)]?.isFenced = false
        try chain.grow(reports: chain.reports())
        try chain.work(silent: [0], blocks: 20)
        #expect((chain.place("web") != nil) == (status == .unable))
    }

    @Test func anAppThatWaitsForItsDeviceNeedsNoFence() throws {
        let changes: [(inout AppSpecification) -> Void] = [
            { $0.restart = .never }, { $0.constraints = [PlacementConstraint(.hostname, "pi1")] },
            { $0 = .database("web") { $0.labels[Protection.label] = Protection.off } },
        ]
        for change in changes { #expect(try site(change).placed("web", for: 0).isFenced == nil) }
    }

    @Test(arguments: [false, true]) func withoutARestartPolicyOnlyAServerStartsElsewhere(listens: Bool) throws {
        var chain = try site { $0.restart = .never }
        #expect(try chain.placed("web", for: 0).awaitedFindings == [.listening, .layerDatabase])
        if listens { try chain.tell(.listening, of: "web") }
        try chain.work(silent: [0])
        #expect((chain.place("web") != nil) == listens)
    }

    @Test func aJobBesideADatabaseEndsWhenThatFailsOver() throws {
        var chain = try TestChain.withDefaults()
        try chain.up(.database("web"), .database("job") { $0.restart = .never }, on: 0)
        try chain.work()
        try chain.work(silent: [0])
        #expect(chain.place("web") != nil && chain.state.apps["job"]?.phase == .failed)
    }

    @Test func aDatabaseInTheContainerKeepsAnAppOnItsDevice() throws {
        var chain = try site()
        try chain.tell(.layerDatabase, of: "web", reason: "/notes.db")
        try chain.work(silent: [0], blocks: 20)
        #expect(try chain.webStatus.reason == "waits for pi1, which has its database /notes.db in the container")
        try chain.work()
        #expect(chain.place("web") == 0)
    }

    @Test func appsWaitAMomentForADeviceWhoseServicesRestart() throws {
        var chain = try site()
        chain.runs[0]?.phase = .ending
        try chain.work(blocks: 1)
        try chain.work(silent: [0], blocks: 20)
        #expect(try chain.web.why.code == .awaitsServices)
        try chain.work(silent: [0], blocks: 15)
        #expect(chain.place("web") != nil)
    }

    @Test func aDeviceHasMoreTimeWhenAllWereSilent() throws {
        var chain = try site()
        try chain.grow([0, 2].map { .other(.call(Call(node: chain.id($0), cause: .silence))) }, by: 1)
        try chain.grow([.other(.call(Call(node: chain.id(1), cause: .silence)))], by: 2, after: 1)
        try chain.work(silent: [0], blocks: 20)
        #expect(chain.place("web") == 0)
        try chain.work(silent: [0], blocks: 15)
        #expect(chain.place("web") ?? 0 != 0)
    }

    @Test func aQuorumThatCrashesTogetherIsAnOutage() throws {
        for phase in [RunPhase.running, .moving] {
            var chain = try TestChain.withDefaults()
            chain.state.alertAddresses = ["an address"]
            for index in 0..<3 {
                (chain.runs[index], chain.clocks[index]) = (DeviceRun(id: 1, phase: phase), 3_600_000)
            }
            try chain.grow(reports: chain.reports())
            for index in 0..<3 { (chain.runs[index], chain.clocks[index]) = (DeviceRun(id: 2), 7_200_000) }
            try chain.grow(reports: chain.reports())
            let text = chain.state.problems.first { $0.kind == .outage }?.text
            let expected =
                "the cluster was down from 1970-01-01 01:00:00 until 1970-01-01 02:00:00 UTC, as in a power outage"
            #expect(text == (phase == .running ? expected : nil))
            let told = chain.state.problems.map(\.id)
            for index in 0..<3 { chain.runs[index] = DeviceRun(id: 3) }
            try chain.grow(reports: chain.reports())
            #expect(chain.state.problems.contains { $0.kind == .outage && !told.contains($0.id) })
        }
    }
}
