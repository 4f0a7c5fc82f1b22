/// A volume or bind mount of an app.
public struct VolumeMount: FieldCodable, Codable, Hashable {
    public enum Kind: String, Codable, Sendable {
        case volume, bind, tmpfs
        /// A folder of another computer, such as a NAS. Every device mounts it, so it doesn't move with the app.
        case remote
    }

    public var kind: Kind
    /// The volume's name or the host's path; empty for tmpfs.
    public var source: String
    public var target: String
    public var readOnly: Bool
    /// Of a tmpfs, as for `mount`: `exec,size=64m`. Nil for Docker's own. Of a remote folder, Docker's options for the volume, a line
    /// `NAME=VALUE` for each.
    public var options: String?

    public init(kind: Kind, source: String, target: String, readOnly: Bool = false, options: String? = nil) {
        self.kind = kind
        self.source = source
        self.target = target
        self.readOnly = readOnly
        self.options = options
    }

    public static let fields = ByteFields(
        Self.init, .name(\.kind, "a mount's kind"),
        .text(\.source, "a mount's source", limit: AppSpecification.textLimit),
        .text(\.target, "a mount's target", limit: AppSpecification.textLimit), .value(\.readOnly),
        ByteField<Self, String?>.since(2, .optional(\.options, "a mount's options", limit: 2_048), default: nil))
}

/// A published port, or a range of them.
public struct PortMapping: FieldCodable, Codable, Hashable {
    /// The device's port, 1 to 65535.
    public var published: UInt16
    /// The container's port, 1 to 65535.
    public var target: UInt16
    /// `tcp` or `udp`.
    public var transport: String
    /// The end of a range, whose ports have the same numbers in the container; nil for one port. Since format 4.
    public var last: UInt16?
    /// The only address at which the port answers, on each device that has it; nil for all. Since format 6.
    public var address: IPv4Address?

    public init(
        published: UInt16, target: UInt16, transport: String = "tcp", last: UInt16? = nil, address: IPv4Address? = nil
    ) {
        self.published = published
        self.target = target
        self.transport = transport
        self.last = last
        self.address = address
    }

    public init(_ range: ClosedRange<UInt16>, transport: String, address: IPv4Address? = nil) {
        let last = range.count > 1 ? range.upperBound : nil
        self.init(
            published: range.lowerBound, target: range.lowerBound, transport: transport, last: last, address: address)
    }

    /// The device's ports.
    public var range: ClosedRange<UInt16> { published...max(published, last ?? 0) }
    /// `8080`, or `10000-20000`.
    public var rangeText: String { last.map { "\(published)-\($0)" } ?? "\(published)" }
    /// What a Compose file has in front of the device's port: `127.0.0.1:`, or nothing.
    public var addressPrefix: String { address.map { "\($0):" } ?? "" }
    /// The device's port: `8080/tcp`, or `127.0.0.1:8080/tcp`.
    public var publishedPort: String { "\(addressPrefix)\(rangeText)/\(transport)" }

    public func overlaps(_ other: PortMapping) -> Bool {
        transport == other.transport && range.overlaps(other.range)
            && (address == nil || other.address == nil || address == other.address)
    }

    /// The same port at another address, or with nil at all.
    public func bound(to address: IPv4Address?) -> PortMapping {
        var port = self
        port.address = address
        return port
    }

    /// The same with other ports of the device, which have the same numbers in the container.
    public func part(_ ports: ClosedRange<UInt16>) -> PortMapping {
        Self(ports, transport: transport, address: address)
    }

    /// Each of its ports.
    public var singles: [PortMapping] { last == nil ? [self] : range.map { part($0...$0) } }

    /// What is left without these ports of the device.
    public func subtracting(_ ports: [UInt16]) -> [PortMapping] {
        let gaps = Set(ports.filter(range.contains)).sorted().map(Int.init)
        guard !gaps.isEmpty else { return [self] }
        let starts = [Int(published)] + gaps.map { $0 + 1 }
        let ends = gaps.map { $0 - 1 } + [Int(range.upperBound)]
        return zip(starts, ends).filter { $0 <= $1 }.map { part(UInt16($0)...UInt16($1)) }
    }

