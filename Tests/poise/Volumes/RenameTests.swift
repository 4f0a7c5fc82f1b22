import Compose
import Contracts
import Runtime
import Testing

@testable import PlannerDocuments
@testable import poise

@Suite struct RenameTests {
    private func service(_ name: String, image: String = "postgres:17") -> AppSpecification {
        var app = AppSpecification(name: "\(name).shop", image: image)
        app.labels[AppSpecification.projectLabel] = "shop"
        return app
    }

    /// As `old>new`, after these services have run.
    private func renamings(_ before: [String], _ file: [AppSpecification], project: String = "shop") throws -> [String]
    {
        let records = before.map { name in
            var record = DataStatus.sample(DataName(kind: .image, name: "\(name).\(project)"), on: "a")
            (record.formerApps, record.project, record.image) = ([record.name.name], project, "postgres")
            return record
        }
        return try SiteData.sample(records: records).renamings(in: file).map { "\($0.old.name)>\($0.new.name)" }
    }

    @Test func aServiceIsKnownByItsProjectAndImage() throws {
        #expect(try renamings(["db"], [service("sql")]) == ["db.shop>sql.shop"])
        #expect(try renamings(["db"], [service("sql", image: "mariadb")]) == [])
        #expect(try renamings(["db"], [service("sql")], project: "blog") == [])
        #expect(try renamings(["db"], [service("db"), service("sql")]) == [])
    }

    @Test func eachReplicaGetsItsOwn() throws {
        let found = try renamings(["db", "db-2"], [service("sql"), service("sql-2"), service("sql-3")])
        #expect(found == ["db.shop>sql.shop", "db-2.shop>sql-2.shop"])
    }

    @Test func aVolumeWithAnotherNameIsAnotherOne() {
        var record = DataStatus.sample(DataName(kind: .volume, name: "shop_old"), on: "a")
        record.formerApps = ["db.shop"]
        var app = service("db")
        app.volumes = [VolumeMount(kind: .volume, source: "shop_new", target: "/db")]
        let site = SiteData.sample(records: [record])
        #expect(
            site.warnings(onDataLeftBy: ComposeFile.Content(apps: [app])) == [
                "new and empty: shop_new. The file no longer uses shop_old, whose files stay on a"
            ])
        app.volumes.append(VolumeMount(kind: .volume, source: "shop_old", target: "/more"))
        #expect(site.warnings(onDataLeftBy: ComposeFile.Content(apps: [app])) == [])
    }

    /// Whether `sql` is refused, after `db` has run with another image and has left this data on the device a.
    private func isRefused(after part: DataPart, declared: [String] = [], unnamed: String? = nil, isAway: Bool = false)
        -> Bool
    {
        var record = DataStatus.sample(part.name, on: "a")
        (record.formerApps, record.project, record.image) = (["db.shop"], "shop", "postgres")
        var site = SiteData.sample(records: [record])
        site.devices[0].inventory = isAway ? nil : DataInventory(stored: [StoredData(part: part)])
        site.devices[1].inventory?.imageVolumes = ["postgis": declared]
        var app = service("sql", image: "postgis")
        app.volumes = unnamed.map { [VolumeMount(kind: .volume, source: "shop.sql.\($0)", target: "/\($0)")] } ?? []
        return (try? site.checkEmptyStarts(in: [app], besides: [])) == nil
    }

    @Test func anotherNameAndImageAtOnceStartOnNoEmptyVolume() {
        let ofImage = DataPart(name: DataName(kind: .image, name: "db.shop"), target: "/db/data")
        let ofFile = DataPart(name: DataName(kind: .volume, name: "shop.db.db.data"))
        for part in [ofImage, ofFile] {
            #expect(isRefused(after: part, declared: ["/db/data/"]))
            #expect(isRefused(after: part, declared: ["/cache", "/db"]))
            #expect(isRefused(after: part, unnamed: "db"))
            #expect(!isRefused(after: part, declared: ["/dbx"], unnamed: "cache"))
            #expect(!isRefused(after: part, isAway: true))
        }
        #expect(isRefused(after: ofImage, declared: ["/cache"], isAway: true))
        // The folder ./files/db, and a volume with a name.
        for name in ["shop.files.db", "shop_db"] {
            #expect(!isRefused(after: DataPart(name: DataName(kind: .volume, name: name)), declared: ["/db"]))
        }
    }

    @Test func nothingIsGuessed() {
        #expect(throws: InputError.self) { try renamings(["a", "b"], [service("c")]) }
        #expect(throws: InputError.self) { try renamings(["a"], [service("b"), service("c")]) }
    }
}
