import Compose
import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime

/// Decides how the paths beside a Compose file get to the apps (docs/decisions/0090-project-paths.md). A path that no
/// app writes, nor anything above or below it, is part of the app's version. Any other is data with one place.
struct ProjectPaths {
    let folder: UserFolder
    private let project: DeliveredProject
    private let client: DataClient
    private(set) var site: SiteData
    private let isAdoption: Bool
    private(set) var known: KnownFolder
    /// See ``FolderMap/firstCheckout``.
    let firstCheckout: String?
    /// Of the apps that are about to be submitted.
    private(set) var mounts: [PathMount] = []
    /// Of the file's other apps, and of other projects on this device.
    private(set) var others: [PathMount] = []
    /// By ``PathMount/app``: the file's apps.
    private(set) var apps: [String: AppSpecification] = [:]
    private(set) var packs: [String: FilePack] = [:]
    /// By project.
    private(set) var anchors: [String: String] = [:]
    /// Data that gets a new place first.
    private(set) var relocations: [Relocation] = []
    /// Of apps that are not submitted, and must now use the same data as those that are.
    private(set) var joining: [PathMount] = []
    /// By the path of a folder that nobody writes to: why some of its readers get no copy.
    private(set) var sharedByReaders: [String: String] = [:]

    /// - Returns: nil if the apps have nothing beside the file.
    init?(of project: DeliveredProject, _ content: ComposeFile.Content, _ client: DataClient, isAdoption: Bool)
        async throws
    {
        let hasOwn = !content.projectPaths.isEmpty || !content.contentPaths.isEmpty
        guard hasOwn || content.apps.contains(where: { !$0.hostPaths.isEmpty }) else { return nil }
        (folder, self.project, self.client, self.isAdoption) = (UserFolder(project), project, client, isAdoption)
        site = try await SiteData(client.planner)
        let (name, present) = (project.facts.name, try KnownFolders().present(beside: folder))
        let services = (content.apps + content.unselected).map(\.name)
        let inCluster = site.anchors(of: name)
        let ofServices = inCluster.first { $0.apps.contains(where: services.contains) }
        var map = FolderMap(
            folder, of: name, known: present, inCluster: (ofServices ?? inCluster.first)?.anchor,
            hasSameServices: ofServices != nil)
        firstCheckout = map.firstCheckout
        known = KnownFolder(
            computer: folder.computer, stamp: folder.stamp, path: folder.path, project: name, anchor: map.anchor)
        anchors = Dictionary((present + [known]).map { ($0.project, $0.anchor) }) { $1 }
        let earlier = present.filter { [folder] in $0.isSame(as: folder) }
        known.mounts = earlier.last { $0.project == name }?.mounts ?? []
        // A client sends no files of other projects.
        let neighbours = folder.isCopy ? [] : present.filter { $0.project != name }.flatMap(\.mounts)
        for app in content.apps + content.unselected {
            apps[app.familyName] = app
            let found = try find(in: app, content, &map, beside: neighbours)
            if content.apps.contains(app) { mounts += found } else { others += found }
        }
        let running = neighbours.filter { self.present($0) != nil }
        try FolderMap.check(mounts, against: mounts + others + running)
        others += neighbours
        try await chooseWays(earlier: earlier.flatMap(\.mounts))
        known.mounts = known.mounts.filter { old in !content.apps.contains { $0.familyName == old.app } } + mounts
    }

    /// The cluster's version of the app that has a mount.
    func present(_ mount: PathMount) -> AppSpecification? {
        site.apps.first { $0.specification.familyName == mount.app }?.specification
    }

    // MARK: Finding

    private func find(
        in app: AppSpecification, _ content: ComposeFile.Content, _ map: inout FolderMap, beside neighbours: [PathMount]
    ) throws -> [PathMount] {
        let present = site.apps.first { $0.specification.familyName == app.familyName }?.specification.volumes ?? []
        let binds = app.volumes.filter { bind in
            guard bind.kind == .bind, !ProjectTree.contains(bind.source) else { return false }
            // It has been a path of the app's device so far.
            guard !present.contains(where: { $0.kind == .bind && $0.source == bind.source }) else { return false }
            let isKept = present.contains { $0.target == bind.target && ProjectTree.contains($0.source) }
            return content.projectPaths.contains(bind.source) || folder.isCopy && isKept
                || neighbours.contains { $0.data != nil && folder.real(bind.source).isWithin($0.path) }
        }
        let named =
            binds.map { ($0.target, $0.source, $0.readOnly, false) }
            + (content.contentPaths[app.name] ?? [:]).sorted(by: <).map { ($0.key, $0.value, true, true) }
        return try named.map { target, path, isReadOnly, isContent in
            let real = folder.real(path)
            // Another mount has the link itself at this path.
            let isInMount = content.projectPaths.contains { DataName.isBelow(path, $0) }
            let isReal = isInMount || real.isWithin(folder.path)
            let relative = isReal ? real.relative(to: folder.path) : path.relative(to: project.folder)
            let place = try map.place(of: relative, leadingTo: real) { place in
                site.records.contains { $0.name.name == place && $0.anchors?[known.project] != nil }
            }
            return PathMount(
                app: app.familyName, target: target, path: real, place: place, isReadOnly: isReadOnly,
                isContent: isContent, volume: project.projectFolder.volume(for: path, project: app.project),
                stamp: folder.isCopy ? nil : UserFolder.stamp(of: real))
        }
    }

