import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// Finds out what this device's reports say of its storage: which disks are full, and how large its apps are.
final class StorageWatch: Sendable {
    private static let interval = Duration.seconds(5)
    /// After so many intervals it looks for newly mounted disks.
    private static let roundsPerSearch = 6

    private struct State {
        var fullDisks: [DiskUsage] = []
        var strayFolders: [String] = []
        var missingDisks: [String] = []
        /// Of all disks together.
        var usedBytes: Int64 = 0
        var sizes: [String: SizeMeasurement] = [:]
        /// The places of the states that only the operator removes, when they were measured.
        var setAside: [String] = []
        var setAsideMegabytes: UInt32?
    }

    private let state = Mutex(State())
    private let engagements: Engagements

    init(_ engagements: Engagements) { self.engagements = engagements }

    var report: DeviceStorage {
        let current = state.withLock { $0 }
        let sizes = current.sizes.map { AppSize(app: $0.key, megabytes: $0.value.megabytes) }
        return DeviceStorage(
            sizes: Array(sizes.sorted { $0.app < $1.app }.prefix(AppSize.limit)), fullDisks: current.fullDisks,
            hasMissedChange: ChangeWatch.missedChange != nil, strayFolders: current.strayFolders,
            missingDisks: current.missingDisks, setAsideMegabytes: current.setAsideMegabytes,
            engagedApps: engagements.apps)
    }

    /// Two of them, so that a long measurement doesn't delay the news of a full disk.
    func tasks(_ containers: ContainerOperations, _ placements: PlacementReader) -> [ServiceTask] {
        [
            ServiceTask("watching the disks") { [self] in
                while true { try await watchDisks(containers.data, placements) }
            },
            ServiceTask("measuring the apps' files") { [self] in
                while true {
                    try await waitForNextCheck(in: Self.interval)
                    await measure(await Self.localApps(placements).map(\.name), containers)
                    try await runBlocking { [self] in measureSetAside(containers.data.ledger) }
                }
            },
        ]
    }

    private static func localApps(_ placements: PlacementReader) async -> [AppSpecification] {
        guard let placement = try? await placements.current() else { return [] }
        return placement.apps.filter { $0.node == placement.here && $0.running }.map(\.specification)
    }

    private func watchDisks(_ data: DeviceData, _ placements: PlacementReader) async throws {
        let apps = await Self.localApps(placements)
        let written = apps.flatMap { app in app.data.filter { $0.kind == .folder && !app.onlyReads($0) }.map(\.name) }
        let gauge = try await runBlocking { DiskGauge(data.folders, dockerRoot: data.dockerRoot, written: written) }
        for _ in 0..<Self.roundsPerSearch where await Self.localApps(placements) == apps {
            let readings = try await runBlocking { gauge.read() }
            state.withLock { state in
                state.fullDisks = DiskGauge.fullDisks(readings.map(\.usage), after: state.fullDisks)
                state.usedBytes = readings.reduce(0) { $0 &+ $1.usedBytes }
            }
            if let placement = try? await placements.current() { try await watchFolders(data, placement) }
            try await waitForNextCheck(in: Self.interval)
        }
    }

    private func watchFolders(_ data: DeviceData, _ placement: Placement) async throws {
        func listed(_ paths: [String]) -> [String] {
            Array(Set(paths).filter { $0.utf8.count <= DiskUsage.pathLimit }.sorted().prefix(DiskUsage.limit))
        }
        let used = placement.apps.filter { $0.node == placement.here }.flatMap(\.specification.data)
        let (stray, missing) = try await runBlocking { [folders = data.folders, ledger = data.ledger] in
            let stray = ledger.departedFolders(placement).filter { name in
                guard folders.isCarried(name.name), let real = try? folders.locate(name.name) else { return false }
                // What the move itself has left is listed as set aside.
                let isLeft = ledger[name].map { $0.stamp == DataFolders.stamp(at: folders.host + real) } == true
                return !isLeft && folders.hasFiles(folders.host + real)
            }
            let missing = used.filter { $0.kind == .folder }.compactMap { try? folders.missingDisk(of: $0.name) }
            return (stray.map(\.name), missing)
        }
        state.withLock { ($0.strayFolders, $0.missingDisks) = (listed(stray), listed(missing)) }
    }

    private func measure(_ apps: [String], _ containers: ContainerOperations) async {
        state.withLock { $0.sizes = $0.sizes.filter { apps.contains($0.key) } }
        let ledger = containers.data.ledger
        var counted: [DataName] = []
        for app in apps {
            let mounted = (ledger.containers[app]?.mounts ?? []).map(\.data)
                .filter { $0.kind != .folder || containers.data.folders.root(of: $0.name) != nil }
            let names = DataName.outermost(mounted).filter { name in !counted.contains { $0.contains(name) } }
            counted += names
            let current = state.withLock { $0 }
            let last = current.sizes[app]
            let now = MonotonicClock.nowMilliseconds()
            guard last?.isOutdated(data: names, usedBytes: current.usedBytes, at: now) != false,
                let places = try? await Self.places(of: app, names, containers)
            else { continue }
            let measurement = try? await runBlocking {
                SizeMeasurement(of: places, data: names, usedBytes: current.usedBytes, after: last)
            }
            state.withLock { $0.sizes[app] = measurement }
        }
    }

