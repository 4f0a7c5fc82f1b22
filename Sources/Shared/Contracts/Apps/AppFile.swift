/// A file or folder that comes with an app's specification: a configuration file, a secret, or a file beside the Compose file.
public struct AppFile: FieldCodable, Codable, Hashable {
    /// The path in the container.
    public var path: String
    /// Empty for a folder.
    public var content: Base64Bytes
    public var isFolder: Bool
    /// Permission bits.
    public var mode: UInt16
    public var owner: UInt32
    public var group: UInt32
    /// Whether the app may change it. A new container of the app then gets the file as the app has left it, unless the specification has
    /// a new content.
    public var isChangeable: Bool

    /// Instead of a content: that of an archive with the file, or with the folder and all that is in it (see ``AppSpecification/filesImage``).
    public var archive: Digest?
    /// True if its content is a `FilePack`, of which an archive leaves only the digest here, and otherwise nil. The
    /// container mounts it read-only, unless it is changeable: see ``ShippedFolder``. Since format 6.
    public var isPacked: Bool?

    public init(
        path: String, content: [UInt8] = [], isFolder: Bool = false, mode: UInt16 = 0o644, owner: UInt32 = 0,
        group: UInt32 = 0, isChangeable: Bool = false, archive: Digest? = nil, isPacked: Bool? = nil
    ) {
        self.path = path
        self.content = Base64Bytes(content)
        self.isFolder = isFolder
        self.mode = mode
        self.owner = owner
        self.group = group
        self.isChangeable = isChangeable
        self.archive = archive
        self.isPacked = isPacked
    }

    public static let fields = ByteFields(
        Self.init(path:content:isFolder:mode:owner:group:isChangeable:archive:isPacked:),
        .text(\.path, "a file's path", limit: AppSpecification.textLimit),
        .bytes(\.content.bytes, "a file", limit: AppSpecification.byteLimit), .value(\.isFolder), .value(\.mode),
        .value(\.owner), .value(\.group), .value(\.isChangeable),
        ByteField<Self, Digest?>.since(2, .optional(\.archive), default: nil),
        ByteField<Self, Bool?>.since(6, .optional(\.isPacked), default: nil))

    public func validate() throws {
        guard DeviceMapping.isValid(target: path), mode <= 0o7777,
            !isFolder || isPacked == true || content.bytes.isEmpty
        else {
            throw ByteCodingError.invalid(what: "a file", value: path.debugDescription)
        }
    }
}

extension AppSpecification {
    /// The same app with what the other one has in the packs of both. A container gets that at its next start.
    public func withPacks(of other: AppSpecification) -> AppSpecification {
        var app = self
        for (index, file) in files.enumerated() where file.isPacked == true {
            app.files[index] =
                other.files.first {
                    $0.isPacked == true && $0.path == file.path && $0.isChangeable == file.isChangeable
                } ?? file
        }
        return app
    }

    /// The files that it has its own copies of, may write to, and that lie in none of its other mounts.
    public var singleFiles: [AppFile] {
        let folders = volumes.map { $0.target.hasSuffix("/") ? String($0.target.dropLast()) : $0.target }
        return files.filter { file in
            file.isChangeable && !file.isFolder && !folders.contains { DataName.isBelow(file.path, $0) }
        }
    }
}