    func location(of mount: PathMount) -> String? {
        folder.location(of: mount.path).flatMap { Files.exists($0) ? $0 : nil }
    }

    func isFile(_ mount: PathMount) -> Bool {
        location(of: mount).map { !Files.isFolder($0) } ?? ComposeMounts.seemsFile(mount.path)
    }

    func hasData(around mount: PathMount) -> Bool {
        site.records.contains { $0.name.overlaps(mount.name) } || !site.users(of: mount.name).isEmpty
    }

    // MARK: Choosing

    private mutating func chooseWays(earlier: [PathMount]) async throws {
        let unknown = mounts.filter { !$0.isReadOnly && !hasData(around: $0) && site.record($0.earlierData) == nil }
        if !unknown.isEmpty { await site.survey(DataQuery(names: unknown.map(\.earlierData)), client) }
        for (index, mount) in mounts.enumerated() {
            mounts[index].way = try await way(of: mount)
            if mounts[index].way == .copy {
                mounts[index].sentPaths = earlier.last { $0.app == mount.app && $0.path == mount.path }?.sentPaths
            }
            if mounts[index].data == nil, let pack = try pack(of: mount) { mounts[index].noteSent(pack) }
            if mounts[index].way == .version { mounts[index].mountPoints = mountPoints(in: mount) }
        }
        try await separateReaders()
        let shared = mounts.filter { $0.data != nil }
        joining = others.filter { other in
            apps[other.app]?.options.global == nil && !other.app.hasSuffix("/global")
                && shared.contains(where: other.shares)
        }
        let all = shared + joining
        for (index, mount) in mounts.enumerated() where mount.data != nil && mount.data != mount.readerCopy {
            guard let volume = try earlierVolume(of: mount), !hasData(around: mount),
                all.allSatisfy({ !$0.name.overlaps(mount.name) || $0.place == mount.place && $0.volume == mount.volume }
                )
            else { continue }
            mounts[index].way = .data(volume)
        }
        let inTree = mounts.filter { $0.data == $0.name }
        joining = joining.filter { other in inTree.contains { $0.name.overlaps(other.name) } }
        for index in joining.indices { joining[index].way = .data(joining[index].name) }
        for mount in (inTree + joining).sorted(by: { $0.name < $1.name }) where !isAdoption {
            guard let relocation = try relocation(of: mount, earlier: earlier),
                !relocations.contains(where: { $0.source == relocation.source && $0.file == relocation.file })
            else { continue }
            relocations.append(relocation)
        }
    }

    private func mountPoints(in mount: PathMount) -> [String: Bool] {
        guard let app = apps[mount.app] else { return [:] }
        let volumes = app.volumes.map { volume in
            let own = mounts.first { $0.app == mount.app && $0.target == volume.target }
            return (
                volume.target, !(own.map(isFile) ?? (volume.kind == .bind && ComposeMounts.seemsFile(volume.source)))
            )
        }
        let inner = (volumes + app.files.map { ($0.path, false) }).filter { DataName.isBelow($0.0, mount.target) }
        return Dictionary(inner.map { (String($0.dropFirst(mount.target.count)), $1) }) { $1 }
    }

