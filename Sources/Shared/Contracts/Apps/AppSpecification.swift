/// A Compose service as submitted. Its name is unique in the site.
public struct AppSpecification: FieldCodable, Codable, Hashable {
    public static let nameLimit = AppScore.nameLimit
    public static let textLimit = 4_096
    public static let listLimit = 256
    /// Of a value in the environment, which is encrypted: that adds 40 bytes, and then a third.
    public static let valueLimit = 5_600
    /// Maximum number of bytes in the encoding.
    public static let byteLimit = 65_536

    public var name: String
    public var image: String
    /// Nil if any image of that name may run.
    public var imageDigests: ImageDigests?
    public var entrypoint: [String]?
    public var command: [String]?
    public var environment: [String: String]
    public var labels: [String: String]
    public var volumes: [VolumeMount]
    public var ports: [PortMapping]
    public var publishing: PortPublishing
    /// With ``NetworkMode/host`` the app never moves and publishes no ports.
    public var network: NetworkMode
    /// The app whose network this one uses instead of its own, as if both were one program. It runs on the same device.
    public var networkOwner: String?
    public var restart: RestartPolicy
    /// Processor limit in thousandths of a core; nil for none.
    public var cpuMillicores: Int?
    /// Memory limit in bytes; nil for none.
    public var memoryBytes: Int?
    public var hostname: String?
    public var user: String?
    public var workingDirectory: String?
    public var move: MovePolicy
    public var isolated: IsolationPolicy
    public var recovery: RecoveryPolicy
    /// The node that runs the app must satisfy all of them.
    public var constraints: [PlacementConstraint]
    public var devices: [DeviceMapping]
    /// nil if the app is not copied.
    public var protection: Protection?
    /// More names by which the apps of its project reach it.
    public var aliases: [String]
    public var files: [AppFile]
    /// nil for that of the image.
    public var healthCheck: AppHealthCheck?
    public var dependencies: [AppDependency]
    public var options: ContainerOptions
    /// The settings that only the cluster's secret opens, such as the command. Their own fields are empty meanwhile.
    public var sealed: [SealedSetting]?
    /// The files of its project, from which this version was made. Since format 6.
    public var source: ProjectSource?

    public init(
        name: String, image: String, entrypoint: [String]? = nil, command: [String]? = nil,
        environment: [String: String] = [:], labels: [String: String] = [:], volumes: [VolumeMount] = [],
        ports: [PortMapping] = [], publishing: PortPublishing = .site, network: NetworkMode = .site,
        restart: RestartPolicy = .never, cpuMillicores: Int? = nil,
        memoryBytes: Int? = nil, hostname: String? = nil, user: String? = nil, workingDirectory: String? = nil,
        move: MovePolicy = .live, isolated: IsolationPolicy = .run, recovery: RecoveryPolicy = .wait,
        constraints: [PlacementConstraint] = [], devices: [DeviceMapping] = [], protection: Protection? = nil,
        aliases: [String] = [], files: [AppFile] = [], healthCheck: AppHealthCheck? = nil,
        dependencies: [AppDependency] = [], options: ContainerOptions = ContainerOptions(),
        imageDigests: ImageDigests? = nil, networkOwner: String? = nil, sealed: [SealedSetting]? = nil,
        source: ProjectSource? = nil
    ) {
        self.name = name
        self.image = image
        self.entrypoint = entrypoint
        self.command = command
        self.environment = environment
        self.labels = labels
        self.volumes = volumes
        self.ports = ports
        self.publishing = publishing
        self.network = network
        self.restart = restart
        self.cpuMillicores = cpuMillicores
        self.memoryBytes = memoryBytes
        self.hostname = hostname
        self.user = user
        self.workingDirectory = workingDirectory
        self.move = move
        self.isolated = isolated
        self.recovery = recovery
        self.constraints = constraints
        self.devices = devices
        self.protection = protection
        self.aliases = aliases
        self.files = files
        self.healthCheck = healthCheck
        self.dependencies = dependencies
        self.options = options
        self.imageDigests = imageDigests
        self.networkOwner = networkOwner
        self.sealed = sealed
        self.source = source
    }

