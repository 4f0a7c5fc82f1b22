import Contracts
import MigratorCore
import Testing

private func path(_ text: String) -> TreePath { TreePath(below: text) ?? .root }

private func state(_ cause: SetAsideData.Cause, _ incarnation: UInt64) -> SetAsideData {
    let id = AppIncarnation(app: "a", incarnation: incarnation)
    return SetAsideData(name: .folder("/m"), id: id, cause: cause, place: "/\(incarnation)", time: 0)
}

@Suite struct SnapshotContentTests {
    /// - Parameter mounts: paths of the device by those in the container.
    private func app(_ name: String, _ mounts: [String: String], excluding: String? = nil) -> AppSpecification {
        let volumes = mounts.map { VolumeMount(kind: .bind, source: $1, target: $0) }
        var app = AppSpecification(name: name, image: "a", volumes: volumes)
        app.labels[AppSpecification.excludeLabel] = excluding
        return app
    }

    private func mounts(_ app: AppSpecification) -> [DataLedger.Mount] {
        app.volumes.map { DataLedger.Mount(.folder($0.source), at: $0.target) }
    }

    private func backup(_ apps: AppSpecification...) -> SnapshotContent {
        SnapshotContent(backupOf: apps.map { .init($0, mounts: mounts($0)) }) { $0.hasPrefix("/m") }
    }

    @Test func aLabelExcludesPathsOfTheContainer() {
        let content = backup(app("a", ["/d": "/m", "/c": "/m2", "/o": "/other"], excluding: "/d/f/,/d/f/x,/dd,/c"))
        #expect(content.pieces.map(\.excluded) == [["/f"], [""]])
        #expect(content.leftOut == ["/other"])
    }

    @Test func nothingIsExcludedThatAnotherMountNeeds() {
        let player = app("a", ["/d": "/m"], excluding: "/d/films")
        #expect(backup(player, app("b", ["/x": "/m"])).pieces[0].excluded == [])
        #expect(backup(player, app("b", ["/x": "/m/films/own"])).pieces[0].excluded == [])
        #expect(backup(player, app("b", ["/x": "/m/settings"])).pieces[0].excluded == ["/films"])
        #expect(backup(player, app("b", ["/x": "/m"], excluding: "/x")).pieces[0].excluded == ["/films"])
        #expect(backup(app("a", ["/d": "/m", "/db": "/m/db"], excluding: "/d")).pieces[0].excluded == [])
        #expect(backup(app("a", ["/d": "/m", "/f": "/m/films"], excluding: "/f")).pieces[0].excluded == ["/films"])
    }

    @Test func aRollbackKeepsAllThatItReplaces() {
        let app = app("a", ["/d": "/m", "/c": "/m2"], excluding: "/d/films,/c")
        var ledger = DataLedger()
        ledger.containers["a"] = DataLedger.Container(incarnation: 2, mounts: mounts(app))
        ledger.setAside = [state(.updated, 1)]
        func excluded(restored: UInt64?) -> [[String]] {
            SnapshotContent(beforeUpdateTo: app, ledger, restored: restored) { _ in true }.pieces.map(\.excluded)
        }
        #expect(excluded(restored: nil) == [["/films"]])
        #expect(excluded(restored: 1) == [[]])
        #expect(TreePath(below: "/a/../b") == nil)
    }
}

@Suite struct FileSharingTests {
    private static let year: Int64 = 365 * 86_400_000

    private func method(
        _ rule: FileSharing, _ name: String, size: Int64 = 5_000, rest: Int64 = year, head: String = ""
    ) -> FileSharing.Method {
        rule.method(for: path(name), size: size, rest: rest) { Array(head.utf8) }
    }

    @Test func aBackupLinksWhatRests() {
        let rule = FileSharing(for: .reading)
        #expect(method(rule, "IMG_1.JPG", size: 4 << 20, rest: 2_000) == .hardLink)
        #expect(method(rule, "recording.mp4", rest: 500) == .copy)
        #expect(method(rule, "blocks/3f", rest: 60_000) == .hardLink)
        #expect(method(rule, "base/5/16384", size: 8_192, rest: 3_600_000) == .copy)
        for name in ["home.db", "home.db-wal", "access.log.1", "spool/1", "write.lock"] {
            #expect(method(rule, name) == .copy, "\(name)")
        }
        #expect(method(rule, "history", head: "SQLite format 3\0") == .copy)
        #expect(method(rule, "inbox", head: "From ann") == .copy)
    }

    @Test func aRollbackLinksOnlyMedia() {
        var rule = FileSharing(for: .rollback)
        #expect(method(rule, "film.mkv") == .hardLink)
        for name in ["ibdata1", "disk.raw", "photos.jpg.db", "jpg", "index-png"] {
            #expect(method(rule, name, size: 1 << 40) == .copy, "\(name)")
        }
        rule.hasReflinks = true
        #expect(method(rule, "ibdata1", rest: 0) == .reflink)
    }

