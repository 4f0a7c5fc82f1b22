import Contracts

/// What Poise has understood of a Compose file, in the long form that `docker compose config` writes. So anyone can compare the two.
package struct ComposeDocument: Encodable {
    struct Service: Encodable {
        var cap_add: [String]?
        var cap_drop: [String]?
        var command: [String]?
        var configs: [File]?
        var container_name: String?
        var cpu_shares: Int?
        var cpus: Double?
        var depends_on: [String: Dependency]?
        var deploy: Deploy?
        var devices: [Device]?
        var dns: [String]?
        var entrypoint: [String]?
        var environment: [String: String]?
        var external_links: [String]?
        var extra_hosts: [String]?
        var group_add: [String]?
        var healthcheck: HealthCheck?
        var hostname: String?
        var image: String
        var `init`: Bool?
        var labels: [String: String]?
        var logging: Logging?
        var mem_limit: String?
        var mem_reservation: String?
        var network_mode: String?
        var networks: [String: Membership]?
        var oom_score_adj: Int?
        var ports: [Port]?
        var privileged: Bool?
        var read_only: Bool?
        var restart: String?
        var security_opt: [String]?
        var shm_size: String?
        var stdin_open: Bool?
        var stop_grace_period: String?
        var stop_signal: String?
        var sysctls: [String: String]?
        var tty: Bool?
        var ulimits: [String: Limit]?
        var user: String?
        var volumes: [Mount]?
        var working_dir: String?
    }

    struct File: Encodable {
        var source: String
        var target: String
        var uid: String
        var gid: String
        var mode: String
    }

    struct Dependency: Encodable {
        var condition: String
        var required: Bool
        var restart: Bool?
    }

    struct Deploy: Encodable {
        struct Placement: Encodable { var constraints: [String]?, max_replicas_per_node: Int? }
        struct Update: Encodable { var parallelism: Int, delay: String? }
        struct Restart: Encodable { var condition: String, max_attempts: Int64?, delay: String?, window: String? }
        var mode: String?
        var placement: Placement?
        var resources: [String: [String: Double]]?
        var restart_policy: Restart?
        var update_config: Update?
    }

    struct Logging: Encodable { var driver: String?, options: [String: String]? }

    struct Device: Encodable { var source: String, target: String, permissions: String }

    struct HealthCheck: Encodable {
        var disable: Bool?
        var test: [String]?
        var interval: String?
        var timeout: String?
        var start_period: String?
        var start_interval: String?
        var retries: Int64?
    }

    struct Port: Encodable { var mode: String, host_ip: String?, target: UInt16, published: String, `protocol`: String }

    struct Limit: Encodable { var soft: Int64, hard: Int64 }

    struct Mount: Encodable { var type: String, source: String?, target: String, read_only: Bool?, tmpfs: String? }

    struct Volume: Encodable { var name: String, driver_opts: [String: String]?, external: Bool? }

    struct Membership: Encodable { var aliases: [String]? }

    struct Network: Encodable { var name: String, `internal`: Bool? }

    struct Content: Encodable { var content: String }

    var name: String?
    var services: [String: Service] = [:]
    var volumes: [String: Volume] = [:]
    var configs: [String: Content] = [:]
    var networks: [String: Network]?

    package init(_ file: ComposeFile.Content) {
        name = file.project
        let names = Dictionary(file.apps.map { ($0.name, $0.service) }, uniquingKeysWith: { first, _ in first })
        for app in file.apps {
            var files: [File] = []
            for file in app.files where !file.isFolder {
                let source = "\(app.service)\(file.path)"
                configs[source] = Content(content: Self.escaped(String(decoding: file.content.bytes, as: UTF8.self)))
                files.append(
                    File(
                        source: source, target: file.path, uid: "\(file.owner)", gid: "\(file.group)",
                        mode: "0" + String(file.mode, radix: 8)))
            }
            for volume in app.volumes where volume.kind == .volume || volume.kind == .remote {
                let isExternal = app.externalVolumes.contains { $0.name == volume.source }
                volumes[volume.source] = Volume(
                    name: volume.source, driver_opts: volume.driverOptions, external: isExternal ? true : nil)
            }
            services[app.service] = Service(app, files, services: names)
        }
        let joined = file.apps.flatMap { $0.options.networks?.joined ?? [] }
        let declared = joined.map { ($0.name, Network(name: $0.name, internal: $0.isInternal.ifSet)) }
        networks = Dictionary(declared) { first, _ in first }.ifAny
    }

    /// Compose takes a single dollar sign for the beginning of a variable.
    static func escaped(_ text: String) -> String {
        text.split(separator: "$", omittingEmptySubsequences: false).joined(separator: "$$")
    }
}

