import MigratorCore
import Testing

@Suite struct RepositoryRulesTests {
    @Test func aLockExpiresOnlyIfItIsNotRenewed() {
        var locks = RepositoryLocks()
        for minute in Int64(0)..<120 {
            let renewed = "renewed-\(minute / 5)"
            let recent = locks.observe(["left", renewed], at: (1_000 + minute) * 60_000)
            #expect(recent == (minute < 30 ? ["left", renewed] : [renewed]))
        }
    }

    @Test func theRemovalOfANewLockIsNoticed() {
        #expect(!RepositoryLocks.hasRemovedOthers(count: 1, abandoned: ["old"], remaining: ["new"]))
        #expect(RepositoryLocks.hasRemovedOthers(count: 2, abandoned: ["old"], remaining: []))
        #expect(RepositoryLocks.hasRemovedOthers(count: 1, abandoned: ["old"], remaining: ["old"]))
    }

    @Test func draftsAreOlderThanAllBackupsAndKeepTheirOrder() {
        let early = SnapshotLabel(host: "draft.home", time: 1_790_000_000_000)
        let late = SnapshotLabel(host: "draft.home", time: 2_790_000_000_000)
        #expect(early.draft.time < late.draft.time)
        #expect(late.draft.time < early.time)
        #expect(SnapshotLabel.isDraft(host: early.draft.host))
        #expect(!SnapshotLabel.isDraft(host: early.host))
    }
}
