import Contracts
import YAML

/// Reads a Compose file: each service becomes an app.
///
/// Keys that would make the app another one if they were left out are errors. Others are left out with a warning.
package struct ComposeFile {
    package static let byteLimit = 1 << 20
    package static let appLimit = 100
    package static let supportedKeys: [String] = ComposeService.keys.keys.sorted()

    /// The file's name, for errors.
    var name: String
    var bytes: [UInt8]
    /// The project's name, if the file's own doesn't count.
    var project: String?
    /// nil for standard input.
    var folder: ProjectFolder?
    /// Whether the folder's name is the project's, if nothing else names it.
    var isNamedByFolder = true
    /// The user's own file, if Docker Compose has read it and written `bytes`. Then nothing is left to replace or to leave out.
    var original: [UInt8]?
    /// Values of variables, from `.env` and the environment.
    var variables: [String: String] = [:]
    var profiles: Set<String> = []
    /// See ``ComposeContext/scales``.
    package var scales: [String: Int] = [:]

    package init(
        name: String, bytes: [UInt8], project: String? = nil, folder: ProjectFolder? = nil,
        isNamedByFolder: Bool = true,
        original: [UInt8]? = nil, variables: [String: String] = [:], profiles: Set<String> = []
    ) {
        (self.name, self.bytes, self.project, self.folder) = (name, bytes, project, folder)
        (self.isNamedByFolder, self.original) = (isNamedByFolder, original)
        (self.variables, self.profiles) = (variables, profiles)
    }

    package struct Content: Equatable {
        package var project: String?
        /// In the order of the file.
        package var apps: [AppSpecification]
        /// In the order of the lines.
        package var warnings: [String]
        /// The archives of files that are too large for the chain, once the apps have got their files.
        package var archives: [Digest: [UInt8]]
        /// The sources of bind mounts that lie beside the Compose file, so that no device has them yet.
        package var projectPaths: Set<String> = []
        /// By app, and by the path in its container: the file that a secret or config is from.
        package var contentPaths: [String: [String: String]] = [:]
        /// The apps whose `poise.isolated` the user has chosen.
        package var appsWithIsolationLabel: Set<String> = []
        /// Docker's names of the networks that the file expects to exist.
        package var externalNetworks: Set<String> = []
        /// The file's apps that are not in ``apps``, because the user has named other services.
        package var unselected: [AppSpecification] = []
        /// The chosen apps that are not in ``apps``, because the cluster has them and they are not to be replaced.
        package var kept: [AppSpecification] = []
        /// The file's services that have none of the chosen profiles.
        package var inactiveServices: [String] = []

        /// Whether an app of the cluster belongs to one of these three. It has not left the file.
        package func leavesAlone(_ name: String) -> Bool {
            let isInactive = inactiveServices.contains { ComposeProject.isApp(name, of: $0, in: project) }
            return kept.contains { $0.name == name } || isInactive && !apps.contains { $0.name == name }
                || unselected.contains { app in
                    let isInstance = name.hasPrefix("\(app.service)-") && name.hasSuffix(".\(app.project ?? "")")
                    return name == app.name || app.options.global != nil && isInstance
                }
        }

        package init(
            project: String? = nil, apps: [AppSpecification], warnings: [String] = [], archives: [Digest: [UInt8]] = [:]
        ) {
            (self.project, self.apps, self.warnings, self.archives) = (project, apps, warnings, archives)
        }
    }

    /// - Throws: ``ComposeFileError`` with all errors of the file.
    package func read() throws(ComposeFileError) -> Content {
        var section = ComposeSection(errors: ComposeErrors(file: name))
        var context = ComposeContext(
            folder: folder, variables: ComposeVariables(variables), profiles: profiles, scales: scales,
            isResolved: original != nil)
        var content = Content(apps: [])
        do {
            let document = try YAMLDocument.parse(bytes, limits: YAMLLimits(bytes: Self.byteLimit))
            for problem in document.problems { section.addError(problem.line, problem.reason, "keep one of them") }
            if let root = document.root {
                if let original {
                    let own = try? YAMLDocument.parse(original, limits: YAMLLimits(bytes: Self.byteLimit))
                    section.errors.places = ComposePlaces(root, own?.root)
                }
                var imports = ComposeImports(section, context.variables)
                let own = imports.section.replaceVariables(in: root, &imports.variables)
                let root = imports.resolve(own, in: folder)
                (section, context.variables) = (imports.section, imports.variables)
                for variable in context.variables.missing.sorted() {
                    section.addWarning(
                        0, "the variable `\(variable)` has no value, so it is empty", "set it in the file `.env`")
                }
                context.project = project ?? projectName(in: root, &section)
                if context.project == nil, isNamedByFolder {
                    context.project = folder.map { ComposeProject.name(ofFolder: $0.path) }
                }
                content = Self.content(of: root, context, &section)
                content.project = context.project
            } else {
                section.addError(0, "the file is empty", "write the apps under `services:`")
            }
        } catch {
            section.addError(error.line, error.reason, "correct this first; the rest of the file was not checked")
        }
        if let error = section.errors.result { throw error }
        content.warnings = section.errors.warnings
        return content
    }

    private func projectName(in root: YAMLNode, _ section: inout ComposeSection) -> String? {
        guard case .map(let entries) = root.content, let name = entries.first(where: { $0.key == "name" }) else {
            return nil
        }
        return section.value(name.value, "name", ComposeProject.validated)
    }

    private static func content(of root: YAMLNode, _ context: ComposeContext, _ section: inout ComposeSection)
        -> Content
    {
        let top = section.settings(root, "the file")
        for entry in top where !ComposeKeys.top.contains(entry.key) {
            section.addUnsupportedKey(entry, supported: ComposeKeys.top, in: ".")
        }
        var context = context
        context.read(top, &section)
        guard let services = top.first(where: { $0.key == "services" }) else {
            if case .map = root.content {
                section.addError(0, "there is no `services:`", "write the apps under `services:`")
            }
            return Content(apps: [])
        }
        let declared = section.map(services.value, "services")
        let entries = declared.filter { isActive($0.value, context) }
        if entries.isEmpty { section.addError(services.line, "`services:` is empty", "write at least one app") }
        guard entries.count <= appLimit else {
            section.addError(
                services.line, "`services:` has \(entries.count) apps", "submit at most \(appLimit) at a time")
            return Content(apps: [])
        }
        let own = entries.map { ComposeService.read($0, context, errors: &section.errors) }
        let replicated = own.map { replicas($0, context) }
        let read = replicated.flatMap(\.self)
        checkVolumes(of: read, &section)
        checkFixedAddresses(of: own, &section)
        var apps = connect(read, replicas: replicated.map { $0.map(\.app.name) })
        for (index, service) in read.enumerated() {
            joinNetwork(index, of: &apps, service.networkContainer, line: services.line, &section)
        }
        joinMoves(of: &apps)
        markExternalVolumes(of: &apps, context)
        var content = Content(apps: apps)
        content.externalNetworks = context.externalNetworks
        content.inactiveServices = declared.filter { !isActive($0.value, context) }.map { $0.key.lowercased() }
        for service in read {
            content.projectPaths.formUnion(service.projectPaths)
            if !service.contentPaths.isEmpty { content.contentPaths[service.app.name] = service.contentPaths }
            if service.hasIsolationPolicy { content.appsWithIsolationLabel.insert(service.app.name) }
        }
        return content
    }

    /// What a path becomes in the name of a volume, where dots stand between these parts.
    public static func nameParts(ofPath path: String) -> [String] {
        path.split(separator: "/").map { part in
            String(decoding: part.utf8.map { $0.isLetterOrDigit || "-_".utf8.contains($0) ? $0 : 0x5F }, as: UTF8.self)
        }
    }

    /// A volume without a name is named after its service and path. If two got the same name, they would share their
    /// data. Neither gets another name, because it may have data under this one.
    private static func checkVolumes(of services: [ComposeService.Result], _ section: inout ComposeSection) {
        let mounts = services.flatMap { service in service.app.volumes.map { (app: service.app, mount: $0) } }
        for service in services {
            for own in service.app.volumes where own.kind == .volume {
                let others = mounts.filter { $0.mount.source == own.source }
                if service.unnamedVolumes.contains(own.source),
                    let other = others.first(where: { $0.app.name != service.app.name || $0.mount != own })
                {
                    section.addError(
                        service.line,
                        "`\(own.target)` of `\(service.app.service)` and `\(other.mount.target)` of `\(other.app.service)` would be "
                            + "the same volume, `\(own.source)`",
                        "give the first a volume with a name. With `name: \(own.source)` that is the one that it has so far"
                    )
                }
                if service.app.options.global != nil, let other = others.first(where: { $0.app.options.global == nil })
                {
                    section.addWarning(
                        service.line,
                        "`\(service.app.service)` doesn't share `\(own.source)` with `\(other.app.service)`",
                        "a global service has volumes of its own on each device")
                }
            }
        }
    }

    /// No app gets its `ipv4_address`, so a service that uses another one's would reach nothing.
    private static func checkFixedAddresses(of services: [ComposeService.Result], _ section: inout ComposeSection) {
        guard services.contains(where: { !$0.fixedAddresses.isEmpty }) else { return }
        for user in services.map(\.app) {
            let mentioned = user.mentionedHosts.union(user.options.hosts.values)
            for owner in services where owner.app.name != user.name {
                let name = owner.app.service
                for (address, line) in owner.fixedAddresses.sorted(by: { $0.key < $1.key }) {
                    let isNameServer = user.options.nameServers.contains(address)
                    guard isNameServer || mentioned.contains(address) else { continue }
                    let way =
                        isNameServer
                        ? "remove `ipv4_address`, run `poise up \(name)`, and write its ADDRESS from `poise ps` under `dns`"
                        : "write the name `\(name)` there. Or remove `ipv4_address`, and write its ADDRESS from `poise ps`"
                    section.addError(
                        line,
                        "`\(user.service)` uses the address \(address), which the cluster can't give to `\(name)`",
                        way + ", which never changes")
                }
            }
        }
    }

    /// Two apps with one network run on one device: neither can go on without the other.
    private static func joinNetwork(
        _ index: Int, of apps: inout [AppSpecification], _ container: String?, line: Int,
        _ section: inout ComposeSection
    ) {
        if let container { apps[index].networkOwner = apps.first { $0.aliases.contains(container) }?.name ?? container }
        guard let name = apps[index].networkOwner else { return }
        guard let owner = apps.firstIndex(where: { $0.name == name }), owner != index, apps[owner].networkOwner == nil
        else {
            let shown = container ?? String(name.split(separator: ".").first ?? "")
            return section.addError(
                line, "service `\(apps[index].service)` uses the network of `\(shown.prefix(80))`",
                "name another service of this file that has a network of its own")
        }
        if apps[index].options.global ?? apps[owner].options.global != nil {
            section.addError(
                line,
                "service `\(apps[index].service)` uses the network of `\(apps[owner].service)`, and one is global",
                "give each a network of its own")
        }
        if !apps[index].ports.isEmpty {
            section.addError(
                line, "service `\(apps[index].service)` publishes ports, but has no network of its own",
                "write them under `\(apps[owner].service)`")
        }
        apps[index].dependencies.append(AppDependency(app: name, condition: .sameNode))
    }

    /// Apps with one network move together. If one stays, all do. If the network is made anew, its users are started anew, too.
    private static func joinMoves(of apps: inout [AppSpecification]) {
        for owner in Set(apps.compactMap(\.networkOwner)) {
            let group = apps.indices.filter { apps[$0].name == owner || apps[$0].networkOwner == owner }
            if group.contains(where: { apps[$0].move == .never }) {
                for index in group { apps[index].move = .never }
            } else if apps.contains(where: { $0.name == owner && $0.move == .cold }) {
                for index in group { apps[index].move = .cold }
            }
        }
    }

    /// Each replica is an app of its own. All have the service's name, too.
    private static func replicas(
        _ service: ComposeService.Result, _ context: ComposeContext
    ) -> [ComposeService.Result] {
        guard service.replicas != 1 else { return [service] }
        let hasSitePorts = !service.app.ports.isEmpty && service.app.publishing == .site
        return (0..<service.replicas).map { index in
            var replica = service
            guard index > 0 else { return replica }
            replica.app.setName(service: "\(service.app.service)-\(index + 1)")
            replica.unnamedVolumes = []
            for (place, mount) in service.app.volumes.enumerated() where service.unnamedVolumes.contains(mount.source) {
                let own = context.volume(forFolder: "\(replica.app.service)/\(mount.target)")
                replica.app.volumes[place].source = own
                replica.unnamedVolumes.insert(own)
            }
            replica.app.aliases.append(service.app.service)
            // It shares those of the first.
            if hasSitePorts { replica.app.ports = [] }
            return replica
        }
    }

    private static func markExternalVolumes(of apps: inout [AppSpecification], _ context: ComposeContext) {
        let external = Set(context.volumes.values.filter(\.isExternal).map(\.name))
        for index in apps.indices {
            let own = apps[index].data.filter { $0.kind == .volume && external.contains($0.name) }.map(\.name)
            if !own.isEmpty { apps[index].labels[AppSpecification.externalVolumesLabel] = own.joined(separator: ",") }
        }
    }

    private static func isActive(_ service: YAMLNode, _ context: ComposeContext) -> Bool {
        guard case .map(let keys) = service.content, let entry = keys.first(where: { $0.key == "profiles" }),
            case .list(let names) = entry.value.content
        else { return true }
        return names.isEmpty || context.isResolved || names.contains { $0.text.map(context.profiles.contains) ?? false }
    }

    /// Completes what depends on several services: links, dependencies and the volumes of other services.
    ///
    /// - Parameter replicas: the names of the apps of each service.
    private static func connect(_ services: [ComposeService.Result], replicas: [[String]]) -> [AppSpecification] {
        var apps = services.map(\.app)
        for index in apps.indices {
            for link in services.flatMap(\.links)
            where link.app == apps[index].name && link.alias != apps[index].service {
                if !apps[index].aliases.contains(link.alias) { apps[index].aliases.append(link.alias) }
            }
            // A service that is left out, for example because of its profiles, has no apps.
            apps[index].dependencies = apps[index].dependencies.flatMap { dependency in
                dependency.on(replicas.first { $0.contains(dependency.app) } ?? [])
            }
        }
        for (index, service) in services.enumerated() {
            for source in service.volumeSources {
                for var volume in services.first(where: { $0.app.name == source.app })?.app.volumes ?? []
                where !apps[index].volumes.contains(where: { $0.target == volume.target }) {
                    volume.readOnly = volume.readOnly || source.isReadOnly
                    apps[index].volumes.append(volume)
                }
            }
        }
        return apps
    }
}