    /// Nothing writes to these states, so they are measured only when one comes or goes. It blocks.
    private func measureSetAside(_ ledger: DataLedger) {
        let places = ledger.setAside.filter { !$0.expires }.map(\.place).filter(ReplicaFolder.exists)
        guard places != state.withLock({ $0.setAside }) else { return }
        var bytesByLimit: [Int64: Int64] = [:]
        for place in places {
            guard let space = try? DiskRoom.space(at: place) else { continue }
            bytesByLimit[space.setAsideLimit, default: 0] += SizeMeasurement.bytes(at: place)
        }
        let isLarge = bytesByLimit.contains { limit, bytes in bytes >= limit }
        let megabytes = UInt32(clamping: bytesByLimit.values.reduce(0, +) / SizeMeasurement.megabyte)
        state.withLock { state in
            state.setAside = places
            state.setAsideMegabytes = isLarge ? megabytes : nil
        }
    }

    /// Where the files are that move with an app: its writable layer, and these pieces of data.
    private static func places(of app: String, _ names: [DataName], _ containers: ContainerOperations) async throws
        -> [String]
    {
        var places: [String] = []
        for container in try await containers.list() where container.app == app && container.state == .running {
            guard !container.isOnTrial, let details = try await containers.docker.container(container.id),
                let layer = try? await containers.docker.writableLayer(of: details)
            else { continue }
            places.append(layer)
        }
        let data = containers.data
        for name in names {
            if name.kind == .folder {
                if data.folders.isCarried(name.name), let place = try? await data.path(of: name) {
                    places.append(place)
                }
            } else if let volume = try await data.volume(name), volume.isPlain {
                places.append(volume.Mountpoint)
            }
        }
        return places
    }
}

/// The size of an app's files, and when to measure it again. Times are monotonic milliseconds.
struct SizeMeasurement: Sendable {
    /// The wait after a measurement is so many times as long as that took.
    private static let restFactor: Int64 = 500
    private static let day: Int64 = 86_400_000
    /// A smaller change is no news.
    private static let leastMegabytes: Int64 = 16
    static let megabyte: Int64 = 1_000_000
    /// Deeper folders don't count. Each level keeps a descriptor open.
    private static let depthLimit = 64

    /// It stays the same until the files differ by an eighth.
    let megabytes: UInt32
    let time: Int64
    var duration: Int64
    private let data: [DataName]
    private let usedBytes: Int64

    /// Walks the folders, which blocks. It reads no file, and keeps no list of them.
    ///
    /// - Parameter usedBytes: of the device's disks.
    init(of places: [String], data: [DataName], usedBytes: Int64, after last: SizeMeasurement?) {
        self.data = data
        self.usedBytes = usedBytes
        let began = MonotonicClock.nowMilliseconds()
        let bytes = places.reduce(Int64(0)) { $0 + Self.bytes(at: $1) }
        time = MonotonicClock.nowMilliseconds()
        duration = time - began
        let found = (bytes + Self.megabyte - 1) / Self.megabyte
        let known = last.map { Int64($0.megabytes) } ?? found
        megabytes = UInt32(clamping: abs(found - known) < max(Self.leastMegabytes, known / 8) ? known : found)
    }

    /// While the disks hold as much as before, no app has grown much.
    func isOutdated(data: [DataName], usedBytes: Int64, at now: Int64) -> Bool {
        if data != self.data || now - time >= Self.day { return true }
        let change = (usedBytes &- self.usedBytes) / Self.megabyte
        return now - time >= duration * Self.restFactor && abs(change) >= max(Self.leastMegabytes, Int64(megabytes / 8))
    }

    /// The room that a file or folder takes. It follows no link, and enters no other file system.
    static func bytes(at place: String) -> Int64 { bytes(of: place, in: AT_FDCWD, depth: 0) }

    private static func bytes(of name: UnsafePointer<CChar>, in parent: Int32, depth: Int, device: dev_t? = nil)
        -> Int64
    {
        var status = stat()
        guard fstatat(parent, name, &status, AT_SYMLINK_NOFOLLOW) == 0 else { return 0 }
        var sum = Int64(status.st_blocks) * 512
        guard status.st_mode & S_IFMT == S_IFDIR, depth < depthLimit, device == nil || device == status.st_dev else {
            return sum
        }
        let descriptor = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard descriptor >= 0 else { return sum }
        guard let folder = fdopendir(descriptor) else {
            close(descriptor)
            return sum
        }
        defer { closedir(folder) }
        while let field = readdir(folder)?.pointer(to: \.d_name) {
            let inner = UnsafeRawPointer(field).assumingMemoryBound(to: CChar.self)
            if strcmp(inner, ".") == 0 || strcmp(inner, "..") == 0 { continue }
            sum += bytes(of: inner, in: descriptor, depth: depth + 1, device: status.st_dev)
        }
        return sum
    }
}
