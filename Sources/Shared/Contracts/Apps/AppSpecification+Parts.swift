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

/// A published port.
public struct PortMapping: FieldCodable, Codable, Hashable {
    /// The device's port, 1 to 65535.
    public var published: UInt16
    /// The container's port, 1 to 65535.
    public var target: UInt16
    /// `tcp` or `udp`.
    public var transport: String

    public init(published: UInt16, target: UInt16, transport: String = "tcp") {
        self.published = published
        self.target = target
        self.transport = transport
    }

    /// The device's port: `8080/tcp`.
    public var publishedPort: String { "\(published)/\(transport)" }

    public static let fields = ByteFields(
        Self.init, .value(\.published), .value(\.target), .text(\.transport, "a port's protocol", limit: 3))

    public func validate() throws {
        guard published > 0, target > 0, ["tcp", "udp"].contains(transport) else {
            throw ByteCodingError.invalid(what: "a port", value: "\(published):\(target)/\(transport)")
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

    public init(content: Digest, registry: String?) {
        self.content = content
        self.registry = registry
    }

    public static let fields = ByteFields(
        Self.init, .value(\.content), .optional(\.registry, "a registry's digest", limit: 71))

    public func validate() throws {
        guard let registry else { return }
        let digits = registry.dropFirst("sha256:".count)
        guard registry.hasPrefix("sha256:"), Digest(hex: String(digits)) != nil else {
            throw ByteCodingError.invalid(what: "a registry's digest", value: registry)
        }
    }
}
