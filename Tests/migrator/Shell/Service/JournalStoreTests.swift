import Glibc
import MigratorCore
import TestSupport
import Testing

@testable import migrator

@Suite struct JournalStoreTests {
    private let disk = TemporaryDirectory()
    private let memory = TemporaryDirectory()
    private var store: JournalStore { JournalStore(stateDirectory: disk.path, memory: memory.path) }

    private func journal(_ height: UInt64) -> Journal {
        var journal = Journal()
        journal.height = height
        return journal
    }

    @Test func aNewMigratorFindsTheLastStepAndANewBootWhatLasts() throws {
        try store.write(journal(2), lasting: journal(1))
        try store.write(journal(3), lasting: nil)
        #expect(try store.read() == journal(3))
        unlink(memory.file("journal.json"))
        #expect(try store.read() == journal(1))
    }

    @Test func stepsCountOnlyWithTheDiskThatTheyFollow() throws {
        try store.write(journal(2), lasting: journal(1))
        let steps = memory.read("journal.json")
        try store.write(journal(3), lasting: journal(3))
        memory.write(steps, "journal.json")
        #expect(try store.read() == journal(3))
    }
}
