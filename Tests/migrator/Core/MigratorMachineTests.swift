import Glibc
import Testing

@testable import Simulation

/// Handoffs with faults. `POISE_TEST_SEEDS` says how many seeds each test runs.
@Suite struct MigratorMachineTests {
    private static let seeds = getenv("POISE_TEST_SEEDS").flatMap { UInt64(String(cString: $0)) } ?? 20

    private func expectNoViolations(
        _ faults: HandoffSimulation.Faults, company: HandoffSearch.Company = .alone, seeds: UInt64 = Self.seeds,
        movesPerSeed: Int = 1
    ) {
        func run(_ seed: UInt64, hasTranscript: Bool = false) -> (violations: [String], moves: Int) {
            HandoffSimulation(
                seed: seed, faults: faults, apps: [("a", .run, 0), ("b", .freeze, company == .alone ? 1 : 0)],
                company: company, hasTranscript: hasTranscript
            ).run()
        }
        var moves = 0
        for seed in 1...seeds {
            let result = run(seed)
            moves += result.moves
            guard result.violations.isEmpty else {
                let transcript = run(seed, hasTranscript: true).violations
                Issue.record("seed \(seed): \(transcript.joined(separator: "\n"))")
                return
            }
        }
        #expect(moves > movesPerSeed * Int(seeds), "only \(moves) moves")
    }

    @Test func movesSucceedWithoutFaults() { expectNoViolations(.init(), seeds: 10, movesPerSeed: 10) }

    @Test func crashesAtAnyTimeLoseNothing() { expectNoViolations(.init(network: 30, kill: 100, crashRate: 200)) }

    @Test func failuresLoseNothing() { expectNoViolations(.init(network: 100, docker: 150)) }

    @Test func anAppNeverRunsTwiceWhenDevicesAreCutOff() {
        expectNoViolations(.init(network: 50, kill: 20, isolation: 60, docker: 100))
    }

    @Test(arguments: [HandoffSearch.Company.live, .cold])
    func aGroupNeverRunsOnTwoDevices(company: HandoffSearch.Company) {
        expectNoViolations(.init(network: 30, kill: 60, docker: 100, crashRate: 100), company: company)
        expectNoViolations(.init(network: 50, powerCut: 15, isolation: 30, docker: 50, appCrash: 20), company: company)
    }

    @Test func backupsAndStandbysDisturbNoMove() {
        let faults = HandoffSimulation.Faults(
            network: 30, kill: 20, powerCut: 5, isolation: 5, docker: 50, appCrash: 10, backup: 200, crashRate: 10)
        expectNoViolations(faults, company: .live, seeds: max(1, Self.seeds / 2))
    }

    @Test func oneContainerIsLeftAfterPowerCutsAndAbsence() {
        expectNoViolations(.init(network: 50, kill: 30, powerCut: 20, docker: 50, replacement: 20, appCrash: 20))
    }
}
