import FoundationEssentials
import Simulation
import Testing

/// A slow device keeps its apps, and a dead one loses them. `POISE_SEEDS` says how many seeds each case has.
struct SlowDeviceTests {
    private static let seeds = ProcessInfo.processInfo.environment["POISE_SEEDS"].flatMap(UInt64.init) ?? 8

    /// The seeds take turns: a leader or a follower, in a site with or without a witness.
    private func run(
        _ fault: SlowDeviceScenario.Fault, for duration: Int64, seeds: UInt64 = Self.seeds,
        _ check: (SlowDeviceScenario.Outcome, Comment) -> Void
    ) {
        for seed in 0..<seeds {
            let scenario = SlowDeviceScenario(fault, for: duration, isLeader: seed & 2 != 0, hasWitness: seed & 4 != 0)
            let outcome = scenario.run(seed: seed)
            let events = outcome.transcript.filter { !$0.contains("commits") || $0.contains(": ") }
            let comment: Comment = "seed \(seed)\n\(events.suffix(20).joined(separator: "\n"))"
            #expect(outcome.violations == [] && !outcome.hasOtherBeenAbsent, comment)
            check(outcome, comment)
        }
    }

    @Test(arguments: [
        (SlowDeviceScenario.Fault.stalledDisk, 30_000, "is slow: its disk stalls"),
        (.hangingDocker, 90_000, "is slow: Docker doesn't answer"),
        (.delayedPackets, 60_000, "is slow: its network delays packets"),
    ])
    func aSlowDeviceKeepsItsApps(fault: SlowDeviceScenario.Fault, duration: Int64, problem: String) {
        run(fault, for: duration) { outcome, comment in
            #expect(outcome.absentAfter == nil && outcome.haveAppsStayed, comment)
            #expect(outcome.problems.contains { $0.hasSuffix(problem) }, comment)
            #expect(outcome.remainingProblems == [], comment)
        }
    }

    @Test func aDeviceThatReportsSeldomAnswersEachCall() {
        // Ten devices take much longer than three.
        run(.falseCalls, for: 90_000, seeds: max(2, Self.seeds / 4)) { outcome, comment in
            #expect(outcome.absentAfter == nil && outcome.haveAppsStayed, comment)
        }
    }

    @Test func aDiskThatStaysDeadLeadsToAFailover() {
        run(.stalledDisk, for: 80_000) { outcome, comment in
            #expect((60_000...72_000).contains(outcome.absentAfter ?? 0) && !outcome.haveAppsStayed, comment)
            #expect(outcome.problems.contains { $0.contains("has stopped answering") }, comment)
        }
    }

    @Test func aDeadDeviceIsNotWaitedFor() {
        run(.powerCut, for: 15_000) { outcome, comment in
            #expect((1...7_000).contains(outcome.absentAfter ?? 0), comment)
            #expect(!outcome.problems.contains { $0.contains("slow") }, comment)
        }
    }
}
