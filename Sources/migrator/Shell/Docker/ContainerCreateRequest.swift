import Contracts
import Identity
import MigratorCore

/// The body of `POST /containers/create`.
struct ContainerCreateRequest: Encodable {
    struct Empty: Encodable {}

    struct Mount: Encodable, Sendable {
        struct DriverSettings: Encodable, Sendable {
            var Name = "local"
            var Options: [String: String]
        }
        struct VolumeOptions: Encodable, Sendable {
            var Labels: [String: String]
            var DriverConfig: DriverSettings?
        }
        var `Type`: String
        var Source: String?
        var Target: String
        var ReadOnly: Bool
        var VolumeOptions: VolumeOptions?
    }

    /// Docker must not restart an app by itself, because after a checkpoint it would run twice.
    struct RestartPolicy: Encodable { var Name = "no" }

    struct Device: Encodable {
        var PathOnHost: String
        var PathInContainer: String
        var CgroupPermissions: String
    }

    struct LogSettings: Encodable {
        var `Type`: String
        var Config: [String: String]

        /// - Parameter usual: Docker's own driver. `json-file` has no limit by default, and would fill an SD card.
        init?(_ logging: AppLogging?, usual: String?) {
            let own = logging?.driver ?? ""
            guard let driver = own.isEmpty ? usual : own, logging != nil || driver == "json-file" else { return nil }
            (`Type`, Config) = (driver, logging?.options ?? [:])
            guard driver == "json-file", Config["max-size"] == nil else { return }
            Config.merge(["max-size": "10m", "max-file": "3"]) { own, _ in own }
        }
    }

    struct Limit: Encodable {
        var Name: String
        var Soft: Int64
        var Hard: Int64
    }

    /// Times are in nanoseconds. 0 stands for Docker's defaults.
    struct HealthCheck: Encodable {
        var Test: [String]
        var Interval: Int64
        var Timeout: Int64
        var StartPeriod: Int64
        var StartInterval: Int64
        var Retries: Int64
    }

    struct HostSettings: Encodable {
        var RestartPolicy = ContainerCreateRequest.RestartPolicy()
        var Runtime: String?
        var NetworkMode: String
        var Annotations: [String: String]
        var ExtraHosts: [String]
        var NanoCpus: Int64?
        var Memory: Int64?
        var MemoryReservation: Int
        var CpuShares: Int
        var OomScoreAdj: Int
        var Mounts: [Mount]
        /// Those with options, by path.
        var Tmpfs: [String: String]
        var Devices: [Device]
        /// Nil for Docker's own settings.
        var LogConfig: LogSettings?
        var Privileged: Bool
        var CapAdd: [String]
        var CapDrop: [String]
        var SecurityOpt: [String]
        var Sysctls: [String: String]
        var Ulimits: [Limit]
        var GroupAdd: [String]
        var Dns: [String]
        var ShmSize: Int64?
        var ReadonlyRootfs: Bool
        var Init: Bool
        /// Rows and columns of the terminal.
        var ConsoleSize: [UInt16]?
    }

    var Image: String
    var Hostname: String
    var Entrypoint: [String]?
    var Cmd: [String]?
    var Env: [String]
    var Labels: [String: String]
    var User: String?
    var WorkingDir: String?
    var ExposedPorts: [String: Empty]
    var Healthcheck: HealthCheck?
    var StopSignal: String?
    var StopTimeout: Int64?
    var Tty: Bool
    var OpenStdin: Bool
    /// Whether the input ends with that of the first client.
    var StdinOnce: Bool?
    var HostConfig: HostSettings
}