    @Test func eachFailureCopiesMore() {
        var rule = FileSharing(for: .reading)
        func copied() -> [String] { ["a/1", "a/2", "b/1", "b/2"].filter { method(rule, $0) == .copy } }
        let changed = ChangedFiles(written: [path("a/1")], touched: [path("b/1")])
        rule.restless.recordFailure(changed, at: 0)
        #expect(copied() == ["a/1"])
        rule.restless.recordFailure(changed, at: 0)
        #expect(copied() == ["a/1", "a/2", "b/1"])
        rule.restless.recordSuccess(at: 1)
        #expect(copied() == ["a/1", "b/1"])
        rule.restless.recordSuccess(at: Self.year)
        #expect(copied() == [])
    }
}

@Suite struct RetentionTests {
    private static let day: Int64 = 86_400_000

    @Test func copiesGiveWayInOrderAndOnlyOnTheFullDisk() {
        func order(megabytesFree: Int64) -> [KeptCopy.Kind] {
            var copies = [KeptCopy(kind: .spare, name: "a", place: "/usb"): DiskSpace(size: 1 << 40, free: 1 << 39)]
            for kind: KeptCopy.Kind in [.standby, .mirror, .earlierState, .spare, .moved] {
                copies[KeptCopy(kind: kind, name: "a", place: "/")] = DiskSpace(
                    size: 1 << 35, free: megabytesFree << 20)
            }
            var order: [KeptCopy.Kind] = []
            while let copy = DiskSpace.nextToGiveWay(of: copies) {
                order.append(copy.kind)
                copies[copy] = nil
            }
            return order
        }
        #expect(order(megabytesFree: 1_100) == [])
        #expect(order(megabytesFree: 800) == [.spare])
        #expect(order(megabytesFree: 500) == [.spare, .mirror, .moved, .earlierState, .standby])
    }

    @Test func oldVersionsGiveWayEarlyAndTheOldestFirst() {
        let space = DiskSpace(size: 1 << 35, free: 800 << 20)
        #expect(space.displaces(.replacedContainer) && space.displaces(.unusedImage) && !space.displaces(.earlierImage))
        let images = [("a", 20), ("b", 10)].map { KeptCopy(kind: .unusedImage, name: $0, place: "/", rank: Int64($1)) }
        #expect(DiskSpace.nextToGiveWay(of: [images[0]: space, images[1]: space]) == images[1])
    }

    @Test func aFastWriterIsNoticedEarlyInTheReserve() {
        let bytesPerMillisecond: Int64 = 100_000
        var space = DiskSpace(size: 3 << 30, free: 3 << 30)
        while space.free >= space.reserve { space.free -= bytesPerMillisecond * space.checkInterval }
        #expect(space.free > space.reserve * 9 / 10)
        #expect(space.roomForCopies < 0)
        #expect(space.toleratesBriefly(10 << 20) && !space.toleratesBriefly(100 << 20))
    }

    @Test func anOnlyStateOrANeededWayBackNeverGivesWay() {
        var ledger = DataLedger()
        ledger.setAside = [state(.replaced, 1), state(.exchanged, 2), state(.moved, 3)]
        ledger.setAside += [state(.updated, 4), state(.updated, 5), state(.updated, 6)]
        ledger.setAside[4].neededUntilAge = DataForUpdate(needsWayBack: true, restores: nil).neededUntilAge
        ledger.setAside[5].neededUntilAge = DataForUpdate(needsWayBack: false, restores: 1).neededUntilAge
        #expect(ledger.dispensableStates(updating: ["a"]).map(\.place) == ["/3"])
        #expect(ledger.dispensableStates(updating: []).map(\.place) == ["/3", "/4"])
        ledger.addAge(2 * Self.day)
        #expect(ledger.dispensableStates(updating: []).map(\.place) == ["/3", "/4", "/5"])
        #expect(ledger.expired.map(\.place) == ["/1", "/3"])
        #expect(ledger.earlierStates(supersededBy: ledger.setAside[5].id, restored: 5).map(\.place) == ["/4"])
    }

    @Test func theWritesThatARollbackHasUndoneStayUntilTheOperatorRemovesThem() {
        var ledger = DataLedger()
        ledger.setAside = [state(.updated, 1), state(.updated, 2), state(.updated, 3)]
        ledger.setAside[1].neededUntilAge = DataForUpdate.lifetime
        ledger.addAge(400 * Self.day)
        #expect(ledger.expired.map(\.place) == ["/1", "/3"])
        #expect(ledger.dispensableStates(updating: []).map(\.place) == ["/1", "/3"])
        let superseded = ledger.earlierStates(supersededBy: ledger.setAside[2].id, restored: nil, reachable: [])
        #expect(superseded.map(\.place) == ["/1"])
    }

    @Test func anImageStaysWhileItIsNeededOrYoung() {
        let days: [(String, Int64)] = [("needed", 0), ("old", 0), ("young", 20)]
        let images = days.map { BackupEntry(id: $0, time: $1 * Self.day, tags: [$0]) }
        #expect(BackupRetention.expiredImages(images, needed: ["needed"], at: 100 * Self.day).map(\.id) == ["old"])
    }
}
