import Contracts

/// When a device has had the hardware with a stable path. Times are block time.
struct Plug: FieldCodable, Hashable {
    /// Of one device. Those that were pulled first are forgotten first.
    static let limit = 2 * Attachments.hardwareLimit

    var path: String
    var since: Int64
    /// Of the last report that had it; nil while it is there.
    var until: Int64?

    static let fields = ByteFields(
        Self.init, .text(\.path, "a path of hardware", limit: DeviceMapping.pathLimit), .value(\.since),
        .optional(\.until))
}

extension NodeRecord {
    /// Call it before the report with these facts is applied.
    ///
    /// - Returns: the paths that the device has lacked until now.
    mutating func notePlugs(in facts: Facts, at time: Int64) -> [String] {
        guard let present = facts.attachments?.hardware else { return [] }
        let earlier = report?.load.facts.attachments?.hardware
        plugs.removeAll { $0.until != nil && present[$0.path] != nil }
        for (index, plug) in plugs.enumerated() where plug.until == nil && present[plug.path] == nil {
            plugs[index].until = reportedAt
        }
        let new = present.keys.filter { path in Attachments.isStable(path) && !plugs.contains { $0.path == path } }
        let all = (plugs + new.map { Plug(path: $0, since: time) }).sorted {
            ($0.until ?? .max, $0.path) > ($1.until ?? .max, $1.path)
        }
        plugs = all.prefix(Plug.limit).sorted { $0.path < $1.path }
        return earlier.map { earlier in present.keys.filter { earlier[$0] == nil }.sorted() } ?? []
    }
}

/// An app follows hardware that is carried to another device: see docs/decisions/0087-hardware.md. Since format 5.
///
/// A running app moves there by a restart. The data of a pending one is transferred, after the promotion of its
/// standby if its device is away. These rules only say where the hardware is.
extension SiteState {
    /// Milliseconds for which two devices must both have had a path, so that it can't be one piece that was carried.
    private static let twinTime: Int64 = 10_000

    private func missingHardware(of app: AppRecord, on node: NodeID) -> [String] {
        app.shared.hardware.filter { facts(of: node)?.lacks(hardware: $0) == true }
    }

    /// Whether an app is on a device that has lost its hardware.
    func lacksHardware(_ app: AppRecord) -> Bool { app.node.map { !missingHardware(of: app, on: $0).isEmpty } ?? false }

    /// The devices that are not away and have this path, in ascending order.
    private func holders(of path: String) -> [NodeID] {
        memberIDs.filter { !isAway($0) && facts(of: $0)?.attachments?.hardware[path] != nil }
    }

    /// Whether two devices have had this path at the same time. Cheap adapters have no serial number.
    private func areTwins(_ path: String, _ a: NodeID, _ b: NodeID) -> Bool {
        guard let first = period(of: path, on: a), let second = period(of: path, on: b) else { return false }
        return min(first.until, second.until) - max(first.since, second.since) > Self.twinTime
    }

    /// A device of a quiet site seldom reports, unless something changes.
    private func period(of path: String, on node: NodeID) -> (since: Int64, until: Int64)? {
        guard let record = nodes[node], let plug = record.plugs.first(where: { $0.path == path }) else { return nil }
        return (plug.since, plug.until ?? (record.absent ? record.reportedAt : time))
    }

    /// The device to which the app's hardware was carried from `home`; nil if that would be a guess.
    private func destination(of app: AppRecord, from home: NodeID) -> NodeID? {
        let gone = isAway(home) ? app.shared.hardware.filter(Attachments.isStable) : missingHardware(of: app, on: home)
        guard app.isMovable, !gone.isEmpty, gone.allSatisfy(Attachments.isStable) else { return nil }
        let found = holders(of: gone[0]).filter { node in
            gone.allSatisfy { holders(of: $0).contains(node) && !areTwins($0, home, node) }
        }
        return found.count == 1 && refusal(of: app.needsOfStart, on: found[0]) == nil ? found[0] : nil
    }

    /// The members to which an app's data may go from these. Missing hardware sends it only after that very piece.
    func nodes(toGather app: AppRecord, from homes: [NodeID]) -> [NodeID] {
        let lacking = homes.filter {
            !missingHardware(of: app, on: $0).isEmpty && refusal(of: app.needs, on: $0) == nil
        }
        guard lacking.count == homes.count else { return memberIDs }
        return destination(of: app, from: homes[0]).map { [$0] } ?? []
    }

    /// Whether the hardware of an app whose data is away is on another device than this standby.
    func hasHardware(_ app: AppRecord, besides standby: AppCopy) -> Bool {
        guard let home = localRecords(of: app).map(\.node).first(where: isAway),
            let target = destination(of: app, from: home)
        else { return false }
        return target != standby.node && destination(of: app, from: standby.node) == target
    }

    /// At the end of a block: gives running apps the goal at which their hardware is.
    mutating func sendAppsAfterHardware() {
        let lacking = apps.values.filter { $0.phase == .running && $0.next == nil && lacksHardware($0) }
        for app in lacking.sorted(by: { $0.name < $1.name }) where apps[app.name]?.goal == nil {
            guard let target = app.node.flatMap({ destination(of: app, from: $0) }), canCarry(app, to: target) else {
                continue
            }
            for member in group(of: app) { apps[member.name]?.goal = target }
        }
    }

