/// Deletes data that no app uses from all devices, with its standbys and earlier states. Since format 6.
public struct DeletionOrder: FieldCodable, Hashable {
    /// Of a folder, only the earlier states are deleted.
    public var data: [DataName]
    /// Whether the single files stay that are stored with anonymous volumes. For Docker Compose they are bind mounts.
    public var sparesSingleFiles: Bool
    /// The apps that are known to have such files. The records of their anonymous volumes stay for those.
    public var appsWithSingleFiles: [String]

    public init(data: [DataName], sparesSingleFiles: Bool, appsWithSingleFiles: [String]) {
        self.data = data
        self.sparesSingleFiles = sparesSingleFiles
        self.appsWithSingleFiles = appsWithSingleFiles
    }

    public static let fields = ByteFields(
        Self.init(data:sparesSingleFiles:appsWithSingleFiles:),
        .list(\.data, "the data of an order", limit: DataOrder.limit), .value(\.sparesSingleFiles),
        .texts(\.appsWithSingleFiles, "the apps of an order", limit: DataOrder.limit, each: AppSpecification.nameLimit))
}

/// A piece of data that the operator has deleted. The chain remembers it for the devices that were away.
public struct DataDeletion: FieldCodable, Codable, Hashable {
    public var name: DataName
    /// Grows with each order. What an app of this or a later incarnation has used is new data under the same name.
    public var number: UInt64
    /// Milliseconds since 1970.
    public var time: Int64
    /// The device that had its newest state, if the chain knew one.
    public var node: NodeID?
    /// The apps that have used it last.
    public var apps: [String]
    /// See ``DeletionOrder/sparesSingleFiles``.
    public var sparesSingleFiles: Bool

    public init(name: DataName, number: UInt64, time: Int64, node: NodeID?, apps: [String], sparesSingleFiles: Bool) {
        self.name = name
        self.number = number
        self.time = time
        self.node = node
        self.apps = apps
        self.sparesSingleFiles = sparesSingleFiles
    }

    public static let fields = ByteFields(
        Self.init(name:number:time:node:apps:sparesSingleFiles:), .value(\.name), .value(\.number), .value(\.time),
        .optional(\.node),
        .texts(\.apps, "the apps of deleted data", limit: DataOrder.limit, each: AppSpecification.nameLimit),
        .value(\.sparesSingleFiles))
}
