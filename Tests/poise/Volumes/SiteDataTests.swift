import Contracts
import Runtime
import Testing
import Transport

@testable import PlannerDocuments
@testable import poise

extension SiteData {
    /// The devices a, b and c, which all answer and have these files, last changed at these times.
    static func sample(_ files: [String: [DataName: Int64]] = [:], records: [DataStatus] = [], apps: [App] = [])
        -> SiteData
    {
        let facts = Facts(
            architecture: "x", kernel: "", engineVersion: "", storageDriver: "", checkpoints: true, pageSize: 4_096,
            dataFolders: ["/srv"])
        let devices = ["a", "b", "c"].map { name in
            let stored = (files[name] ?? [:]).map { StoredData(part: DataPart(name: $0), bytes: 1_000, changedAt: $1) }
            return Device(id: .zero, name: name, facts: facts, inventory: DataInventory(stored: stored))
        }
        return SiteData(devices: devices, records: records, apps: apps, here: "a")
    }

    mutating func setAside(_ name: DataName, as state: String, on device: String, at time: Int64 = 1) {
        var stored = StoredData(part: DataPart(name: name), bytes: 1_000, changedAt: time)
        stored.part.aside = state
        stored.setAsideAt = time
        stored.expires = !state.hasPrefix("exchanged")
        for index in devices.indices where devices[index].name == device {
            devices[index].inventory?.stored.append(stored)
        }
    }
}

extension DataStatus {
    static func sample(_ name: DataName, on node: String, isLost: Bool = false) -> DataStatus {
        DataStatus(
            name: name, node: node, nodeID: .zero, generation: 1, apps: [], formerApps: [], isLost: isLost,
            isTied: false,
            copies: [])
    }
}

@Suite struct SiteDataTests {
    private let one = DataName(kind: .volume, name: "one")
    private let two = DataName(kind: .volume, name: "two")

    private func app(_ data: DataName..., pin: String? = nil) -> AppSpecification {
        var app = AppSpecification(
            name: "db.shop", image: "x",
            volumes: data.map { VolumeMount(kind: .volume, source: $0.name, target: "/\($0.name)") })
        app.constraints = pin.map { [PlacementConstraint(.hostname, $0)] } ?? []
        return app
    }

    /// Saved from the device b at the time 100.
    private func backup(_ app: AppSpecification) -> Backup {
        let parts = app.data.map {
            BackupContents.Part(part: DataPart(name: $0), folder: "", device: "b", apps: [app.name], savedAt: 100)
        }
        let placed = PlacedApp(specification: app, address: IPv4Address(2), node: .zero, incarnation: 1, running: true)
        return Backup(apps: [placed], contents: BackupContents(parts: parts))
    }

