import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import Runtime

/// Data that comes and goes with its apps. Each step can be repeated, wherever it was interrupted.
extension DeviceData {
    /// A container's volumes, and its paths that move with it. One that lies in another travels with that.
    func parts(of container: DockerContainer) throws -> [AppFolder] { try parts(among: container.Mounts) }

    /// The same for an app that may have no container. Data that is missing here must not empty its standby.
    func parts(ofResting placed: PlacedApp) async throws -> [AppFolder] {
        var app = placed.specification
        let omitted = placed.rest?.omitted ?? []
        let expected = (placed.expectedData ?? []).filter { !omitted.contains($0) }
        app.volumes.removeAll { DataName($0).map(omitted.contains) == true }
        try await collectSingleFiles(of: app.name)
        let hasAnonymous = expected.contains { $0.kind == .image }
        let anonymous =
            hasAnonymous
            ? ledger.imageMounts(of: placed.specification, paths: Array(imageVolumes(of: app.name).keys)) : []
        guard !hasAnonymous || !anonymous.isEmpty else {
            throw DataFolders.refusal("the anonymous volumes of \(app.name) are missing on its device")
        }
        for name in expected.filter({ $0.kind != .image }) + anonymous.map(\.data) { try await checkPresence(of: name) }
        try makeFolders(of: app, as: try await docker.info().userNamespace)
        var mounts: [DockerContainer.Mount] = []
        for mount in app.dataMounts + anonymous {
            if mount.data.kind == .folder {
                mounts.append(.init(Type: "bind", Source: mount.data.name, Destination: mount.target))
            } else if let volume = try await volume(mount.data) {
                guard volume.isPlain else { throw DataFolders.refusal("Docker mounts \(mount.data) from elsewhere") }
                mounts.append(
                    .init(Type: "volume", Name: volume.Name, Source: volume.Mountpoint, Destination: mount.target))
            }
        }
        return try parts(among: mounts)
    }

    private func parts(among all: [DockerContainer.Mount]) throws -> [AppFolder] {
        let mounts = all.sorted { $0.Destination < $1.Destination }
        let carried = mounts.compactMap(\.data).filter(isCarried)
        var waiting = Set(DataName.outermost(carried))
        return try mounts.compactMap { mount in
            guard let name = mount.data else { return nil }
            let part = "volume:\(mount.Destination)"
            if name.kind == .folder {
                guard waiting.remove(name) != nil else { return nil }
                let inner = carried.filter { $0 != name && name.contains($0) }.map(\.name)
                return try folder(toSend: name, as: part, with: inner)
            }
            if let driver = mount.Driver, driver != "local" {
                throw DataFolders.refusal(
                    "the volume at \(mount.Destination) has the driver \(driver): only local can be moved")
            }
            return AppFolder(part: part, path: mount.Source, data: name)
        }
    }

    /// - Parameter inner: see ``DataFolders/openToSend(_:with:)``.
    func folder(toSend name: DataName, as part: String, with inner: [String] = []) throws -> AppFolder {
        let folder = try folders.openToSend(name.name, with: inner)
        return AppFolder(part: part, path: "/proc/\(getpid())/fd/\(folder.descriptor)", data: name, handle: folder)
    }

    private func isCarried(_ name: DataName) -> Bool { name.kind == .folder && folders.isCarried(name.name) }

    private func carriedFolders(of apps: [AppSpecification]) -> [DataName] {
        DataName.outermost(apps.flatMap(\.dataMounts).map(\.data).filter(isCarried))
    }

    // MARK: Arrivals

    /// Why the app's volumes can't come here; nil if they can.
    func refusal(ofVolumesOf app: AppSpecification) async throws -> String? {
        for name in app.dataMounts.map(\.data) where name.kind == .volume {
            guard let volume = try await volume(name) else { continue }
            // Docker Compose has made it for the same project, which the site has taken over.
            let isOfProject = app.project != nil && volume.Labels?[AppSpecification.projectLabel] == app.project
            guard isOfProject || isOfSite(volume) || isRemnant(volume) else {
                return
                    "volume \(name.name) exists here and was not created by Poise for \(app.name): rename or remove it"
            }
            if let reason = try await refusal(inUse: name) { return reason }
        }
        return nil
    }

