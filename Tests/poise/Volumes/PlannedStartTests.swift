import Compose
import Contracts
import Runtime
import Testing

@testable import PlannerDocuments
@testable import poise

/// What `poise up` and `poise start` refuse, by what the devices have answered.
@Suite struct PlannedStartTests {
    private let volume = DataName(kind: .volume, name: "shop_data")
    private let folder = DataName(kind: .folder, name: "/home/pi/shop/data")

    private var app: AppSpecification {
        var app = AppSpecification(
            name: "db.shop", image: "x", volumes: [VolumeMount(kind: .volume, source: volume.name, target: "/data")])
        app.labels[AppSpecification.projectLabel] = "shop"
        return app
    }

    /// These devices have the volume, and one has a container that writes to some data.
    private func site(
        files: [String] = [], writing data: DataName, on device: String, _ state: OtherWriter.State = .running,
        project: String? = "shop"
    ) -> SiteData {
        var site = SiteData.sample(Dictionary(uniqueKeysWithValues: files.map { ($0, [volume: 1]) }))
        let writer = OtherWriter(container: "shop-db-1", state: state, data: [data], project: project)
        for (index, own) in site.devices.enumerated() {
            site.devices[index].inventory?.writers = own.name == device ? [writer] : []
        }
        return site
    }

    private func refusal(_ site: SiteData, _ start: PlannedStart) -> String {
        do { try site.check(start) } catch { return "\(error)" }
        return "none"
    }

    @Test(arguments: ["a", "b"]) func aVolumeGetsNoSecondWriterOnAnyDevice(_ device: String) {
        let start = PlannedStart(apps: [app], preferred: "c")
        func refusal(_ state: OtherWriter.State, project: String? = "shop") -> String {
            self.refusal(site(files: [device], writing: volume, on: device, state, project: project), start)
        }
        #expect(refusal(.running).contains("on \(device) writes") && refusal(.running).contains("`poise adopt shop`"))
        #expect(refusal(.running, project: nil).contains("poise.data: shared"))
        #expect(refusal(.revivable).contains("docker update --restart=no shop-db-1"))
        #expect(refusal(.stopped) == "none")
    }

    @Test func readersAndAppsThatShareStart() {
        var (reader, sharer) = (app, app)
        reader.volumes[0].readOnly = true
        sharer.labels[DataSharing.label] = "shared"
        #expect(refusal(site(files: ["a"], writing: volume, on: "a"), PlannedStart(apps: [reader, sharer])) == "none")
    }

    @Test func theSameNameOnAnotherDeviceIsOtherData() {
        var site = site(files: ["a", "b"], writing: volume, on: "b")
        #expect(refusal(site, PlannedStart(apps: [app], preferred: "a")) == "none")
        #expect(refusal(site, PlannedStart(apps: [app], preferred: "b")) != "none")
        site.records = [.sample(volume, on: "a")]
        #expect(refusal(site, PlannedStart(apps: [app])) == "none")
    }

    @Test func anAdoptionStopsOnlyItsOwnContainers() {
        let start = PlannedStart(apps: [app], adoptedProject: "shop")
        #expect(refusal(site(files: ["a"], writing: volume, on: "a"), start) == "none")
        #expect(refusal(site(files: ["a"], writing: volume, on: "a", project: "blog"), start) != "none")
        #expect(refusal(site(files: ["b"], writing: volume, on: "b"), start) != "none")
    }

    @Test func aFolderBesideTheFileCountsHereAndWhereTheProjectRuns() {
        let start = PlannedStart(apps: [app], projectPaths: ["db.shop": [folder.name]])
        #expect(refusal(site(writing: folder, on: "a", project: nil), start).contains(folder.name))
        #expect(refusal(site(writing: folder, on: "b"), start).contains(folder.name))
        #expect(refusal(site(writing: folder, on: "b", project: "blog"), start) == "none")
    }

    @Test func aNewAppDoesNotLeaveAnonymousVolumesBehind() {
        var site = site(writing: DataName(kind: .image, name: "db.shop"), on: "b", .stopped)
        let start = PlannedStart(apps: [app], leavesAnonymousVolumes: false)
        #expect(refusal(site, start).contains("--start-empty"))
        site.apps = [SiteData.App(specification: app, phase: .pending)]
        #expect(refusal(site, start) == "none")
    }

    @Test func aDeviceThatCanNotTellKeepsItsVolume() {
        #expect(refusal(.sample(["b": [volume: 1]]), PlannedStart(apps: [app])).contains("upgrade b"))
        let known = SiteData.sample(["b": [volume: 1]], records: [.sample(volume, on: "b")])
        #expect(refusal(known, PlannedStart(apps: [app])) == "none")
    }

    @Test func anExternalVolumeMustExistAndMayBeEmpty() throws {
        var app = app
        app.labels[AppSpecification.externalVolumesLabel] = volume.name
        var site = SiteData.sample()
        #expect(throws: InputError.self) { try site.checkExternalVolumes(of: [app]) }
        site.devices[1].inventory?.stored = [StoredData(part: DataPart(name: volume), isEmpty: true)]
        try site.checkExternalVolumes(of: [app])
        #expect(try site.holder(of: volume, for: [app], preferred: "a")?.name == "b")
    }

    @Test func aWriterOfANetworkFolderIsFrozenWhenCutOff() throws {
        let text = """
            services:
              writer: {image: x, volumes: ["/mnt/nas/db:/db"]}
              reader: {image: x, volumes: ["/mnt/nas/db:/db:ro"]}
              chosen: {image: x, volumes: ["/mnt/nas/db:/db"], labels: {poise.isolated: run}}
              local: {image: x, volumes: ["/srv/db:/db"]}
            """
        var content = try ComposeFile(name: "x", bytes: Array(text.utf8)).read()
        var facts = try #require(SiteData.sample().devices[0].facts)
        facts.networkFolders = ["/mnt/nas": "nas:/all"]
        content.freezeWriters(ofNetworkFoldersIn: [facts])
        #expect(content.apps.filter { $0.isolated == .freeze }.map(\.name) == ["writer"])
    }

    @Test(arguments: [5, 6] as [UInt32]) func onlyAnOlderClusterGivesDataUp(_ format: UInt32) {
        var data = DataStatus.sample(volume, on: "a")
        data.apps = ["db.shop"]
        let loss = DataLoss(data: [data], format: format)
        #expect(loss.wouldBeGivenUp == (format == 5))
        #expect(loss.lines(isGivenUp: false)[0].contains("`poise volumes start-empty db.shop`"))
        #expect(!DataLoss(data: [data], fresh: ["db.shop"], format: format).wouldBeGivenUp)
    }
}
