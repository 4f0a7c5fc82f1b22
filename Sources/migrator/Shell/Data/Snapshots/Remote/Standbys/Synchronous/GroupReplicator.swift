import CLinux
import Contracts
import Dispatch
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import OCICore
import Runtime
import Synchronization
import Transport

/// Has one ``GroupReplicator`` for each group that the machine names.
final class GroupReplicators: Sendable {
    /// Milliseconds for which the pause of a move, and the end of migrator, wait for a flush.
    private static let flushTimeOfMove: Int64 = 1_000
    private static let flushTimeOfEnd: Int64 = 4_000

    private let source: HandoffSource
    private let report: @Sendable (MigratorEvent.Kind) -> Void
    /// By the apps of the group.
    private let running = Mutex<[[String]: GroupReplicator]>([:])

    init(_ source: HandoffSource, report: @escaping @Sendable (MigratorEvent.Kind) -> Void) {
        self.source = source
        self.report = report
    }

    /// None of the app's packets that wait now will pass.
    func dropPackets(of app: String) {
        running.withLock { $0.first { $0.key.contains(app) }?.value.dropPackets(of: app) }
    }

    /// Returns when a packet that the app sends now would pass. An app that isn't held doesn't wait.
    ///
    /// - Parameter wasReplicated: whether the placement had the app in a group when the command began.
    /// - Throws: `Problem` if such a packet would be dropped, as when the app has failed over meanwhile.
    func awaitStandby(of app: String, wasReplicated: Bool) async throws {
        var isAwaited = wasReplicated
        // An app that joins or leaves the group gives it a new replicator.
        while let replicator = running.withLock({ $0.first { $0.key.contains(app) }?.value }) {
            if try await replicator.awaitNextPass() { return }
            isAwaited = true
        }
        if isAwaited { throw GroupReplicator.unconfirmed }
    }

    /// Sends the standbys of apps that have stopped for a move also what these have not made durable.
    ///
    /// - Returns: by app, the standby that now has exactly its files.
    func flush(_ apps: [String]) async -> [String: NodeID] {
        var standbys: [String: NodeID] = [:]
        for replicator in running.withLock({ $0.filter { $0.key.contains(where: apps.contains) } }).values {
            for member in await replicator.flush(within: Self.flushTimeOfMove, isLast: false) {
                standbys[member.app] = member.standby?.node.id
            }
        }
        return standbys
    }

    /// Before migrator ends. Apps whose clients get no answer soon stop writing, so the next process finds their
    /// files as the standby has them, and needn't compare them.
    func end() async {
        await withDiscardingTaskGroup { tasks in
            for replicator in running.withLock({ $0 }).values {
                tasks.addTask { _ = await replicator.flush(within: Self.flushTimeOfEnd, isLast: true) }
            }
        }
    }

    func replace(by groups: [SynchronousGroup]) throws {
        try running.withLock { running in
            for apps in Set(running.keys).subtracting(groups.map(\.apps)) {
                running.removeValue(forKey: apps)?.update(nil)
            }
            for group in groups {
                running[group.apps]?.update(group)
                if running[group.apps] == nil { running[group.apps] = try GroupReplicator(group, source, report) }
            }
        }
    }
}

/// Lets the packets of a group pass when its standby has all that the apps had made durable before they sent them.
///
/// It has a thread of its own, so that a packet which follows no write waits only for a few system calls.
private final class GroupReplicator: @unchecked Sendable {
    private struct Stream {
        var app: String
        var standby: PlacedNode
        var sender: ReplicaSender
    }

    /// The files of an app's newest container.
    private struct Files {
        /// The app's `FreezerList` when they were looked up.
        var containers: [UInt8]
        /// By the names of their parts.
        var folders: [String: FileIdentity]
        var links: SingleFileLinks?
    }

    /// Why there is no round now.
    private struct Behind: Error, CustomStringConvertible {
        var description: String

    }

    /// A wish that the standbys get all changes, durable or not.
    private struct Flush: Equatable {
        /// Monotonic milliseconds.
        var deadline: Int64
        /// Whether no packet passes any more, and the files must also be old enough to count as resting.
        var isLast: Bool
        /// Nil until it is done.
        var flushed: [SynchronousGroup.Member]?
    }

    static let unconfirmed = Problem(
        503, "busy", "the app's standby may lack what the command has written: see `poise ps`, and check its result")