    private func isOfSite(_ volume: DockerVolume) -> Bool {
        volume.Labels?[ContainerNames.siteLabel] == site || piece(.volume(volume.Name), at: volume.Mountpoint) != nil
    }

    /// If the power fails while Docker creates a volume, it comes back empty and without its labels.
    private func isRemnant(_ volume: DockerVolume) -> Bool {
        volume.isPlain && volume.Labels?.isEmpty != false && !isOfSite(volume) && !folders.hasFiles(volume.Mountpoint)
    }

    /// Containers that were set aside don't count: the site has replaced them.
    func refusal(inUse name: DataName) async throws -> String? {
        let user = try await users(of: name).first { AppContainer($0)?.isSetAside != true }
        return user.map { "the container \($0.Names.first?.dropFirst() ?? "") uses \(name.name) here: stop it first" }
    }

    /// Checks that no files are in the way of the apps' folders, except those that apps of the site have left.
    func checkRoom(for apps: [AppSpecification]) throws {
        for name in carriedFolders(of: apps) {
            let real = try folders.locate(name.name)
            guard hasOtherFiles(name, at: folders.host + real) else { continue }
            throw DataFolders.refusal(
                "\(name.name) exists on the target, with files that no app of the cluster has left there: "
                    + "move them away, or remove them"
            )
        }
    }

    private func hasOtherFiles(_ name: DataName, at place: String) -> Bool {
        let ledger = ledger
        if ledger.arrivals.contains(where: { $0.folders.contains { $0.contains(name) } }) { return false }
        let isLeft = ledger.pieces.contains { known in
            known.name.contains(name)
                && piece(known.name, at: String(place.dropLast(name.name.count - known.name.name.count))) != nil
        }
        guard !isLeft, folders.hasFiles(place) else { return false }
        // Apps may have left folders in it.
        guard DataFolders.kind(at: place) == S_IFDIR, ledger.pieces.contains(where: { name.contains($0.name) }) else {
            return true
        }
        return Folder.names(place).contains { inner in
            let place = "\(place)/\(inner)"
            return DataFolders.kind(at: place) == nil || hasOtherFiles(.folder("\(name.name)/\(inner)"), at: place)
        }
    }

    /// Sets aside what the volumes and folders of apps have here, before a move or a copy brings their newest state.
    ///
    /// - Parameter apps: all that come together.
    func makeRoom(for apps: [AppSpecification], _ id: AppIncarnation) async throws {
        guard !ledger.arrivals.contains(where: { $0.id == id }) else { return }
        let carried = carriedFolders(of: apps)
        for name in carried {
            if let reason = try await refusal(inUse: name) { throw DataFolders.refusal(reason) }
        }
        try checkRoom(for: apps)
        for app in apps where mountsSingleFiles(app) { try await collectSingleFiles(of: app.name) }
        var volumes = apps.flatMap(\.dataMounts).map(\.data).filter { $0.kind == .volume }
        try await checkNoOtherWriter(of: volumes + apps.flatMap(\.exclusiveData))
        for app in apps { volumes += try await namedImageVolumes(of: app.name) }
        for name in DataName.outermost(volumes) {
            if let found = try await volume(name), isRemnant(found) { try await removeVolume(name) }
            guard let volume = try await volume(name),
                // Docker has created it for this move.
                volume.Labels?[ContainerNames.incarnationLabel] != "\(id.incarnation)"
            else { continue }
            try await retire(name, for: id, cause(ofReplacing: name, at: volume.Mountpoint))
        }
        for name in carried {
            try await retire(name, for: id, cause(ofReplacing: name, at: try await path(of: name)))
        }
        try change { ledger in
            // The app brings its own list of volumes.
            for app in apps { ledger.containers[app.name] = nil }
            ledger.endArrivals(at: carried)
            ledger.arrivals.append(DataLedger.Arrival(id: id, folders: carried))
        }
    }

    /// Files that no move has taken along may have writes that nothing else has, as after a failover. They stay.
    private func cause(ofReplacing name: DataName, at place: String?) -> SetAsideData.Cause {
        place.map(folders.hasFiles) == true && piece(name, at: place)?.isStale != true ? .exchanged : .replaced
    }

