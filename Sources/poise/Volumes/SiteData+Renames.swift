import Compose
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// Volumes without a name are known by their service. If that gets another name, they must follow.
extension SiteData {
    struct Renaming: Equatable {
        var old: DataName
        var new: DataName
        /// The app under its new name.
        var app: String
    }

    /// A new service counts as a renamed one if a service of its project that has left the file had the same image,
    /// apart from the tag.
    ///
    /// - Parameter file: all apps of the project, as they are submitted.
    /// - Throws: ``InputError`` if it is not clear which service has become which.
    func renamings(in file: [AppSpecification]) throws -> [Renaming] {
        let left = records(leftBy: file)
        var found: [Renaming] = []
        for app in newApps(of: file) {
            guard let project = app.project else { continue }
            let image = ImageReference(app.image).repository
            let unnamed = app.unnamedVolumes.map { DataName(kind: .volume, name: $0.source) }
            for new in unnamed + [DataName(kind: .image, name: app.name)] where record(new) == nil {
                let path = new.name.dropFirst(app.unnamedVolumePrefix.count - 1)
                let all = left.filter { old in
                    old.project == project && old.image == image && old.name.kind == new.kind
                        && (new.kind == .image
                            || old.name.name.hasPrefix("\(project).") && old.name.name.hasSuffix(path))
                }
                let olds =
                    all.count < 2 ? all : all.filter { Self.replica(of: $0.lastApp) == Self.replica(of: app.name) }
                guard olds.count == 1, !found.contains(where: { $0.old == olds[0].name }) else {
                    // Or it has more replicas than before.
                    if all.isEmpty || olds.count < 2 && Self.replica(of: app.name).flatMap({ Int($0) }) != nil {
                        continue
                    }
                    throw InputError(
                        "it is not clear whether \(app.name) is to go on with \(all.map(\.name).listed)",
                        "rename one service at a time. If it needs none of that data, add --start-empty")
                }
                found.append(Renaming(old: olds[0].name, new: new, app: app.name))
            }
        }
        return found
    }

    /// With another image, a new service may be the old one, or another program that can't read its files. The user
    /// must say which.
    ///
    /// - Throws: ``InputError`` if a new service would get an empty volume without a name at a path where a service
    ///   that has left the file has one.
    func checkEmptyStarts(in file: [AppSpecification], besides renamings: [Renaming]) throws {
        let left = records(leftBy: file).filter { old in
            old.generation > 0 && !renamings.contains { $0.old == old.name }
        }
        for app in newApps(of: file) {
            func isEmpty(_ name: DataName) -> Bool { record(name) == nil && !renamings.contains { $0.new == name } }
            let paths =
                app.unnamedVolumes.filter { isEmpty(DataName(kind: .volume, name: $0.source)) }.map(\.target)
                + (isEmpty(DataName(kind: .image, name: app.name)) ? imageVolumes(of: app) : [])
            for path in paths {
                guard let old = left.first(where: { $0.project == app.project && mayOverlap($0, path) }) else {
                    continue
                }
                throw InputError(
                    "\(app.name) would start with an empty \(path), where \(old.lastApp), which has left "
                        + "the file, has its data",
                    "to keep that, change the name first and then the image. To start without it, add --start-empty")
            }
        }
    }

    /// Whether the data is a volume without a name at this path of its container, or above or below it.
    private func mayOverlap(_ old: DataStatus, _ path: String) -> Bool {
        let new = ComposeFile.nameParts(ofPath: path)
        func overlaps(_ parts: [String]) -> Bool {
            !parts.isEmpty && (parts.starts(with: new) || new.starts(with: parts))
        }
        guard old.name.kind == .image else {
            let parts = old.name.name.split(separator: ".").map(String.init)
            return old.name.kind == .volume && parts.count > 2 && old.lastApp.hasPrefix(parts[1])
                && overlaps(Array(parts[2...]))
        }
        // Only its device knows the paths.
        guard !old.isLost, let device = device(old.node), device.inventory != nil else { return true }
        return device.parts(of: old.name).contains {
            !$0.isEmpty && overlaps(ComposeFile.nameParts(ofPath: $0.part.target ?? ""))
        }
    }

    private func newApps(of file: [AppSpecification]) -> [AppSpecification] {
        file.filter { app in app.project != nil && !apps.contains { $0.name == app.name } }
    }

    /// The data of the file's project that none of its apps has used, or uses now.
    private func records(leftBy file: [AppSpecification]) -> [DataStatus] {
        let (names, projects) = (Set(file.map(\.name)), Set(file.compactMap(\.project)))
        return records.filter { record in
            projects.contains(record.project ?? "") && names.isDisjoint(with: record.apps + record.formerApps)
                && !file.contains { $0.data.contains(record.name) }
        }
    }

