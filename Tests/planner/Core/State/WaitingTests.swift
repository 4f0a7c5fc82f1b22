import Contracts
import Testing

@testable import PlannerCore

/// A node that restarts is not taken for a lost one.
@Suite struct WaitingTests {
    /// `web` runs on the first node, and has a volume with a copy.
    private func chain() throws -> TestChain {
        var chain = try TestChain.web {
            $0.protection = Protection(interval: 300)
            $0.labels[Protection.failoverLabel] = "0s"
            $0.volumes = [VolumeMount(kind: .volume, source: "data", target: "/data")]
        }
        for index in 0..<3 { chain.runs[index] = DeviceRun(id: 1) }
        try chain.pass(1_000)
        let copied = Receipt(app: "web", incarnation: try chain.web.incarnation, outcome: .copied)
        try chain.send(copied, by: chain.web.copyTargets.first)
        try chain.pass(1_000)
        return chain
    }

    private func expectWaitThenCopy(_ chain: inout TestChain, because reason: String) throws {
        try chain.pass(SiteState.restartTime - 60_000, silent: [0])
        #expect(chain.state.reasonToWait(for: chain.id(0))?.text.hasSuffix(reason) == true)
        #expect(try chain.web.phase == .pending)
        try chain.expectSnapshotRestoresState()
        var back = chain
        back.runs[0] = DeviceRun(id: 9)
        try back.pass(10_000)
        #expect(try back.web.node == back.id(0) && back.state.nodes[back.id(0)]?.isPresent == true)
        try chain.pass(70_000, silent: [0])
        #expect(try chain.web.startsFromCopy)
    }

    @Test func aSingleLostNodeIsNotWaitedFor() throws {
        var chain = try chain()
        // An earlier restart of another node says nothing about this one.
        chain.runs[1] = DeviceRun(id: 2)
        try chain.pass(10_000)
        try chain.pass(20_000, silent: [0])
        #expect(chain.state.reasonToWait(for: chain.id(0)) == nil)
        try chain.pass(1_000, silent: [0])
        #expect(try chain.web.startsFromCopy)
    }

    @Test(arguments: [RunPhase.ending, .copying]) func anAnnouncedStopIsWaitedFor(phase: RunPhase) throws {
        var chain = try chain()
        chain.runs[0]?.phase = phase
        try chain.pass(10_000)
        #expect(try chain.web.move == nil)
        try expectWaitThenCopy(&chain, because: "which was shut down")
    }

    @Test func aLateNodeIsWaitedForAfterAPowerCut() throws {
        var chain = try chain()
        // The others have reported a moment longer, and their first blocks come before their first reports.
        try chain.pass(3_000, silent: [0])
        try chain.pass(13_000, silent: [0, 1, 2])
        #expect(chain.state.nodes[chain.id(0)]?.absent == true && chain.state.nodes[chain.id(1)]?.absent == false)
        (chain.runs[1], chain.runs[2]) = (DeviceRun(id: 2), nil)
        try expectWaitThenCopy(&chain, because: "which stopped together with other devices")
    }

    @Test func aNodeThatShutsDownLosesItsAppsUntilItsNextStart() throws {
        var chain = try chain()
        func progress(_ elapsed: Int64) -> ShutdownProgress {
            let nodes = chain.state.nodeStatuses(reachable: Set(chain.state.memberIDs))
            return ShutdownProgress(of: "pi1", nodes: nodes, apps: chain.state.appStatuses, elapsed: elapsed)
        }
        #expect(progress(0).copying == ["web"] && progress(60_000).copying.isEmpty)
        chain.runs[0]?.phase = .moving
        try chain.grow(reports: chain.reports())
        try chain.grow(reports: chain.reports())
        #expect(try chain.web.move != nil && progress(60_000).moving == ["web"])
        try chain.arrive()
        #expect(progress(0).moving.isEmpty && progress(0).copying.isEmpty)
        #expect(chain.state.nodes[chain.id(0)]?.isPresent == false)
        chain.runs[0] = DeviceRun(id: 2)
        try chain.pass(1_000)
        #expect(chain.state.nodes[chain.id(0)]?.isPresent == true)
    }

    @Test func aNodeThatDoesNotComeBackIsAnAlert() throws {
        var chain = try chain()
        chain.runs[0]?.phase = .ending
        try chain.pass(1_000)
        var duty = AlertDuty(here: chain.id(1))
        func isTold(after milliseconds: Int64) throws -> Bool {
            try chain.pass(milliseconds, silent: [0])
            _ = duty.message(chain.state, at: chain.state.time)
            return duty.message(chain.state, at: chain.state.time + 20_000)?.begun.contains { $0.id == "silent/pi1" }
                ?? false
        }
        #expect(try !isTold(after: 30_000))
        #expect(try isTold(after: SiteState.restartTime))
    }

    @Test func aCloneIsOneProblemWhileAMemberSeesIt() throws {
        var chain = try chain()
        let conflict = KeyConflict(kind: .clone, name: "pi2", address: "10.0.0.9:7700")
        for index in 0..<2 { chain.runs[index]?.conflicts = [conflict] }
        try chain.pass(1_000)
        #expect(chain.state.problems.map(\.id) == ["clone/pi2"])
        #expect(chain.state.problems.first?.remedy.contains("poise invite") == true)
        for index in 0..<2 { chain.runs[index]?.conflicts = [] }
        try chain.pass(1_000)
        #expect(chain.state.problems.isEmpty)
    }
}