    /// The place for the files of a path that an app brings.
    func receivingFolder(_ path: String) throws -> String {
        let name = DataName.folder(path)
        let place = folders.host + (try folders.locate(name.name))
        guard ledger.arrivals.contains(where: { $0.folders.contains { $0.contains(name) } }) else {
            throw DataFolders.refusal("\(path) is no folder that this device has made room in")
        }
        try change { ledger in
            for index in ledger.arrivals.indices where ledger.arrivals[index].folders.contains(name) {
                ledger.arrivals[index].filled.insert(name)
            }
        }
        return place
    }

    /// The last step before an app that has arrived is started. It asks Docker nothing.
    ///
    /// - Throws: `Problem` if the app must not start.
    func finishArrival(of app: String) throws {
        let ledger = ledger
        let names = (ledger.containers[app]?.mounts ?? []).map(\.data).filter { $0.kind == .folder }
        for arrival in ledger.arrivals {
            for folder in arrival.folders where names.contains(where: folder.contains) {
                guard arrival.filled.contains(folder) else {
                    throw DataFolders.refusal(
                        "the files of \(folder.name) have not come with the app: update Poise on the "
                            + "device that it comes from, and "
                            + "set POISE_DATA there as it is here")
                }
                try placingFiles.withLock { _ in try folders.placeSingleFile(folder.name) }
            }
        }
        for name in names where folders.root(of: name.name) != nil { _ = try folders.resolve(name.name) }
    }

    /// Removes what a move that has failed has brought, and puts back what was set aside for it. Its containers must be
    /// gone.
    func undoArrival(_ id: AppIncarnation) async throws {
        let labels = [
            "\(ContainerNames.siteLabel)=\(site)", "\(ContainerNames.appLabel)=\(id.app)",
            "\(ContainerNames.incarnationLabel)=\(id.incarnation)",
        ]
        for volume in try await docker.volumes(labels: labels) { try await removeVolume(.volume(volume.Name)) }
        let arrived = ledger.arrivals.filter { $0.id == id }.flatMap(\.folders)
        for name in arrived { try await runBlocking { [folders] in try folders.remove(try folders.locate(name.name)) } }
        try change { ledger in
            ledger.arrivals.removeAll { $0.id == id }
            ledger.pieces.removeAll { piece in arrived.contains { $0.contains(piece.name) } }
            if ledger.containers[id.app]?.incarnation == id.incarnation { ledger.containers[id.app] = nil }
        }
        for entry in setAsideData where entry.id == id && entry.cause != .moved { try await putBack(entry) }
    }

    // MARK: Departures

    /// Clears away the data of an app whose move the site has confirmed, so that nothing can take it for the newest.
    ///
    /// - Parameter isFrozen: whether a container will never run again, because it has moved, too.
    func leave(_ app: String, isFrozen: (String) -> Bool) async throws {
        guard let container = ledger.containers[app] else { return }
        let id = AppIncarnation(app: app, incarnation: container.incarnation)
        let names = DataName.outermost(container.mounts.map(\.data).filter { $0.kind == .volume || isCarried($0) })
        try change { $0.endArrivals(at: names) }
        for name in names {
            let users = try await users(of: name).filter { !isFrozen($0.Id) && AppContainer($0)?.isSetAside != true }
            if let user = users.first {
                Logger(label: "data").warning("\(name.name) stays here, because \(user.Names.first ?? "") uses it")
                // What another program writes is not Poise's to set aside.
                if users.allSatisfy({ AppContainer($0) == nil }) { try change { $0[name] = nil } }
            } else if name.kind == .folder {
                try await leaveFolder(name, id)
            } else if let volume = try await volume(name) {
                let stamp = DataFolders.stamp(at: volume.Mountpoint) ?? ""
                try change { $0[name] = DataLedger.Piece(name: name, stamp: stamp, user: id, isStale: true) }
                let isOfImage = container.mounts.contains { $0.data == name && $0.isOfImage }
                guard isOfImage || volume.Labels?[ContainerNames.siteLabel] == site else { continue }
                try await removeVolume(name)
                // Docker keeps a volume that a container which was set aside has.
                guard volume.isPlain, folders.hasFiles(volume.Mountpoint) else { continue }
                let state = AppIncarnation(app: app, incarnation: UInt64(WallClock.nowMilliseconds()))
                try await retire(name, for: state, .moved)
            }
        }
        try change { $0.containers[app] = nil }
    }

