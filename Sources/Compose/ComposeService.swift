import Contracts
import Runtime
import Transport
import YAML

/// Reads one service of a Compose file into an app.
struct ComposeService {
    var app: AppSpecification
    var section: ComposeSection
    let context: ComposeContext
    /// The line of each limit: Compose has two keys for it.
    var limitLines: [String: Int] = [:]
    var replicas = 1
    /// `deploy.restart_policy`, which counts before `restart`.
    var restartPolicy: YAMLNode?
    /// The `mode` of each published port.
    var portModes: Set<PortPublishing> = []
    var networks = AppNetworks(joined: [])
    /// The line of each `ipv4_address` that is left out, by that address.
    var fixedAddresses: [String: Int] = [:]
    /// The service's own `mac_address`.
    var hardwareAddress: YAMLNode.Entry?
    /// The names of its volumes that have none in the file.
    var unnamedVolumes: Set<String> = []
    /// The sources of its bind mounts that lie beside the Compose file.
    var projectPaths: Set<String> = []
    /// By the path in the container: the file that a secret or config is from.
    var contentPaths: [String: String] = [:]
    /// Names that this app uses for others.
    var links: [Link] = []
    /// Whether one of its macvlan networks has a `gateway`, and whether one wants no IPv6.
    var hasLocalRouter = false
    var refusesIPv6 = false
    private var hasBuild = false
    private(set) var hasMovePolicy = false
    private var hasIsolationPolicy = false
    /// Values of `env_file`, which those of `environment` replace.
    private var fileEnvironment: [String: String] = [:]

    var linkedApps: [String] = []
    /// Services whose volumes it uses, too.
    var volumeSources: [VolumeSource] = []
    struct VolumeSource { var app: String, isReadOnly: Bool }
    /// The name of the container whose network it uses.
    var networkContainer: String?

    struct Link { var app: String, alias: String }

    struct Result {
        /// As far as it could be read.
        var app: AppSpecification
        var links: [Link]
        var networkContainer: String?
        var volumeSources: [VolumeSource]
        var replicas: Int
        var unnamedVolumes: Set<String>
        var projectPaths: Set<String>
        var contentPaths: [String: String]
        var fixedAddresses: [String: Int]
        var hasIsolationPolicy: Bool
        var line: Int
    }

    /// Errors and warnings are added to `errors`.
    static func read(_ entry: YAMLNode.Entry, _ context: ComposeContext, errors: inout ComposeErrors) -> Result {
        var app = AppSpecification(name: "", image: "")
        app.labels[AppSpecification.projectLabel] = context.project
        app.setName(service: entry.key.lowercased())
        var service = ComposeService(
            app: app, section: ComposeSection(service: entry.key, errors: errors), context: context)
        service.read(entry)
        errors = service.section.errors
        return Result(
            app: service.app, links: service.links, networkContainer: service.networkContainer,
            volumeSources: service.volumeSources, replicas: service.replicas, unnamedVolumes: service.unnamedVolumes,
            projectPaths: service.projectPaths, contentPaths: service.contentPaths,
            fixedAddresses: service.fixedAddresses,
            hasIsolationPolicy: service.hasIsolationPolicy, line: entry.line)
    }

    private init(app: AppSpecification, section: ComposeSection, context: ComposeContext) {
        self.app = app
        self.section = section
        self.context = context
    }

    private mutating func read(_ entry: YAMLNode.Entry) {
        section.check(entry.line) { () throws(InputError) in try AppFields.checkName(app) }
        let settings = section.settings(entry.value, "a service")
        hardwareAddress = settings.first { $0.key == "mac_address" }
        for setting in settings {
            if let read = Self.keys[setting.key] {
                read(&self, setting)
            } else {
                section.addUnsupportedKey(setting, supported: Self.keys.keys)
            }
        }
        replicas = context.scales[entry.key.lowercased()] ?? replicas
        for name in linkedApps where !app.dependencies.contains(where: { $0.app == name }) {
            app.dependencies.append(AppDependency(app: name, restarts: true))
        }
        // Docker Compose writes `restart: true` for it, but the site restarts the users of a network anyway.
        for index in app.dependencies.indices where app.dependencies[index].app == app.networkOwner {
            app.dependencies[index].restarts = nil
        }
        if let restartPolicy { readRestartPolicy(restartPolicy) }
        if let project = context.project { app.labels[AppSpecification.projectLabel] = project }
        app.environment.merge(fileEnvironment) { own, _ in own }
        let lines = Dictionary(settings.map { ($0.key, $0.line) }, uniquingKeysWith: { first, _ in first })
        if app.image.isEmpty, hasBuild, context.isResolved {
            // `poise up` has had Docker Compose build it.
            app.image = ComposeProject.image(builtFor: entry.key, of: context.project)
        } else if lines["image"] == nil {
            addMissingImage(entry.line)
        }
        completeNetwork(lines, entry.line)
        completeAccess(entry.line)
        if app.options.global != nil { completeGlobal(entry.line) }
        if app.schedule != nil, app.restart == .always || app.restart == .unlessStopped {
            section.addError(
                entry.line,
                "a job with `poise.schedule` must end, and `restart: \(app.restart.rawValue)` would start it again",
                "leave `restart` out, or use `on-failure`")
        }
        chooseMovePolicy(entry.line)
        var packed = app
        section.check(entry.line) { () throws(InputError) in _ = try packed.archiveLargeFiles() }
    }

