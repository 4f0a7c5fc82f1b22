public import Contracts

/// Apps with held packets on this device that can see each other's writes. Their changes are read at one
/// moment, and the packets of each wait for the changes of all. So do those of apps that reach them by a Unix socket.
public struct SynchronousGroup: Hashable, Sendable {
    public struct Member: Hashable, Sendable {
        public var app: String
        /// Nil if it uses the network of another member.
        public var address: IPv4Address?
        /// Whether no packet of it may pass, because the chain may still go on with it on another device.
        public var isUnconfirmed: Bool
        /// Nil while the chain names none.
        public var standby: Standby?
    }

    public struct Standby: Hashable, Sendable {
        public var node: PlacedNode
        public var session: UInt64
    }

    /// In ascending order of name.
    public var members: [Member]

    public var apps: [String] { members.map(\.app) }
    /// Whether packets wait for a round. Otherwise they pass at once.
    public var holdsPackets: Bool { members.contains { $0.standby != nil } }

    /// The packets of all other held apps are dropped on this device. So an app that has failed over
    /// confirms nothing here, also before its container is paused.
    public static func all(in placement: Placement) -> [SynchronousGroup] {
        let here = placement.here
        var groups: [[PlacedApp]] = []
        for placed in placement.heldApps {
            guard placed.node == here || placed.move?.to == here else { continue }
            let app = placed.specification
            func isLinked(_ group: [PlacedApp]) -> Bool { group.contains { app.isLinked(to: $0.specification) } }
            groups = groups.filter { !isLinked($0) } + [groups.filter(isLinked).flatMap(\.self) + [placed]]
        }
        return groups.map { SynchronousGroup($0, placement) }
    }

    /// The same apps after the chain has stopped holding them. The packets that wait, and those that come until the
    /// rules are gone, pass. Nil if an app has gone.
    fileprivate func released(in placement: Placement) -> SynchronousGroup? {
        let placed = placement.apps.filter { $0.node == placement.here && apps.contains($0.specification.name) }
        return placed.count == members.count ? SynchronousGroup(placed, placement) : nil
    }
}

extension SynchronousGroup {
    fileprivate init(_ apps: [PlacedApp], _ placement: Placement) {
        members = apps.map { Member($0, placement) }.sorted { $0.app < $1.app }
    }
}

extension Placement {
    /// The apps whose packets go through a queue: those with ``Protection/always``, those that arrive here with data,
    /// and those that could pass on what one of them has answered by a Unix socket.
    var heldApps: [PlacedApp] {
        func isHeld(_ app: PlacedApp) -> Bool { app.specification.isSynchronous || app.isHeldOnArrival == true }
        var held = apps.filter(isHeld)
        guard !held.isEmpty else { return [] }
        var others = apps.filter { !isHeld($0) && $0.specification.network != .host }
        var unvisited = held.map(\.specification)
        while let app = unvisited.popLast() {
            // Whoever shares the replicated data of a synchronous app is synchronous itself.
            let first = others.partition { other in
                app.isSynchronous ? app.talks(to: other.specification) : app.isLinked(to: other.specification)
            }
            held += others[first...]
            unvisited += others[first...].map(\.specification)
            others.removeSubrange(first...)
        }
        return held
    }
}

extension AppSpecification {
    /// Whether one can learn of the other's writes without a packet between them.
    fileprivate func isLinked(to other: AppSpecification) -> Bool {
        talks(to: other) || !data(sharedWith: other).isEmpty
    }

    fileprivate func talks(to other: AppSpecification) -> Bool {
        sharesNetwork(with: other) || sharesSockets(with: other)
    }
}

extension SynchronousGroup.Member {
    fileprivate init(_ placed: PlacedApp, _ placement: Placement) {
        app = placed.specification.name
        address = placed.specification.networkOwner == nil ? placed.address : nil
        isUnconfirmed = placed.node != placement.here || placed.isTakingOver
        standby = (isUnconfirmed ? nil : placed.synchronousStandby).map { standby in
            // The packets also wait for a device that has left the site, until the chain has taken that back.
            let gone = PlacedNode(id: standby.node, name: standby.node.short, migratorAddress: nil)
            return .init(node: placement.nodes.first { $0.id == standby.node } ?? gone, session: standby.session)
        }
    }
}

extension PlacedApp {
    /// Whether it is being started on the device of its synchronous standby.
    public var isTakingOver: Bool { synchronousStandby?.node == node }
}

extension MigratorOperation {
    /// Whether it brings the app's state from another device. Packets that wait here then come from a container that
    /// the site has gone on without, and would confirm writes that this state lacks.
    public var outdatesHeldPackets: Bool {
        switch self {
        case .restore, .startFromCopy: true
        default: false
        }
    }
}

/// How the rounds of an app's changes to its standby go. The shell tells each change of that.
public enum RoundStatus: Hashable, Sendable {
    /// The standby has confirmed the last round, and all packets since the start of the session have waited.
    case acknowledged
    /// Since then, in monotonic milliseconds, no round has succeeded and no ``AwaitedComparison`` has got any further.
    /// A snapshot may mend that.
    case behind(since: Int64, reason: String)
}

