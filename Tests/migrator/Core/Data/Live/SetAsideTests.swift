import Testing

@testable import MigratorCore

/// What an app leaves on a device is kept for a day in which the device runs.
@Suite struct SetAsideTests: DeviceScenario {
    private static let hour: Int64 = 3_600_000
    private let container = AppContainer(
        id: "c1", app: "store", incarnation: 1, isSetAside: true, state: .exited(0), isolated: .run)

    /// Counts as often as migrator does.
    private func run(_ journal: inout Journal, from start: Int64, to end: Int64) {
        for now in stride(from: start, through: end, by: 600_000) { journal.countAges(now) }
    }

    @Test func timeWithoutPowerIsNotCounted() {
        var journal = Journal()
        journal.start("a", 0)
        journal.record([container], 5 * Self.hour)
        journal.recordReplacedVolumes(AppIncarnation(app: "store", incarnation: 4), 6 * Self.hour)
        run(&journal, from: 5 * Self.hour, to: 25 * Self.hour)
        #expect(journal.expiredContainers("store") == [] && journal.expiredVolumes("store") == nil)
        // The clock starts again with the device.
        journal.start("b", 100)
        journal.record([container], 200)
        run(&journal, from: 100, to: 3 * Self.hour)
        #expect(journal.expiredContainers("store") == [])
        run(&journal, from: 3 * Self.hour, to: 4 * Self.hour + 600_000)
        #expect(journal.expiredContainers("store") == ["c1"] && journal.expiredContainers("other") == [])
        #expect(journal.expiredVolumes("store") == nil)
        run(&journal, from: 4 * Self.hour + 600_000, to: 5 * Self.hour + 600_000)
        #expect(journal.expiredVolumes("store")?.incarnation == 4)
    }

    @Test(arguments: [true, false]) func aLateStartLeavesNoSecondCopyRunning(isRemoved: Bool) {
        var device = device(isRemoved ? [] : [Self.app("store", on: Self.there, 2)], [container])
        #expect(device.operations == [])
        device.containers[0].state = .running
        device.pass(10_000)
        device.finish()
        #expect(device.containers.map(\.state) == [isRemoved ? .exited(137) : .paused])
        #expect(device.operations == [])
    }

    /// Each count is written to the disk.
    @Test func nothingIsCountedWithoutNeed() {
        var journal = Journal()
        journal.start("a", 0)
        let before = journal
        run(&journal, from: 0, to: 30 * Self.hour)
        #expect(journal == before && journal.nextAgeCount == nil)
    }
}
