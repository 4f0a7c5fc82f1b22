import Contracts
import Testing

@testable import MigratorCore

@Suite struct StandbyRoundsTests {
    private let path = TreePath.root.appending(Array("db".utf8))

    private func part(_ app: String, after state: Digest, _ text: String) -> Round.Part {
        let changes: [FileChange] = [.open(file: 1, earlier: path), .write(file: 1, offset: 0, Array(text.utf8))]
        return Round.Part(app: app, name: "volume:/data", earlier: state, changes: changes.flatMap(\.framed))
    }

    private func standby(_ apps: String...) -> StandbyRounds {
        var rounds = StandbyRounds()
        for app in apps { rounds.open(app, at: ["volume:/data": .zero]) }
        return rounds
    }

    @Test func aBlockThatIsWrittenInEachRoundIsKeptOnce() throws {
        var rounds = standby("a")
        let first = part("a", after: .zero, "one")
        let second = part("a", after: first.state, "two")
        for part in [first, second, second] { #expect(try rounds.receive(Round(parts: [part])) == .accepted) }
        #expect(try rounds.receive(Round(parts: [first])) == .rejected)
        let unwritten = rounds.takeUnwritten(of: "a", closes: true)
        #expect(unwritten?.states == ["volume:/data": second.state])
        #expect(
            unwritten?.changes["volume:/data"].map { Array($0.changes) } == [
                .open(file: 1, earlier: path), .write(file: 1, offset: 0, Array("two".utf8)),
            ])
        #expect(try rounds.receive(Round(parts: [second])) == .notOpen(["a"]))
    }

    @Test func noRoundIsConfirmedAfterTheLastOneThatIsWritten() throws {
        var rounds = standby("a")
        let first = part("a", after: .zero, "one")
        #expect(try rounds.receive(Round(parts: [first])) == .accepted)
        #expect(rounds.end() == ["a"])
        #expect(try rounds.receive(Round(parts: [part("a", after: first.state, "two")])) == .later)
        #expect(rounds.takeUnwritten(of: "a", closes: false)?.states == ["volume:/data": first.state])
    }

    @Test func packetsWaitOnlyForAComparisonThatEndsSoon() throws {
        #expect(AwaitedComparison(bytes: 1 << 30, at: 0) == nil)
        var comparison = try #require(AwaitedComparison(bytes: 200 << 20, at: 0))
        for second in Int64(1)...100 { comparison.noteProgress(at: second * 1_000) }
        #expect(comparison.progressAt == 60_000)
    }

    @Test func aTakeoverOfOneAppEndsTheRoundsOfItsGroup() throws {
        var rounds = standby("a", "b")
        rounds.beginTakeover(of: "b")
        #expect(
            try rounds.receive(Round(parts: [part("a", after: .zero, "1"), part("b", after: .zero, "1")])) == .rejected)
        #expect(rounds.appsWithUnwrittenRounds.isEmpty && !rounds.isComplete("a"))
    }

    @Test func aRoundWithoutAllPartsOrWithAFileThatIsNotOpenLeavesNothing() throws {
        var rounds = StandbyRounds()
        rounds.open("a", at: ["volume:/data": .zero, "volume:/more": .zero])
        let good = part("a", after: .zero, "1")
        #expect(try rounds.receive(Round(parts: [good])) == .rejected)
        let bad = Round.Part(
            app: "a", name: "volume:/more", earlier: .zero, changes: FileChange.resize(file: 7, 0).framed)
        #expect(throws: ByteCodingError.self) { try rounds.receive(Round(parts: [good, bad])) }
        #expect(rounds.appsWithUnwrittenRounds.isEmpty)
    }
}