    /// If a file needs new data, and no longer uses what it has used: the user may expect the one to have the files of
    /// the other.
    ///
    /// - Parameter seeding: if it is given, only this data is meant, which begins with the files of the user's folder.
    func warnings(onDataLeftBy content: ComposeFile.Content, seeding: [DataName]? = nil) -> [String] {
        let file = content.apps
        let used = file.flatMap { $0.data + (hasImageVolumes($0) ? [DataName(kind: .image, name: $0.name)] : []) }
        let new = unrecorded(of: file).filter { name in
            used.contains(name) && !devices.contains { $0.hasFiles(name) }
                && (seeding?.contains(name) ?? !ProjectTree.contains(name.name))
        }
        guard !new.isEmpty else { return [] }
        let projects = Set(file.compactMap(\.project))
        return records.filter { record in
            let isOwn = (record.apps + record.formerApps).contains { app in
                file.contains { $0.name == app } || projects.contains { app.hasSuffix(".\($0)") }
            }
            return isOwn && !record.isUsed(byUnselectedOf: content) && !used.contains(where: record.name.overlaps)
        }.map {
            "new\(seeding == nil ? " and empty" : ""): \(new.listed). The file no longer uses \($0.name), "
                + "whose files stay on \($0.node)"
        }
    }

    /// The records of the volumes that these apps have without a name in their Compose file.
    ///
    /// - Parameter file: their new versions.
    /// - Throws: ``InputError`` if they can't be parted from other data.
    func anonymousRecords(of file: [AppSpecification], _ planner: SiteClient) async throws -> [DataStatus] {
        let apps = file.map(\.name)
        var names: [DataName] = []
        for (name, new) in zip(apps, file) {
            guard let app = try await planner.specification(of: name) else { continue }
            guard app.singleFiles.isEmpty else {
                throw InputError(
                    "nothing was changed, because the anonymous volumes of \(name) also hold its single mounted files",
                    "`poise rm --stop --volumes \(name)` deletes the volumes, and keeps these files")
            }
            names += app.anonymousVolumes(orAt: new.anonymousPaths ?? [])
            names.append(DataName(kind: .image, name: name))
        }
        let found = records.filter { names.contains($0.name) && $0.apps.allSatisfy(apps.contains) && !$0.isLost }
        if let away = found.first(where: { device($0.node)?.isAbsent == true }) {
            throw InputError(
                "nothing was changed, because \(away.node) has \(away.name) and is silent", "try again when it is back")
        }
        return found
    }

    /// `2` for `web-2.shop`, and the device for an app of a global service.
    private static func replica(of app: String) -> Substring? {
        app.prefix { $0 != "." }.split(separator: "-").dropFirst().last
    }

    /// Finds the renamed services of a file, before anything is changed.
    ///
    /// - Parameter removesOrphans: whether the apps with the old names will be removed.
    static func renamings(in content: ComposeFile.Content, removesOrphans: Bool, _ client: DataClient) async throws
        -> [Renaming]
    {
        let file = content.apps
        guard file.contains(where: { $0.project != nil }) else { return [] }
        var site: SiteData
        do { site = try await SiteData(client.planner) } catch let problem as Problem where problem.status == 503 {
            return []
        }
        site.records.removeAll { $0.isUsed(byUnselectedOf: content) && !file.flatMap(\.data).contains($0.name) }
        let (left, new) = (site.records(leftBy: file).map(\.name), site.newApps(of: file))
        guard !left.isEmpty, !new.isEmpty else { return [] }
        let found = try site.renamings(in: file)
        await site.survey(DataQuery(names: left, images: Set(new.map(\.image)).sorted()), client)
        try site.checkEmptyStarts(in: file, besides: found)
        for renaming in found {
            guard let record = site.record(renaming.old) else { continue }
            let what = "\(renaming.app) looks like \(record.lastApp) under a new name"
            if record.isLost || site.device(record.node)?.isAbsent != false {
                let failover = "start it once under its earlier name, so that it fails over to its standby"
                throw InputError(
                    "\(what), whose data is on \(record.node), which is away",
                    record.copies.isEmpty ? "try again when it is back, or add --start-empty" : failover)
            }
            guard record.apps.isEmpty || removesOrphans else {
                throw InputError(
                    "\(what), and can't have its volumes while that exists",
                    "add --remove-orphans. If you want both, keep both in the file")
            }
        }
        return found
    }

    /// After the apps with the old names were removed. Their volumes are set aside once the chain has the new ones.
    static func perform(_ renamings: [Renaming], _ client: DataClient) async throws {
        guard !renamings.isEmpty else { return }
        let site = try await whole(client)
        for renaming in renamings {
            let device = try site.device(named: site.home(of: renaming.old) ?? "")
            // The old app has never started.
            if device.inventory != nil, device.parts(of: renaming.old).isEmpty,
                site.record(renaming.old)?.generation == 0
            {
                continue
            }
            Console.show(
                "\(renaming.app) goes on with \(renaming.old), of a service with the same image that has left the file")
            try await client.move([renaming.old], to: device, site, as: renaming.new)
        }
    }
}

extension AppSpecification {
    /// How the names begin that Poise gives to the volumes which have none in the Compose file.
    fileprivate var unnamedVolumePrefix: String { "\(project ?? "").\(options.global?.service ?? service)." }
    var unnamedVolumes: [VolumeMount] {
        volumes.filter { $0.kind == .volume && $0.source.hasPrefix(unnamedVolumePrefix) }
    }
}

extension DataStatus {
    fileprivate var lastApp: String { (apps + formerApps).first ?? name.name }

    fileprivate func isUsed(byUnselectedOf content: ComposeFile.Content) -> Bool {
        (apps + formerApps).contains(where: content.leavesAlone)
    }
}
