public import Contracts

/// The node that has the volumes of a removed app. Before format 3 the app is started there if it is submitted again. Since then
/// ``DataRecord`` does that, and this only tells the devices which volumes to remove.
public struct KeptVolumes: FieldCodable, Hashable {
    /// So many are remembered; the oldest is forgotten first.
    static let limit = 1_000

    public var app: String
    public var node: NodeID
    /// Set if the operator has removed the volumes, too: those of earlier incarnations.
    public var discardedBefore: UInt64?
    /// The volumes that are removed. Since format 3.
    public var data: [DataName] = []

    public static let fields = ByteFields(
        Self.init, .text(\.app, "an app's name", limit: AppSpecification.nameLimit), .value(\.node),
        .optional(\.discardedBefore),
        ByteField<Self, [DataName]>.since(3, .list(\.data, "removed volumes", limit: DataOrder.limit), default: []))
}

extension SiteState {
    /// Remembers which node has the volumes of an app that is being removed.
    ///
    /// - Parameter isDiscarding: whether the volumes are removed, too.
    mutating func keepVolumes(of app: AppRecord, isDiscarding: Bool) {
        if supports(.dataRecords) { return isDiscarding ? discardData(of: app) : () }
        guard app.hasVolumes, let node = app.isBoundToVolumes ? app.volumeNode : app.node, nodes[node] != nil else {
            return
        }
        addKeptVolumes(KeptVolumes(app: app.name, node: node, discardedBefore: isDiscarding ? nextIncarnation : nil))
    }

    mutating func addKeptVolumes(_ kept: KeptVolumes) {
        keptVolumes.removeAll { $0.app == kept.app }
        keptVolumes.append(kept)
        keptVolumes.removeFirst(max(0, keptVolumes.count - KeptVolumes.limit))
    }

    /// Binds a new app to the node that has the volumes of an earlier app of this name. An app that may start with empty volumes only
    /// prefers that node, and the operator can choose another.
    mutating func findVolumes(of app: inout AppRecord) {
        if supports(.dataRecords) {
            app.hasImageVolumes = data[app.imageData].contains { $0.apps.contains(app.name) }
            return recordKeptVolumes(of: app)
        }
        guard app.hasVolumes, app.preferredNode == nil,
            let node = keptVolumes.first(where: { $0.app == app.name && $0.discardedBefore == nil })?.node
        else { return }
        if app.isBoundToVolumes { app.volumeNode = node } else { app.preferredNode = node }
    }
}
