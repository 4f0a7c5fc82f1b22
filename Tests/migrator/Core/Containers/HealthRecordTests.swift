import MigratorCore
import Testing

@Suite struct HealthRecordTests {
    /// One check each second: passed, failed, unanswered, or in a frozen container (z).
    private func health(
        _ results: String, earlier: Int = 0, retries: Int = 3, startPeriod: Int64 = 0, stalledUntil: Int64 = .min
    ) -> AppContainer.Health {
        let kinds: [Character: HealthRecord.Check.Result] = [
            "p": .passed, "f": .failed, "u": .unanswered, "z": .frozen,
        ]
        let checks = results.enumerated().map { HealthRecord.Check(time: Int64($0) * 1_000, kinds[$1] ?? .failed) }
        return HealthRecord(
            checks: checks, earlierFailures: earlier, retries: retries, startPeriod: startPeriod,
            stalledUntil: stalledUntil
        ).health
    }

    @Test func failuresDuringAStallDoNotCount() {
        #expect(health("puuff", stalledUntil: 3_000) == .healthy)
        #expect(health("uuuuu", earlier: 9, stalledUntil: 4_000) != .unhealthy)
        #expect(health("pufff", stalledUntil: 1_000) == .unhealthy)
    }

    @Test func aPauseChangesNothing() {
        #expect(health("") == .starting)
        #expect(health("ppp") == .healthy)
        #expect(health("pff") == .healthy)
        #expect(health("pu", retries: 1) == .healthy)
        #expect(health("puzzz", retries: 1) == .healthy)
        #expect(health("fffff", startPeriod: 3_000) == .starting)
    }

    @Test func anAppThatFailsItsChecksIsUnhealthy() {
        #expect(health("pfff") == .unhealthy)
        #expect(health("pfzff") == .unhealthy)
        #expect(health("puuuu") == .unhealthy)
        #expect(health("pfff", startPeriod: 60_000) == .unhealthy)
        #expect(health("fffff", startPeriod: 2_000) == .unhealthy)
        #expect(health("fffff", earlier: 3, retries: 8) == .unhealthy)
    }

    @Test func checksBeforeARestartDoNotCount() {
        let checks = (1...5).map { HealthRecord.Check(time: -$0, .failed) }
        #expect(HealthRecord(checks: checks, earlierFailures: 0, retries: 3, startPeriod: 0).health == .starting)
    }
}
