/// A piece of data: something that apps write to, and that outlives their containers.
public struct DataName: FieldCodable, Codable, Hashable, Comparable, CustomStringConvertible {
    public enum Kind: String, Codable, Sendable, CaseIterable {
        /// A volume, by its name in Docker.
        case volume
        /// A folder or file of a device, by its path.
        case folder
        /// All volumes without a name of one app, such as its image's `VOLUME`, by the app's name.
        case image
    }

    public var kind: Kind
    public var name: String

    public init(kind: Kind, name: String) {
        self.kind = kind
        self.name = name
    }

    /// Nil for a mount that has no data: a tmpfs, a folder of another computer, or a part of the device's system.
    public init?(_ mount: VolumeMount) {
        switch mount.kind {
        case .volume: self.init(kind: .volume, name: mount.source)
        case .bind where !Self.isOfSystem(mount.source): self.init(kind: .folder, name: mount.source)
        case .bind, .tmpfs, .remote: return nil
        }
    }

    public static let fields = ByteFields(
        Self.init(kind:name:), .name(\.kind, "a kind of data"),
        .text(\.name, "the name of data", limit: AppSpecification.textLimit))

    public var description: String {
        kind == .image ? "the anonymous volumes of \(name)" : ProjectTree.title(of: name) ?? name
    }

    /// Whether `other` is this, or lies in this folder.
    public func contains(_ other: DataName) -> Bool {
        self == other || kind == .folder && other.kind == .folder && Self.isBelow(other.name, name)
    }

    public func overlaps(_ other: DataName) -> Bool { contains(other) || other.contains(self) }

    /// Each once and in order, without paths that lie in another one.
    public static func outermost(_ names: [DataName]) -> [DataName] {
        Set(names).filter { name in !names.contains { $0 != name && $0.contains(name) } }.sorted()
    }

    /// By bytes: how Swift orders strings depends on its version of Unicode.
    public static func < (a: DataName, b: DataName) -> Bool {
        a.kind == b.kind ? a.name.utf8.lexicographicallyPrecedes(b.name.utf8) : a.kind.rawValue < b.kind.rawValue
    }

    /// Whether a path lies in a folder, at any depth.
    public static func isBelow(_ path: String, _ folder: String) -> Bool {
        let (path, folder) = (path.utf8, folder.utf8)
        guard path.count > folder.count else { return false }
        // Most paths differ there, and only late otherwise.
        let isRoot = folder.count == 1 && folder.first == UInt8(ascii: "/")
        return (isRoot || path.dropFirst(folder.count).first == UInt8(ascii: "/")) && path.starts(with: folder)
    }

    /// What each device has for itself, and no app keeps its data in.
    private static let systemPaths = [
        "/dev", "/etc/localtime", "/etc/timezone", "/lib/modules", "/proc", "/run", "/sys", "/tmp/.X11-unix",
        "/var/lib/docker", "/var/run",
    ]

    private static func isOfSystem(_ path: String) -> Bool {
        path == "/" || path.hasSuffix(".sock") || systemPaths.contains { path == $0 || isBelow(path, $0) }
    }
}

extension AppSpecification {
    /// Its named volumes and its folders of the device, in ascending order. A folder that it only reads may be another app's data.
    /// The apps of a global service never move, and each has the folders of its own device.
    public var data: [DataName] {
        Set(volumes.compactMap(DataName.init)).filter { options.global == nil || $0.kind != .folder }.sorted()
    }

    /// Whether it only reads this volume or folder.
    public func onlyReads(_ data: DataName) -> Bool { !volumes.contains { !$0.readOnly && DataName($0) == data } }
}

/// Other states of data that a device has prepared, such as those of a backup.
public struct DataExchange: FieldCodable, Codable, Hashable {
    /// The name under which the device has prepared it. See ``DataRequest/Action/prepareExchange``.
    public var id: UInt64
    public var node: NodeID
    public var data: [DataName]
    /// The devices that had the data when the command chose `node`. The order is refused if it has moved since.
    public var homes: [NodeID]

    public init(id: UInt64, node: NodeID, data: [DataName], homes: [NodeID]) {
        self.id = id
        self.node = node
        self.data = data
        self.homes = homes
    }

    public static let fields = ByteFields(
        Self.init(id:node:data:homes:), .value(\.id), .value(\.node),
        .list(\.data, "the data of an exchange", limit: DataOrder.limit),
        .list(\.homes, "the devices of an exchange", limit: DataOrder.limit))
}

