public import Contracts

/// What the chain knows of the work that the site does by itself. Since format 3.
struct CareState: FieldCodable, Equatable {
    var settings = CareSettings()
    /// In the order in which they were made.
    var records: [ChoreRecord] = []
    /// The oldest first. Before format 4 an app has one at most.
    var versions: [PreviousVersion] = []
    var watch: UpdateWatch?
    var rollout: RolloutState?
    /// The last minute of UTC for which jobs were started.
    var minute: Int64 = 0
    var lastNumber: UInt64 = 0

    static let fields = ByteFields(
        Self.init(settings:records:versions:watch:rollout:minute:lastNumber:), .value(\.settings),
        .list(\.records, "the chores", limit: 6 * SiteState.appLimit),
        .list(\.versions, "the earlier versions", limit: (PreviousVersion.limit + 1) * SiteState.appLimit),
        .optional(\.watch), .optional(\.rollout),
        .value(\.minute), .value(\.lastNumber))

    subscript(kind: Chore.Kind, subject: String, place: UInt8? = nil) -> ChoreRecord? {
        get { records.first { $0.kind == kind && $0.subject == subject && $0.place == place } }
        set {
            let index = records.firstIndex { $0.kind == kind && $0.subject == subject && $0.place == place }
            let start = index ?? records.endIndex
            records.replaceSubrange(start..<min(start + 1, records.endIndex), with: newValue.map { [$0] } ?? [])
        }
    }

    /// Of the places for backups, the one that was done last.
    func newest(_ kind: Chore.Kind, _ subject: String) -> ChoreRecord? {
        records.filter { $0.kind == kind && $0.subject == subject }.max { $0.doneAt < $1.doneAt }
    }

    mutating func newNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }
}

extension CareSettings {
    /// Those that a kind of chore has.
    func places(of kind: Chore.Kind) -> [UInt8?] { kind.isOfBackups && secondTarget != nil ? [nil, 1] : [nil] }
}

/// The version of an app before an update. Devices keep the data of that moment.
struct PreviousVersion: FieldCodable, Equatable {
    /// Of one app at most.
    static let limit = 3

    var version: EarlierVersion
    var node: NodeID
    /// Block time at which it is forgotten, milliseconds.
    var until: Int64
    /// Whether the app goes back to it now, with that data.
    var isRestored = false
    /// What a ``Reversion`` calls it; 0 for a version that format 3 has recorded.
    var number: UInt64 = 0
    /// The app's own, and then those of the apps that it depends on. Since format 4.
    var states: [KeptState] = []
    /// Block time at which its successor was ordered, milliseconds; 0 for a version that format 3 has recorded.
    var orderedAt: Int64 = 0
    /// Whether it was replaced while it didn't run, and its successor has not run yet. Since format 5.
    var awaitsSuccessor = false
    /// Whether no successor was even placed, so that the present data is still its own. Since format 5.
    var hasPresentData = false

    var app: String { version.specification.value.name }

    static let fields = ByteFields(
        Self.init(version:node:until:isRestored:number:states:orderedAt:awaitsSuccessor:hasPresentData:),
        .value(\.version), .value(\.node),
        .value(\.until), .value(\.isRestored), ByteField<Self, UInt64>.since(4, .value(\.number), default: 0),
        ByteField<Self, [KeptState]>.since(
            4, .list(\.states, "the states of a version", limit: MoveOrder.groupLimit + 1), default: []),
        ByteField<Self, Int64>.since(4, .value(\.orderedAt), default: 0),
        ByteField<Self, Bool>.since(5, .value(\.awaitsSuccessor), default: false),
        ByteField<Self, Bool>.since(5, .value(\.hasPresentData), default: false))
}

/// The one app that has just updated itself, and goes back if it fails.
struct UpdateWatch: FieldCodable, Equatable {
    var app: String
    var image: ImageDigests
    /// Block time, milliseconds.
    var until: Int64
    /// Apps of other projects that use the apps which it depends on. This and the rest since format 4.
    var foreignClients: [String] = []
    /// See ``PreviousVersion/number``; nil until the new image has run.
    var version: UInt64?
    /// How the new image has failed, while the app goes back.
    var cause: String?

    static let fields = ByteFields(
        Self.init(app:image:until:foreignClients:version:cause:),
        .text(\.app, "an app's name", limit: AppSpecification.nameLimit), .value(\.image), .value(\.until),
        ByteField<Self, [String]>.since(
            4, .texts(\.foreignClients, "the clients of an app", each: AppSpecification.nameLimit), default: []),
        ByteField<Self, UInt64?>.since(4, .optional(\.version), default: nil),
        ByteField<Self, String?>.since(4, .optional(\.cause, "the failure of an update", limit: 8_192), default: nil))
}

extension SiteState {
    /// Milliseconds since 1970 by the clocks of most voters. Block time is of no use for the time of day: after a power cut it needs
    /// days to catch up. Of two clocks the later one counts, because one without a battery is late.
    public var wallTime: Int64 {
        let times = voterIDs.compactMap { nodes[$0] }.filter { !$0.isSilent }.map { record in
            let reportedAt = record.reportedAt > 0 ? record.reportedAt : record.seenAt
            return min(max(0, record.report?.load.timestamp ?? 0), 1 << 46) + max(0, time - reportedAt)
        }
        guard !times.isEmpty else { return time }
        let median = times.sorted()[times.count / 2]
        // In a quiet site a report may have waited that long for its block. Within this time, block time knows better.
        return max(median, min(time, median + (parameters.quietInterval ?? 0)))
    }

    public func description(named site: String) -> SiteDescription {
        let folders = members.flatMap { nodes[$0.id]?.report?.load.facts.dataFolders ?? [] }
        var description = SiteDescription(
            site: site, genesis: genesis, time: wallTime, network: network, address: address, settings: care.settings,
            alerts: alertAddresses, dataFolders: Set(folders).sorted(), apps: apps.ascending.map(\.specification))
        description.devices = members.filter { nodes[$0.id]?.isWitness != true }.map(placedNode)
        description.isolation = (scheduled?.parameters ?? parameters).isolation == true
        description.encryption = (scheduled?.parameters ?? parameters).encryption == true
        return description
    }

    /// At the end of each block.
    mutating func settleCare() {
        guard supports(.chores) else { return }
        watchUpdate()
        advanceRollout()
        settleExchanges()
        let now = wallTime
        guard now / 60_000 != care.minute else { return }
        startJobs(through: now / 60_000)
        planChores(at: now)
    }
}

extension CareStatus {
    public init(_ state: SiteState) {
        let time = state.wallTime
        let offset = time - state.time
        let previous = state.care.versions.map {
            Previous(
                specification: $0.version.specification.value, incarnation: $0.version.incarnation,
                node: state.name(of: $0.node), replacedAt: $0.until - DataForUpdate.lifetime + offset,
                number: $0.number == 0 ? nil : $0.number, states: $0.states.isEmpty ? nil : $0.states,
                orderedAt: $0.orderedAt == 0 ? nil : $0.orderedAt + offset,
                hasPresentData: $0.hasPresentData ? true : nil)
        }
        self.init(
            settings: state.care.settings, time: time, chores: state.care.records, previous: previous,
            rollout: state.care.rollout, exchanges: state.exchanges,
            transfers: state.transfers)
    }
}
