public import Contracts

/// The body of `GET /care`.
public struct CareStatus: Codable, Sendable {
    /// The version of an app before an update.
    public struct Previous: Codable, Sendable {
        public var specification: AppSpecification
        public var incarnation: UInt64
        public var node: String
        /// When it was replaced, in milliseconds since 1970.
        public var replacedAt: Int64?
        /// Nil for a version that format 3 has recorded.
        public var number: UInt64?
        /// The app's own, and then those of the apps that it depends on.
        public var states: [KeptState]?
        /// When its successor was ordered, in milliseconds since 1970. Nil for a version that format 3 has recorded.
        public var orderedAt: Int64?
        /// True if its successor has never been started, so that no data goes back.
        public var hasPresentData: Bool?

        package init(
            specification: AppSpecification, incarnation: UInt64, node: String, replacedAt: Int64? = nil,
            number: UInt64? = nil, states: [KeptState]? = nil, orderedAt: Int64? = nil, hasPresentData: Bool? = nil
        ) {
            self.specification = specification
            self.incarnation = incarnation
            self.node = node
            self.replacedAt = replacedAt
            self.number = number
            self.states = states
            self.orderedAt = orderedAt
            self.hasPresentData = hasPresentData
        }
    }

    public var settings: CareSettings
    /// See ``SiteState/wallTime``.
    public var time: Int64
    public var chores: [ChoreRecord]
    /// The oldest first.
    public var previous: [Previous]
    public var rollout: RolloutState?
    /// Nil in a site whose format has none.
    public var exchanges: [ExchangeRecord]?
    /// Nil in a site whose format has none.
    public var transfers: [TransferRecord]?

    package init(
        settings: CareSettings, time: Int64, chores: [ChoreRecord], previous: [Previous], rollout: RolloutState? = nil,
        exchanges: [ExchangeRecord]? = nil, transfers: [TransferRecord]? = nil
    ) {
        self.settings = settings
        self.time = time
        self.chores = chores
        self.previous = previous
        self.rollout = rollout
        self.exchanges = exchanges
        self.transfers = transfers
    }
}

/// A chore that comes again and again. Its times are milliseconds of ``SiteState/wallTime``.
public struct ChoreRecord: FieldCodable, Codable, Hashable {
    public var kind: Chore.Kind
    /// An app, a device or ``Chore/site``.
    public var subject: String
    /// From when it had to be done.
    public var since: Int64
    /// See ``Chore/number``; nil unless it is due.
    public var number: UInt64?
    /// When it has last ended, and when well; 0 for never.
    public var triedAt: Int64 = 0
    public var doneAt: Int64 = 0
    /// Of the last attempt.
    public var failure: String?
    public var note = ""
    /// The image to which an app has updated itself in vain.
    public var rejectedImage: ImageDigests?
    /// See ``Chore/place``. Since format 4.
    public var place: UInt8?

    package init(
        kind: Chore.Kind, subject: String, since: Int64, number: UInt64? = nil, triedAt: Int64 = 0, doneAt: Int64 = 0,
        failure: String? = nil, note: String = "", rejectedImage: ImageDigests? = nil, place: UInt8? = nil
    ) {
        self.kind = kind
        self.subject = subject
        self.since = since
        self.number = number
        self.triedAt = triedAt
        self.doneAt = doneAt
        self.failure = failure
        self.note = note
        self.rejectedImage = rejectedImage
        self.place = place
    }

    public static let fields = ByteFields(
        Self.init(kind:subject:since:number:triedAt:doneAt:failure:note:rejectedImage:place:), .name(\.kind, "a chore"),
        .text(\.subject, "a chore's subject", limit: 63), .value(\.since), .optional(\.number), .value(\.triedAt),
        .value(\.doneAt), .optional(\.failure, "a chore's failure", limit: 8_192),
        .text(\.note, "a chore's note", limit: Receipt.textLimit), .optional(\.rejectedImage),
        ByteField<Self, UInt8?>.since(4, .optional(\.place), default: nil))
}

/// A rollout, and the step of its first node.
public struct RolloutState: FieldCodable, Codable, Hashable {
    public enum Step: String, Codable, Sendable, CaseIterable {
        /// Until all devices are there.
        case waiting
        /// It installs Poise, or the updates that disturb no app.
        case installing
        case draining
        case restarting
    }

    public var plan: Rollout
    public var step: Step
    /// See ``Chore/number``.
    package var number: UInt64
    /// Block time at which the step has failed, milliseconds. So no lost device holds up the site.
    package var deadline: Int64
    /// Whether the rollout has drained the node, and not the operator.
    package var hasDrained = false
    /// Why it has stopped. It stays until the operator ends it.
    public var failure: String?

    package init(
        plan: Rollout, step: Step, number: UInt64, deadline: Int64, hasDrained: Bool = false, failure: String? = nil
    ) {
        self.plan = plan
        self.step = step
        self.number = number
        self.deadline = deadline
        self.hasDrained = hasDrained
        self.failure = failure
    }

    public static let fields = ByteFields(
        Self.init(plan:step:number:deadline:hasDrained:failure:), .value(\.plan), .name(\.step, "a rollout's step"),
        .value(\.number), .value(\.deadline), .value(\.hasDrained),
        .optional(\.failure, "a rollout's failure", limit: 8_192))
}

extension CareSettings {
    /// - Parameter place: see ``Chore/place``.
    public func target(at place: UInt8?) -> BackupTarget? { place == nil ? target : secondTarget }
}

extension Chore.Kind {
    public var isOfBackups: Bool { [.backup, .trial, .check].contains(self) }
}

extension AppSpecification {
    public func hasSameImage(as other: AppSpecification) -> Bool {
        image == other.image && imageDigests == other.imageDigests
    }
}

extension Reversion.Scope {
    /// The state that each app gets. If several versions have some data, the oldest counts.
    ///
    /// - Parameter versions: the states of each version, the oldest version first.
    public func states(of versions: [[KeptState]]) -> [KeptState] {
        var apps: Set<String> = []
        var data: Set<DataName> = []
        let wanted = versions.flatMap { self == .all ? $0 : Array($0.prefix(1)) }
        return wanted.filter { apps.insert($0.app).inserted }.map { state in
            var state = state
            state.data = self == .none ? [] : state.data.filter { data.insert($0).inserted }
            return state
        }
    }
}