extension VolumeMount {
    fileprivate var driverOptions: [String: String]? {
        guard kind == .remote, let options else { return nil }
        let lines = options.split(separator: "\n").map { $0.split(separator: "=", maxSplits: 1).map(String.init) }
        return Dictionary(lines.map { ($0[0], $0.count > 1 ? $0[1] : "") }, uniquingKeysWith: { first, _ in first })
    }
}

extension Collection {
    /// Nil instead of an empty list.
    fileprivate var ifAny: Self? { isEmpty ? nil : self }
}

extension Int {
    fileprivate var ifSet: Int? { self == 0 ? nil : self }
}

extension Bool {
    fileprivate var ifSet: Bool? { self ? true : nil }
}

extension ComposeDocument.Service {
    /// - Parameter services: the name of each app in its project.
    fileprivate init(_ app: AppSpecification, _ files: [ComposeDocument.File], services: [String: String]) {
        let (options, escaped) = (app.options, ComposeDocument.escaped)
        image = app.image
        command = app.command?.map(escaped)
        entrypoint = app.entrypoint?.map(escaped)
        environment = app.environment.mapValues(escaped).ifAny
        labels = Self.labels(of: app).mapValues(escaped).ifAny
        configs = files.ifAny
        container_name = app.labels[AppSpecification.containerNameLabel]
        cpus = app.cpuMillicores.map { Double($0) / 1_000 }
        mem_limit = app.memoryBytes.map(String.init)
        mem_reservation = options.requests.memoryBytes.ifSet.map(String.init)
        cpu_shares = options.requests.cpuShares.ifSet
        oom_score_adj = options.requests.oomScore.ifSet
        depends_on =
            Dictionary(
                app.dependencies.filter { $0.condition != .sameNode }.map {
                    (
                        services[$0.app] ?? $0.app,
                        .init(condition: $0.condition.rawValue, required: $0.isOptional != true, restart: $0.restarts)
                    )
                }, uniquingKeysWith: { first, _ in first }
            ).ifAny
        deploy = ComposeDocument.Deploy(app)
        logging = options.logging.map { .init(driver: $0.driver.ifAny, options: $0.options.mapValues(escaped).ifAny) }
        devices = app.devices.map { .init(source: $0.source, target: $0.target, permissions: $0.permissions) }.ifAny
        healthcheck = app.healthCheck.map(ComposeDocument.HealthCheck.init)
        (hostname, user, working_dir) = (app.hostname, app.user, app.workingDirectory)
        restart = app.restart == .never && !app.runsOnce ? nil : app.restart.rawValue
        network_mode =
            app.network == .host
            ? "host" : app.networkOwner.map { "service:\(services[$0] ?? $0)" }
        let joined = app.options.networks?.joined.map {
            ($0.name, ComposeDocument.Membership(aliases: $0.aliases.ifAny))
        }
        networks = network_mode == nil ? joined.map { Dictionary($0) { first, _ in first } } : nil
        external_links = app.options.networks?.links.ifAny
        let mode = app.publishing == .host ? "host" : "ingress"
        ports =
            app.ports.flatMap(\.singles).map {
                .init(
                    mode: mode, host_ip: $0.address?.description, target: $0.target, published: "\($0.published)",
                    protocol: $0.transport)
            }.ifAny
        volumes =
            app.volumes.map {
                .init(
                    type: $0.kind == .remote ? "volume" : $0.kind.rawValue, source: $0.source.isEmpty ? nil : $0.source,
                    target: $0.target, read_only: $0.readOnly.ifSet, tmpfs: $0.kind == .tmpfs ? $0.options : nil)
            }.ifAny
        (cap_add, cap_drop) = (options.addedCapabilities.ifAny, options.droppedCapabilities.ifAny)
        (security_opt, group_add, dns) = (options.security.ifAny, options.groups.ifAny, options.nameServers.ifAny)
        sysctls = options.kernelSettings.ifAny
        extra_hosts = options.hosts.map { "\($0.key)=\($0.value)" }.sorted().ifAny
        ulimits = options.limits.compactMapValues(ComposeDocument.Limit.init).ifAny
        (privileged, read_only) = (options.privileged.ifSet, options.readOnly.ifSet)
        (tty, stdin_open, `init`) = (options.terminal.ifSet, options.openInput.ifSet, options.reapsProcesses.ifSet)
        shm_size = options.sharedMemory > 0 ? "\(options.sharedMemory)" : nil
        stop_signal = options.stopSignal.ifAny
        stop_grace_period = options.stopTime > 0 ? ComposeDocument.HealthCheck.time(options.stopTime * 1_000) : nil
    }

