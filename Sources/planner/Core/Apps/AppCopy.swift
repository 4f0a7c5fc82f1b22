public import Contracts
import Identity

/// A complete copy of a protected app on another node. If the app's node falls silent, the app goes on from it.
public struct AppCopy: FieldCodable, Hashable {
    public var node: NodeID
    /// Block time at which the node reported it, milliseconds.
    public var time: Int64
    /// See ``Receipt/takenAt``. Since format 4.
    var takenAt: Int64?
    /// The app's data that it lacks, or to which another app has written since. This and the next since format 5.
    var omitted: [DataName] = []
    /// Whether it is of ``RestingData``, and the app has not run since.
    var isOfRest = false

    func covers(_ record: DataRecord) -> Bool { !omitted.contains(where: record.name.overlaps) }

    public static let fields = ByteFields(
        Self.init(node:time:takenAt:omitted:isOfRest:), .value(\.node), .value(\.time),
        ByteField<Self, Int64?>.since(4, .optional(\.takenAt), default: nil),
        ByteField<Self, [DataName]>.since(
            5, .list(\.omitted, "the data that a standby lacks", limit: DataOrder.limit), default: []),
        ByteField<Self, Bool>.since(5, .value(\.isOfRest), default: false))
}

extension SiteState {
    /// Milliseconds of silence after which another node gets the copies. The first copy of a large app takes long.
    private static let copyTargetSilence: Int64 = 60_000
    /// Milliseconds between two replacements of an app's standby. It may be the standby itself that fills each disk.
    private static let replacementInterval: Int64 = 86_400_000
    /// A synchronous standby can't keep up if it has fallen behind so often within so many milliseconds.
    static let lapseLimit = 3
    private static let lapseWindow: Int64 = 600_000
    /// A default standby then only follows for as many milliseconds as its app had run, within these bounds. Apps that
    /// start together overload their devices only for a while.
    private static let unsteadyTime: ClosedRange<Int64> = 60_000...900_000

    /// The nodes that get the copies of a running app: fewer than it wants if not enough others could run it. They stay the same as long
    /// as they can.
    func copyTargets(of app: AppRecord, _ ports: HostPorts) -> [NodeID] {
        guard needsStandby(app), let count = app.protection.map({ Int($0.copies) }) else { return [] }
        var targets: [NodeID] = []
        // Apps that share data can go on only together.
        let first = protectedGroup(of: app).first
        let shared = supports(.standbyChoice) && first?.name == app.name ? [] : first?.copyTargets ?? []
        let own = app.copyTargets.filter { app.hasCopy(on: $0) || !hasFullDisk($0) }
        for node in shared + own + app.copies.map(\.node) where targets.count < count {
            if !targets.contains(node), mayCopy(app, to: node, ports) { targets.append(node) }
        }
        guard targets.count < count else { return targets }
        let others = possibleStandbys(of: app, besides: targets, ports)
        let withRoomFirst = others.filter { !hasFullDisk($0) } + others.filter(hasFullDisk)
        return targets + withRoomFirst.prefix(count - targets.count)
    }

    /// Each app prefers other nodes, so that all nodes get their part. Those with memory for it come first.
    private func possibleStandbys(of app: AppRecord, besides targets: [NodeID], _ ports: HostPorts) -> [NodeID] {
        func preference(_ node: NodeID) -> Digest {
            Digest(of: Array(app.name.utf8) + node.bytes, domain: "poise/copy-target/1")
        }
        let others = members.map(\.id).filter { !targets.contains($0) && mayCopy(app, to: $0, ports) }
        var preferred = others.sorted { preference($0) < preference($1) }
        if app.defaultProtection != nil {
            let able = preferred.filter { canTakeOver(app, on: $0) }
            preferred = able + preferred.filter { !able.contains($0) }
        }
        guard plansByNeed else { return preferred }
        let full = preferred.filter { lackOfRoom(for: group(of: app), on: $0) != nil }
        let small = full.filter { isTooSmall($0, for: app) }
        return preferred.filter { !full.contains($0) } + full.filter { !small.contains($0) } + small
    }

    /// The first of them chooses the standby for all. Empty if the app is alone.
    private func protectedGroup(of app: AppRecord) -> [AppRecord] {
        app.group.compactMap { self[withRemoved: $0] }.filter(needsStandby)
    }

    /// A device that is silent or restarts is not too slow.
    ///
    /// - Parameter isLasting: whether snapshots have been failing for a while. That is reason enough.
    func noteLapse(ofStandbyOf app: inout AppRecord, isLasting: Bool) {
        guard supports(.standbyReplacement), app.isSynchronous,
            app.copyTargets.allSatisfy({ nodes[$0]?.isPresent == true })
        else { return }
        let new = repeatElement(time, count: isLasting ? Self.lapseLimit : 1)
        app.standbyLapses = (app.standbyLapses + new).suffix(Self.lapseLimit)
    }