    /// Whether an app has ended without its hardware, which is elsewhere now. It can neither restart nor move.
    func isStranded(_ app: AppRecord) -> Bool {
        guard app.phase == .running, lacksHardware(app), let node = app.node, let record = nodes[node],
            record.report?.load.apps.contains(where: { $0.app == app.name }) == false
        else { return false }
        // A report from before its start says nothing.
        let isKnown = app.seenAt < record.reportedAt || app.measuredIncarnation == app.incarnation
        return isKnown && destination(of: app, from: node) != nil
    }

    /// Hardware has appeared on a device. A container keeps the number that its device node had at its start, and a
    /// stick often comes back with another one.
    mutating func giveHardware(_ paths: [String], toAppsOn node: NodeID) {
        for app in apps.ascending where app.shared.hardware.contains(where: paths.contains) {
            apps[app.name]?.exclusions.removeAll { $0.node == node }
            apps[app.name]?.failedNodes.removeAll { $0 == node }
            let isRenumbered = app.shared.hardware.contains { paths.contains($0) && Attachments.isStable($0) }
            if app.phase == .running, app.node == node, isRenumbered, !lacksHardware(app) { restartInPlace(app.name) }
        }
    }

    // MARK: For people

    /// The hardware that an app lacks where it is, or where its data is; nil while it is on its way there.
    private func lack(of app: AppRecord) -> (path: String, home: NodeID?)? {
        guard !app.rests, app.phase != .moving, let first = app.shared.hardware.first else { return nil }
        guard let home = app.node ?? localRecords(of: app).first?.node else {
            let lacking = app.shared.hardware.first { path in
                let candidates = memberIDs.filter { !isAway($0) && refusal(of: app.needs, on: $0) == nil }
                return !candidates.isEmpty && candidates.allSatisfy { facts(of: $0)?.lacks(hardware: path) == true }
            }
            return lacking.map { ($0, nil) }
        }
        if let target = destination(of: app, from: home), isAway(home) || canCarry(app, to: target) { return nil }
        guard isAway(home) else { return missingHardware(of: app, on: home).first.map { ($0, home) } }
        let standbys = standbysForFailover(of: app).map(\.node).filter { !isAway($0) }
        guard !standbys.isEmpty, standbys.allSatisfy({ !missingHardware(of: app, on: $0).isEmpty }) else { return nil }
        return (missingHardware(of: app, on: standbys[0]).first ?? first, home)
    }

    func reason(ofMissingHardware app: AppRecord) -> String? {
        lack(of: app).map { path, home in
            guard let home else { return "no device that may run it has \(path)" }
            guard nodes[home] != nil else { return "its standby waits until a device has \(path)" }
            return isAway(home)
                ? "\(path) is on \(name(of: home)), which is silent" : "\(name(of: home)) has no \(path)"
        }
    }

    func problem(ofHardware app: AppRecord) -> SiteProblem? {
        guard let (path, home) = lack(of: app), let reason = reason(ofMissingHardware: app) else {
            return problem(ofLocalNetwork: app)
        }
        return SiteProblem(.hardware, app.name, reason, remedy: remedy(for: app, lacking: path, at: home))
    }

    /// The kernel deletes a macvlan interface with its parent, and doesn't make it again.
    private func problem(ofLocalNetwork app: AppRecord) -> SiteProblem? {
        guard app.phase == .running, let node = app.node else { return nil }
        let networks = app.needs.filter { if case .localNetwork = $0 { true } else { false } }
        guard let refusal = refusal(of: networks, on: node) else { return nil }
        let remedy =
            "check the cable. If the interface was deleted, make it again, and then: sudo poise restart \(app.name)"
        return SiteProblem(.hardware, app.name, "it runs on \(name(of: node)), and \(refusal)", remedy: remedy)
    }

    private func remedy(for app: AppRecord, lacking path: String, at home: NodeID?) -> String {
        let (found, isHomeAway) = (holders(of: path), home.map(isAway) == true)
        let standbys = standbysForFailover(of: app).map { name(of: $0.node) }.joined(separator: " or ")
        let toStandby = "plug it into \(standbys), which has the app's standby"
        guard let other = found.first(where: { refusal(of: needs(of: app), on: $0) == nil }) ?? found.first else {
            guard Attachments.isStable(path) else {
                return (isHomeAway ? toStandby : "plug it in again") + adviceOnStablePath(for: path)
            }
            let able = memberIDs.filter { !isAway($0) && refusal(of: app.needs, on: $0) == nil }.map(name(of:))
            return "plug it into one of the devices that allow it: \(able.sorted().joined(separator: ", "))"
        }
        let device = name(of: other)
        if let refusal = refusal(of: needs(of: app), on: other) {
            return "\(device) has it, but \(refusal). Change that, or plug it into another device"
        }
        guard app.isMovable else { return "\(device) has it, but the app may not be moved (poise.move)" }
        guard !isHomeAway else { return "that on \(device) may be other hardware: \(toStandby)" }
        let way = "sudo poise move \(app.name) \(device)"
        guard Attachments.isStable(path) else {
            return "\(path) of \(device) may be other hardware. If it is the same: \(way)"
                + adviceOnStablePath(for: path)
        }
        return "more than one piece has this ID. If that on \(device) is the right one: \(way)"
    }

    private func adviceOnStablePath(for path: String) -> String {
        let links = memberIDs.flatMap { facts(of: $0)?.attachments?.hardware ?? [:] }
        let stable = links.filter { $0.value == path && Attachments.isStable($0.key) }.map(\.key).min()
        let example = stable.map { ", such as \($0)" } ?? " in /dev/serial/by-id or the like"
        return ". An app follows its hardware if `devices` and POISE_PATHS name a stable path\(example)"
    }
}