    @Test func theTableJoinsRecordsAndDisks() {
        let three = DataName(kind: .volume, name: "three")
        let site = SiteData.sample(
            ["a": [one: 1], "b": [one: 1, three: 1]], records: [.sample(one, on: "a"), .sample(two, on: "c")],
            apps: [.init(specification: app(one), phase: .running, node: "a")])
        let table = DataListing(site)
        #expect(
            table.data.map { "\($0.data) \($0.device) \($0.state.rawValue)" } == [
                "one a in use", "one b set aside", "three b unused", "two c missing",
            ])
        #expect(table.devices.map(\.wouldLose) == [[one], [three], []])
    }

    @Test func theTargetOfAMoveShowsWhatItHasSetAside() {
        var site = SiteData.sample(
            ["a": [one: 1], "b": [one: 1]], records: [.sample(one, on: "a")],
            apps: [.init(specification: app(one), phase: .moving, node: "a", target: "b")])
        site.setAside(one, as: "exchanged-7", on: "b")
        #expect(DataListing(site).data.map { "\($0.device) \($0.id ?? "-")" } == ["a -", "b exchanged-7"])
    }

    @Test func lostWritesMayBeInEachStateThatWasKeptSince() {
        var site = SiteData.sample(
            ["a": [one: 1, two: 1], "b": [one: 1], "c": [one: 1]], records: [one, two].map { .sample($0, on: "a") },
            apps: [.init(specification: app(one, two), phase: .running, node: "a")])
        site.setAside(two, as: "exchanged-1", on: "b", at: 99)
        site.setAside(two, as: "exchanged-2", on: "b", at: 300)
        site.setAside(two, as: "replaced-3", on: "b", at: 400)
        var loss = LostWrites(app: "db.shop", device: "b", from: 100, until: 200)
        #expect(DataListing(site).states(with: loss).map(\.id) == ["left", "exchanged-2"])
        loss.place = .formerDevice
        #expect(DataListing(site).states(with: loss).isEmpty)
    }

    @Test func onlyUnusedVolumesAreRemovedWithoutAName() throws {
        let folder = DataName(kind: .folder, name: "/srv/notes")
        var site = SiteData.sample(
            ["a": [one: 1, two: 1, folder: 1], "b": [two: 1]],
            records: [one, two, folder].map { .sample($0, on: "a") },
            apps: [.init(specification: app(one), phase: .pending)])
        func removed(_ arguments: String...) throws -> [String] {
            try VolumesCommand.Remove.parse(arguments).select(site, DataListing(site)).map { "\($0.data) \($0.device)" }
        }
        #expect(try removed() == ["two a"])
        #expect(try removed("/srv/notes/") == ["/srv/notes a"])
        // The volume on b only has the same name, until an app has used it.
        #expect(try removed("--set-aside") == [])
        site.devices[1].inventory?.stored[0].app = "old"
        #expect(try removed("--set-aside") == ["two b"])
        #expect(try removed() == ["two a", "two b"])
        #expect(throws: InputError.self) { try removed("db") }
    }

    @Test func aNewAppFindsFilesWithoutARecord() throws {
        let site = SiteData.sample(["b": [one: 1, two: 1], "c": [two: 1]])
        #expect(try site.holder(of: one, for: [app(one)], preferred: "a")?.name == "b")
        #expect(throws: InputError.self) { try site.holder(of: two, for: [app(two)], preferred: nil) }
        #expect(try site.holder(of: two, for: [app(two)], preferred: "c")?.name == "c")
        #expect(try site.holder(of: two, for: [app(two, pin: "c")], preferred: nil)?.name == "c")
    }

    @Test func aRestoreReplacesNothingThatTheSiteHas() {
        var site = SiteData.sample(["c": [one: 1]], records: [.sample(one, on: "c")])
        #expect(RestorePlan(backup(app(one)), site).steps.isEmpty)
        #expect(RestorePlan(backup(app(one)), site, replaced: [one]).steps == [.init(device: "c", restored: [one])])
        #expect(RestorePlan(backup(app(one, two)), site).steps == [.init(device: "c", restored: [two])])
        site.devices[2].inventory = nil
        #expect(RestorePlan(backup(app(one)), site).steps.isEmpty)
    }

    @Test func filesWithoutARecordCountOnlyIfTheyAreNewer() {
        #expect(RestorePlan(backup(app(one)), .sample(["c": [one: 99]])).steps == [.init(device: "b", restored: [one])])
        #expect(RestorePlan(backup(app(one)), .sample(["c": [one: 101]])).steps == [.init(device: "c", kept: [one])])
    }

    @Test func lostDataGoesWhereItsAppMayRun() {
        let site = SiteData.sample(records: [.sample(one, on: "b", isLost: true)])
        #expect(RestorePlan(backup(app(one, pin: "c")), site).steps == [.init(device: "c", restored: [one])])
        let plan = RestorePlan(backup(app(one, pin: "d")), site)
        #expect(plan.steps.isEmpty && plan.refusals[one]?.contains("its name is a, not d") == true)
    }
}
