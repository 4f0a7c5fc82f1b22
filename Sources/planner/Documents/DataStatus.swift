public import Contracts

/// A piece of data, as the API and the commands show it.
public struct DataStatus: Codable, Hashable, Sendable {
    public var name: DataName
    /// The name of the device with its newest state.
    public var node: String
    /// That device's key, for orders. If the data ``isLost``, it is no member's.
    public var nodeID: NodeID
    /// Grows whenever an app starts on it, and when it moves; 0 until the first start is confirmed.
    public var generation: UInt64
    /// The site's apps that use it, in ascending order.
    public var apps: [String]
    /// Apps that used it last, and that were removed or no longer use it.
    public var formerApps: [String]
    /// Whether its device is no member any more.
    public var isLost: Bool
    /// Whether it is a folder that can't move.
    public var isTied: Bool
    /// What it is on another computer, if it lies on a network file system.
    public var networkSource: String?
    /// Those of the protected apps that use it, the newest first.
    public var copies: [CopyStatus]
    /// The device on which an app waits for it, if no running app can take it there.
    public var wantedOn: String?
    /// The project of the app that used it last, and that app's image without its tag.
    public var project: String?
    public var image: String?
    /// When an app that uses it was last saved, in milliseconds since 1970.
    public var savedAt: Int64?
    /// By project that has used it: its ``AppSpecification/anchor``.
    public var anchors: [String: String]?

    package init(
        name: DataName, node: String, nodeID: NodeID, generation: UInt64, apps: [String], formerApps: [String],
        isLost: Bool, isTied: Bool, networkSource: String? = nil, copies: [CopyStatus], wantedOn: String? = nil,
        project: String? = nil, image: String? = nil, savedAt: Int64? = nil, anchors: [String: String]? = nil
    ) {
        self.name = name
        self.node = node
        self.nodeID = nodeID
        self.generation = generation
        self.apps = apps
        self.formerApps = formerApps
        self.isLost = isLost
        self.isTied = isTied
        self.networkSource = networkSource
        self.copies = copies
        self.wantedOn = wantedOn
        self.project = project
        self.image = image
        self.savedAt = savedAt
        self.anchors = anchors
    }
}

/// Writes that an app has accepted on a device, and that the site has gone on without. Since format 4.
public struct LostWrites: FieldCodable, Codable, Hashable {
    public enum Place: String, Codable, Sendable {
        /// Volumes and folders, which the device keeps until the operator removes them.
        case data
        /// The paused container of a successor, which the device keeps for a day.
        case container
        /// The device has left the site. Another one may have its name now.
        case formerDevice = "former-device"
        /// They were on the target of a move that has failed, and are gone. Since format 5.
        case undoneMove = "undone-move"
    }

    public var app: String
    /// The name of the device whose disk has them; with ``Place/undoneMove``, that of the move's source.
    public var device: String
    /// Milliseconds since 1970; nil if the app has begun with empty data.
    public var from: Int64?
    public var until: Int64
    public var place = Place.data

    package init(app: String, device: String, from: Int64? = nil, until: Int64, place: Place = Place.data) {
        self.app = app
        self.device = device
        self.from = from
        self.until = until
        self.place = place
    }

    public static let fields = ByteFields(
        Self.init(app:device:from:until:place:), .text(\.app, "an app's name", limit: AppSpecification.nameLimit),
        .text(\.device, "a node's name", limit: 64), .optional(\.from), .value(\.until),
        .name(\.place, "the place of lost writes"))
}

/// An exchange of data that the operator has ordered. It stays after its end, for the command that watches it.
public struct ExchangeRecord: Codable, Hashable, Sendable {
    public var order: DataExchange
    /// See ``Chore/number``; nil when it has ended.
    public var number: UInt64?
    public var failure: String?
    /// The ID of the first exchange of its order.
    package var group: UInt64
    /// Those that its order has stopped, for as long as they stay stopped.
    package var apps: [String]
    /// Whether its order has changed anything: data, or the version of an app.
    package var hasEffect: Bool
    /// Nil if a command has prepared the files.
    package var rollback: DataRollback?
    /// The numbers of the versions that its order goes back to.
    package var versions: [UInt64]

    package init(
        order: DataExchange, number: UInt64? = nil, failure: String? = nil, group: UInt64, apps: [String],
        hasEffect: Bool, rollback: DataRollback? = nil, versions: [UInt64]
    ) {
        self.order = order
        self.number = number
        self.failure = failure
        self.group = group
        self.apps = apps
        self.hasEffect = hasEffect
        self.rollback = rollback
        self.versions = versions
    }
}
