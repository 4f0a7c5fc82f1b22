import Contracts
import PlannerAPI
import PlannerCore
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

    /// A new service counts as a renamed one if a service of its project that has left the file had the same image, apart from the tag.
    ///
    /// - Parameter file: all apps of the project, as they are submitted.
    /// - Throws: ``InputError`` if it is not clear which service has become which.
    func renamings(in file: [AppSpecification]) throws -> [Renaming] {
        let names = Set(file.map(\.name))
        let left = records.filter { record in
            names.isDisjoint(with: record.apps + record.formerApps) && !file.contains { $0.data.contains(record.name) }
        }
        var found: [Renaming] = []
        for app in file where !apps.contains(where: { $0.name == app.name }) {
            guard let project = app.project else { continue }
            let image = ImageReference(app.image).repository
            let prefix = "\(project).\(app.options.global?.service ?? app.service)."
            let unnamed = app.data.filter { $0.kind == .volume && $0.name.hasPrefix(prefix) }
            for new in unnamed + [DataName(kind: .image, name: app.name)] where record(new) == nil {
                let path = new.name.dropFirst(prefix.count - 1)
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
                        "rename one service at a time. Remove data that you no longer need with `planner volumes remove`"
                    )
                }
                found.append(Renaming(old: olds[0].name, new: new, app: app.name))
            }
        }
        return found
    }

    /// If a file needs new data, and no longer uses what it has used: the user may expect the one to have the files of the other.
    func warnings(onDataLeftBy file: [AppSpecification]) -> [String] {
        let used = file.flatMap { $0.data + (hasImageVolumes($0) ? [DataName(kind: .image, name: $0.name)] : []) }
        let new = unrecorded(of: file).filter { name in used.contains(name) && !devices.contains { $0.hasFiles(name) } }
        guard !new.isEmpty else { return [] }
        let projects = Set(file.compactMap(\.project))
        return records.filter { record in
            let isOwn = (record.apps + record.formerApps).contains { app in
                file.contains { $0.name == app } || projects.contains { app.hasSuffix(".\($0)") }
            }
            return isOwn && !used.contains(where: record.name.overlaps)
        }.map { "new and empty: \(new.listed). The file no longer uses \($0.name), whose files stay on \($0.node)" }
    }

    /// `2` for `web-2.shop`, and the device for an app of a global service.
    private static func replica(of app: String) -> Substring? {
        app.prefix { $0 != "." }.split(separator: "-").dropFirst().last
    }

    /// Finds the renamed services of a file, before anything is changed.
    ///
    /// - Parameter removesOrphans: whether the apps with the old names will be removed.
    static func renamings(in file: [AppSpecification], removesOrphans: Bool, _ planner: SiteClient) async throws
        -> [Renaming]
    {
        guard file.contains(where: { $0.project != nil }) else { return [] }
        let site: SiteData
        do { site = try await SiteData(planner) } catch let problem as Problem where problem.status == 503 { return [] }
        let found = try site.renamings(in: file)
        for renaming in found {
            guard let record = site.record(renaming.old) else { continue }
            let what = "\(renaming.app) looks like \(record.lastApp) under a new name"
            if record.isLost || site.device(record.node)?.isAbsent != false {
                throw InputError(
                    "\(what), whose data is on \(record.node), which is away",
                    "try again when it is back, or run `planner volumes start-empty \(record.lastApp)`")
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
            try await client.move([renaming.old], to: device, site, renaming: renaming)
        }
    }
}

extension DataStatus {
    fileprivate var lastApp: String { (apps + formerApps).first ?? name.name }
}