    private mutating func addMissingImage(_ line: Int) {
        let shown = app.service.prefix(40)
        section.addError(
            line, "there is no image",
            hasBuild
                ? "build it (`docker build -t \(shown) FOLDER`), give it to the cluster (`poise load \(shown)`), and add `image: \(shown)`"
                : "name one with `image:`")
    }

    /// An app that uses its node's network, devices or sockets can't go on elsewhere with its memory.
    private mutating func chooseMovePolicy(_ line: Int) {
        if !hasMovePolicy {
            let usesSocket =
                app.dockerViewPath != nil || app.volumes.contains { $0.kind == .bind && $0.source.hasSuffix(".sock") }
            if !app.devices.isEmpty || app.options.isPowerful || usesSocket { app.move = .cold }
            if app.network == .host { app.move = .never }
        }
        // A device that is cut off must not go on writing to a NAS that another one writes to by then.
        if !hasIsolationPolicy, app.volumes.contains(where: { $0.kind == .remote && !$0.readOnly }) {
            app.isolated = .freeze
        }
        section.check(line) { () throws(InputError) in try AppFields.checkNetwork(app) }
    }

    mutating func leaveOutBuild(_ entry: YAMLNode.Entry) {
        hasBuild = true
        guard !context.isResolved else { return }
        section.addWarning(
            entry.line, "`build` is left out", "the image is taken from the cluster or its registry, and not built")
    }

    /// Docker Compose has added these labels to the others.
    mutating func leaveOutLabelFile(_ entry: YAMLNode.Entry) {
        if !context.isResolved { section.leaveOut(entry) }
    }

    mutating func labels(_ entry: YAMLNode.Entry) {
        for pair in section.pairs(entry.value, entry.key) {
            if pair.key == "poise.move" { hasMovePolicy = true }
            if pair.key == "poise.isolated" { hasIsolationPolicy = true }
            if pair.key == AppSpecification.thingLabel {
                readThing(pair.value ?? "", pair.line)
                continue
            }
            section.check(pair.line) { () throws(InputError) in
                try AppLabels.set(pair.key, pair.value ?? "", of: &app)
            }
        }
    }

    /// The file comes along in the label, without spaces and line breaks.
    private mutating func readThing(_ path: String, _ line: Int) {
        section.check(line) { () throws(InputError) in
            var text = path
            // `poise config` prints the description itself.
            if !path.hasPrefix("{") {
                guard let folder = context.folder else { throw ComposeContext.missingFolder(path) }
                guard let found = try folder.text(of: path) else {
                    throw InputError("the file `\(path.prefix(80))` doesn't exist", "create it")
                }
                text = found
            }
            guard let thing = try? JSON.decode(Document.self, from: Array(text.utf8)), case .map = thing,
                let bytes = try? JSON.encode(thing)
            else {
                throw InputError(
                    "`\(path.prefix(80))` holds no JSON object", "write a W3C Thing Description, or a part of one")
            }
            let limit = AppSpecification.textLimit
            guard bytes.count <= limit else {
                throw InputError(
                    "`\(path.prefix(80))` is too long", "at most \(limit) bytes are possible, without spaces")
            }
            app.labels[AppSpecification.thingLabel] = String(decoding: bytes, as: UTF8.self)
        }
    }

    /// A list, or one string that is split as Compose does it.
    mutating func arguments(_ node: YAMLNode, _ what: String) -> [String]? {
        if node.isNull { return nil }
        guard node.text != nil else { return section.texts(node, what) }
        guard let arguments = section.value(node, what, CommandLineSplitter.split) else { return nil }
        if arguments.count > AppSpecification.listLimit {
            section.addError(
                node.line, "\(what) has \(arguments.count) arguments",
                "at most \(AppSpecification.listLimit) are allowed")
        }
        return arguments
    }

