import Contracts
import Testing

@testable import PlannerCore

/// Which device tells the operator what is wrong, and when.
@Suite struct AlertDutyTests {
    /// Three devices, the last of which is silent.
    private func chain() throws -> TestChain {
        var chain = try TestChain.reporting(nodes: 3)
        try chain.pass(16_000, silent: [2])
        #expect(chain.state.nodes[chain.id(2)]?.absent == true)
        return chain
    }

    @Test func oneDeviceTellsItAndTheNextTakesOver() throws {
        var chain = try chain()
        var (first, second) = (AlertDuty(here: chain.id(0)), AlertDuty(here: chain.id(1)))
        #expect([first.message(chain.state, at: 0), second.message(chain.state, at: 0)] == [nil, nil])
        let messageSent = first.message(chain.state, at: SiteProblem.Kind.silent.alertDelay)
        let message = try #require(messageSent)
        #expect(message.begun.map(\.id).contains("silent/pi3"))
        // With one device less, two of three are just a quorum: one message says both.
        #expect(message.begun.map(\.id).contains("quorum/site"))
        #expect(second.message(chain.state, at: SiteProblem.Kind.silent.alertDelay) == nil)
        // The first one has failed.
        #expect(second.message(chain.state, at: SiteProblem.Kind.silent.alertDelay + AlertDuty.turn) != nil)
        try chain.grow([.other(.notices(message.notices))])
        #expect(chain.state.notices == ["quorum/site", "silent/pi3"])
        #expect(first.message(chain.state, at: 1_000_000) == nil && second.message(chain.state, at: 1_000_000) == nil)
        #expect(throws: Refusal.self) { try chain.state.check(message.notices) }
    }

    @Test func theEndIsToldOnceItLasts() throws {
        var chain = try chain()
        var duty = AlertDuty(here: chain.id(0))
        _ = duty.message(chain.state, at: 0)
        let messageSent = duty.message(chain.state, at: 60_000)
        let message = try #require(messageSent)
        try chain.grow([.other(.notices(message.notices))])
        let silent = chain.state
        try chain.grow(reports: chain.reports())
        #expect(duty.message(chain.state, at: 100_000) == nil)
        // It falls silent again, so the first message still holds.
        #expect(duty.message(silent, at: 200_000) == nil)
        #expect(duty.message(chain.state, at: 210_000) == nil)
        let endSent = duty.message(chain.state, at: 210_000 + AlertDuty.recoveryTime)
        let end = try #require(endSent)
        #expect(end.begun.isEmpty && end.over == ["quorum/site", "silent/pi3"])
        try chain.grow([.other(.notices(end.notices))])
        #expect(chain.state.notices.isEmpty)
    }

    @Test func aDrainedDeviceMayBeOff() throws {
        var chain = try TestChain.reporting(nodes: 4)
        try chain.grow([.other(chain.order(.drain(chain.id(3))))])
        try chain.pass(16_000, silent: [3])
        var duty = AlertDuty(here: chain.id(0))
        #expect(duty.message(chain.state, at: 0) == nil && duty.message(chain.state, at: 1_000_000) == nil)
        #expect(chain.state.problems.map(\.id) == ["quorum/site", "silent/pi4"])
    }

    @Test func aSiteWithoutQuorumIsToldByOneOfTheRest() throws {
        let chain = TestChain(nodes: 3)
        let heard = [chain.id(0), chain.id(1)]
        var first = AlertDuty(here: chain.id(0))
        let second = AlertDuty(here: chain.id(1))
        #expect(first.stopMessage(.stop(idle: 59_000, reason: "no quorum"), heard: heard) == nil)
        let stop = SiteProblem.stop(idle: 60_000, reason: "no quorum")
        // Both messages are due until a receiver has taken them.
        for _ in 1...2 { #expect(first.stopMessage(stop, heard: heard)?.begun.map(\.id) == ["stopped/site"]) }
        first.hasToldStop = true
        #expect(first.stopMessage(stop, heard: heard) == nil && second.stopMessage(stop, heard: heard) == nil)
        for _ in 1...2 { #expect(first.stopMessage(nil, heard: heard)?.over == ["stopped/site"]) }
        #expect(second.stopMessage(nil, heard: heard) == nil)
    }

    @Test func devicesSayWhatTheyLack() throws {
        var chain = try TestChain.reporting(nodes: 2)
        chain.conditions[0] = DeviceCondition(
            diskUsed: 950_000, diskWorn: 1_100_000, temperature: 84_500, lacksVoltage: true)
        chain.conditions[1] = DeviceCondition(diskUsed: 899_999, temperature: 79_999)
        try chain.grow(reports: chain.reports())
        #expect(chain.state.problems.map(\.id) == ["disk/pi1", "wear/pi1", "heat/pi1", "voltage/pi1", "pair/site"])
        #expect(chain.state.problems[2].text == "pi1 has 84 °C, and becomes slower")
    }

    /// Block time is behind by as long as the cluster was switched off.
    @Test(arguments: [0, 14] as [Int64]) func aCertificateThatEndsIsNamedByItsApp(daysOff: Int64) throws {
        var chain = try TestChain.reporting(nodes: 1)
        let now = chain.state.time + daysOff * 86_400_000
        chain.clocks[0] = now
        let ends = [("web", 9 * 86_400_000 + 5_000), ("mail", 3_600_000), ("shop", -1)] as [(String, Int64)]
        chain.conditions[0] = DeviceCondition(certificates: ends.map { AppCertificate(app: $0, end: now + $1) })
        try chain.grow(reports: chain.reports())
        #expect(
            chain.state.problems.map(\.text) == [
                "the certificate of web runs out in 9 days", "the certificate of mail runs out soon",
                "the certificate of shop has run out",
            ])
        #expect(chain.state.problems.first?.id == "certificate/web")
    }
}