    private mutating func way(of mount: PathMount) async throws -> PathMount.Way {
        let isGlobal = apps[mount.app]?.options.global != nil
        let sharers = (mounts + others).filter { $0.shares(with: mount) && !$0.app.hasSuffix("/global") }
        let isWritten = !mount.isReadOnly || !isGlobal && !sharers.isEmpty
        let beginsAnew = (sharers + [mount]).allSatisfy { apps[$0.app]?.recovery == .fresh && $0.place == mount.place }
        let tree = try location(of: mount).map(SyncedTree.init)
        if tree == nil, isFile(mount), !hasData(around: mount), try relocation(of: mount, earlier: []) == nil {
            throw InputError("the file \(Table.printable(mount.path)) of \(mount.app) doesn't exist", "create it")
        }
        if isWritten, isGlobal || beginsAnew && !hasData(around: mount), try tree.map(FilePack.holds) != false {
            if !isFile(mount) { try checkVolumeOfCopy(mount) }
            return .copy
        }
        if !isWritten, present(mount)?.data.contains(mount.readerCopy) == true, !hasOtherWriter(mount),
            try tree.map(FilePack.holds) != true
        {
            return .data(mount.readerCopy)
        }
        let isData = if isWritten || isGlobal { isWritten } else { try await hasAppsFiles(mount) }
        if !isData, try mount.isContent || pack(of: mount) != nil { return .version }
        guard !isGlobal else {
            throw InputError(
                "\(Table.printable(mount.path)) is too large for the global service of \(mount.app)",
                "put it on each device, outside of the project's folder")
        }
        // A checkout lacks the large folders that apps only read. Before format 6 each state had its own volume.
        let kept = present(mount)?.volumes.first {
            $0.target == mount.target && $0.source.hasPrefix(mount.volume + ".")
        }
        return .data(tree == nil ? kept.flatMap(DataName.init) ?? mount.name : mount.name)
    }

    /// Its name has neither slashes nor accents, so two paths may get the same.
    private func checkVolumeOfCopy(_ mount: PathMount) throws(InputError) {
        let rival = (mounts + others).first { $0.volume == mount.volume && $0.place != mount.place }?.path
        guard let other = rival ?? apps.values.first(where: { $0.data.contains(mount.earlierData) })?.name else {
            return
        }
        throw InputError(
            "\(Table.printable(mount.path)) would have the same volume, `\(mount.volume)`, as "
                + "\(Table.printable(other))",
            "rename the folder")
    }

    /// Nil if the files are too many, or only the app's volume has them. Docker makes a folder that is missing.
    private mutating func pack(of mount: PathMount) throws -> FilePack? {
        if let known = packs[mount.path] { return known }
        if let location = location(of: mount) {
            packs[mount.path] = try FilePack(of: try SyncedTree(location))
        } else if present(mount)?.volumes.contains(where: {
            $0.target == mount.target && $0.source.hasPrefix(mount.volume)
        }) != true {
            packs[mount.path] = FilePack([FilePack.Entry(.root, FileState(.folder, mode: 0o755))])
        }
        return packs[mount.path]
    }

    /// Whether the cluster has other files at a path than the user, though no app of this computer writes there now.
    private func hasAppsFiles(_ mount: PathMount) async throws -> Bool {
        guard hasData(around: mount) else { return false }
        guard !hasOtherWriter(mount), try location(of: mount).map({ try FilePack.holds(try SyncedTree($0)) }) == true
        else { return true }
        return await hasNews(at: mount) ?? (present(mount)?.data.contains(mount.name) == true)
    }

    /// Whether an app of another project writes there.
    private func hasOtherWriter(_ mount: PathMount) -> Bool {
        site.users(of: mount.name).map(\.specification).contains { app in
            apps[app.familyName] == nil && app.data.contains { $0.overlaps(mount.name) && !app.onlyReads($0) }
        }
    }

    /// Whether `poise down` would fetch anything; nil if the data's device can't tell.
    private func hasNews(at mount: PathMount) async -> Bool? {
        guard let device = site.holders(around: mount.name).first, !device.isAbsent else { return nil }
        let fetch = FolderFetch(folder: folder, client: client)
        return try? await fetch.plan(for: mount.name, at: mount.path, on: device, tracked: { _ in [] })?.plan.hasNews
            == true
    }

    /// Gives ``ReaderCopies`` to the apps that only a large folder without a writer would tie to another's device.
    private mutating func separateReaders() async throws {
        var room: [String: Int] = [:]
        for (index, mount) in mounts.enumerated() where mount.isReadOnly && mount.data == mount.name {
            guard site.devices.count > 1, !isAdoption, !(mounts + others).contains(where: mount.shares),
                !hasOtherWriter(mount), isTiedOnlyByReading(index)
            else { continue }
            guard let location = location(of: mount) else {
                sharedByReaders[mount.path] = "because your folder lacks it"
                continue
            }
            if room[mount.path] == nil {
                let hasNews = hasData(around: mount) ? await hasNews(at: mount) != false : false
                await site.survey(DataQuery(names: [mount.name]), client)
                let bytes = try SyncedTree(location).bytes
                let places = site.devices.reduce(0) { $0 + ReaderCopies.room(on: $1, for: bytes) }
                room[mount.path] = hasNews ? -1 : max(0, places - (hasData(around: mount) ? 0 : 1))
            }
            let needed = site.record(mount.readerCopy) == nil ? 1 : 0
            guard let left = room[mount.path], left >= needed else {
                sharedByReaders[mount.path] =
                    room[mount.path] == 0
                    ? "because the devices have no room for another"
                    : "until `poise down` has fetched what the cluster has there"
                continue
            }
            (mounts[index].way, room[mount.path]) = (.data(mount.readerCopy), left - needed)
        }
    }