    /// Whether a default standby has fallen behind so often of late that clients shouldn't wait for it again yet.
    func isUnsteady(standbyOf app: AppRecord) -> Bool {
        guard app.standbyLapses.count == Self.lapseLimit, let first = app.standbyLapses.first,
            let last = app.standbyLapses.last
        else { return false }
        let pause = min(max(last - app.since, Self.unsteadyTime.lowerBound), Self.unsteadyTime.upperBound)
        return last - first < Self.lapseWindow && time - last < pause
    }

    private func outrunsStandby(_ app: AppRecord) -> Bool {
        app.synchronousStandby == nil && app.standbyLapses.count { time - $0 < Self.lapseWindow } == Self.lapseLimit
    }

    /// Sends a running app's snapshots to another device, in place of one whose disk is nearly full, that is too small
    /// or that can't keep up. The old standby stays until the new one is complete.
    func replaceStandby(of app: inout AppRecord, _ ports: HostPorts) {
        guard supports(.standbyReplacement), !app.copyTargets.isEmpty else { return }
        let isBehind = group(of: app).contains(where: outrunsStandby)
        let isUnfit = { [app] (node: NodeID) in hasFullDisk(node) || isTooSmall(node, for: app) }
        guard let unfit = app.copyTargets.firstIndex(where: { isBehind || isUnfit($0) }) else { return }
        if let last = app.standbyReplacedAt, time - last < Self.replacementInterval { return }
        let group = protectedGroup(of: app)
        guard group.isEmpty || group[0].name == app.name else { return }
        let other = possibleStandbys(of: app, besides: app.copyTargets, ports).first { node in
            !isUnfit(node) && group.allSatisfy { mayCopy($0, to: node, ports) }
        }
        guard let other else { return }
        app.copyTargets[unfit] = other
        app.standbyReplacedAt = time
        if app.defaultProtection != nil { app.standbyLapses = [] }
    }

    /// An app may have ``Protection/always`` only because it shares the network of one with data.
    func needsStandby(_ app: AppRecord) -> Bool {
        app.isSynchronous || app.defaultProtection != nil ? !localRecords(of: app).isEmpty : app.protection != nil
    }

    private func hasFullDisk(_ node: NodeID) -> Bool {
        supports(.standbyChoice) && nodes[node]?.report?.load.storage?.fullDisks.isEmpty == false
    }

    /// The nodes that have a standby of an app, and of all apps with data that move with it.
    func standbys(of app: AppRecord) -> [NodeID] {
        guard !app.group.isEmpty else { return app.copies.map(\.node) }
        let members = group(of: app).filter { !$0.copies.isEmpty || !localRecords(of: $0).isEmpty }
        let candidates = members.first?.copies.map(\.node) ?? []
        return candidates.filter { node in members.allSatisfy { $0.hasCopy(on: node) } }
    }

    /// The newest copy that an app can go on from now.
    func usableCopy(of app: AppRecord) -> AppCopy? {
        standbysForFailover(of: app).first { nodes[$0.node]?.isPresent == true }
    }

    private func mayCopy(_ app: AppRecord, to node: NodeID, _ ports: HostPorts) -> Bool {
        guard node != app.node, let record = nodes[node] else { return false }
        if record.absent, app.copyTargets.contains(node) { return time - record.seenAt < Self.copyTargetSilence }
        if record.phase.isShuttingDown, app.copyTargets.contains(node) { return true }
        // A device is often slow for only seconds. If it can't keep up, `replaceStandby` finds another.
        let isOnlySlow = supports(.standbyReplacement) && isTooSlowForApps(record) && !record.losesApps
        if isOnlySlow, app.isSynchronous || app.defaultProtection != nil, app.copyTargets.contains(node) { return true }
        return refusal(of: app, on: node, ports, asStandby: true) == nil
    }
}

extension AppRecord {
    /// Takes the app off its silent node, and has it go on from its copy.
    mutating func requeue(from copy: AppCopy, _ why: AppReason, at time: Int64) {
        requeue(why, at: time)
        copyTargets = []
        preferredNode = copy.node
        if isBoundToVolumes { volumeNode = copy.node }
    }

    func hasCopy(on node: NodeID) -> Bool { copies.contains { $0.node == node } }

    /// Just before the app arrives at a node that gets its copies: the source gets them now, as it has the files.
    mutating func swapWithStandby() {
        guard let source = node, let target = move?.to else { return }
        copyTargets = copyTargets.map { $0 == target ? source : $0 }
    }

    /// Whether the app is about to start from its copy.
    var startsFromCopy: Bool { phase == .placed && copies.contains { $0.node == node } }

    /// Notes that a node has a new copy. Of older ones, no more are kept than the app should have.
    mutating func addCopy(on node: NodeID, at time: Int64, takenAt: Int64?) {
        if copyOverdueAt == nil { copyDelay = nil }
        copies.removeAll { $0.node == node }
        let new = AppCopy(node: node, time: time, takenAt: takenAt, omitted: rest?.omitted ?? [], isOfRest: rest != nil)
        copies.insert(new, at: 0)
        copies = Array(copies.prefix(Int(protection?.copies ?? 0)))
    }
}