extension ContainerCreateRequest {
    /// The container of an app.
    ///
    /// - Parameters:
    ///   - network: the site's.
    ///   - hosts: the names that the app finds in its file /etc/hosts, as `name:address`.
    ///   - image: the image's name or ID, if it differs from the specification's.
    ///   - loggingDriver: Docker's own.
    init(
        _ placed: PlacedApp, incarnation: UInt64, site: String, network: IPv4Network, hosts: [String] = [],
        image: String? = nil, loggingDriver: String? = nil
    ) {
        let specification = placed.specification
        Image = image ?? specification.image
        // With the network of another app come its host name, names and ports.
        let owner = specification.networkOwner
        // The kernel allows 64 bytes.
        Hostname = owner == nil ? specification.hostname ?? String(specification.service.prefix(63)) : ""
        Entrypoint = specification.entrypoint
        Cmd = specification.command
        Env = specification.environment.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
        User = specification.user
        WorkingDir = specification.workingDirectory
        Labels = specification.labels
        // Watchtower would replace the container by one with another image than the site has chosen.
        Labels["com.centurylinklabs.watchtower.enable"] = "false"
        Labels[ContainerNames.appLabel] = specification.name
        Labels[ContainerNames.incarnationLabel] = "\(incarnation)"
        Labels[ContainerNames.siteLabel] = site
        Labels[ContainerNames.isolatedLabel] = specification.isolated.rawValue
        Labels[ContainerNames.foldersLabel] = specification.foldersFingerprint
        let changeable = specification.files.filter { $0.isChangeable && !$0.isFolder }
        if !changeable.isEmpty {
            Labels[ContainerNames.filesLabel] = changeable.map { "\($0.fingerprint) \($0.path)" }.joined(
                separator: "\n")
        }
        let options = specification.options
        Healthcheck = specification.healthCheck.map(HealthCheck.init)
        StopSignal = options.stopSignal.isEmpty ? nil : options.stopSignal
        StopTimeout = options.stopTime > 0 ? options.stopTime : nil
        Tty = options.terminal
        OpenStdin = options.openInput
        let volumeLabels = Labels.filter { ContainerNames.ofVolumes.contains($0.key) }
        let usesHost = specification.network == .host && owner == nil
        // The runtime mounts these: many systems lack one of them, and some versions of Docker fail at the other.
        let timeZones = usesHost ? [] : specification.volumes.filter(\.isTimeZone)
        let host = HostSettings(
            Runtime: usesHost ? nil : ContainerRuntime.name,
            // The runtime makes the app's network. Docker's would give the app another address on each device.
            NetworkMode: owner.map { "container:\(ContainerNames.placed($0))" } ?? (usesHost ? "host" : "none"),
            Annotations: usesHost ? [:] : Self.annotations(of: placed, in: network),
            ExtraHosts: owner != nil
                ? [] : hosts + options.extraHosts(gateway: usesHost ? "127.0.0.1" : "\(network.gateway)"),
            NanoCpus: specification.cpuMillicores.map { Int64($0) * 1_000_000 },
            Memory: specification.memoryBytes.map(Int64.init),
            // Docker refuses a reservation above the limit.
            MemoryReservation: min(options.requests.memoryBytes, specification.memoryBytes ?? .max),
            CpuShares: options.requests.cpuShares, OomScoreAdj: specification.kernelOOMScore,
            Mounts: specification.volumes.filter { !$0.isMemoryWithOptions && !timeZones.contains($0) }.map { volume in
                if volume.kind == .remote { return Mount(remote: volume) }
                return Mount(
                    Type: volume.kind.rawValue, Source: volume.kind == .tmpfs ? nil : volume.source,
                    Target: volume.target, ReadOnly: volume.readOnly,
                    VolumeOptions: volume.kind == .volume ? Mount.VolumeOptions(Labels: volumeLabels) : nil)
            },
            Tmpfs: Dictionary(
                specification.volumes.filter(\.isMemoryWithOptions).map { ($0.target, $0.options ?? "") },
                uniquingKeysWith: { $1 }),
            Devices: specification.devices.map {
                Device(PathOnHost: $0.source, PathInContainer: $0.target, CgroupPermissions: $0.permissions)
            },
            LogConfig: LogSettings(options.logging, usual: loggingDriver),
            Privileged: options.privileged, CapAdd: options.addedCapabilities, CapDrop: options.droppedCapabilities,
            SecurityOpt: options.security, Sysctls: options.kernelSettings,
            Ulimits: options.limits.sorted { $0.key < $1.key }.compactMap(Limit.init), GroupAdd: options.groups,
            // In the device's own network the device's name servers can be reached. Otherwise see NameServer.
            Dns: owner != nil ? [] : options.nameServers.isEmpty && !usesHost ? ["127.0.0.11"] : options.nameServers,
            ShmSize: options.sharedMemory > 0 ? options.sharedMemory : nil,
            ReadonlyRootfs: options.readOnly, Init: options.reapsProcesses)
        HostConfig = host
        if let path = specification.dockerViewPath, usesHost || specification.hasMount(around: path) {
            HostConfig.Annotations["org.poise.view"] = nil
            HostConfig.Mounts.append(Mount(Type: "bind", Source: DockerView.socket, Target: path, ReadOnly: true))
        }
        ExposedPorts = Dictionary(
            specification.ports.map { ("\($0.target)/\($0.transport)", Empty()) },
            uniquingKeysWith: { first, _ in first })
    }