    /// Whether `name` is a valid app name: 1 to 63 of `a-z 0-9 - _ .`, beginning with a letter or digit.
    public static func isValid(name: String) -> Bool {
        let utf8 = Array(name.utf8)
        guard (1...nameLimit).contains(utf8.count) else { return false }
        func isLetterOrDigit(_ byte: UInt8) -> Bool { (0x61...0x7A).contains(byte) || (0x30...0x39).contains(byte) }
        return isLetterOrDigit(utf8[0]) && utf8.allSatisfy { isLetterOrDigit($0) || [0x2D, 0x5F, 0x2E].contains($0) }
    }

    /// Whether the app has named volumes.
    public var hasVolumes: Bool { volumes.contains { $0.kind == .volume } }
    /// Nil unless its file names one.
    public var updateOrder: UpdateOrder? { labels[UpdateOrder.label].flatMap(UpdateOrder.init) }
    /// Whether its file says `restart: no`. Then not even the loss of its device starts it again.
    public var runsOnce: Bool { restart == .never && options.restartLimits != nil }
    /// Whether the app is bound to the device with its volumes after its first start.
    public var isBoundToVolumes: Bool { recovery == .wait && hasVolumes }

    public static let fields = ByteFields(
        Self.init, .appName(\.name), .text(\.image, "an image", limit: 512), .texts(\.entrypoint, "an entrypoint"),
        .texts(\.command, "a command"), .pairs(\.environment, "an environment", limit: listLimit, each: valueLimit),
        .pairs(\.labels, "labels", limit: listLimit, each: textLimit), .list(\.volumes, "volumes", limit: listLimit),
        .list(\.ports, "ports", limit: listLimit), .name(\.publishing, "where ports are published"),
        .name(\.network, "a network mode"), .name(\.restart, "a restart policy"),
        .limit(\.cpuMillicores, "a CPU limit"), .limit(\.memoryBytes, "a memory limit"),
        .optional(\.hostname, "a hostname", limit: 253), .optional(\.user, "a user", limit: 255),
        .optional(\.workingDirectory, "a working directory", limit: textLimit), .name(\.move, "a move policy"),
        .name(\.isolated, "an isolation policy"), .name(\.recovery, "a recovery policy"),
        .list(\.constraints, "an app's constraints", limit: PlacementConstraint.limit),
        .list(\.devices, "an app's devices", limit: DeviceMapping.limit), .optional(\.protection),
        .texts(\.aliases, "an app's aliases"), .list(\.files, "an app's files", limit: listLimit),
        .optional(\.healthCheck), .list(\.dependencies, "an app's dependencies", limit: listLimit),
        .value(\.options), .optional(\.imageDigests),
        ByteField<Self, String?>.since(2, .optional(\.networkOwner, "an app", limit: nameLimit), default: nil),
        ByteField<Self, [SealedSetting]?>.since(6, sealedField, default: nil),
        ByteField<Self, ProjectSource?>.since(6, .optional(\.source), default: nil))

    private static var sealedField: ByteField<Self, [SealedSetting]?> {
        ByteField(
            \.sealed, write: { $1.list($0 ?? []) },
            read: { reader in
                let settings = try reader.list("sealed settings", of: SealedSetting.self, limit: listLimit)
                return settings.isEmpty ? nil : settings
            })
    }

    public func validate() throws {
        guard network == .site || (move == .never && ports.isEmpty) else {
            throw ByteCodingError.invalid(
                what: "the network of \(name)", value: "host, but it moves or publishes ports")
        }
        let size = encoded.count
        guard size <= Self.byteLimit else {
            throw ByteCodingError.tooLong(what: "the app \(name)", count: size, limit: Self.byteLimit)
        }
    }
}

extension AppSpecification {
    /// Every device lets apps read these: they only tell the time zone.
    private static let harmlessPaths: Set<String> = ["/etc/localtime", "/etc/timezone"]

    /// Paths on the device that the app uses and that the device's owner must allow (``Facts/paths``). An app that could take control of the
    /// device needs `/`, which stands for all files.
    public var hostPaths: [String] {
        let folders = volumes.filter { $0.kind == .bind && !($0.readOnly && Self.harmlessPaths.contains($0.source)) }
        return devices.map(\.source) + folders.map(\.source) + (options.isPowerful ? ["/"] : [])
    }
}

extension AppSpecification {
    /// What the app offers to clients of the Web of Things, as JSON. In a Compose file it is the name of a file.
    public static let thingLabel = "poise.thing"

