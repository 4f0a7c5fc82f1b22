/// What a device does with an app's data before a new version starts.
public struct DataForUpdate: Codable, Hashable, Sendable {
    /// Milliseconds for which an app can go back to the version before.
    public static let lifetime: Int64 = 7 * 86_400_000

    /// Whether the version must not start if the present state can't be kept.
    public var needsWayBack: Bool
    /// The incarnation whose state it goes on with, in a rollback of format 3.
    public var restores: UInt64?
    /// The apps that it depends on, whose data is kept, too. Since format 4.
    public var dependencies: [KeptState]?
    /// The numbers of the states that a rollback can still reach afterwards. Nil before format 4, which keeps one.
    public var reachable: [UInt64]?
    /// What to keep of the app itself, if the earlier version didn't run when it was replaced. Since format 5.
    public var own: KeptState?

    public init(needsWayBack: Bool, restores: UInt64?, dependencies: [KeptState]? = nil, reachable: [UInt64]? = nil) {
        self.needsWayBack = needsWayBack
        self.restores = restores
        self.dependencies = dependencies
        self.reachable = reachable
    }
}

/// An app with its data as they were before an update, of itself or of an app that depends on it.
public struct KeptState: FieldCodable, Codable, Hashable {
    public var specification: AppSpecification
    public var node: NodeID
    /// The node keeps the data under this number and the app's name. It is from the series of incarnations.
    public var number: UInt64
    public var data: [DataName]

    public init(specification: AppSpecification, node: NodeID, number: UInt64, data: [DataName]) {
        self.specification = specification
        self.node = node
        self.number = number
        self.data = data
    }

    public var app: String { specification.name }

    public static let fields = ByteFields(
        Self.init, .value(\.specification), .value(\.node), .value(\.number),
        .list(\.data, "the data of a kept state", limit: DataOrder.limit))
}

/// The operator's order that apps go back to earlier versions.
public struct Reversion: FieldCodable, Hashable {
    /// Which data goes back with them.
    public enum Scope: String, Sendable {
        case none, own
        /// Also that of the apps that they depend on.
        case all
    }

    /// The numbers of the versions.
    public var versions: [UInt64]
    public var scope: Scope

    public init(versions: [UInt64], scope: Scope) {
        self.versions = versions
        self.scope = scope
    }

    public static let fields = ByteFields(
        Self.init, .list(\.versions, "the versions of a rollback", limit: DataOrder.limit),
        .name(\.scope, "the scope of a rollback"))
}

/// One device's part of a rollback.
public struct DataRollback: FieldCodable, Codable, Hashable {
    public struct Step: FieldCodable, Codable, Hashable {
        /// It must have stopped before anything changes.
        public var app: String
        /// The number of the kept state that it gets; nil if it has no data.
        public var state: UInt64?
        /// The incarnation whose single files it gets; nil if it keeps them.
        public var files: UInt64?

        public init(app: String, state: UInt64?, files: UInt64?) {
            self.app = app
            self.state = state
            self.files = files
        }

        public static let fields = ByteFields(Self.init, .appName(\.app), .optional(\.state), .optional(\.files))
    }

    public var steps: [Step]
    /// The number under which the present states are kept, so that the rollback can be undone.
    public var number: UInt64
    /// Whether it undoes a nightly update. That keeps all it can or doesn't start, so a state that is missing is empty.
    public var isAutomatic: Bool

    public init(steps: [Step], number: UInt64, isAutomatic: Bool) {
        self.steps = steps
        self.number = number
        self.isAutomatic = isAutomatic
    }

    public static let fields = ByteFields(
        Self.init, .list(\.steps, "the steps of a rollback", limit: 10_000), .value(\.number), .value(\.isAutomatic))
}

extension AppSpecification {
    /// Whether its environment, its command or its small files have this host name. It must not be encrypted.
    public func mentions(host: String) -> Bool { mentionedHosts.contains(host) }

    /// Whether it belongs to another project than `app`, and is a client of that as far as its settings show.
    public func isForeignClient(of app: AppSpecification) -> Bool {
        name != app.name && project != app.project && mentions(host: app.fullName)
    }
}