    public static let fields = ByteFields(
        Self.init(published:target:transport:last:address:), .value(\.published), .value(\.target),
        .text(\.transport, "a port's protocol", limit: 3),
        ByteField<Self, UInt16?>.since(4, .optional(\.last), default: nil),
        ByteField<Self, IPv4Address?>.since(6, .optional(\.address), default: nil))

    public func validate() throws {
        let isRangeValid = last.map { $0 > published && target == published } ?? true
        guard published > 0, target > 0, ["tcp", "udp"].contains(transport), isRangeValid, address?.number != 0 else {
            throw ByteCodingError.invalid(what: "a port", value: "\(addressPrefix)\(published):\(target)/\(transport)")
        }
    }
}

extension [PortMapping] {
    /// The same ports, with ranges for those that follow each other and have the same numbers in the container.
    public var folded: [PortMapping] {
        reduce(into: []) { all, port in
            guard let before = all.last, before.transport == port.transport, before.published == before.target,
                before.address == port.address, port.published == port.target,
                before.range.upperBound == port.published - 1
            else { return all.append(port) }
            all[all.count - 1].last = port.range.upperBound
        }
    }
}

/// Another app that must have got so far before this one is started for the first time, as `depends_on` in Compose.
public struct AppDependency: FieldCodable, Codable, Hashable {
    public enum Condition: String, Codable, Sendable, CaseIterable {
        /// Its container was started.
        case started = "service_started"
        /// It runs, and has passed its health check if it has one.
        case healthy = "service_healthy"
        /// It has exited with status 0.
        case completed = "service_completed_successfully"
        /// They share volumes, so this one is started on its node.
        case sameNode = "same_node"
    }

    public var app: String
    public var condition: Condition
    /// True for `required: false`: this app also starts if the other one has failed. Otherwise nil.
    public var isOptional: Bool?
    /// True for `restart: true`: this app is restarted after an update or an ordered restart of the other one. Otherwise nil.
    public var restarts: Bool?

    public init(app: String, condition: Condition = .started, isOptional: Bool? = nil, restarts: Bool? = nil) {
        self.app = app
        self.condition = condition
        self.isOptional = isOptional
        self.restarts = restarts
    }

    public static let fields = ByteFields(
        Self.init, .appName(\.app), .name(\.condition, "the condition of a dependency"),
        ByteField<Self, Bool?>.since(3, .optional(\.isOptional), default: nil),
        ByteField<Self, Bool?>.since(3, .optional(\.restarts), default: nil))
}

/// Which image the operator has chosen. The same name can later mean another image, or mean another one on another device.
public struct ImageDigests: FieldCodable, Codable, Hashable {
    /// Of the image's layers and configuration. It is the same with both of Docker's image stores.
    public var content: Digest
    /// That of the image's registry, such as `sha256:…`. It stands for the images of all processor architectures. Nil if the image didn't come
    /// from a registry.
    public var registry: String?
    /// Of the image's `VOLUME` paths, which ``content`` leaves out. Nil if it has none, or before format 5.
    public var volumes: Digest?
    /// Those that the image exists for, such as `arm64`, sorted. Known only in a cluster with several. Since format 6.
    public var architectures: [String]?

    public init(content: Digest, registry: String?, volumes: Digest? = nil, architectures: [String]? = nil) {
        self.architectures = architectures
        self.content = content
        self.registry = registry
        self.volumes = volumes
    }

    public static let fields = ByteFields(
        Self.init, .value(\.content), .optional(\.registry, "a registry's digest", limit: 71),
        ByteField<Self, Digest?>.since(5, .optional(\.volumes), default: nil),
        ByteField<Self, [String]?>.since(
            6, .someTexts(\.architectures, "an image's architectures", limit: 32, each: 32), default: nil))

    /// The architectures of the images that a device runs, its own first.
    ///
    /// - Parameter machine: see ``Facts/architecture``.
    public static func architectures(runBy machine: String) -> [String] {
        switch machine {
        case "x86_64": ["amd64", "386"]
        case "aarch64": ["arm64", "arm"]
        default: [machine.hasPrefix("armv") ? "arm" : machine]
        }
    }

    public func validate() throws {
        guard let registry else { return }
        let digits = registry.dropFirst("sha256:".count)
        guard registry.hasPrefix("sha256:"), Digest(hex: String(digits)) != nil else {
            throw ByteCodingError.invalid(what: "a registry's digest", value: registry)
        }
    }
}