    /// Milliseconds between two looks at the files of apps that send no packets.
    private static let quietInterval: Int32 = 1_000
    /// Milliseconds after which the standby gets a round without changes, to notice that it has restarted or is gone.
    private static let heartbeatInterval: Int64 = 5_000
    /// Milliseconds for which a standby may leave such rounds unanswered while no packet waits. It still has every
    /// write, and on a busy device the snapshots of many apps would only add to the load.
    private static let idleLimit: Int64 = 30_000
    private static let retryDelay: Int32 = 5
    /// Milliseconds for which packets wait for apps that can't be frozen, as on a stalling disk. To go on without the
    /// standby would not help them, and would forbid a failover.
    private static let freezeLimit: Int64 = 60_000
    /// So often the changes are read while the apps run, in search of a moment without a write. Then they are frozen.
    private static let unfrozenAttempts = 32

    private let source: HandoffSource
    private let report: @Sendable (MigratorEvent.Kind) -> Void
    private let wanted: Mutex<SynchronousGroup?>
    /// The apps whose waiting packets are to be dropped.
    private let outdated = Mutex<Set<String>>([])
    private let flush = Mutex<Flush?>(nil)
    /// The numbers of the last attempt to let packets pass that has begun, and of the last that has succeeded.
    private let passes = Mutex((begun: 0, done: 0))
    private let wakeUp: OpenFile
    private let log = Logger(label: "standbys")

    // Only its thread uses these.
    private var queues: [IPv4Address: PacketQueue] = [:]
    private var freezer: GroupFreezer?
    /// By app.
    private var files: [String: Files] = [:]
    private var reported: (members: [SynchronousGroup.Member], status: RoundStatus)?
    private var nextHeartbeat: Int64 = 0
    private var unfrozenSince: Int64?
    /// When the last changes were read.
    private var changedAt: Int64 = 0

    init(_ group: SynchronousGroup, _ source: HandoffSource, _ report: @escaping @Sendable (MigratorEvent.Kind) -> Void)
        throws
    {
        self.source = source
        self.report = report
        wanted = Mutex(group)
        wakeUp = try OpenFile(eventfd(0, Int32(EFD_CLOEXEC | EFD_NONBLOCK)), "eventfd")
        DispatchQueue(label: "poise.replicator").async { self.run() }
    }

    /// - Parameter group: nil ends it. The packets that still wait are dropped.
    func update(_ group: SynchronousGroup?) {
        wanted.withLock { $0 = group }
        eventfd_write(wakeUp.descriptor, 1)
    }

    func dropPackets(of app: String) {
        outdated.withLock { _ = $0.insert(app) }
        eventfd_write(wakeUp.descriptor, 1)
    }

    /// - Returns: the members if it has succeeded, and otherwise none.
    func flush(within time: Int64, isLast: Bool) async -> [SynchronousGroup.Member] {
        guard wanted.withLock({ $0?.holdsPackets }) == true else { return [] }
        let deadline = MonotonicClock.nowMilliseconds() + time
        flush.withLock { $0 = Flush(deadline: deadline, isLast: isLast) }
        while MonotonicClock.nowMilliseconds() < deadline, !Task.isCancelled {
            eventfd_write(wakeUp.descriptor, 1)
            try? await Task.sleep(for: .milliseconds(Self.retryDelay))
            if let members = flush.withLock({ $0?.flushed }) { return members }
        }
        return []
    }

    /// - Returns: false if it has ended before that.
    func awaitNextPass() async throws -> Bool {
        let (next, deadline) = (passes.withLock { $0.begun + 1 }, MonotonicClock.nowMilliseconds() + Self.freezeLimit)
        eventfd_write(wakeUp.descriptor, 1)
        while passes.withLock({ $0.done < next }) {
            guard wanted.withLock({ $0 != nil }) else { return false }
            guard MonotonicClock.nowMilliseconds() < deadline else { throw Self.unconfirmed }
            try await Task.sleep(for: .milliseconds(1))
        }
        return true
    }

    private func run() {
        while let group = wanted.withLock({ $0 }) {
            let began = MonotonicClock.nowMilliseconds()
            do {
                passes.withLock { $0.begun += 1 }
                let hasPassed = try passPackets(of: group)
                if hasPassed { passes.withLock { $0.done = $0.begun } }
                // All groups look at the same moment, and so share one wake-up of the device.
                let untilLook = Self.quietInterval - Int32(MonotonicClock.nowMilliseconds() % Int64(Self.quietInterval))
                wait(hasPassed ? (group.holdsPackets ? untilLook : -1) : Self.retryDelay, forPackets: hasPassed)
            } catch {
                tell(.behind(since: began, reason: "\(error)"), group)
                wait(4 * Self.retryDelay, forPackets: false)
            }
        }
        queues = [:]
    }

