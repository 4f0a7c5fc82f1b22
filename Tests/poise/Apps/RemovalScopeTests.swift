import Compose
import Contracts
import PlannerDocuments
import Runtime
import Testing

@testable import poise

/// `down` and `rm` mean no more than they do with Docker Compose.
@Suite struct RemovalScopeTests {
    private let file = RemovalScope.File(
        project: "shop", services: ["db", "web"], inactiveServices: ["tool"], volumes: ["shop_db", "shop_web"])

    /// - Parameter mounts: `VOLUME:PATH`.
    private func app(_ service: String, in project: String = "shop", _ mounts: String...) -> AppSpecification {
        let volumes = mounts.map { $0.split(separator: ":").map(String.init) }.map {
            VolumeMount(kind: .volume, source: $0[0], target: $0[1])
        }
        var app = AppSpecification(name: "\(service).\(project)", image: "x", volumes: volumes)
        app.labels[AppSpecification.projectLabel] = project
        return app
    }

    private var all: [AppSpecification] {
        var replica = app("web-2")
        replica.aliases = ["web"]
        return [app("web"), replica, app("tool"), app("old"), app("db", in: "blog"), app("mail", in: "blog")]
    }

    private func scope(_ words: [String], in project: String? = "shop", _ file: RemovalScope.File?) -> RemovalScope {
        RemovalScope(project: project, words: words, file: file)
    }

    private func scope(_ file: RemovalScope.File?, anonymous: [String] = []) -> RemovalScope {
        var file = file
        file?.anonymousVolumes = anonymous
        return scope([], file)
    }

    private func site(_ volumes: [String: String]) -> SiteData {
        let records = volumes.map { name, user in
            var record = DataStatus.sample(DataName(kind: .volume, name: name), on: "a")
            record.formerApps = [user]
            record.project = user.split(separator: ".").last.map(String.init)
            return record
        }
        return SiteData.sample(records: records)
    }

    @Test func aFileMeansItsServicesAndANameTheWholeProject() throws {
        #expect(try scope(file).apps(among: all).map(\.name) == ["web.shop", "web-2.shop"])
        #expect(scope(file).orphans(among: all).map(\.name) == ["old.shop"])
        #expect(try scope(nil).apps(among: all).count == 4)
        #expect(scope([], in: "blog", file).project == "shop")
    }

    @Test func aServiceIsNeverTakenFromAnotherProject() throws {
        #expect(try scope(["db"], file).apps(among: all).isEmpty)
        #expect(throws: InputError.self) { try scope(["mail"], file).apps(among: all) }
        #expect(try scope(["mail.blog"], file).apps(among: all).map(\.name) == ["mail.blog"])
        #expect(try scope(["mail", "web"], in: nil, nil).apps(among: all).count == 3)
    }

    @Test func onlyTheVolumesOfTheFileGo() throws {
        let db = app("db", "shop_db:/db", "shop_dropped:/dropped", "shop.photos:/photos")
        let known = site(["shop_db": "db.shop", "shop_web": "web.shop", "shop_old": "old.shop"])
        #expect(scope(file).namedVolumes(of: [db], known).map(\.name) == ["shop_db", "shop_web"])
        #expect(scope(["db"], file).namedVolumes(of: [db], known).map(\.name) == ["shop_db"])
        #expect(scope(["web"], file).namedVolumes(of: [], known).map(\.name) == ["shop_web"])
    }

    @Test func withoutAFileOnlyTheNamedVolumesOfTheProjectGo() throws {
        var db = app("db", "shop_db:/db", "shop.photos:/photos", "shared:/shared", "shop_media:/media")
        db.labels[AppSpecification.externalVolumesLabel] = "shop_media"
        let known = site(["shop_old": "old.shop", "shop.notes": "old.shop", "shared": "db.blog", "shop_x": "x.blog"])
        #expect(scope(nil).namedVolumes(of: [db], known).map(\.name) == ["shop_db", "shop_old"])
    }

    @Test func aFolderIsNotTakenForTheAnonymousVolumeOfItsName() throws {
        var db = app("db", "shop.db.data:/data", "shop.db.cache:/cache")
        #expect(scope(nil).anonymousVolumes(of: [db]).map(\.name) == ["db.shop"])
        let expected = ["shop.db.cache", "db.shop"]
        #expect(scope(file, anonymous: ["db:/cache"]).anonymousVolumes(of: [db]).map(\.name) == expected)
        db.labels[AppSpecification.anonymousVolumesLabel] = "/cache"
        #expect(scope(file, anonymous: ["db:/data"]).anonymousVolumes(of: [db]).map(\.name) == expected)
    }

    @Test func aPruneLeavesFoldersBesideTheFile() throws {
        let known = site(["shop_db": "db.shop", "shop.photos": "db.shop"])
        func removed(_ arguments: [String]) throws -> [String] {
            try VolumesCommand.Remove.parse(arguments).select(known, DataListing(known)).map(\.data.name)
        }
        #expect(try removed([]) == ["shop_db"])
        #expect(try removed(["shop.photos"]) == ["shop.photos"])
    }

    @Test func aServiceOfAnotherProfileIsNoOrphan() {
        var content = ComposeFile.Content(project: "shop", apps: [])
        content.inactiveServices = ["tool"]
        let names = ["tool.shop", "tool-2.shop", "tool-old.shop", "tool.blog"]
        #expect(names.filter(content.leavesAlone) == ["tool.shop", "tool-2.shop"])
    }
}
