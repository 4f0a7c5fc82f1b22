import Compose
import Contracts
import PlannerDocuments
import Runtime
import Transport

/// Decides which apps and volumes `down` and `rm` mean. It is never more than Docker Compose would remove.
struct RemovalScope {
    /// What `poise` has read in the Compose file.
    struct File: Codable, Equatable {
        var project: String
        var services: [String] = []
        /// The services that have none of the chosen profiles.
        var inactiveServices: [String] = []
        /// Docker's names of the volumes that the services use, without external ones.
        var volumes: [String] = []
        /// Each is `SERVICE:PATH`.
        var anonymousVolumes: [String] = []
        /// The project's folder; nil if that is on another computer.
        var folder: String?

        fileprivate func anonymousPaths(of service: String) -> [String] {
            anonymousVolumes.filter { $0.lowercased().hasPrefix(service + ":") }.map {
                String($0.dropFirst(service.count + 1))
            }
        }
    }

    let project: String?
    /// The apps and services that the user has named.
    private let words: [String]
    private let file: File?
    private let services: [String]
    private let inactiveServices: [String]

    /// - Parameter project: counts if there is no file.
    init(project: String?, words: [String], file: File?) {
        self.project = file?.project ?? project
        self.words = words.map { $0.lowercased() }
        self.file = file
        services = (file?.services ?? []).map { $0.lowercased() }
        inactiveServices = (file?.inactiveServices ?? []).map { $0.lowercased() }
    }

    // MARK: Apps

    func apps(among all: [AppSpecification]) throws(InputError) -> [AppSpecification] {
        guard words.isEmpty else {
            var chosen: [AppSpecification] = []
            for word in words { chosen += try apps(named: word, among: all).filter { !chosen.contains($0) } }
            return chosen
        }
        guard let project else {
            throw InputError("this folder has no Compose project", "name an app, or a project with -p")
        }
        return all.filter { $0.project == project && (file == nil || services.contains($0.composeService)) }
    }

    /// The project's apps whose services the file doesn't have.
    func orphans(among all: [AppSpecification]) -> [AppSpecification] {
        let declared = services + inactiveServices
        return all.filter { file != nil && $0.project == project && !declared.contains($0.composeService) }
    }

    /// In a project, the app of another one needs its whole name. A service means all its replicas.
    private func apps(named word: String, among all: [AppSpecification]) throws(InputError) -> [AppSpecification] {
        let own = all.filter {
            project != nil && $0.project == project && [$0.composeService, $0.service].contains(word)
        }
        guard own.isEmpty, !(services + inactiveServices).contains(word) else { return own }
        let exact = all.filter { $0.name == word || $0.fullName == word }
        guard exact.isEmpty else { return exact }
        let names = all.flatMap { [$0.fullName, $0.wholeService] }
        let name = project == nil ? try AppLookup.name(word, among: names, project: nil) : word
        let found = all.filter { $0.fullName == name || $0.wholeService == name }
        guard !found.isEmpty else { throw AppLookup.unknown(word, among: names) }
        return found
    }

    // MARK: Volumes

    func anonymousVolumes(of removed: [AppSpecification]) -> [DataName] {
        removed.flatMap { app -> [DataName] in
            let paths = app.project == project ? file?.anonymousPaths(of: app.composeService) : nil
            return app.anonymousVolumes(orAt: paths ?? []) + [DataName(kind: .image, name: app.name)]
        }
    }

    /// The named volumes, also of services that are down already. Other apps may still use some.
    func namedVolumes(of removed: [AppSpecification], _ site: SiteData) -> [DataName] {
        let mounted = removed.flatMap { app -> [DataName] in
            let isInFile = app.project == project && services.contains(app.composeService)
            return app.data.filter { name in
                guard name.kind == .volume else { return false }
                return isInFile ? isDeclared(name, site) : isNamedVolume(name, of: app.project, site.record(name))
            }
        }
        let resting = site.records.filter { record in
            guard record.name.kind == .volume, let project else { return false }
            guard file == nil else { return isDeclared(record.name, site) && (words.isEmpty || wasOfService(record)) }
            let isOwn = record.project == project && record.name.name.hasPrefix(project + "_")
            return isOwn && (words.isEmpty || wasOfService(record))
        }
        // Of one without a record, earlier states may be left.
        let declared = words.isEmpty ? (file?.volumes ?? []).map { DataName(kind: .volume, name: $0) } : []
        return Set(mounted + resting.map(\.name) + declared).subtracting(removed.flatMap(\.externalVolumes)).sorted()
    }

