import Contracts
import MigratorCore
import Testing

/// Volumes without a name, and paths that lie in each other.
@Suite struct DataLedgerTests {
    private let anonymous = String(repeating: "ab", count: 32)

    @Test func theNameOfAnImagesVolumeNeverChanges() {
        // Devices find the data of stopped apps by it.
        #expect(ImageVolume.name(app: "db.shop", path: "/var/lib/db") == "poise-image-db.shop-ff287550")
        #expect(ImageVolume.isAnonymous(anonymous) && !ImageVolume.isAnonymous("shop_data"))
    }

    @Test func anAppKeepsItsVolumesUnlessItsFileMountsSomethingElseThere() {
        var ledger = DataLedger()
        ledger.containers["db"] = .init(
            incarnation: 3,
            mounts: [
                .init(.volume(anonymous), at: "/old", isOfImage: true), .init(.volume("named"), at: "/gone"),
                .init(.volume("poise-image-db-1"), at: "/cache", isOfImage: true),
            ])
        let app = AppSpecification(
            name: "db", image: "db:2",
            volumes: [
                VolumeMount(kind: .tmpfs, source: "", target: "/cache"),
                VolumeMount(kind: .volume, source: "data", target: "/var/lib/db"),
            ])
        let mounts = ledger.imageMounts(of: app, paths: ["/var/lib/db/", "/var/lib/db//data/", "relative", "/"])
        #expect(mounts.map(\.target) == ["/old", "/var/lib/db/data"])
        #expect(mounts.map(\.data.name) == [anonymous, ImageVolume.name(app: "db", path: "/var/lib/db/data")])
    }

    @Test func aPathInAnotherTravelsWithThat() {
        let names = ["/srv/a/b", "/srv/a/", "/srv/ab", "/srv//a"].map(DataName.folder)
        #expect(DataName.outermost(names) == [.folder("/srv/a"), .folder("/srv/ab")])
    }

    @Test func imagesDifferByTheirVolumesIfBothDevicesKnowThem() {
        func image(_ volumes: [String]?) -> ImageIdentity {
            ImageIdentity(
                layers: ["a"], entrypoint: [], command: [], environment: [], user: "", workingDirectory: "",
                volumes: volumes)
        }
        #expect(!image(["/data"]).matches(image([])))
        #expect(image(["/data"]).matches(image(["/data"])) && image(["/data"]).matches(image(nil)))
        #expect(image(["/data"]).digest == image(nil).digest)
    }
}
