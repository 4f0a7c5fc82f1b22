import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization
import Transport

/// The volumes and folders of apps on this device. It keeps the ``DataLedger``, and sees to it that an app starts only
/// on its own data.
final class DeviceData: Sendable {
    let docker: DockerClient
    let folders: DataFolders
    let dockerRoot: String
    let site: String
    let damaged: DamagedFiles
    private let file: StateFile
    private let state: Mutex<DataLedger>
    /// Monotonic milliseconds until which the ages of what is set aside are counted.
    let agesCountedAt = Mutex(MonotonicClock.nowMilliseconds())
    /// Apps that move together may have the same file.
    let placingFiles = Mutex(())

    init(docker: DockerClient, folders: DataFolders, dockerRoot: String, site: String, stateDirectory: String) throws {
        (self.docker, self.folders, self.dockerRoot, self.site) = (docker, folders, dockerRoot, site)
        damaged = DamagedFiles(in: stateDirectory)
        file = StateFile("data.json", in: stateDirectory, hasSpare: true)
        let stored = try file.read { try JSON.decode(DataLedger.self, from: $0) }
        state = Mutex(stored ?? DataLedger())
        folders.linkProjectTree(into: dockerRoot)
        guard stored == nil else { return }
        // Nobody knows any more why these were set aside, so they stay until the operator removes them.
        let found = setAsideData.map {
            SetAsideData(name: $0.name, id: $0.id, cause: .exchanged, place: $0.place, time: $0.time)
        }
        try change { $0.setAside = found }
    }

    var ledger: DataLedger { state.withLock { $0 } }

    /// The change is on the disk when this returns.
    func change(_ body: (inout DataLedger) -> Void) throws {
        try state.withLock { ledger in
            var new = ledger
            body(&new)
            guard new != ledger else { return }
            try file.write(try JSON.encode(new))
            ledger = new
        }
    }

    /// Where migrator finds a volume, a folder or a single file; nil if it is missing.
    func path(of name: DataName) async throws -> String? {
        let place =
            name.kind == .folder ? folders.host + (try folders.resolve(name.name)) : try await volume(name)?.Mountpoint
        return place.flatMap { DataFolders.kind(at: $0) == nil ? nil : $0 }
    }

    func volume(_ name: DataName) async throws -> DockerVolume? {
        try await docker.find("/volumes/\(ClientRequest.escaped(name.name))")
    }

    /// What the ledger knows of the piece, unless another one has taken its place.
    func piece(_ name: DataName, at place: String?) -> DataLedger.Piece? {
        ledger[name].flatMap { $0.stamp == place.flatMap(DataFolders.stamp) ? $0 : nil }
    }

    /// Whether a move has left it here, and has taken its newest state to another device.
    func isStale(_ name: DataName) async -> Bool {
        guard ledger[name]?.isStale == true else { return false }
        return piece(name, at: try? await path(of: name))?.isStale == true
    }

    /// Makes a volume, unless it exists.
    @discardableResult
    func makeVolume(_ name: String, app: String) async throws -> DockerVolume {
        let request = DockerVolumeRequest(
            Name: name, Labels: [ContainerNames.siteLabel: site, ContainerNames.appLabel: app])
        return try await docker.call("POST", "/volumes/create", body: request).decode(DockerVolume.self)
    }

    /// Running and paused containers that have the piece, a part of it, or other data around it.
    func users(of name: DataName) async throws -> [DockerContainerSummary] {
        try await docker.containers(labels: []).filter { container in
            container.isAlive
                && (container.Mounts ?? []).compactMap(\.data).contains {
                    name.contains($0) || $0.contains(name) && folders.root(of: $0.name) != nil
                }
        }
    }
}

// MARK: - Starts

extension DeviceData {
    /// Checks that the app finds the data that the site has recorded here, and none that a move has left behind. For a
    /// start without a move or a copy.
    ///
    /// - Throws: `Problem` if it must not start.
    func checkStart(of placed: PlacedApp, imagePaths: [String]) async throws {
        let app = placed.specification
        try await nameAnonymousVolumes(of: app.name)
        let expected = placed.expectedData ?? []
        let expectsImage = expected.contains { $0.kind == .image }
        let known = ledger.imageVolumes(of: app.name)
        let ofImage = ledger.imageMounts(of: app, paths: imagePaths)
        let id = AppIncarnation(app: app.name, incarnation: placed.incarnation)
        // A new version may have a volume at a new path.
        let needed =
            expected.filter { $0.kind != .image }
            + ofImage.filter { expectsImage && known[$0.target] != nil }.map(\.data)
        for name in DataName.outermost(needed) { try await checkPresence(of: name) }
        for name in (app.dataMounts + ofImage).map(\.data) where !needed.contains(where: name.overlaps) {
            if await isStale(name) { try await setAside(name, for: id, .replaced) }
        }
        if expectsImage, known.isEmpty, !ofImage.isEmpty, try await namedImageVolumes(of: app.name).isEmpty {
            throw Self.missing("the volume of its image at \(ofImage[0].target)", name: app.name)
        }
        try change { $0.endArrivals(at: app.dataMounts.map(\.data)) }
    }

