/// A device node that an app uses. The app can only run on a device that allows it (``Facts/paths``).
public struct DeviceMapping: FieldCodable, Codable, Hashable {
    /// Maximum number of device nodes of one app.
    public static let limit = 32
    public static let pathLimit = 255

    /// The path on the device, under `/dev/`.
    public var source: String
    /// The path in the container.
    public var target: String
    /// One or more of `r` (read), `w` (write) and `m` (mknod), each once.
    public var permissions: String

    public init(source: String, target: String? = nil, permissions: String = "rwm") {
        self.source = source
        self.target = target ?? source
        self.permissions = permissions
    }

    /// Whether `path` is an absolute path under `/dev/` that ``Facts`` can have.
    public static func isValid(source path: String) -> Bool { path.hasPrefix("/dev/") && Facts.isValid(path: path) }

    /// Whether `path` is a valid path in a container.
    public static func isValid(target path: String) -> Bool {
        let utf8 = path.utf8
        guard utf8.first == 0x2F, (2...pathLimit).contains(utf8.count), !utf8.contains(0) else { return false }
        return utf8.dropFirst().split(separator: 0x2F, omittingEmptySubsequences: false).allSatisfy {
            !$0.isEmpty && !$0.elementsEqual([0x2E]) && !$0.elementsEqual([0x2E, 0x2E])
        }
    }

    public static func isValid(permissions: String) -> Bool {
        let utf8 = Array(permissions.utf8)
        return (1...3).contains(utf8.count) && Set(utf8).count == utf8.count
            && utf8.allSatisfy { [0x72, 0x77, 0x6D].contains($0) }
    }

    public static let fields = ByteFields(
        Self.init, .source(\.source),
        .text(\.target, "a device's path in the container", limit: Self.pathLimit),
        .text(\.permissions, "a device's permissions", limit: 3))

    public func validate() throws {
        guard Self.isValid(source: source), Self.isValid(target: target), Self.isValid(permissions: permissions) else {
            throw ByteCodingError.invalid(
                what: "a device", value: "\(source):\(target):\(permissions)".debugDescription)
        }
    }
}

extension ByteField where Root == DeviceMapping, Value == String {
    fileprivate static func source(_ path: FieldPath<Root, String>) -> Self {
        Self(
            path,
            write: { source, writer in
                if Facts.isNewer(path: source) { writer.require(.colonsInPaths) }
                writer.text(source)
            },
            read: { reader in
                let source = try reader.text("a device", limit: Root.pathLimit)
                if Facts.isNewer(path: source) { reader.require(.colonsInPaths) }
                return source
            })
    }
}
