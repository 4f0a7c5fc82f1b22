import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import TestSupport
import Testing
import Transport

@testable import migrator

/// Folders below POISE_DATA, on a device whose `/` is a temporary folder. Nothing here needs Docker.
@Suite struct DeviceDataTests {
    private let directory = TemporaryDirectory()
    private let notes = DataName.folder("/srv/apps/notes")
    private let id = AppIncarnation(app: "notes", incarnation: 5)

    private var host: String { directory.path }
    private var folders: DataFolders {
        DataFolders(roots: ["/srv/apps"], host: host, mountsFile: directory.file("mountinfo"))
    }

    init() throws {
        try Folder.make(host + "/srv/apps")
        mount([:])
    }

    /// It reads the ledger anew, as after a restart.
    private func open() throws -> DeviceData {
        try DeviceData(
            docker: DockerClient(socket: "/nowhere/docker.sock", client: HTTPClient()), folders: folders,
            dockerRoot: host + "/docker", site: "home", stateDirectory: host)
    }

    private func mount(_ types: [String: String]) {
        let lines = types.merging(["": "ext4"]) { $1 }.map { "1 1 0:1 / \(host)\($0) rw - \($1) nas:/media rw\n" }
        directory.write(Array(lines.joined().utf8), "mountinfo")
    }

    private func write(_ path: String, _ text: String = "precious") throws {
        try Folder.make(host + DataFolders.parent(path))
        try DurableFile(path: host + path).write(Array(text.utf8))
    }

    private func read(_ place: String) throws -> String? {
        try DurableFile(path: place).read().map { String(decoding: $0, as: UTF8.self) }
    }

    private func app(_ paths: String...) -> AppSpecification {
        AppSpecification(
            name: "notes", image: "a", volumes: paths.map { VolumeMount(kind: .bind, source: $0, target: "/in" + $0) })
    }

    private func placed(expecting: [DataName]?) -> PlacedApp {
        PlacedApp(
            specification: app(notes.name), address: IPv4Address(1), node: .zero, incarnation: 6, running: false,
            expectedData: expecting)
    }

    private func refusal(_ body: () async throws -> Void) async -> String {
        do { try await body() } catch { return "\(error)" }
        return "none"
    }

    @Test(arguments: ["/etc", "../../../etc", "../../apps", "../.poise/x"])
    func aLinkDoesNotLeadOutOfTheDataFolder(target: String) async throws {
        try write("/etc/shadow")
        try write("/srv/apps/notes/file")
        #expect(symlink(target, host + "/srv/apps/notes/link") == 0)
        #expect(throws: Problem.self) { try open().makeFolders(of: app("/srv/apps/notes/link"), as: nil) }
        #expect(throws: FileError.self) { try folders.open("/srv/apps/notes/link") }
        #expect(throws: Problem.self) { try folders.openToSend(notes.name, with: ["/srv/apps/notes/link"]) }
    }

    @Test func whatAnEarlierRunWasUnpackingIsRemoved() async throws {
        let earlier = ["/docker/poise-scratch-1/file", "/srv/apps/.poise/scratch-1/file"]
        let others = [
            "/docker/poise-replaced-volumes/file", "/srv/apps/.poise/notes-5-moved/file", "/srv/apps/scratch-1/file",
        ]
        for path in earlier + others { try write(path) }
        let data = try open()
        let present = try await data.scratchFolder(for: notes)
        try data.removeEarlierScratchFolders()
        #expect(try (earlier + others).filter { try read(host + $0) != nil } == others)
        #expect(DataFolders.kind(at: present) == S_IFDIR)
    }

    @Test func aLinkWithinTheDataFolderCanBeUsedButNotMoved() async throws {
        try write("/disk/apps/notes/file")
        #expect(rmdir(host + "/srv/apps") == 0 && symlink("/disk/apps", host + "/srv/apps") == 0)
        #expect(symlink("/srv/apps/notes", host + "/disk/apps/other") == 0)
        #expect(try folders.locate(notes.name) == "/disk/apps/notes")
        #expect(try folders.resolve("/srv/apps/other/new") == "/disk/apps/notes/new")
        #expect(await refusal { _ = try folders.locate("/srv/apps/other") }.contains("is a link to /disk/apps/notes"))
    }

    @Test func otherFileSystemsAreNeitherCarriedNorRemoved() async throws {
        try write("/srv/apps/notes/media/film")
        mount(["/srv/apps/notes/media": "nfs4"])
        #expect(!folders.isCarried("/srv/apps/notes/media/film") && !folders.isCarried("/srv/apps"))
        #expect(await refusal { _ = try folders.locate(notes.name) }.contains("is mounted at /srv/apps/notes/media"))
        #expect(throws: Problem.self) { try folders.remove(notes.name) }
        #expect(try read(host + "/srv/apps/notes/media/film") == "precious")
    }