    /// An app that was removed, and still runs on data of this one. After a new name, two databases would write to the
    /// same files.
    func removedUser(ofDataOf placed: PlacedApp, _ placement: Placement) async throws -> String? {
        let app = placed.specification
        for name in app.data where !app.onlyReads(name) {
            let running = try await users(of: name).compactMap(AppContainer.init).filter { $0.state == .running }
            if let user = running.first(where: { user in !placement.apps.contains { $0.specification.name == user.app }
            }) {
                return user.app
            }
        }
        return nil
    }

    /// Checks the volumes and folders of a container that is started again. Docker would make a missing one anew.
    func checkFolders(of app: String) async throws {
        for mount in ledger.containers[app]?.mounts ?? [] where mount.target != DataPart.singleFiles {
            if mount.data.kind == .folder, folders.root(of: mount.data.name) != nil {
                _ = try folders.resolve(mount.data.name)
            }
            if ledger[mount.data] != nil { try await checkPresence(of: mount.data) }
        }
    }

    /// - Throws: `Problem` if it is missing, or an empty one has taken its place.
    func checkPresence(of name: DataName) async throws {
        let what = name.kind == .folder ? name.name : "the volume \(name.name)"
        if name.kind == .folder {
            guard isOnDisk(name) else { return }
            try folders.checkDisk(of: try folders.resolve(name.name))
        } else if try await volume(name)?.isPlain == false {
            return
        }
        guard let place = try await path(of: name) else {
            throw Self.missing(what, name: ledger.app(withImageVolume: name) ?? name.name)
        }
        guard isEmptySubstitute(name, at: place) else { return }
        throw DataFolders.refusal(
            "\(what) is empty, and not the one that the app has used here: mount its disk, or restore it "
                + "from a backup. To let the "
                + "app begin with it anyway: poise volumes start-empty "
                + "\(ledger.app(withImageVolume: name) ?? name.name)"
        )
    }

    /// Whether an empty volume or folder has taken the place of the one that an app has used here.
    func isEmptySubstitute(_ name: DataName, at place: String) -> Bool {
        ledger[name] != nil && piece(name, at: place) == nil && !folders.hasFiles(place)
    }

    private static func missing(_ what: String, name: String) -> Problem {
        DataFolders.refusal(
            "\(what) is missing on this device, though the app's data was here: mount its disk, or restore "
                + "it from a backup. "
                + "To let the app begin without it: poise volumes start-empty \(name)")
    }

    /// Whether it lies on a disk of this device that migrator can see. To ask a NAS may take forever.
    private func isOnDisk(_ folder: DataName) -> Bool {
        guard let entry = folders.mounts.entry(of: folder.name) else { return false }
        return !entry.isShared && !["tmpfs", "devtmpfs", "proc", "sysfs", "cgroup2", "autofs"].contains(entry.type)
    }

    /// Checks the app's paths below `POISE_DATA`, and makes those that are missing, as Docker Compose does.
    func makeFolders(of app: AppSpecification, as root: UserNamespace?) throws {
        let numbers = root?.root.split(separator: ".").compactMap { UInt32($0) } ?? []
        for path in app.dataMounts.filter({ $0.data.kind == .folder }).map(\.data.name).sorted() {
            guard let top = folders.root(of: path) else { continue }
            let real = try folders.resolve(path)
            guard folders.isCarried(path), DataFolders.kind(at: folders.host + real) == nil else { continue }
            try folders.checkDisk(of: real)
            let wasUsed = ledger.pieces.contains { DataName.folder(top).contains($0.name) }
            if wasUsed, DataFolders.kind(at: folders.host + (try folders.resolve(top))) == nil {
                throw DataFolders.refusal(
                    "\(top) is missing on this device, though apps have used it: mount its disk, or make it")
            }
            do { try folders.make(real, owner: numbers.count == 2 ? (numbers[0], numbers[1]) : nil) } catch {
                throw DataFolders.refusal("\(error)")
            }
        }
    }
}

// MARK: - The ledger

extension DeviceData {
    /// Remembers the data of a container that has been created.
    func record(_ mounts: [DataLedger.Mount], of id: AppIncarnation) async throws {
        try change { $0.containers[id.app] = DataLedger.Container(incarnation: id.incarnation, mounts: mounts) }
        try await stampData(of: id.app)
    }

    /// Remembers that the app uses what is in the places of its data now.
    func stampData(of app: String) async throws {
        guard let container = ledger.containers[app] else { return }
        let user = AppIncarnation(app: app, incarnation: container.incarnation)
        var pieces: [DataLedger.Piece] = []
        for name in container.mounts.map(\.data) where name.kind == .volume || isOnDisk(name) {
            guard let stamp = (try? await path(of: name)).flatMap(DataFolders.stamp) else { continue }
            pieces.append(DataLedger.Piece(name: name, stamp: stamp, user: user))
        }
        try change { ledger in
            // The app may have moved away meanwhile.
            guard ledger.containers[app] == container else { return }
            for var piece in pieces {
                // Of apps that share it, the one that came last.
                if let last = ledger[piece.name]?.user, last.incarnation > user.incarnation { piece.user = last }
                ledger[piece.name] = piece
            }
        }
    }