    /// A variable without a value gets that of the command's environment, if there is one.
    mutating func environment(_ node: YAMLNode) {
        for pair in section.pairs(node, "environment") {
            app.environment[pair.key] = pair.value ?? context.variables[pair.key]
        }
    }

    mutating func environmentFiles(_ node: YAMLNode) {
        for entry in node.text == nil ? section.list(node, "env_file") : [node] {
            var (path, isRequired) = ("", true)
            if case .map = entry.content {
                for option in section.settings(entry, "an entry of env_file") {
                    switch option.key {
                    case "path": path = section.text(option.value, "path") ?? ""
                    case "required": isRequired = section.boolean(option.value, "required") ?? true
                    default: section.leaveOut(option, in: "env_file.")
                    }
                }
            } else {
                path = section.text(entry, "an entry of env_file") ?? ""
            }
            section.check(entry.line) { () throws(InputError) in
                guard let folder = context.folder else { throw ComposeContext.missingFolder(path) }
                guard let text = try folder.text(of: path) else {
                    if isRequired { throw InputError("the file `\(path)` doesn't exist", "create it") }
                    return
                }
                for (name, value) in try ComposeVariables.read(text, known: context.variables.values) {
                    fileEnvironment[name] = value ?? context.variables[name]
                }
            }
        }
    }

    mutating func dependencies(_ node: YAMLNode) {
        if case .list = node.content {
            app.dependencies = section.texts(node, "depends_on").map { AppDependency(app: context.app($0)) }
            return
        }
        for entry in section.map(node, "depends_on") {
            var dependency = AppDependency(app: context.app(entry.key))
            for option in section.settings(entry.value, "`\(entry.key)` of depends_on") {
                guard option.key == "condition" else {
                    switch option.key {
                    case "restart": dependency.restarts = section.boolean(option.value, "restart") == true ? true : nil
                    case "required":
                        dependency.isOptional = section.boolean(option.value, "required") == false ? true : nil
                    default: section.leaveOut(option, in: "depends_on.")
                    }
                    continue
                }
                let name = section.text(option.value, "condition") ?? ""
                guard let condition = AppDependency.Condition(rawValue: name), condition != .sameNode else {
                    section.addError(
                        option.line, "the condition `\(name.prefix(80))` is unknown",
                        "allowed are service_started, service_healthy and service_completed_successfully")
                    continue
                }
                dependency.condition = condition
            }
            app.dependencies.append(dependency)
        }
    }

    mutating func healthCheck(_ node: YAMLNode) {
        var check = AppHealthCheck(test: [])
        var isDisabled = false
        for entry in section.settings(node, "healthcheck") {
            switch entry.key {
            case "test" where entry.value.text != nil:
                check.test = ["CMD-SHELL", section.text(entry.value, "test") ?? ""]
            case "test": check.test = section.texts(entry.value, "test")
            case "disable": isDisabled = section.boolean(entry.value, "disable") ?? false
            case "interval": check.interval = duration(entry) ?? 0
            case "timeout": check.timeout = duration(entry) ?? 0
            case "start_period": check.startPeriod = duration(entry) ?? 0
            case "start_interval": check.startInterval = duration(entry) ?? 0
            case "retries": check.retries = section.value(entry.value, "retries", ComposeQuantities.count) ?? 0
            default:
                section.addUnsupportedKey(
                    entry,
                    supported: ["disable", "interval", "retries", "start_interval", "start_period", "test", "timeout"])
            }
        }
        if isDisabled { check = AppHealthCheck(test: ["NONE"]) }
        if let first = check.test.first, !["CMD", "CMD-SHELL", "NONE"].contains(first) {
            return section.addError(
                node.line, "the test begins with `\(first.prefix(40))`", "begin it with CMD or CMD-SHELL")
        }
        if check != AppHealthCheck(test: []) { app.healthCheck = check }
    }

    private mutating func duration(_ entry: YAMLNode.Entry) -> Int64? {
        section.value(entry.value, entry.key, ComposeQuantities.milliseconds)
    }

    mutating func platform(_ node: YAMLNode) {
        guard let name = section.text(node, "platform") else { return }
        let architectures = ["linux/amd64": "x86_64", "linux/arm64": "aarch64", "linux/arm64/v8": "aarch64"]
        guard let architecture = architectures[name] else {
            return section.addError(
                node.line, "the platform `\(name.prefix(40))` is unknown", "allowed are linux/amd64 and linux/arm64")
        }
        let constraint = PlacementConstraint(.architecture, architecture)
        if !app.constraints.contains(constraint) { app.constraints.append(constraint) }
    }
}
