import Contracts

/// What the migrator must still know after a crash. It is stored before anything that depends on it is done.
public struct Journal: Codable, Hashable, Sendable {
    public static let historyLimit = 200

    /// Identifies the time since the device or Docker last started. Monotonic times of another boot mean nothing.
    public var boot = ""
    /// Whether containers have not been listed since that boot.
    public var isAfterBoot = false
    /// Containers that the boot ended and that have not been started since. They are started unless they run
    /// only once, because they did not end by themselves. In ascending order.
    public var interrupted: [AppIncarnation] = []
    /// The subset of ``interrupted`` that Poise has not stopped since the boot. Older journals lack it.
    public var endedByBoot: [AppIncarnation]?
    /// Containers that had exited with status 0 before they were set aside. They are not started again if the site returns to them. The
    /// journals of the first release lack this.
    public var completed: [AppIncarnation]?
    /// Height of the newest placement acted upon. Older ones are ignored.
    public var height: UInt64 = 0
    /// The moves that the chain has in flight.
    public var moveDeadlines: [MoveDeadline] = []
    public var outgoing: [OutgoingHandoff] = []
    public var incoming: [IncomingHandoff] = []
    /// New placements that could not be started, until a block has recorded it.
    public var failures: [StartFailure] = []
    /// Apps that were started anew, until the chain knows it.
    public var lostMemory: [LostMemory]?
    var undoneMoves: [UndoneMove]?
    /// The container of each app that is placed here, by the app's name. Older journals lack it.
    public var own: [String: OwnContainer]?
    /// The apps that are stopped for rollbacks under way. Older journals lack it.
    public var stopped: [StoppedApps]?
    public var setAside: [SetAsideContainer] = []
    public var replacedVolumes: [ReplacedVolumes] = []
    /// Monotonic milliseconds until which the ages of ``setAside`` and ``replacedVolumes`` are counted.
    public var agesCountedAt: Int64 = 0
    /// Ended moves, newest last, at most ``historyLimit``.
    public var history: [MoveRecord] = []
    /// Set until a journal that was lost is rebuilt: the apps that a move may have restored here.
    var unconfirmed: [AppIncarnation]?
    /// True from `poise unfence` until this device has a lease again.
    public internal(set) var isUnfenced: Bool?

    public init() {}
}

/// When the chain gives up a move.
public struct MoveDeadline: Codable, Hashable, Sendable {
    public var id: AppIncarnation
    /// The block that set the deadline. A later one may give the move more time.
    public var height: UInt64
    /// Monotonic milliseconds. The chain's own clock may be a little ahead.
    public var endsAt: Int64
    /// Milliseconds that were left when this device learned of the move.
    public var length: Int64

    /// Until then the source may request the restore, and an unconfirmed container may run at the target. It is well before
    /// the chain may give the app back to its source.
    var safeUntil: Int64 { endsAt - max(2_000, length / 5) }

    /// From then on the source may ask for more time.
    var halfTime: Int64 { endsAt - length / 2 }
    /// Milliseconds after which a try to prepare the move counts as long work.
    var longTry: Int64 { length / 3 }
}

/// A new placement that could not be started.
public struct StartFailure: Codable, Hashable, Sendable {
    public var app: String
    public var incarnation: UInt64
    public var reason: String
}

/// A superseded container, kept for a day in case somebody needs its data.
public struct SetAsideContainer: Codable, Hashable, Sendable {
    public var id: String
    public var app: String
    /// Milliseconds for which this device has run since. The wall clock of a Raspberry Pi jumps after each start.
    public var age: Int64
}

/// Files that the volumes of an app had here before the app moved in, kept for a day in case somebody needs them.
public struct ReplacedVolumes: Codable, Hashable, Sendable {
    /// The move that replaced them.
    public var id: AppIncarnation
    /// As that of ``SetAsideContainer``.
    public var age: Int64
}

extension Journal {
    /// What was set aside is removed after so many milliseconds.
    private static let setAsideTime: Int64 = 24 * 3_600 * 1_000
    /// Milliseconds from one count of the ages to the next. Each is written to the disk.
    private static let ageInterval: Int64 = 600_000

    /// Apps with a handoff.
    var handoffApps: [String] { outgoing.map(\.app) + incoming.map(\.id.app) }

    /// Adapts to a new boot. Times of the old monotonic clock mean nothing now, so every deadline has passed.
    mutating func start(_ boot: String, _ now: Int64) {
        isAfterBoot = !self.boot.isEmpty
        self.boot = boot
        moveDeadlines = []
        agesCountedAt = now
        for index in outgoing.indices {
            outgoing[index].deadline = now
            outgoing[index].statistics.checkpointStartedAt = nil
            outgoing[index].statistics.phaseStartedAt = now
        }
        for index in incoming.indices {
            incoming[index].confirmationDeadline = now
            incoming[index].statistics.phaseStartedAt = now
            incoming[index].noteBoot()
        }
    }