    /// What `poise-runtime` must know of the app.
    private static func annotations(of placed: PlacedApp, in network: IPv4Network) -> [String: String] {
        let app = placed.specification
        var all =
            app.networkOwner == nil
            ? ["org.poise.address": "\(placed.address)", "org.poise.gateway": "\(network.gateway)"]
            : ["org.poise.follower": "1"]
        all["org.poise.capabilities"] = "\(Capabilities(of: app.options).rawValue & UInt64(Int64.max))"
        for volume in app.volumes where volume.isTimeZone { all["org.poise.\(volume.source.dropFirst(5))"] = "1" }
        all["org.poise.view"] = app.dockerViewPath
        all["org.poise.lan"] =
            app.localAddress == nil ? nil : app.localAddresses.map(\.description).joined(separator: " ")
        all["org.poise.apps"] = app.networkOwner == nil ? "\(network)" : nil
        all["org.poise.source-ports"] = placed.sourcePorts.map { "\($0.range.lowerBound)-\($0.range.upperBound)" }
        return all
    }
}

extension ContainerCreateRequest.Mount {
    /// A folder of another computer. Docker keeps a volume's options, so one with other options has another name.
    init(remote volume: VolumeMount) {
        let lines = (volume.options ?? "").split(separator: "\n").map {
            $0.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        }
        let options = Dictionary(
            lines.compactMap { $0.count == 2 ? ($0[0], $0[1]) : nil }, uniquingKeysWith: { first, _ in first })
        let fingerprint = Hex.encode(
            Digest(of: Array((volume.options ?? "").utf8), domain: "poise/remote/1").bytes.prefix(6))
        self.init(
            Type: "volume", Source: "\(ContainerNames.remotePrefix)\(volume.source)-\(fingerprint)",
            Target: volume.target,
            ReadOnly: volume.readOnly,
            VolumeOptions: .init(Labels: [:], DriverConfig: .init(Options: options)))
    }
}

extension AppSpecification {
    /// Whether a link that the runtime makes at this path would be hidden. `/var/run` is mostly a link to `/run`.
    fileprivate func hasMount(around path: String) -> Bool {
        let paths = [path, path.replacing("/var/run/", with: "/run/"), "/var" + path]
        return volumes.contains { mount in paths.contains { DataName.isBelow($0, mount.target) } }
    }
}

extension VolumeMount {
    fileprivate var isMemoryWithOptions: Bool { kind == .tmpfs && options != nil }

    /// Whether the app reads the device's time zone.
    fileprivate var isTimeZone: Bool {
        kind == .bind && readOnly && ["/etc/timezone", "/etc/localtime"].contains(source) && target == source
    }
}

extension ContainerCreateRequest.Limit {
    /// From `SOFT:HARD`.
    init?(_ name: String, _ text: String) {
        let numbers = text.split(separator: ":").compactMap { Int64($0) }
        guard numbers.count == 2 else { return nil }
        self.init(Name: name, Soft: numbers[0], Hard: numbers[1])
    }
}

extension ContainerCreateRequest.HealthCheck {
    init(_ check: AppHealthCheck) {
        let nanoseconds: Int64 = 1_000_000
        self.init(
            Test: check.test, Interval: check.interval * nanoseconds, Timeout: check.timeout * nanoseconds,
            StartPeriod: check.startPeriod * nanoseconds, StartInterval: check.startInterval * nanoseconds,
            Retries: check.retries)
    }
}

extension ContainerOptions {
    /// As `name:address`.
    fileprivate func extraHosts(gateway: String) -> [String] {
        hosts.sorted { $0.key < $1.key }.map { "\($0.key):\($0.value == "host-gateway" ? gateway : $0.value)" }
    }
}

/// The request for a privileged container that sees all processes of the device. Docker removes it when it ends.
struct HostContainer: Encodable, Sendable {
    struct Host: Encodable, Sendable {
        var Privileged = true
        var AutoRemove = true
        var PidMode = "host"
        var UsernsMode = "host"
        var NetworkMode = "none"
    }

    var Image: String
    var Entrypoint: [String]
    var Labels: [String: String]
    var HostConfig = Host()

    /// - Parameter kind: the value of ``ContainerNames/serviceLabel``.
    init(_ kind: String, image: String, command: [String]) {
        Image = image
        Entrypoint = command
        Labels = [ContainerNames.serviceLabel: kind]
    }
}
