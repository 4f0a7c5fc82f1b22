import Contracts
import Glibc
import Machine
import MigratorCore
import MigratorStorage
import Runtime
import TestSupport
import Testing
import Transport

@testable import migrator

/// A sender and a store with real files, and a connection between them that loses requests and answers.
private final class TwoDevices: ReplicaPeer, @unchecked Sendable {
    struct Lost: Error {}

    static let part = "volume:/data"
    let directory = TemporaryDirectory()
    var random: SplitMix64
    /// One request or answer in so many is lost; 0 for none.
    var lossOdds = 0
    var sentBytes = 0
    var sender: ReplicaSender?
    private(set) var store: ReplicaStore
    private var stream = ReplicaStore.StreamID(app: "notes", part: part)
    private let app = AppSpecification(name: "notes", image: "notes")
    private let image = ImageIdentity(
        layers: [], entrypoint: [], command: [], environment: [], user: "", workingDirectory: "")

    var source: String { directory.file("source") }
    var volume: String { directory.file("volume") }

    init(seed: UInt64) throws {
        random = SplitMix64(seed: seed)
        let docker = DockerClient(socket: "/nowhere/docker.sock", client: HTTPClient())
        let data = try DeviceData(
            docker: docker, folders: DataFolders(), dockerRoot: directory.path, site: "home",
            stateDirectory: directory.path)
        store = ReplicaStore(data: data)
        try Folder.make(source)
    }

    func restartTarget() { store = ReplicaStore(data: store.data) }

    func write(_ count: Int, to name: String, at offset: Int = 0) throws {
        let bytes = (0..<count / 8).map { _ in random.next() }.withUnsafeBytes { Array($0) }
        try OpenFile(open("\(source)/\(name)", O_WRONLY | O_CREAT, 0o644), name).write(bytes, at: Int64(offset))
    }

    func changeFiles() throws {
        try write(800, to: "\(random.next(in: 0...3))", at: random.next(in: 0...20_000))
        rename("\(source)/\(random.next(in: 0...5))", "\(source)/\(random.next(in: 0...3))")
    }

    private func request(_ body: () async throws -> Void) async throws {
        if lossOdds > 0, random.next(in: 1...lossOdds) == 1 { throw Lost() }
        try await body()
        if lossOdds > 0, random.next(in: 1...lossOdds) == 1 { throw Lost() }
    }

    func list(into basis: TreeBasis, progress: () -> Void) async throws -> Digest {
        try await request {
            let listing = try await store.list(stream, key: basis.key)
            while let bytes = try listing.next() { try basis.receive(bytes) }
            try basis.finish()
        }
        return Digest.zero.following(basis.key)
    }

    func send(_ batch: ChangeBatch, after state: Digest, _ pace: ChangeBatch.Pace) async throws -> Digest {
        let next = state.following(batch.bytes)
        sentBytes += batch.bytes.count
        try await request { try await store.receive(batch.bytes, in: stream, from: state, to: next, pace) }
        return next
    }

    func flush(at state: Digest) async throws {
        try await store.receive([], in: stream, from: state, to: state, .durable)
    }

    /// - Parameter paused: is called when the files are as the snapshot must have them.
    func snapshot(move: UInt64? = nil, paused: () throws -> Void = {}) async throws {
        stream.move = move
        let folder = AppFolder(part: Self.part, path: source)
        let sender = sender ?? ReplicaSender(folder, to: self)
        self.sender = sender
        sender.open(folder, to: self, try await store.open(stream, of: app, at: move.map { _ in volume }))
        _ = try await sender.precopy { _, _ in }
        try changeFiles()
        try paused()
        if let move {
            let last = try await sender.finish()
            return try await request { try await store.seal(AppIncarnation(app: "notes", incarnation: move), [last]) }
        }
        var room = Int64.max
        try await sender.capture(room: &room)
        try changeFiles()
        let record = StandbyRecord(image: image, parts: [Self.part: try await sender.finish().digest])
        try await request { try await store.commit("notes", as: record) }
        sender.committed()
    }
}