    private func wait(_ milliseconds: Int32, forPackets: Bool) {
        let files = [wakeUp] + (forPackets ? queues.values.map(\.socket) : [])
        var requests = files.map { pollfd(fd: $0.descriptor, events: Int16(POLLIN), revents: 0) }
        poll(&requests, nfds_t(requests.count), milliseconds)
        var count: eventfd_t = 0
        if requests[0].revents != 0 { eventfd_read(wakeUp.descriptor, &count) }
    }

    /// Packets are taken first, so each was sent before the files are looked at.
    ///
    /// - Returns: false if they have to wait a moment longer.
    private func passPackets(of group: SynchronousGroup) throws -> Bool {
        for member in group.members where outdated.withLock({ $0.remove(member.app) }) != nil {
            if let address = member.address { queues[address] = nil }
        }
        for address in group.members.compactMap(\.address) {
            if queues[address] == nil { queues[address] = try PacketQueue(of: address) }
            queues[address]?.receive()
        }
        if group.holdsPackets {
            guard try replicate(group) else { return false }
            tell(.acknowledged, group)
            try continueFlush(of: group)
        }
        guard flush.withLock({ $0?.isLast }) != true else { return true }
        for member in group.members where !member.isUnconfirmed { member.address.flatMap { queues[$0] }?.release() }
        return true
    }

    /// Call it after a round. What it writes back goes with the next one.
    private func continueFlush(of group: SynchronousGroup) throws {
        let now = MonotonicClock.nowMilliseconds()
        guard let wish = flush.withLock({ $0 }), wish.flushed == nil, now < wish.deadline, let freezer else { return }
        let streams = try claimStreams(of: group, try freezer.containers())
        defer { for stream in streams { stream.sender.endRound() } }
        guard streams.count(where: { $0.sender.writeBackDirtyPages() }) == 0,
            try !hasChanges(streams, links(of: group)),
            !wish.isLast || now - changedAt > ChangeScanner.settlingTime + Int64(Self.retryDelay)
        else { return }
        for stream in streams { stream.sender.markProgress() }
        flush.withLock { if $0 == wish { $0?.flushed = group.members } }
    }

    private func tell(_ status: RoundStatus, _ group: SynchronousGroup) {
        let isKnown =
            reported?.members == group.members && (reported?.status == .acknowledged) == (status == .acknowledged)
        if isKnown {
            guard case .behind(let since, _) = reported?.status, source.senders.comparedAt(group.apps) ?? since > since
            else { return }
        }
        reported = (group.members, status)
        if case .behind(_, let reason) = status, !isKnown {
            log.info("the packets of \(group.apps.joined(separator: ", ")) wait: \(reason)")
        }
        for member in group.members {
            if let standby = member.standby { report(.rounds(app: member.app, session: standby.session, status)) }
        }
    }

    // MARK: Rounds

    /// - Returns: false if the apps can't be frozen at the moment, or an idle standby is slow.
    private func replicate(_ group: SynchronousGroup) throws -> Bool {
        if let reason = group.members.compactMap(\.address).compactMap(HeldPackets.obstacle).first {
            throw Behind(description: reason)
        }
        let freezer = try freezer ?? GroupFreezer(group.apps)
        self.freezer = freezer
        let containers = try freezer.containers()
        let streams = try claimStreams(of: group, containers)
        defer { for stream in streams { stream.sender.endRound() } }
        let now = MonotonicClock.nowMilliseconds()
        if now >= nextHeartbeat { for stream in streams { try stream.sender.audit() } }
        let isAcknowledged = reported?.members == group.members && reported?.status == .acknowledged
        let links = links(of: group)
        if let reason = try links.compactMap({ try $0.obstacle() }).first { throw Behind(description: reason) }
        if try hasChanges(streams, links) {
            let isCaptured = try freezer.whileLocked(containers) { try capture(streams, links, freezer, containers) }
            changedAt = MonotonicClock.nowMilliseconds()
            guard isCaptured == true else {
                let since = unfrozenSince ?? now
                unfrozenSince = since
                guard now - since < Self.freezeLimit else { throw Behind(description: "its processes can't be frozen") }
                return false
            }
        }
        unfrozenSince = nil
        // A page that was written back is mostly as an earlier round has sent it.
        if isAcknowledged, now < nextHeartbeat, streams.allSatisfy({ $0.sender.unsentBytes == 0 }) { return true }
        for (standby, own) in Dictionary(grouping: streams, by: \.standby) {
            guard try send(own, to: standby, mayWait: isAcknowledged && now < nextHeartbeat + Self.idleLimit) else {
                return false
            }
        }
        guard now >= nextHeartbeat else { return true }
        nextHeartbeat = now + Self.heartbeatInterval
        for stream in streams { stream.sender.markProgress() }
        return true
    }