    /// Learns the data of a container that the ledger doesn't have: one that an earlier version of Poise has made, or
    /// that an app returns to.
    func learn(from container: AppContainer) async throws {
        let known = ledger.containers[container.app]
        // Docker doesn't answer about a container whose start waits.
        guard known?.incarnation != container.incarnation, container.state != .created,
            let found = try await docker.container(container.id)
        else { return }
        let asked = Set((found.HostConfig.Mounts ?? []).compactMap(\.Source))
        let mounts = found.Mounts.sorted { $0.Destination < $1.Destination }.compactMap { mount in
            mount.data.map { name in
                let isOfImage =
                    name.kind == .volume && (name.name.hasPrefix(ImageVolume.prefix) || !asked.contains(name.name))
                    || known?.mounts.contains { $0.data == name && $0.isOfImage } == true
                return DataLedger.Mount(name, at: mount.Destination, isOfImage: isOfImage)
            }
        }
        try change { ledger in
            guard ledger.containers[container.app] == known else { return }
            ledger.containers[container.app] = DataLedger.Container(incarnation: container.incarnation, mounts: mounts)
        }
        if container.isAlive, !container.isSetAside { try await stampData(of: container.app) }
    }
}

// MARK: - Volumes of images

extension DeviceData {
    /// Docker's names of the app's volumes without a name, by their path in the container.
    func imageVolumes(of app: String) -> [String: String] { ledger.imageVolumes(of: app) }

    /// Also those that its newest container doesn't have.
    func namedImageVolumes(of app: String) async throws -> [DataName] {
        let labels = ["\(ContainerNames.appLabel)=\(app)", "\(ContainerNames.siteLabel)=\(site)"]
        return try await docker.volumes(labels: labels).map(\.Name).filter { $0.hasPrefix(ImageVolume.prefix) }.sorted()
            .map(DataName.volume)
    }

    /// Makes a volume that the app's next container has at this path.
    func makeImageVolume(of app: String, at path: String) async throws -> DataName {
        let target = path.normalizedPath
        if let known = imageVolumes(of: app)[target], try await volume(.volume(known)) != nil { return .volume(known) }
        let name = DataName.volume(try await makeVolume(ImageVolume.name(app: app, path: target), app: app).Name)
        try change { ledger in
            var container = ledger.containers[app] ?? DataLedger.Container(incarnation: 0, mounts: [])
            container.mounts =
                container.mounts.filter { $0.target != target } + [.init(name, at: target, isOfImage: true)]
            ledger.containers[app] = container
        }
        return name
    }

    /// Moves the files of anonymous volumes, which `docker volume prune` would remove, into volumes with a name.
    ///
    /// As long as any container has such a volume, new ones share it. So an update that fails returns to the same
    /// files.
    func nameAnonymousVolumes(of app: String) async throws {
        for (path, old) in imageVolumes(of: app) where ImageVolume.isAnonymous(old) {
            let mounts = try await docker.containers(labels: []).flatMap { $0.Mounts ?? [] }
            guard !mounts.contains(where: { $0.Name == old }) else { continue }
            let new = ImageVolume.name(app: app, path: path)
            if let files = try await self.path(of: .volume(old)) {
                let place = try await makeVolume(new, app: app).Mountpoint
                guard rename(files, place) == 0 else { continue }
                try OpenFile(open(DataFolders.parent(place), O_RDONLY | O_CLOEXEC), place).writeToDisk()
            }
            try change { ledger in
                for (index, mount) in (ledger.containers[app]?.mounts ?? []).enumerated() where mount.data.name == old {
                    ledger.containers[app]?.mounts[index].data = .volume(new)
                }
                var piece = ledger[.volume(old)]
                piece?.name = .volume(new)
                (ledger[.volume(old)], ledger[.volume(new)]) = (nil, piece)
            }
            try await docker.removeVolume(old)
        }
    }
}

extension AppSpecification {
    /// Its volumes, and its paths of the device.
    var dataMounts: [DataLedger.Mount] {
        volumes.filter { $0.kind == .volume || $0.kind == .bind }.map {
            DataLedger.Mount($0.kind == .bind ? .folder($0.source) : .volume($0.source), at: $0.target.normalizedPath)
        }
    }
}

extension DockerContainer.Mount {
    /// Nil for memory, for folders of other computers, and for ``MountedFiles``.
    var data: DataName? {
        if self.Type == "bind" { return Source.contains("/\(MountedFiles.folderName)/") ? nil : .folder(Source) }
        guard self.Type == "volume", let Name, !Name.hasPrefix(ContainerNames.remotePrefix) else { return nil }
        return .volume(Name)
    }
}