    mutating func apply(_ placement: Placement, _ now: Int64) {
        height = placement.height
        let moves = placement.apps.compactMap { app in
            app.move.map { order in
                MoveDeadline(
                    id: AppIncarnation(app: app.specification.name, incarnation: order.incarnation),
                    height: order.height,
                    endsAt: now + order.deadline, length: order.deadline)
            }
        }
        // A known deadline is not counted anew.
        moveDeadlines = moves.map { move in
            moveDeadlines.first { $0.id == move.id && $0.height == move.height } ?? move
        }
        for deadline in moveDeadlines { extendHandoff(deadline, now) }
        failures.removeAll { failure in
            !placement.apps.contains {
                $0.specification.name == failure.app && $0.incarnation == failure.incarnation
                    && $0.node == placement.here
            }
        }
    }

    /// Gives a handoff more time if the chain has done so. Once the target was asked to restore the app, it is too late for that.
    private mutating func extendHandoff(_ deadline: MoveDeadline, _ now: Int64) {
        for index in outgoing.indices where outgoing[index].id == deadline.id && !outgoing[index].wasRestoreRequested {
            guard outgoing[index].order.height < deadline.height, outgoing[index].deadline > now else { continue }
            outgoing[index].order.height = deadline.height
            outgoing[index].deadline = deadline.safeUntil
            outgoing[index].isLong = true
        }
        for index in incoming.indices where incoming[index].id == deadline.id && incoming[index].phase == .receiving {
            guard incoming[index].order.height < deadline.height, incoming[index].confirmationDeadline > now else {
                continue
            }
            incoming[index].order.height = deadline.height
            incoming[index].confirmationDeadline = deadline.safeUntil
            incoming[index].isLong = true
        }
    }

    /// Remembers which containers a boot ended, and since when containers are set aside.
    ///
    /// - Parameter outdated: apps whose containers may have been stopped since the listing.
    mutating func record(_ containers: [AppContainer], _ now: Int64, outdated: Set<String> = []) {
        let exited = containers.filter { if case .exited = $0.state { true } else { false } }.map(\.appIncarnation)
        let remaining = interrupted.filter { exited.contains($0) || outdated.contains($0.app) }
        interrupted = Set(isAfterBoot ? exited : remaining).sorted()
        endedByBoot = isAfterBoot && !exited.isEmpty ? interrupted : endedByBoot?.filter(exited.contains)
        completed = completed?.filter(exited.contains)
        isAfterBoot = false
        let found = containers.filter(\.isSetAside).sorted { $0.id < $1.id }
        let age = found.isEmpty ? 0 : newAge(now)
        setAside = found.map { container in
            setAside.first { $0.id == container.id }
                ?? SetAsideContainer(id: container.id, app: container.app, age: age)
        }
    }

    /// Remembers a job that has completed, as nothing but this tells it from an app that migrator stopped.
    mutating func recordCompletion(_ container: AppContainer) {
        let id = container.appIncarnation
        if container.state == .exited(0), !interrupted.contains(id) { completed = (completed ?? []) + [id] }
    }

    /// Remembers that a move has replaced the volumes that an app had here.
    mutating func recordReplacedVolumes(_ id: AppIncarnation, _ now: Int64) {
        replacedVolumes.append(ReplacedVolumes(id: id, age: newAge(now)))
    }

    /// The age of what is set aside now. It is negative, because the next count adds time from before.
    private mutating func newAge(_ now: Int64) -> Int64 {
        if setAside.isEmpty, replacedVolumes.isEmpty { agesCountedAt = now }
        return agesCountedAt - now
    }

    /// When the ages are to be counted again; nil if nothing is set aside.
    var nextAgeCount: Int64? {
        setAside.isEmpty && replacedVolumes.isEmpty ? nil : agesCountedAt + Self.ageInterval
    }

    mutating func countAges(_ now: Int64) {
        guard let next = nextAgeCount, now >= next else { return }
        for index in setAside.indices { setAside[index].age += now - agesCountedAt }
        for index in replacedVolumes.indices { replacedVolumes[index].age += now - agesCountedAt }
        agesCountedAt = now
    }

    /// IDs of the app's containers that have been set aside for long enough.
    func expiredContainers(_ app: String) -> [String] {
        setAside.filter { $0.app == app && $0.age >= Self.setAsideTime }.map(\.id)
    }

    /// The oldest replaced volumes of the app, if they have been kept for long enough.
    func expiredVolumes(_ app: String) -> AppIncarnation? {
        replacedVolumes.first { $0.id.app == app && $0.age >= Self.setAsideTime }?.id
    }

    mutating func remember(_ ended: MoveRecord, _ now: Int64, _ wallTime: Int64) {
        var record = ended
        record.statistics.endPhase(record.phase, now)
        record.statistics.endedAt = wallTime
        history.append(record)
        history.removeFirst(max(0, history.count - Self.historyLimit))
    }
}