/// Exchanges on several devices that belong together. No app of them starts before all have ended.
public struct JointExchange: FieldCodable, Hashable {
    public static let deviceLimit = 16

    public var exchanges: [DataExchange]
    /// Further apps that stop for them.
    public var apps: [String]
    /// The versions with which apps go on.
    public var versions: [SubmittedApp]

    public init(exchanges: [DataExchange], apps: [String], versions: [SubmittedApp]) {
        self.exchanges = exchanges
        self.apps = apps
        self.versions = versions
    }

    public static let fields = ByteFields(
        Self.init(exchanges:apps:versions:), .list(\.exchanges, "the exchanges of an order", limit: deviceLimit),
        .texts(\.apps, "the apps of an order", limit: DataOrder.limit, each: AppSpecification.nameLimit),
        .list(\.versions, "the versions of an order", limit: DataOrder.limit))
}

/// What the operator says about the site's data. Since format 3.
public enum DataOrder: ByteCodable, Hashable {
    /// Pieces of data, or apps, in one order at most.
    public static let limit = 1_024

    /// The newest state of this data is on this device now, for example after a restore.
    case claim([DataName], on: NodeID)
    /// This device's data no longer counts: an app that uses it starts without.
    case forget([DataName], on: NodeID)
    /// Stops apps and keeps them stopped, so that their data can be exchanged.
    case stop(apps: [String])
    case start(apps: [String])
    /// Stops the apps of some data, has a device exchange it, claims it, and starts the apps again.
    case exchange(DataExchange)
    /// Stops apps, forgets this data of a device, and starts them in new containers, all in one step.
    case startAnew(apps: [String], without: [DataName], on: NodeID)
    /// The operator has decided about the writes that a failover of the app has left on the device of this name.
    case settleLoss(app: String, device: String)
    case exchangeJointly(JointExchange)
    case transfer(DataTransfer)
    case delete(DeletionOrder)

    /// The oldest format that has it.
    var format: UInt32 {
        switch self {
        case .claim, .forget, .stop, .start: 3
        case .exchange, .startAnew, .settleLoss, .exchangeJointly: 4
        case .transfer: SiteFormat.Feature.transfers.format
        case .delete: SiteFormat.Feature.deletions.format
        }
    }

    public func encode(to writer: inout ByteWriter) {
        switch self {
        case .claim(let data, let node):
            writer.values(UInt8(1), node)
            writer.list(data)
        case .forget(let data, let node):
            writer.values(UInt8(2), node)
            writer.list(data)
        case .stop(let apps):
            writer.integer(UInt8(3))
            writer.texts(apps)
        case .start(let apps):
            writer.integer(UInt8(4))
            writer.texts(apps)
        case .exchange(let exchange): writer.values(UInt8(5), exchange)
        case .startAnew(let apps, let data, let node):
            writer.values(UInt8(6), node)
            writer.texts(apps)
            writer.list(data)
        case .settleLoss(let app, let device):
            writer.integer(UInt8(7))
            writer.text(app)
            writer.text(device)
        case .exchangeJointly(let joint): writer.values(UInt8(8), joint)
        case .transfer(let transfer): writer.values(UInt8(9), transfer)
        case .delete(let deletion): writer.values(UInt8(10), deletion)
        }
    }

    public init(from reader: inout ByteReader) throws {
        switch try reader.integer(UInt8.self) {
        case let kind where kind == 1 || kind == 2:
            let node: NodeID = try reader.value()
            let data: [DataName] = try reader.list("the data of an order", limit: Self.limit)
            self = kind == 1 ? .claim(data, on: node) : .forget(data, on: node)
        case let kind where kind == 3 || kind == 4:
            let apps = try reader.texts("the apps of an order", limit: Self.limit, each: AppSpecification.nameLimit)
            self = kind == 3 ? .stop(apps: apps) : .start(apps: apps)
        case 5: self = .exchange(try reader.value())
        case 6:
            let node: NodeID = try reader.value()
            let apps = try reader.texts("the apps of an order", limit: Self.limit, each: AppSpecification.nameLimit)
            self = .startAnew(apps: apps, without: try reader.list("the data of an order", limit: Self.limit), on: node)
        case 7:
            self = .settleLoss(app: try reader.appName(), device: try reader.text("a node's name", limit: 64))
        case 8: self = .exchangeJointly(try reader.value())
        case 9: self = .transfer(try reader.value())
        case 10: self = .delete(try reader.value())
        case let other: throw ByteCodingError.invalid(what: "an order about data", value: "\(other)")
        }
    }
}