@Suite struct ReplicaStoreTests {
    @Test(arguments: 0..<8 as Range<UInt64>) func aStandbyIsTheAppAtOneMomentWhateverFails(seed: UInt64) async throws {
        let devices = try TwoDevices(seed: seed)
        defer { devices.sender = nil }
        var possible: [[TreePath: MirroredFolder.Description]] = []
        func paused() throws { possible.append(try MirroredFolder.describe(devices.source)) }
        func checkStandby() throws {
            let folder = devices.store.folder("notes")
            try #require(try folder.record() != nil, "seed \(seed)")
            let found = try MirroredFolder.describe(folder.files(TwoDevices.part))
            let isOfAPause = possible.contains(found)
            try #require(isOfAPause, "seed \(seed)")
            possible = [found]
        }
        try await devices.snapshot(paused: paused)
        devices.lossOdds = 8
        for round: UInt64 in 1...20 {
            if devices.random.next(in: 0...5) == 0 { devices.sender = nil }
            let move = devices.random.next(in: 0...3) == 0 ? round : nil
            do {
                try await devices.snapshot(move: move, paused: paused)
                possible = possible.suffix(1)
            } catch is TwoDevices.Lost {}
            if devices.random.next(in: 0...5) == 0 { devices.restartTarget() }
            try checkStandby()
            try await devices.store.reclaim("notes")
            try checkStandby()
        }
    }

    @Test func whatTheTargetHasIsNotSentAgain() async throws {
        let devices = try TwoDevices(seed: 1)
        defer { devices.sender = nil }
        try devices.write(200_000, to: "table")
        try await devices.snapshot(move: 2)
        try await devices.store.reclaim("notes")
        devices.sentBytes = 0
        try await devices.snapshot()
        devices.restartTarget()
        devices.sender = nil
        try await devices.snapshot(move: 3)
        try await devices.store.retire([AppFolder(part: TwoDevices.part, path: devices.volume)], of: "c", "notes")
        try await devices.snapshot(move: 5)
        #expect(devices.sentBytes < 100_000)
        #expect(try MirroredFolder.describe(devices.volume) == MirroredFolder.describe(devices.source))
    }

    /// - Parameter hasChecksum: a large standby has none.
    @Test(arguments: [false, true]) func aDamagedStandbyIsSentAgain(hasChecksum: Bool) async throws {
        let devices = try TwoDevices(seed: 3)
        defer { devices.sender = nil }
        try devices.write(400_000, to: "table")
        try await devices.snapshot()
        let (check, folder) = (StandbyCheck(store: devices.store), devices.store.folder("notes"))
        if hasChecksum { _ = try check.updateChecksums(of: "notes", try #require(try folder.record()).parts) }
        let table = folder.files(TwoDevices.part) + "/table"
        try OpenFile(open(table, O_WRONLY), table).write([UInt8](repeating: 0, count: 4_096), at: 8_192)
        try await check.requestComparison("notes")
        #expect(try (folder.record() == nil) == hasChecksum)
        devices.sentBytes = 0
        try await devices.snapshot()
        #expect(try DurableFile(path: table).read() == DurableFile(path: devices.source + "/table").read())
        #expect(devices.sentBytes < 100_000)
    }

    @Test(arguments: ["volume", "table", "complete.json", "changes.json"])
    func noAppStartsFromADamagedStandby(damaged: String) async throws {
        let devices = try TwoDevices(seed: 4)
        defer { devices.sender = nil }
        try devices.write(8_000, to: "table")
        try await devices.snapshot()
        let (check, folder) = (StandbyCheck(store: devices.store), devices.store.folder("notes"))
        let id = AppIncarnation(app: "notes", incarnation: 7)
        _ = try check.updateChecksums(of: "notes", try #require(try folder.record()).parts)
        #expect(try await check.refusal(toStart: id) == nil)
        switch damaged {
        case "volume": try FileTree.remove(folder.files(TwoDevices.part))
        case "table": truncate(folder.files(TwoDevices.part) + "/table", 4_000)
        default: try DurableFile(path: "\(folder.path)/\(damaged)").write([0, 0])
        }
        try await folder.finishChanges()
        #expect(try await check.refusal(toStart: id)?.hasPrefix("its standby is damaged") == true)
        #expect(!Folder.names(devices.directory.file("poise-damaged-notes-7")).isEmpty)
    }

    @Test func theFilesOfAnAppThatHasMovedInAreNoReplicaAnyMore() async throws {
        let devices = try TwoDevices(seed: 2)
        defer { devices.sender = nil }
        try await devices.snapshot()
        try await devices.snapshot(move: 2)
        let arrived = try MirroredFolder.describe(devices.volume)
        try await devices.snapshot()
        try await devices.store.removeNow("notes")
        #expect(try !arrived.isEmpty && MirroredFolder.describe(devices.volume) == arrived)
    }
}