    /// Treats what a failover without loss has left here as a move's: it goes after a day, or when the disk runs full.
    func setAsideLeftover(_ name: DataName) async throws {
        guard await isStale(name), let app = ledger[name]?.user.app,
            try await users(of: name).allSatisfy({ AppContainer($0)?.isSetAside == true })
        else { return }
        try await retire(name, for: AppIncarnation(app: app, incarnation: UInt64(WallClock.nowMilliseconds())), .moved)
    }

    /// Whether it is a volume of the site that no other container needs, so that its files leave with these.
    func isRemoved(_ name: DataName, with containers: [String]) async throws -> Bool {
        guard name.kind == .volume, let volume = try await volume(name), volume.isPlain,
            ledger.app(withImageVolume: name) != nil || volume.Labels?[ContainerNames.siteLabel] == site
        else { return false }
        return try await docker.containers(labels: []).allSatisfy { other in
            let hasEndedForGood = AppContainer(other).map { $0.isSetAside && !$0.isAlive } == true
            return containers.contains(other.Id) || hasEndedForGood
                || !(other.Mounts ?? []).contains { $0.data == name }
        }
    }

    /// The folder is the owner's, so it is kept for a day. But only its last state: an app may move often.
    private func leaveFolder(_ name: DataName, _ id: AppIncarnation) async throws {
        guard let place = try? await path(of: name), let stamp = DataFolders.stamp(at: place) else { return }
        try change { $0[name] = DataLedger.Piece(name: name, stamp: stamp, user: id, isStale: true) }
        do {
            try folders.forgetSingleFile(name.name)
            for old in ledger.setAside where old.name == name && old.cause == .moved && old.id != id {
                try await remove(old)
            }
            try await retire(name, for: id, .moved)
        } catch let error where !(error is CancellationError) {
            // The ledger keeps apps from starting on it.
            Logger(label: "data").warning("\(name.name) has moved away, and can't be set aside here: \(error)")
        }
    }

    /// Unless a container has it.
    func removeVolume(_ name: DataName) async throws {
        try await docker.removeVolume(name.name)
        if try await volume(name) == nil { try change { $0[name] = nil } }
    }

    /// Removes the volumes that the operator has removed. Folders stay, as with Docker Compose.
    ///
    /// - Parameter apps: all of the site.
    func remove(_ discarded: [DiscardedVolumes], keeping apps: [PlacedApp]) async throws {
        guard !discarded.isEmpty else { return }
        let used = Set(apps.flatMap(\.specification.dataMounts).map(\.data))
        for volume in try await docker.volumes(labels: []) {
            let name = DataName.volume(volume.Name)
            let isOfImage = ledger.app(withImageVolume: name) != nil
            let made = volume.Labels?[ContainerNames.incarnationLabel].flatMap(UInt64.init).map {
                AppIncarnation(app: volume.Labels?[ContainerNames.appLabel] ?? "", incarnation: $0)
            }
            guard isOfImage || volume.Labels?[ContainerNames.siteLabel] == site,
                let user = [made, ledger[name]?.user].compactMap({ $0 }).max(by: { $0.incarnation < $1.incarnation })
            else { continue }
            let isRemoved = discarded.contains { order in
                guard user.incarnation < order.incarnation else { return false }
                if isOfImage || volume.Name.hasPrefix(ImageVolume.prefix) { return order.app == user.app }
                // A removal that the chain has recorded before format 3 names only the app.
                return order.data?.contains(name) ?? (order.app == user.app && !used.contains(name))
            }
            if isRemoved { try await removeVolume(name) }
        }
        for order in discarded {
            guard let container = ledger.containers[order.app],
                (1..<max(1, order.incarnation)).contains(container.incarnation)
            else { continue }
            var isGone = true
            for mount in container.mounts where mount.isOfImage && isGone {
                isGone = try await volume(mount.data) == nil
            }
            try change { ledger in
                guard isGone, ledger.containers[order.app] == container else { return }
                ledger.containers[order.app] = nil
            }
        }
    }
}
