import ArgumentParser
import Simulation

/// `simulate snapshots`.
struct SnapshotsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshots",
        abstract: "Try every combination of faults during snapshots.",
        discussion: """
            Two apps write to one volume. Their standbys are updated, and they are backed up, updated, rolled back and \
            moved. Before each step, migrator may die, the device lose its power, or the apps fail. No app may run \
            during a capture or be resumed without its lease, and both must run afterwards.
            """)

    @Option(help: "How many faults a run has at most, 0 to 2. With each more, it takes some hundred times as long.")
    var faults = 1

    func validate() throws {
        guard (0...2).contains(faults) else { throw ValidationError("--faults is \(faults). Allowed are 0 to 2.") }
    }

    func run() async throws {
        var failed = 0
        for scenario in SnapshotScenario.allCases {
            let result = await HandoffSearch(scenario).run(faults: faults)
            for finding in result.findings.prefix(3) { print("✗ \(finding)") }
            let counts = "\(result.moves) runs, \(result.snapshots) snapshots, \(result.findings.count) failed"
            print("\(scenario.rawValue): \(counts)")
            failed += result.findings.count
        }
        if failed > 0 { throw ExitCode(1) }
    }
}
