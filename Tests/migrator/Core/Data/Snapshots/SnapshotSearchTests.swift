import Simulation
import Testing

@Suite struct SnapshotSearchTests {
    @Test(
        arguments: [
            (.standbysAndBackup, 3), (.lostLease, 1), (.updates, 2), (.rollback, 1), (.move, 2),
        ] as [(SnapshotScenario, Int)])
    func noFaultTearsASnapshotOrLeavesAnAppPaused(scenario: SnapshotScenario, snapshots: Int) async {
        #expect(await HandoffSearch(scenario).run(faults: 0).snapshots >= snapshots)
        let result = await HandoffSearch(scenario).run(faults: 1)
        if let finding = result.findings.first { Issue.record("\(finding)") }
        #expect(result.moves > 30, "only \(result.moves) runs")
    }

    @Test(
        arguments: [
            (.sharerNotPaused, .standbysAndBackup, "runs during the capture"),
            (.leaseIgnored, .lostLease, "without a lease"), (.stopsNotStored, .rollback, "runs on []"),
        ] as [(SnapshotScenario.Bug, SnapshotScenario, String)])
    func brokenRulesAreNoticed(bug: SnapshotScenario.Bug, scenario: SnapshotScenario, violation: String) async {
        let findings = await HandoffSearch(scenario, bug: bug).run(faults: 1).findings
        #expect(findings.contains { $0.description.contains(violation) })
    }
}
