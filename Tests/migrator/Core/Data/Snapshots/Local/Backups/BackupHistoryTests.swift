import Contracts
import MigratorCore
import Testing

/// Which backups a restore takes, and which ones stay.
@Suite struct BackupHistoryTests {
    private static let hour: Int64 = 3_600_000
    private static let day = 24 * hour

    private func entry(
        _ hours: Int64, _ app: String = "db", chain: String = "a", moment: Int64? = nil, emptySince: Int64? = nil
    ) -> BackupEntry {
        var tags = [BackupEntry.dataTag, "chain:\(chain)", BackupEntry.tag(of: app)]
        if let moment { tags.append(BackupMoment(id: "\(moment)", time: 0, devices: 2).tag) }
        if let emptySince { tags.append(BackupEntry.tag(of: app, emptySince: emptySince * Self.hour)) }
        return BackupEntry(id: "\(chain)-\(app)-\(hours)", time: hours * Self.hour, tags: tags)
    }

    private func history(_ entries: [BackupEntry], of chain: String = "a") -> BackupHistory {
        BackupHistory(entries.sorted { $0.time < $1.time }, chainTag: "chain:\(chain)")
    }

    private func kept(_ history: BackupHistory, atHour hours: Int64) -> [String] {
        let expired = Set(BackupRetention.expired(history, at: hours * Self.hour))
        return history.entries.filter { !expired.contains($0) }.map(\.id)
    }

    @Test func aProjectIsRestoredFromItsNewestCompleteMoment() {
        let all = history([
            entry(1, "db", moment: 1), entry(1, "web", moment: 1), entry(2, "db", moment: 2), entry(3, "web"),
        ])
        let now = 4 * Self.hour
        let whole = all.choice(for: ["db", "web", "new"], until: nil, at: now)
        #expect(whole.mapValues(\.id) == ["db": "a-db-1", "web": "a-web-1"])
        #expect(all.choice(for: ["db"], until: nil, at: now)["db"]?.id == "a-db-2")
        #expect(all.choice(for: ["db"], until: 0, at: now).isEmpty)
    }

    @Test func aRestorePassesOverAnEmptyStartForAWeek() {
        let all = history([entry(1), entry(3, emptySince: 2), entry(4, emptySince: 2)])
        #expect(all.choice(for: ["db"], until: nil, at: 7 * Self.day)["db"]?.id == "a-db-1")
        #expect(all.choice(for: ["db"], until: 5 * Self.hour, at: 7 * Self.day)["db"]?.id == "a-db-4")
        #expect(all.choice(for: ["db"], until: nil, at: 8 * Self.day)["db"]?.id == "a-db-4")
    }

    @Test func aSiteThatWasFoundedBesideTheOriginalHasBackupsOfItsOwn() {
        let original = (Int64(0)..<100).map { entry($0) }
        let all = original + (Int64(50)..<60).map { entry($0, chain: "b") }
        #expect(history(all).entries == original)
        #expect(history(all, of: "b").entries.map(\.time) == (Int64(0)..<60).map { $0 * Self.hour })
        let expired = BackupRetention.expired(history(all, of: "b"), at: 100 * Self.hour)
        #expect(expired.allSatisfy { $0.chainTag == "chain:b" })
        // After a recovery the original has another chain.
        #expect(history(all + [entry(101, chain: "c")], of: "c").entries == original + [entry(101, chain: "c")])
    }

    @Test(arguments: [(Int64(100), "a"), (99, "a"), (55, "b")])
    func theOriginalIsFoundedAnewUnlessItHadEnded(end: Int64, chain: String) {
        let lists = (0..<end).map { entry($0, Chore.site) } + (50..<100).map { entry($0, Chore.site, chain: "b") }
        let all = lists.sorted { $0.time < $1.time } + [entry(200, Chore.site, chain: "new")]
        #expect(BackupHistory(toRefound: all, besides: "chain:new").chainTag == "chain:\(chain)")
    }

    @Test func hourlyBackupsOfTwoYearsAreThinnedOut() {
        // The last one is of Friday, 1971-12-31, 23:00.
        let end: Int64 = 730 * 24
        let left = kept(history((end - 400 * 24..<end).map { entry($0) }), atHour: end)
        let days: [Int64] = [1, 2, 3, 4, 5, 6, 12, 19, 31, 61, 92, 122, 153, 184, 214, 245, 275, 306, 334]
        let ages = Array(Int64(0)..<24) + days.map { 24 * $0 }
        #expect(left == ages.reversed().map { "a-db-\(end - 1 - $0)" })
    }

    @Test func neitherEmptyNorIncompleteBackupsDisplaceGoodOnes() {
        let good = (Int64(0)..<10).flatMap { [entry($0, "db", moment: $0), entry($0, "web", moment: $0)] }
        let later = (Int64(10)..<2_000).flatMap { [entry($0, "db", emptySince: 9), entry($0, "web", moment: $0)] }
        let left = kept(history(good + later), atHour: 2_000)
        #expect(good.allSatisfy { left.contains($0.id) } && left.count < 110)
        #expect(left.contains("a-db-1999") && left.contains("a-web-1999"))
    }
}