    @Test func nothingIsMadeBeneathADiskThatIsNotMounted() async throws {
        try write("/etc/fstab", "# /dev/sda1 /srv ext4\n/dev/sdb1 /srv/apps/ ext4 nofail 0 0\n")
        #expect(await refusal { try open().makeFolders(of: app(notes.name), as: nil) }.hasSuffix("mount /srv/apps"))
        #expect(Folder.names(host + "/srv/apps").isEmpty)
        mount(["/srv/apps": "ext4"])
        try open().makeFolders(of: app(notes.name), as: nil)
        #expect(Folder.names(host + "/srv/apps") == ["notes"])
    }

    @Test func onlyEmptyFoldersAndWhatAppsHaveLeftMakeRoom() async throws {
        let check = { try open().checkRoom(for: [app(notes.name)]) }
        try Folder.make(host + "/srv/apps/notes/empty")
        try check()
        try write("/srv/apps/notes/inner/file")
        #expect(await refusal(check).hasPrefix("/srv/apps/notes exists on the target, with files"))
        try await open().record(app("/srv/apps/notes/inner").dataMounts, of: id)
        try check()
        try write("/srv/apps/notes/foreign")
        #expect(throws: Problem.self, performing: check)
        try await open().record(app(notes.name).dataMounts, of: id)
        try check()
        // Somebody has put another folder in its place.
        try await replaceFolder()
        try write("/srv/apps/notes/foreign")
        #expect(throws: Problem.self, performing: check)
    }

    private func replaceFolder() async throws {
        let stamp = DataFolders.stamp(at: host + notes.name)
        #expect(rename(host + notes.name, host + "/away") == 0)
        // The kernel's clock for files is coarse.
        repeat {
            rmdir(host + notes.name)
            try Folder.make(host + notes.name)
        } while DataFolders.stamp(at: host + notes.name) == stamp
    }

    @Test func anAppDoesNotStartWithoutTheDataThatItHadHere() async throws {
        let start = { try await open().checkStart(of: placed(expecting: [notes]), imagePaths: []) }
        #expect(await refusal(start).hasPrefix("/srv/apps/notes is missing on this device"))
        try Folder.make(host + notes.name)
        try await open().record(app(notes.name).dataMounts, of: id)
        // The app's own folder may be empty.
        try await start()
        try await replaceFolder()
        #expect(await refusal(start).hasPrefix("/srv/apps/notes is empty, and not the one"))
        #expect(await refusal { try await open().checkFolders(of: "notes") }.contains("is empty"))
        try write("/srv/apps/notes/restored")
        try await start()
    }

    @Test func staleDataIsSetAsideUnlessTheSiteHasClaimedIt() async throws {
        try write("/srv/apps/notes/file")
        try await open().record(app(notes.name).dataMounts, of: id)
        try open().change { $0[notes]?.isStale = true }
        try await open().checkStart(of: placed(expecting: [notes]), imagePaths: [])
        #expect(try open().setAsideData.isEmpty)
        try await open().checkStart(of: placed(expecting: nil), imagePaths: [])
        #expect(try await open().path(of: notes) == nil)
        let entry = try #require(try open().setAsideData.first)
        #expect(try read(entry.place + "/file") == "precious")
        try await open().putBack(entry)
        #expect(try read(host + "/srv/apps/notes/file") == "precious")
        #expect(try await open().isStale(notes))
    }

    @Test func whatIsSetAsideGoesAfterADayUnlessTheOperatorHasExchangedIt() async throws {
        let data = try open()
        try write("/srv/apps/notes/file", "old")
        try await data.setAside(notes, for: id, .replaced)
        try write("/srv/apps/notes/file", "new")
        try await data.setAside(notes, for: id, .exchanged)
        try await data.putBack(try #require(data.setAsideData.first))
        #expect(try read(host + "/srv/apps/notes/file") == "old")
        try await data.setAside(notes, for: id, .moved)
        let now = MonotonicClock.nowMilliseconds()
        try await data.removeExpired(at: now + SetAsideData.lifetime - 1_000)
        #expect(data.setAsideData.map(\.cause) == [.exchanged, .moved])
        try await data.removeExpired(at: now + SetAsideData.lifetime + 3_600_000)
        #expect(try data.setAsideData.map { try read($0.place + "/file") } == ["new"])
    }

    @Test func aSingleFileTravelsAsAFolder() async throws {
        let (path, data) = ("/srv/apps/notes.db", try open())
        try write(path)
        let folder = try folders.openToSend(path, with: [])
        #expect(try read("/proc/self/fd/\(folder.descriptor)/\(DataFolders.singleFile)") == "precious")
        try folders.forgetSingleFile(path)
        try await data.setAside(.folder(path), for: id, .moved)

        try data.change { $0.arrivals = [.init(id: id, folders: [.folder(path)])] }
        try data.makeFolders(of: app(path), as: nil)
        try await data.record(app(path).dataMounts, of: id)
        #expect(await refusal { try data.finishArrival(of: "notes") }.contains("have not come with the app"))
        #expect(try data.receivingFolder(path) == host + path)
        try write("\(path)/\(DataFolders.singleFile)", "arrived")
        for _ in 1...2 { try data.finishArrival(of: "notes") }
        #expect(try read(host + path) == "arrived")
        #expect(Folder.names(host + "/srv/apps/.poise") == ["notes-5-moved"])
    }
}
