/// A device's hardware, software and labels. They decide which apps can run there.
public struct Facts: ByteCodable, Codable, Hashable {
    /// As Docker names it: `x86_64`, `aarch64`.
    public var architecture: String
    public var kernel: String
    public var engineVersion: String
    public var storageDriver: String
    /// Whether the device can save and restore running apps.
    public var checkpoints: Bool
    public var pageSize: Int
    /// Labels for placement constraints.
    public var labels: [String: String]
    /// Device nodes, files and folders of the device that apps may use, sorted by their bytes, without duplicates. `/` stands for all.
    public var paths: [String]
    /// Whether apps may use the device's own network (``NetworkMode/host``).
    public var hostNetwork: Bool
    /// Those that decide where a running program can go on.
    public var features: ProcessorFeatures
    /// The folders below which a path is data that moves with its app, sorted like ``paths``; nil for none. Since format 3.
    public var dataFolders: [String]?
    /// Where file systems of other computers are mounted, and their sources, such as `nas:/media`; nil for none. Since format 3.
    public var networkFolders: [String: String]?
    /// Nil if monitor doesn't tell them. Since format 5.
    public var attachments: Attachments?

    public init(
        architecture: String, kernel: String, engineVersion: String, storageDriver: String, checkpoints: Bool,
        pageSize: Int, labels: [String: String] = [:], paths: [String] = [], hostNetwork: Bool = false,
        features: ProcessorFeatures = ProcessorFeatures(), dataFolders: [String]? = nil,
        networkFolders: [String: String]? = nil
    ) {
        self.architecture = architecture
        self.kernel = kernel
        self.engineVersion = engineVersion
        self.storageDriver = storageDriver
        self.checkpoints = checkpoints
        self.pageSize = pageSize
        self.labels = labels
        self.paths = paths
        self.hostNetwork = hostNetwork
        self.features = features
        self.dataFolders = dataFolders
        self.networkFolders = networkFolders
    }

    public func encode(to writer: inout ByteWriter) {
        for text in [architecture, kernel, engineVersion, storageDriver] { writer.text(text) }
        writer.values(checkpoints, UInt32(clamping: pageSize))
        writer.pairs(labels)
        if paths.contains(where: Self.isNewer) { writer.require(.colonsInPaths) }
        writer.texts(writer.supports(.colonsInPaths) ? paths : paths.filter { !Self.isNewer(path: $0) })
        writer.values(hostNetwork, features)
        if dataFolders?.isEmpty == false || networkFolders?.isEmpty == false { writer.require(.dataFolders) }
        if attachments != nil { writer.require(.attachments) }
        guard writer.supports(.dataFolders) else { return }
        writer.texts(dataFolders ?? [])
        writer.pairs(networkFolders ?? [:])
        if writer.supports(.attachments) { writer.optional(attachments) }
    }

    public init(from reader: inout ByteReader) throws {
        architecture = try reader.text("the architecture", limit: 32)
        kernel = try reader.text("the kernel's version", limit: 128)
        engineVersion = try reader.text("the engine's version", limit: 64)
        storageDriver = try reader.text("the storage driver", limit: 32)
        checkpoints = try reader.bool()
        pageSize = Int(try reader.integer(UInt32.self))
        labels = try reader.pairs("the device's labels", limit: Self.labelLimit, each: Self.labelValueLimit)
        for key in labels.keys where !Self.isValid(labelKey: key) {
            throw ByteCodingError.invalid(what: "a label's key", value: key.debugDescription)
        }
        paths = try reader.texts("the device's paths", limit: Self.pathLimit, each: DeviceMapping.pathLimit)
        for path in paths where !Self.isValid(path: path) {
            throw ByteCodingError.invalid(what: "a path", value: path.debugDescription)
        }
        if paths.contains(where: Self.isNewer) { reader.require(.colonsInPaths) }
        for (a, b) in zip(paths, paths.dropFirst()) where !a.utf8.lexicographicallyPrecedes(b.utf8) {
            throw ByteCodingError.invalid(what: "the device's paths", value: "out of order at \(b)")
        }
        hostNetwork = try reader.bool()
        features = try reader.value()
        guard reader.supports(.dataFolders) else { return }
        let folders = try reader.texts("the folders with data", limit: Self.pathLimit, each: DeviceMapping.pathLimit)
        let mounts = try reader.pairs("the network folders", limit: Self.pathLimit, each: DeviceMapping.pathLimit)
        if !folders.isEmpty { dataFolders = folders }
        if !mounts.isEmpty { networkFolders = mounts }
        if dataFolders != nil || networkFolders != nil { reader.require(.dataFolders) }
        if reader.supports(.attachments) { attachments = try reader.optional() }
        if attachments != nil { reader.require(.attachments) }
    }
}

extension Facts {
    public static let labelLimit = 64
    public static let labelValueLimit = 255
    public static let pathLimit = 64
    public static let labelKeyRule =
        "1 to 63 of a-z, 0-9, hyphen, underscore and dot, and begins with a letter or digit"

    /// Whether `path` is an absolute path without `.` and `..`. It has only printable ASCII without spaces and commas, which separate paths in
    /// settings.
    public static func isValid(path: String) -> Bool {
        path == "/"
            || DeviceMapping.isValid(target: path)
                && path.utf8.allSatisfy { (0x21...0x7E).contains($0) && $0 != 0x2C }
    }

    /// Whether the path needs format 2: readers of format 1 refuse a colon, which most names in `/dev/serial/by-path` have.
    static func isNewer(path: String) -> Bool { path.utf8.contains(0x3A) }

    /// The first of the paths that apps may not use; nil if they may use all.
    ///
    /// A folder doesn't stand for what is in it: an app could put a symbolic link to another folder there.
    public static func forbidden(_ paths: [String], allowed: [String]) -> String? {
        allowed.contains("/") ? nil : paths.first { !allowed.contains($0) }
    }

    /// Whether apps may use a path.
    public func allows(_ path: String) -> Bool {
        Self.forbidden([path], allowed: paths) == nil || isBelowDataFolder(path)
    }

    /// Whether a path moves with its app, and is copied.
    public func isData(_ path: String) -> Bool { isBelowDataFolder(path) && networkSource(of: path) == nil }

    private func isBelowDataFolder(_ path: String) -> Bool {
        ProjectTree.contains(path) || dataFolders?.contains { DataName.isBelow(path, $0) } == true
    }

    /// What a path is on another computer, such as `nas:/media/films`; nil if it is on the device's own disk.
    public func networkSource(of path: String) -> String? {
        let mounts = (networkFolders ?? [:]).filter { path == $0.key || DataName.isBelow(path, $0.key) }
        guard let (point, source) = mounts.max(by: { $0.key.utf8.count < $1.key.utf8.count }) else { return nil }
        let rest = String(decoding: path.utf8.dropFirst(point.utf8.count), as: UTF8.self)
        return (source.hasSuffix("/") && !rest.isEmpty ? String(source.dropLast()) : source) + rest
    }

    /// Whether `key` is a valid key of a label. The rule is the same as for app names.
    public static func isValid(labelKey key: String) -> Bool { AppSpecification.isValid(name: key) }
}