    private func claimStreams(of group: SynchronousGroup, _ containers: [String: [UInt8]]) throws -> [Stream] {
        var streams: [Stream] = []
        do {
            for member in group.members {
                guard let standby = member.standby?.node else { continue }
                for (part, identity) in try parts(of: member.app, containers[member.app] ?? []) {
                    guard let sender = source.senders.claimForRound(member.app, on: standby.id, part, identity) else {
                        throw Behind(description: "\(standby.name) is catching up")
                    }
                    streams.append(Stream(app: member.app, standby: standby, sender: sender))
                }
            }
        } catch {
            for stream in streams { stream.sender.endRound() }
            throw error
        }
        return streams
    }

    /// An update or a rollback may have given the app other folders, so Docker is asked after each start.
    private func parts(of app: String, _ containers: [UInt8]) throws -> [String: FileIdentity] {
        if let known = files[app], known.containers == containers { return known.folders }
        guard let newest = FreezerList(String(decoding: containers, as: UTF8.self)).entries.last?.container,
            let container = try blocking({ [source] in try await source.docker.container(newest) })
        else { throw Behind(description: "it has not been started yet") }
        var parts: [String: FileIdentity] = [:]
        for folder in try source.data.parts(of: container) {
            var status = stat()
            guard stat(folder.path, &status) == 0 else { throw FileError("read", folder.path) }
            parts[folder.part] = FileIdentity(status)
        }
        let links = try blocking { [source] in try await source.data.singleFiles(of: container) }
        files[app] = Files(containers: containers, folders: parts, links: links)
        return parts
    }

    private func links(of group: SynchronousGroup) -> [SingleFileLinks] {
        group.members.filter { $0.standby != nil }.compactMap { files[$0.app]?.links }
    }

    /// The links come first: whoever has refreshed them meanwhile has changed their volume.
    private func hasChanges(_ streams: [Stream], _ links: [SingleFileLinks]) throws -> Bool {
        try links.contains { try $0.isOutdated() } || streams.contains(where: \.sender.hasChanges)
    }

    /// Reads the changes of all folders as they are at one moment.
    ///
    /// - Returns: false if that needs a freeze, which is not possible now.
    private func capture(
        _ streams: [Stream], _ links: [SingleFileLinks], _ freezer: GroupFreezer, _ containers: [String: [UInt8]]
    ) throws -> Bool {
        var room = streams.reduce(Round.changeLimit) { $0 - $1.sender.unsentBytes }
        for _ in 0..<Self.unfrozenAttempts
        where room > Round.changeLimit / 2 && streams.allSatisfy(\.sender.mayComeToRest) {
            try read(streams, links, isFrozen: false, room: &room)
            if try !hasChanges(streams, links) { return true }
        }
        return try freezer.whileFrozen(containers) { try read(streams, links, isFrozen: true, room: &room) } != nil
    }

    private func read(_ streams: [Stream], _ links: [SingleFileLinks], isFrozen: Bool, room: inout Int) throws {
        for own in links where own.canLink { try own.refresh() }
        for stream in streams {
            guard try stream.sender.captureRound(isFrozen: isFrozen, room: &room) else {
                throw Behind(description: "it writes faster than \(stream.standby.name) can follow")
            }
        }
    }

    /// - Returns: false if the standby hasn't answered a round without changes, for which no packet waits.
    private func send(_ streams: [Stream], to standby: PlacedNode, mayWait: Bool) throws -> Bool {
        let round = Round(parts: streams.map { $0.sender.part(of: $0.app) })
        do { try blocking { [source] in try await RoundRoutes.send(round, to: standby, source.client) } } catch {
            let isRefusal = error is Problem
            for queue in queues.values { queue.receive() }
            let isIdle = round.parts.allSatisfy(\.changes.isEmpty) && !queues.values.contains(where: \.hasPackets)
            if mayWait, isIdle, !isRefusal { return false }
            for stream in streams { stream.sender.requireSnapshot() }
            let silence = "\(standby.name) has not confirmed its writes in time"
            throw Behind(description: isRefusal ? "\(standby.name): \(error)" : silence)
        }
        for (stream, part) in zip(streams, round.parts) { stream.sender.confirmRound(part.state) }
        return true
    }

    private func blocking<T: Sendable>(_ work: @escaping @Sendable () async throws -> T) throws -> T {
        let done = DispatchSemaphore(value: 0)
        nonisolated(unsafe) var result = Result<T, any Error>.failure(CancellationError())
        Task {
            do { result = .success(try await work()) } catch { result = .failure(error) }
            done.signal()
        }
        done.wait()
        return try result.get()
    }
}
