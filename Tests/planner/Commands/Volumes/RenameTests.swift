import Contracts
import Runtime
import Testing

@testable import PlannerCommands
@testable import PlannerCore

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
            site.warnings(onDataLeftBy: [app]) == [
                "new and empty: shop_new. The file no longer uses shop_old, whose files stay on a"
            ])
        app.volumes.append(VolumeMount(kind: .volume, source: "shop_old", target: "/more"))
        #expect(site.warnings(onDataLeftBy: [app]) == [])
    }

    @Test func nothingIsGuessed() {
        #expect(throws: InputError.self) { try renamings(["a", "b"], [service("c")]) }
        #expect(throws: InputError.self) { try renamings(["a"], [service("b"), service("c")]) }
    }
}