    /// Those of the file, and Poise's own settings as far as they aren't the usual ones.
    private static func labels(of app: AppSpecification) -> [String: String] {
        let derived = [
            AppSpecification.projectLabel, AppSpecification.fullNameLabel, AppSpecification.externalVolumesLabel,
            AppSpecification.anonymousVolumesLabel, AppSpecification.containerNameLabel,
        ]
        var labels = app.labels.filter { !derived.contains($0.key) }
        if app.move != .live || app.options.insistsOnLiveMoves == true { labels["poise.move"] = app.move.rawValue }
        if app.isolated != .run { labels["poise.isolated"] = app.isolated.rawValue }
        if app.recovery != .wait { labels["poise.restart"] = app.recovery.rawValue }
        if app.publishing != .site { labels["poise.ports"] = app.publishing.rawValue }
        return labels
    }
}

extension ComposeDocument.Deploy {
    fileprivate init?(_ app: AppSpecification) {
        func time(_ milliseconds: Int64) -> String? {
            milliseconds > 0 ? ComposeDocument.HealthCheck.time(milliseconds) : nil
        }
        let conditions: [RestartPolicy: String] = [.never: "none", .onFailure: "on-failure"]
        mode = app.options.global.map { _ in "global" }
        let rules = app.options.replicaRules
        if !app.constraints.isEmpty || rules.perNode > 0 {
            let constraints = app.constraints.map(\.text).ifAny
            placement = Placement(constraints: constraints, max_replicas_per_node: rules.perNode.ifSet)
        }
        if rules != ReplicaRules(perNode: rules.perNode) {
            update_config = Update(parallelism: rules.parallelism, delay: time(Int64(rules.delay)))
        }
        restart_policy = app.options.restartLimits.flatMap { limits in
            limits == RestartLimits()
                ? nil
                : Restart(
                    condition: conditions[app.restart] ?? "any",
                    max_attempts: limits.attempts > 0 ? limits.attempts : nil,
                    delay: time(limits.delay), window: time(limits.window))
        }
        resources = app.options.requests.cpuMillicores.ifSet.map { ["reservations": ["cpus": Double($0) / 1_000]] }
        if mode == nil, placement == nil, resources == nil, restart_policy == nil, update_config == nil { return nil }
    }
}

extension ComposeDocument.Limit {
    /// From `SOFT:HARD`.
    fileprivate init?(_ text: String) {
        let numbers = text.split(separator: ":").compactMap { Int64($0) }
        guard numbers.count == 2 else { return nil }
        self.init(soft: numbers[0], hard: numbers[1])
    }
}

extension ComposeDocument.HealthCheck {
    fileprivate init(_ check: AppHealthCheck) {
        if check.test == ["NONE"] {
            disable = true
            return
        }
        test = check.test.map(ComposeDocument.escaped).ifAny
        interval = check.interval > 0 ? Self.time(check.interval) : nil
        timeout = check.timeout > 0 ? Self.time(check.timeout) : nil
        start_period = check.startPeriod > 0 ? Self.time(check.startPeriod) : nil
        start_interval = check.startInterval > 0 ? Self.time(check.startInterval) : nil
        retries = check.retries > 0 ? check.retries : nil
    }

    /// As Go writes it: `1h0m30s`, `500ms`.
    fileprivate static func time(_ milliseconds: Int64) -> String {
        guard milliseconds >= 1_000 else { return "\(milliseconds)ms" }
        let (hours, minutes) = (milliseconds / 3_600_000, milliseconds / 60_000 % 60)
        let rest = milliseconds % 60_000
        let fraction =
            rest % 1_000 == 0
            ? "" : "." + "\(rest % 1_000 + 1_000)".dropFirst().reversed().drop { $0 == "0" }.reversed()
        return (hours > 0 ? "\(hours)h" : "") + (hours + minutes > 0 ? "\(minutes)m" : "")
            + "\(rest / 1_000)\(fraction)s"
    }
}