    /// The anonymous volumes of services that are down already. Docker Compose neither deletes nor mounts them again.
    func detachedVolumes(_ site: SiteData) -> [DataStatus] {
        site.records.filter { record in
            guard let project, record.project == project, record.apps.isEmpty, !record.isLost,
                site.users(of: record.name).isEmpty, file == nil && words.isEmpty || wasOfService(record)
            else { return false }
            guard record.name.kind == .volume else { return record.name.kind == .image }
            return services.contains { service in
                let replicas = record.formerApps.filter { ComposeProject.isApp($0, of: service, in: project) }
                return (file?.anonymousPaths(of: service) ?? []).contains { path in
                    replicas.contains { replica in
                        let name = String(replica.dropLast(project.count + 1))
                        return record.name.name == AppSpecification.anonymousVolume(at: path, of: name, in: project)
                    }
                }
            }
        }
    }

    private func wasOfService(_ record: DataStatus) -> Bool {
        (words.isEmpty ? services : words).contains { service in
            record.formerApps.contains { ComposeProject.isApp($0, of: service, in: project) }
        }
    }

    /// The volumes of a global service end with the names of their devices.
    private func isDeclared(_ name: DataName, _ site: SiteData) -> Bool {
        (file?.volumes ?? []).contains { volume in
            name.name == volume || site.devices.contains { name.name == "\(volume).\($0.name)" }
        }
    }

    /// Without a file: whether it is a named volume that this project has made.
    private func isNamedVolume(_ name: DataName, of project: String?, _ record: DataStatus?) -> Bool {
        guard !name.mayBeFolder(of: project) else { return false }
        guard let record, record.project != project else { return true }
        return record.project == nil && name.name.hasPrefix("\(project ?? "")_")
    }
}

extension RemovalScope.File {
    /// - Parameter document: as `docker compose config` prints it, with only the volumes that its services use.
    init(_ document: Document, inactiveServices: [String]) {
        self.init(project: document["name"]?.text ?? "", inactiveServices: inactiveServices)
        for (service, settings) in (document["services"]?.entries ?? [:]).sorted(by: { $0.key < $1.key }) {
            services.append(service)
            for mount in settings["volumes"]?.elements ?? [] where mount["type"]?.text == "volume" {
                guard mount["source"] == nil, let target = mount["target"]?.text else { continue }
                anonymousVolumes.append("\(service):\(target)")
            }
        }
        let own = (document["volumes"]?.entries ?? [:]).values.filter {
            ($0["external"] ?? .truth(false)) == .truth(false)
        }
        volumes = own.compactMap { $0["name"]?.text }.sorted()
    }
}

extension Invocation {
    /// `down` and `rm` remove only what the Compose file has. The device may not see that file, so this describes it.
    mutating func readRemovalScope(
        _ own: ProjectChoice, among arguments: [String], removesOrphans: Bool = false, isFile: (String) -> Bool
    ) throws {
        choice = choose(own, among: arguments, isFile: isFile)
        defer { choice = ProjectChoice(name: handover.removal?.project ?? choice.name) }
        if choice.files.isEmpty {
            // As with Docker Compose, a name without a file means the whole project.
            guard choice.name == nil else { return }
            // The whole name of an app needs no file.
            let areWhole = arguments.allSatisfy { $0.contains(".") }
            if !arguments.isEmpty, areWhole || UserProject.nearestFile == nil { return }
        }
        var project = try UserProject(choice)
        project.removesOrphans = removesOrphans
        let document = try project.document()
        handover.removal = RemovalScope.File(document, inactiveServices: try project.inactiveServices(in: document))
        if isHere { handover.removal?.folder = project.folder }
    }
}

extension DataName {
    /// Whether it has the name that Poise gives to a folder beside a Compose file, and also to an anonymous volume.
    func mayBeFolder(of project: String?) -> Bool { kind == .volume && name.hasPrefix("\(project ?? "folder").") }
}

extension AppSpecification {
    /// The service in its Compose file, which replicas and the apps of a global service have in common.
    var composeService: String { options.global?.service ?? replicatedService ?? service }
    fileprivate var wholeService: String { composeService + (project.map { ".\($0)" } ?? "") }

    fileprivate static func anonymousVolume(at path: String, of service: String, in project: String?) -> String {
        ([project ?? "folder"] + ComposeFile.nameParts(ofPath: "\(service)/\(path)")).joined(separator: ".")
    }

    /// The paths of its ``anonymousVolumesLabel``.
    var anonymousPaths: [String]? { labels[Self.anonymousVolumesLabel]?.split(separator: ":").map(String.init) }

    /// The volumes that its Compose file asks for without a name. `./db/data:/data` of a service `db` is none of them,
    /// though its volume has the same name as that of `/data`.
    ///
    /// - Parameter paths: those of the file as it is now. They count for an app of a version before 0.5.
    func anonymousVolumes(orAt paths: [String]) -> [DataName] {
        let suffix = options.global.map { ".\($0.device)" } ?? ""
        let owner = options.global?.service ?? service
        let names = (anonymousPaths ?? paths).map { Self.anonymousVolume(at: $0, of: owner, in: project) + suffix }
        let folders = shippedFolders.map(\.volume)
        return data.filter { $0.kind == .volume && names.contains($0.name) && !folders.contains($0) }
    }
}