    /// Whether the two differ at most in their networks, their source, what their mounted files have, and in when the
    /// app starts, restarts, moves, and is saved or updated. Then one container serves for both.
    public func hasSameContainer(as other: AppSpecification) -> Bool {
        var same = other.withPacks(of: self)
        (same.move, same.dependencies, same.restart) = (move, dependencies, restart)
        same.source = source
        same.options.restartLimits = options.restartLimits
        same.options.networks = options.networks
        same.options.replicaRules.parallelism = options.replicaRules.parallelism
        same.options.replicaRules.delay = options.replicaRules.delay
        same.options.insistsOnLiveMoves = options.insistsOnLiveMoves
        same.imageDigests?.architectures = imageDigests?.architectures
        let ofFailures = [Protection.label, IsolationPolicy.label]
        let ofCluster = Self.careLabels + [Self.pauseLabel, Self.externalVolumesLabel] + ofFailures
        for label in ofCluster { same.labels[label] = labels[label] }
        return same == self
    }
}

/// A part of an app's specification, encrypted. The same value of the same app has the same bytes.
public struct SealedSetting: FieldCodable, Codable, Hashable {
    /// That of the property which it belongs to.
    public var name: String
    public var content: Base64Bytes

    public init(name: String, bytes: [UInt8]) {
        self.name = name
        content = Base64Bytes(bytes)
    }

    public static let fields = ByteFields(
        Self.init(name:bytes:), .text(\.name, "a setting's name", limit: 64),
        .bytes(\.content.bytes, "a sealed setting", limit: AppSpecification.byteLimit))
}

/// The Compose file of a project, and the other files that Docker Compose has read for it.
public struct ProjectSource: FieldCodable, Codable, Hashable {
    /// Of the sources that the apps of a project have, the one with the highest number is the newest.
    public var number: UInt32
    /// A compressed tar archive, encrypted with the cluster's secret.
    public var archive: Base64Bytes

    public init(number: UInt32, bytes: [UInt8]) {
        self.number = number
        archive = Base64Bytes(bytes)
    }

    public static let fields = ByteFields(
        Self.init(number:bytes:), .value(\.number),
        .bytes(\.archive.bytes, "the files of a project", limit: AppSpecification.byteLimit))
}

/// An image that an app of the site needs, also if the app doesn't run now (planner → migrator).
public struct NeededImage: Codable, Hashable, Sendable {
    public var name: String
    /// Nil if any image of that name may run.
    public var digests: ImageDigests?
    /// The nodes that have such an app, in ascending order.
    public var nodes: [NodeID]

    public init(name: String, digests: ImageDigests? = nil, nodes: [NodeID] = []) {
        self.name = name
        self.digests = digests
        self.nodes = nodes
    }
}

extension ByteField where Value == String? {
    public static func optional(_ path: FieldPath<Root, String?>, _ what: String, limit: Int) -> Self {
        Self(path, write: { $1.optional(text: $0) }, read: { try $0.optional(text: what, limit: limit) })
    }
}

extension ByteField where Root == AppSpecification {
    fileprivate static func texts(_ path: FieldPath<Root, [String]?>, _ what: String) -> Self where Value == [String]? {
        Self(
            path,
            write: { texts, writer in
                writer.bool(texts != nil)
                if let texts { writer.texts(texts) }
            },
            read: { reader in
                guard try reader.bool() else { return nil }
                return try reader.texts(what, limit: AppSpecification.listLimit, each: AppSpecification.textLimit)
            })
    }

    fileprivate static func limit(_ path: FieldPath<Root, Int?>, _ what: String) -> Self where Value == Int? {
        Self(
            path, write: { $1.optional($0.map(Int64.init)) },
            read: { try $0.bool() ? Int(try $0.number(what, in: 1...Int64.max)) : nil })
    }
}

extension ByteReader {
    mutating func appName() throws -> String {
        let name = try text("an app's name", limit: AppSpecification.nameLimit)
        guard AppSpecification.isValid(name: name) else {
            throw ByteCodingError.invalid(what: "an app's name", value: name.debugDescription)
        }
        return name
    }

    mutating func named<T: RawRepresentable>(_ what: String) throws -> T where T.RawValue == String {
        let raw = try text(what, limit: 64)
        guard let value = T(rawValue: raw) else { throw ByteCodingError.invalid(what: what, value: "\"\(raw)\"") }
        return value
    }
}