    /// Whether another app keeps the data at a mount's place, and shares nothing else with the mount's app.
    private func isTiedOnlyByReading(_ index: Int) -> Bool {
        let mount = mounts[index]
        guard let app = apps[mount.app] else { return false }
        let users = site.users(of: mount.name).map(\.specification.familyName)
        let first =
            users.filter { !users.contains(mount.app) || $0 < mount.app }
            + mounts[..<index].filter { $0.data?.overlaps(mount.name) == true }.map(\.app)
        let all = mounts + others
        func isGrouped(with name: String) -> Bool {
            apps[name].map { other in
                other.sharesNetwork(with: app) || other.data.contains { $0.kind == .volume && app.data.contains($0) }
            } == true
                || all.contains { own in own.app == mount.app && all.contains { $0.app == name && $0.shares(with: own) }
                }
        }
        let holders = first.filter { $0 != mount.app }
        return !holders.isEmpty && !holders.contains(where: isGrouped)
    }

    // MARK: Data from before

    /// The volume that has a folder's data, as before format 6.
    private func earlierVolume(of mount: PathMount) throws(InputError) -> DataName? {
        let name = mount.earlierData
        func has(_ other: PathMount) -> Bool {
            present(other)?.volumes.contains { $0.target == other.target && DataName($0) == name } == true
        }
        let rivals = (mounts + others).filter { $0.volume == mount.volume }
        guard !isAdoption, !apps.values.contains(where: { $0.data.contains(name) }) else { return nil }
        if let user = rivals.first(where: has) { return user.place == mount.place ? name : nil }
        guard site.record(name) != nil || site.devices.contains(where: { $0.hasFiles(name) }),
            !site.records.contains(where: { $0.name == mount.name }), location(of: mount).map(Files.isFolder) != false
        else { return nil }
        guard let rival = rivals.first(where: { $0.place != mount.place }) else { return name }
        throw InputError(
            "the volume \(name) may have the data of \(Table.printable(mount.path)) or of "
                + "\(Table.printable(rival.path))",
            "run `poise up` once with only the folder that the project has had so far")
    }

    private func relocation(of mount: PathMount, earlier: [PathMount]) throws(InputError) -> Relocation? {
        if let volume = try earlierVolume(of: mount) { return Relocation(source: DataPart(name: volume), to: mount) }
        let isNew = !site.records.contains { $0.name == mount.name }
        if isNew,
            let old = earlier.first(where: { $0.stamp != nil && $0.stamp == mount.stamp && $0.path != mount.path }),
            let data = old.data, site.record(data) != nil, !data.overlaps(mount.name)
        {
            return Relocation(source: DataPart(name: data), to: mount, earlierPath: old.path)
        }
        let files = DataPart(singleFilesOf: mount.app)
        let hadCopy = present(mount).map { $0.singleFiles.contains { $0.path == mount.target } } ?? isNew
        guard !mount.isReadOnly, isFile(mount), hadCopy, site.record(files.name) != nil else { return nil }
        return Relocation(source: files, file: mount.target, to: mount)
    }
}

extension PathMount {
    var earlierData: DataName { DataName(kind: .volume, name: volume) }
}

extension SyncedTree {
    fileprivate var bytes: Int64 {
        get throws {
            var sum: Int64 = 0
            try scan { _, _, status in sum += Int64(status.st_blocks) * 512 }
            return sum
        }
    }
}

extension FilePack {
    /// Differs if anything does, also a time.
    var number: UInt64 { Digest(of: encoded, domain: "poise/file-pack-state/1").number }
}

extension SiteData {
    /// Those of a project with the apps that have had them: first the present ones, and then the newest.
    fileprivate func anchors(of project: String) -> [(anchor: String, apps: [String])] {
        let present = apps.filter { $0.specification.project == project }
        return present.compactMap { app in app.specification.anchor.map { ($0, [app.name]) } }
            + records.sorted { $0.generation > $1.generation }.compactMap { record in
                record.anchors?[project].map { ($0, record.apps + record.formerApps) }
            }
    }

    /// The devices with the newest state of this data, of a folder around it, and then of the folders in it.
    func holders(around name: DataName) -> [Device] {
        let inner = records.filter { name.contains($0.name) && !$0.isLost }.map(\.node)
        let names = (home(of: name).map { [$0] } ?? []) + inner
        return names.indices.filter { names.firstIndex(of: names[$0]) == $0 }.compactMap { device(names[$0]) }
    }
}
