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
    private var site: SiteData
    private let isAdoption: Bool
    private(set) var known: KnownFolder
    /// See ``FolderMap/firstCheckout``.
    private let firstCheckout: String?
    /// Of the apps that are about to be submitted.
    private(set) var mounts: [PathMount] = []
    /// Of the file's other apps, and of other projects on this device.
    private var others: [PathMount] = []
    /// By ``PathMount/app``: the file's apps.
    private var apps: [String: AppSpecification] = [:]
    private var packs: [String: FilePack] = [:]
    /// By project.
    private var anchors: [String: String] = [:]
    /// Data that gets a new place first.
    private(set) var relocations: [Relocation] = []
    /// Of apps that are not submitted, and must now use the same data as those that are.
    private(set) var joining: [PathMount] = []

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

    private func isFile(_ mount: PathMount) -> Bool {
        location(of: mount).map { !Files.isFolder($0) } ?? ComposeMounts.seemsFile(mount.path)
    }

    private func hasData(around mount: PathMount) -> Bool {
        site.records.contains { $0.name.overlaps(mount.name) } || !site.users(of: mount.name).isEmpty
    }

    // MARK: Choosing

    private mutating func chooseWays(earlier: [PathMount]) async throws {
        let unknown = mounts.filter { !$0.isReadOnly && !hasData(around: $0) && site.record($0.earlierData) == nil }
        if !unknown.isEmpty { await site.survey(DataQuery(names: unknown.map(\.earlierData)), client) }
        for (index, mount) in mounts.enumerated() {
            mounts[index].way = try await way(of: mount)
            if mounts[index].data == nil { mounts[index].sent = try pack(of: mount)?.number }
            if mounts[index].way == .version { mounts[index].mountPoints = mountPoints(in: mount) }
        }
        let shared = mounts.filter { $0.data != nil }
        joining = others.filter { other in
            apps[other.app]?.options.global == nil && !other.app.hasSuffix("/global")
                && shared.contains(where: other.shares)
        }
        let all = shared + joining
        for (index, mount) in mounts.enumerated() where mount.data != nil {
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
        let writers = site.users(of: mount.name).map(\.specification).filter { app in
            apps[app.familyName] == nil && app.data.contains { $0.overlaps(mount.name) && !app.onlyReads($0) }
        }
        guard writers.isEmpty, try location(of: mount).map({ try FilePack.holds(try SyncedTree($0)) }) == true else {
            return true
        }
        let isData = present(mount)?.data.contains(mount.name) == true
        guard let device = site.holders(around: mount.name).first, !device.isAbsent else { return isData }
        let fetch = FolderFetch(folder: folder, client: client)
        return
            (try? await fetch.plan(for: mount.name, at: mount.path, on: device, tracked: { _ in [] })?.plan.hasNews
            == true) ?? isData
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

// MARK: - The apps

extension ProjectPaths {
    /// Gives an app the files or the data in place of the user's paths.
    ///
    /// - Parameter earlier: its present version, decrypted.
    func fit(_ app: inout AppSpecification, earlier: AppSpecification?, canMount: Bool) throws {
        let own = mounts.filter { $0.app == app.familyName }
        for mount in own {
            let index = app.volumes.firstIndex { $0.target == mount.target }
            switch mount.way {
            case .data(let name):
                app.files.removeAll { $0.path == mount.target }
                app.use(name, for: mount)
            case .version where mount.isContent:
                // Mounting it would replace a container from before format 6, though nothing has changed.
                guard let place = app.files.firstIndex(where: { $0.path == mount.target }), canMount,
                    earlier?.files.contains(app.files[place]) != true
                else { continue }
                app.files[place] = app.files[place].mounted(
                    time: location(of: mount).flatMap { Files.status(of: $0) }?.changeTime ?? 0)
            case .version:
                app.volumes.removeAll { $0.target == mount.target }
                // A checkout lacks what lies outside of the project's folder.
                let isLeftOut = location(of: mount) == nil && !mount.path.isWithin(folder.path)
                let kept = isLeftOut ? earlier?.files.first { $0.path == mount.target && $0.isMounted == true } : nil
                app.files += [kept ?? packs[mount.path].map(mount.file)].compactMap(\.self)
            case .copy:
                guard let index else { continue }
                let named = app.volumes[index].source
                app.files += try project.projectFolder.files(at: named, target: mount.target, isChangeable: true)
                if isFile(mount) { app.volumes.remove(at: index) } else { app.use(mount.earlierData, for: mount) }
            }
        }
        if app.data.contains(where: { ProjectTree.contains($0.name) }) {
            app.labels[AppSpecification.anchorLabel] = known.anchor
        }
    }

    /// For an app of the file that is not submitted, so that its data is known by its name in the cluster.
    func fitData(of app: inout AppSpecification) {
        for mount in others where mount.app == app.familyName && !mount.isContent { app.use(mount.name, for: mount) }
    }

    /// The present version of an app in ``joining``, with the shared data in place of its own files.
    ///
    /// - Parameter present: decrypted.
    func joined(_ present: AppSpecification) -> AppSpecification {
        var app = present
        let targets = others.filter { $0.app == app.familyName }.map(\.target)
        for mount in joining where mount.app == app.familyName {
            let hasVolume = app.volumes.contains { $0.target == mount.target && $0.source.hasPrefix(mount.volume) }
            guard hasVolume || app.files.contains(where: { $0.path == mount.target }) else { continue }
            let inner = targets.filter { DataName.isBelow($0, mount.target) }
            app.files.removeAll { $0.path.isWithin(mount.target) && !inner.contains(where: $0.path.isWithin) }
            app.use(mount.name, for: mount)
            app.labels[AppSpecification.anchorLabel] = app.project.flatMap { anchors[$0] }
        }
        return app
    }

    var warnings: [String] {
        let ofCheckout = firstCheckout.map {
            "\(Table.printable(folder.path)) counts as a second checkout of \(Table.printable($0)), and has the same "
                + "data. For a project of its own, add -p with another name"
        }
        let large = mounts.filter { mount in
            mount.data == mount.name && present(mount)?.data.contains(mount.name) != true && !hasData(around: mount)
                && !(mounts + others).contains { $0.name.overlaps(mount.name) && !$0.isReadOnly }
        }
        let ofSize = Set(large.map(\.path)).sorted().map {
            "\(Table.printable($0)) is too large for each device to get it, so the apps that mount it run on one device"
        }
        return [ofCheckout].compactMap(\.self) + ofSize + warningsOnAbsolutePaths
    }

    /// Paths of a device around or in the project's data. An app that mounts one sees the user's folder, and not that.
    private var warningsOnAbsolutePaths: [String] {
        guard !folder.isCopy else { return [] }
        let specifications =
            apps.values.map { ($0, true) }
            + site.apps.map { ($0.specification, false) }.filter { apps[$0.0.familyName] == nil }
        let found = specifications.flatMap { app, isOwn in
            let paths = app.data.filter { name in
                name.kind == .folder
                    && !(mounts + others).contains { $0.app == app.familyName && $0.path == folder.real(name.name) }
            }
            return (isOwn ? mounts + others : mounts).compactMap { mount -> String? in
                guard mount.data != nil, !mount.isReadOnly,
                    let path = paths.first(where: { $0.name.isWithin(mount.path) || mount.path.isWithin($0.name) })
                else { return nil }
                return
                    "\(app.name) doesn't see what \(mount.app) writes to \(Table.printable(mount.path)), because "
                    + "it mounts \(Table.printable(path.name)) of its device: write that as a relative path"
            }
        }
        return Set(found).sorted()
    }
}

extension PathMount {
    fileprivate var earlierData: DataName { DataName(kind: .volume, name: volume) }
}

extension FilePack {
    /// Differs if anything does, also a time.
    var number: UInt64 { Digest(of: encoded, domain: "poise/file-pack-state/1").number }
}

extension AppSpecification {
    /// Mounts data in place of the volume or the path that it has had there.
    mutating func use(_ name: DataName, for mount: PathMount) {
        let new = VolumeMount(
            kind: name.kind == .volume ? .volume : .bind, source: name.name, target: mount.target,
            readOnly: mount.isReadOnly)
        if let index = volumes.firstIndex(where: { $0.target == mount.target }) {
            volumes[index] = new
        } else {
            volumes.append(new)
        }
    }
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
