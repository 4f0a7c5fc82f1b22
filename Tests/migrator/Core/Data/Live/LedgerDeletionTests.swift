import Contracts
import Identity
import Testing

@testable import MigratorCore

@Suite struct LedgerDeletionTests {
    private func deletion(_ name: DataName, _ number: UInt64, spares: Bool = false) -> DataDeletion {
        DataDeletion(name: name, number: number, time: 0, node: nil, apps: [], sparesSingleFiles: spares)
    }

    @Test func eachDeletionIsDueOnceAndNeverForANewLedger() {
        let first = deletion(.volume("db"), 5)
        let second = deletion(.volume("db"), 9)
        var ledger = DataLedger()
        ledger.note([first])
        #expect(ledger.dueDeletions.isEmpty)
        ledger.note([first, second])
        #expect(ledger.dueDeletions == [second])
        ledger.complete(second, removed: [])
        // planner may read its chain again from the start.
        for known in [[], [first], [first, second]] { ledger.note(known) }
        #expect(ledger.dueDeletions.isEmpty)
    }

    @Test func anonymousVolumesGoWithoutSingleFilesAndWithoutThoseOfOtherApps() {
        let image = DataName(kind: .image, name: "db")
        let own = DataName.volume(ImageVolume.name(app: "db", path: "/data"))
        let other = DataName.volume(ImageVolume.name(app: "db-2", path: "/data"))
        let files = DataName.singleFiles(of: "db")
        let sparing = deletion(image, 5, spares: true)
        var ledger = DataLedger()
        #expect([own, other, files].filter { ledger.covers($0, sparing) } == [own])
        #expect([own, other, files].filter { ledger.covers($0, deletion(image, 5)) } == [own, files])
        let mounts = [
            DataLedger.Mount(own, at: "/data", isOfImage: true),
            DataLedger.Mount(files, at: DataPart.singleFiles, isOfImage: true),
        ]
        ledger.containers["db"] = DataLedger.Container(incarnation: 4, mounts: mounts)
        ledger.complete(sparing, removed: [own])
        #expect(ledger.imageVolumes(of: "db") == [DataPart.singleFiles: files.name])
    }

    @Test(arguments: [4, 5] as [UInt64]) func aStateOfLaterDataStays(incarnation: UInt64) {
        let user = AppIncarnation(app: "db", incarnation: incarnation)
        let piece = DataLedger.Piece(name: .volume("db"), stamp: "", user: user)
        let entry = SetAsideData(name: piece.name, id: user, cause: .exchanged, place: "", time: 0, piece: piece)
        #expect(DataLedger().covers(entry, deletion(piece.name, 5)) == (incarnation < 5))
    }
}
