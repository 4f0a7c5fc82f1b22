import Contracts

/// Where the newest state of a piece of data is. The record outlives the apps that use it.
struct DataRecord: FieldCodable, Hashable {
    var name: DataName
    var node: NodeID
    /// The newest incarnation that has run on it. Until ``isConfirmed``, the first that was to.
    var generation: UInt64
    /// Whether the node is known to have it. An app may write before the chain hears that it runs, so it is bound before that, too.
    var isConfirmed: Bool
    /// Those that use it or a folder around it, and those that did so last. In ascending order.
    var apps: [String]
    /// The name of its node, once that is no member any more.
    var lostWith: String?
    /// What it is on another computer. Then every node has it that has mounted the same.
    var networkSource: String?
    /// The project of the app that used it last, and that app's image without its tag. By them a service is known under a new name.
    var project: String?
    var image: String?
    /// By project: its ``AppSpecification/anchor``, which the project finds again here when it has no app.
    var anchors: [String: String] = [:]

    static let fields = ByteFields(
        Self.init, .value(\.name), .value(\.node), .value(\.generation), .value(\.isConfirmed),
        .texts(\.apps, "the apps that use data", limit: 2 * SiteState.appLimit, each: AppSpecification.nameLimit),
        .optional(\.lostWith, "a node's name", limit: 64),
        .optional(\.networkSource, "the source of a network folder", limit: 2 * AppSpecification.textLimit),
        .optional(\.project, "a project's name", limit: AppSpecification.textLimit),
        .optional(\.image, "an image's name", limit: AppSpecification.textLimit),
        ByteField<Self, [String: String]>.since(
            6, .pairs(\.anchors, "anchors", limit: AppSpecification.listLimit, each: AppSpecification.textLimit),
            default: [:]))
}

/// The records of a site's data.
///
/// A name mostly has one record. It has several if apps on different nodes each have their own, such as `/var/log`.
struct DataTable: ByteCodable, Equatable {
    /// Orders that would make more records are refused.
    static let limit = 50_000

    /// In ascending order of node.
    private var byName: [DataName: [DataRecord]] = [:]
    private var namesByApp: [String: Set<DataName>] = [:]
    /// By a folder, the names in it at any depth.
    private var namesByFolder: [DataName: Set<DataName>] = [:]
    private(set) var count = 0

    init() {}

    /// In no order that a decision may depend on.
    var values: some Sequence<DataRecord> { byName.values.joined() }
    var ascending: [DataRecord] { byName.keys.sorted().flatMap { self[$0] } }

    subscript(name: DataName) -> [DataRecord] { byName[name] ?? [] }

    subscript(name: DataName, node: NodeID) -> DataRecord? { byName[name]?.first { $0.node == node } }

    /// Those that list an app, in ascending order.
    func records(of app: String) -> [DataRecord] {
        namesByApp[app]?.sorted().flatMap { self[$0].filter { $0.apps.contains(app) } } ?? []
    }

    /// Those of the folders around a folder, the nearest first.
    func records(around name: DataName) -> [DataRecord] { Self.folders(around: name).flatMap { self[$0] } }

    /// The nearest first, and without the root.
    private static func folders(around name: DataName) -> [DataName] {
        guard name.kind == .folder else { return [] }
        let path = Array(name.name.utf8)
        return path.indices.dropFirst().reversed().filter { path[$0] == UInt8(ascii: "/") }.map {
            DataName(kind: .folder, name: String(decoding: path[..<$0], as: UTF8.self))
        }
    }

    /// Those of the folders in a folder, in ascending order.
    func records(within name: DataName) -> [DataRecord] {
        guard name.kind == .folder else { return [] }
        let inner = name.name == "/" ? Set(byName.keys) : namesByFolder[name] ?? []
        return inner.filter { $0 != name && name.contains($0) }.sorted().flatMap { self[$0] }
    }

    /// Adds a record, or replaces that of its name and node.
    mutating func put(_ record: DataRecord) {
        change(record.name) { records in
            records.removeAll { $0.node == record.node }
            records.insert(record, at: records.firstIndex { $0.node > record.node } ?? records.endIndex)
        }
    }

    mutating func remove(_ record: DataRecord) { change(record.name) { $0.removeAll { $0.node == record.node } } }

    private mutating func change(_ name: DataName, _ body: (inout [DataRecord]) -> Void) {
        var records = self[name]
        for app in records.flatMap(\.apps) {
            namesByApp[app]?.remove(name)
            if namesByApp[app]?.isEmpty == true { namesByApp[app] = nil }
        }
        count -= records.count
        body(&records)
        count += records.count
        for app in records.flatMap(\.apps) { namesByApp[app, default: []].insert(name) }
        let isNewOrGone = records.isEmpty != (byName[name] == nil)
        byName[name] = records.isEmpty ? nil : records
        for folder in isNewOrGone ? Self.folders(around: name) : [] {
            if records.isEmpty {
                namesByFolder[folder]?.remove(name)
            } else {
                namesByFolder[folder, default: []].insert(name)
            }
            if namesByFolder[folder]?.isEmpty == true { namesByFolder[folder] = nil }
        }
    }

    func encode(to writer: inout ByteWriter) { writer.list(ascending) }

    init(from reader: inout ByteReader) throws {
        // Apps that were accepted before, and have not started yet, still get their records.
        let most = Self.limit + SiteState.appLimit * (AppSpecification.listLimit + 1)
        for record in try reader.list("the records of data", of: DataRecord.self, limit: most) { put(record) }
    }
}