/// A comparison of files after a move or a restart of migrator. The standby still has all confirmed writes, so the
/// app's packets wait for it, as long as it gets on and will be over soon.
public struct AwaitedComparison: Sendable {
    /// Milliseconds.
    static let timeLimit: Int64 = 60_000
    /// Two SD cards read so much in that time, one after the other.
    static let byteLimit: Int64 = 512 << 20
    /// Milliseconds between two reports of its progress.
    private static let step: Int64 = 500

    private let deadline: Int64
    public private(set) var progressAt: Int64

    /// - Returns: nil if clients would wait in vain.
    public init?(bytes: Int64, at now: Int64) {
        guard bytes <= Self.byteLimit else { return nil }
        deadline = now + Self.timeLimit
        progressAt = now
    }

    public mutating func noteProgress(at now: Int64) {
        if now <= deadline, now - progressAt >= Self.step { progressAt = now }
    }
}

/// Tells the chain when a synchronous standby has caught up, and when an app must go on without it.
struct SynchronousApps: Sendable {
    /// Milliseconds after which a receipt is sent again.
    private static let repetition: Int64 = 1_000
    /// Milliseconds for which the queues of released apps are served at least. Their rules are gone by then.
    private static let releaseTime: Int64 = 30_000

    private struct Session {
        var number: UInt64
        var status: RoundStatus?
        var nextReceipt = Int64.min
    }

    private(set) var groups: [SynchronousGroup] = []
    private var sessions: [String: Session] = [:]
    /// By the apps of a group that is no longer held: since when.
    private var releasedAt: [[String]: Int64] = [:]

    var wakeTimes: [Int64] {
        sessions.values.flatMap { session -> [Int64] in
            guard case .behind(let since, _) = session.status else { return [session.nextReceipt] }
            return [session.nextReceipt, since + SynchronousStandby.holdLimit]
        }
    }

    mutating func update(_ placement: Placement, _ now: Int64) {
        let before = (groups: groups, sessions: sessions, releasedAt: releasedAt)
        groups = SynchronousGroup.all(in: placement)
        let held = Set(groups.flatMap(\.apps))
        releasedAt = [:]
        for group in before.groups where held.isDisjoint(with: group.apps) {
            let since = before.releasedAt[group.apps] ?? now
            guard now - since < Self.releaseTime, let released = group.released(in: placement) else { continue }
            releasedAt[group.apps] = since
            groups.append(released)
        }
        sessions = [:]
        for member in groups.flatMap(\.members) {
            guard let number = member.standby?.session else { continue }
            let known = before.sessions[member.app]
            sessions[member.app] = known?.number == number ? known : Session(number: number)
        }
    }

    mutating func record(_ status: RoundStatus, of app: String, session: UInt64) {
        if sessions[app]?.number == session { sessions[app]?.status = status }
    }

    /// The apps whose packets have waited far longer than it takes a quorum to let them go on alone.
    func stalledApps(at now: Int64) -> [String] {
        sessions.compactMap { app, session in
            guard case .behind(let since, _) = session.status else { return nil }
            return now - since >= 3 * SynchronousStandby.holdLimit ? app : nil
        }
    }

    /// Whether the app's standby needs snapshots, because it gets no rounds.
    func needsSnapshots(_ app: String) -> Bool { sessions[app] == nil || isBehind(app) }

    /// Whether the app's packets wait for a snapshot.
    func isBehind(_ app: String) -> Bool { ![nil, .acknowledged].contains(sessions[app]?.status) }

    /// - Parameter isFrozenForMove: whether it stands still anyway, so that its clients don't wait for the standby.
    mutating func receipt(_ context: AppContext, isFrozenForMove: Bool) -> Receipt? {
        guard let placed = context.placed, let standby = placed.synchronousStandby, let session = sessions[context.app],
            session.nextReceipt <= context.now
        else { return nil }
        var receipt = Receipt(
            app: context.app, incarnation: placed.incarnation, outcome: .unsynchronized, session: session.number)
        switch session.status {
        case _ where !placed.copyTargets.contains(standby.node): receipt.reason = "its standby moves to another device"
        case .behind(let since, let reason)
        where context.now >= since + SynchronousStandby.holdLimit && !isFrozenForMove:
            receipt.reason = ReceiptOutbox.bounded(reason)
        case .acknowledged where !standby.isCurrent: receipt.outcome = .synchronized
        default: return nil
        }
        sessions[context.app]?.nextReceipt = context.now + Self.repetition
        return receipt
    }

    /// The receipt after a complete snapshot for the app's standby.
    ///
    /// - Parameter obstacle: why this device can't send rounds of the app; nil if it can.
    static func receipt(afterSnapshotOf placed: PlacedApp, obstacle: String?) -> Receipt? {
        guard placed.specification.isSynchronous, placed.synchronousStandby == nil else { return nil }
        return Receipt(
            app: placed.specification.name, incarnation: placed.incarnation,
            outcome: obstacle == nil ? .synchronizing : .copyDelayed, reason: ReceiptOutbox.bounded(obstacle ?? ""),
            isLasting: obstacle != nil && placed.defaultProtection != nil ? true : nil)
    }
}
