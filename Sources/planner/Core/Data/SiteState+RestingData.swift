import Contracts

/// Data keeps its standby whatever its apps do: see docs/decisions/0082-standbys-of-data.md. Since format 5.
///
/// A standby counts for a piece of data only until another app writes to that.
extension SiteState {
    /// At the end of a block.
    mutating func settleRestingData(of names: [String]) {
        guard supports(.restingStandbys) else { return }
        lazy var ports = HostPorts(self)
        let removed = removedUsersByRecord
        for name in names + removedApps.names {
            guard var app = self[withRemoved: name], app.protection != nil, !app.phase.isPlaced
            else { continue }
            followData(of: &app)
            if app.rest != nil {
                var source = asSource(app, removedUsers: removed)
                replaceStandby(of: &source, ports)
                app.copyTargets = copyTargets(of: source, ports)
                app.standbyReplacedAt = source.standbyReplacedAt
            }
            if app != self[withRemoved: name] { self[withRemoved: name] = app }
        }
        for app in removedApps.values where isObsolete(removed: app) { removedApps[app.name] = nil }
    }

    /// For an app that has been placed, and may write from now on.
    mutating func endRest(of name: String) {
        guard var app = apps[name], app.rest != nil || app.copies.contains(where: \.isOfRest) else { return }
        app.rest = nil
        // A start from this standby may fail, and be tried again.
        for (index, copy) in app.copies.enumerated() where copy.node != app.node { app.copies[index].isOfRest = false }
        apps[name] = app
    }

    /// For data that the operator has removed or replaced. A standby stays if it is all that is left of other data.
    func endStandbys(of app: inout AppRecord, for record: DataRecord) {
        app.omitFromStandbys([record.name])
        app.copies = app.copies.filter { isOnlyState($0, of: app) }
        app.rest = nil
    }

    /// Whether a standby has data whose device is away.
    func isOnlyState(_ copy: AppCopy, of app: AppRecord) -> Bool {
        supports(.restingStandbys) && localRecords(of: app).contains { isAway($0.node) && copy.covers($0) }
    }

    /// False for data that was removed or never made, and for a folder of the device that apps only read.
    func hasRecord(of name: DataName, for app: AppRecord) -> Bool {
        records(of: app).contains { $0.name.overlaps(name) }
    }

    /// For an app that runs nowhere.
    private func followData(of app: inout AppRecord) {
        let earlier = app.rest.take()
        let records = localRecords(of: app)
        guard !records.isEmpty, app.rests || app.copies.contains(where: \.isOfRest) else { return }
        let unused = records.filter { !isWritten($0, besides: app) }
        let homes = unused.map(\.node)
        // Of data that is away, the standby may be all that is left.
        guard let home = homes.first(where: isAway) ?? homes.first else {
            app.copies = []
            app.copyTargets = []
            return
        }
        let others = records.filter { $0.node != home || !unused.contains($0) }.map(\.name)
        // A snapshot must not create again what the operator has removed.
        let written = removedApps[app.name] == nil ? [] : app.data.filter(app.writes)
        let removed = written.filter { !hasRecord(of: $0, for: app) }
        let omitted = app.data.filter { others.contains(where: $0.overlaps) || removed.contains($0) }
        app.copies.removeAll { $0.node == home }
        app.omitFromStandbys(omitted)
        guard app.rests, !isAway(home), isSettled(records, of: app) else { return }
        let isSame = earlier?.node == home && earlier?.omitted == omitted
        app.rest = isSame ? earlier : RestingData(node: home, session: height, since: time, omitted: omitted)
    }

    private func isWritten(_ record: DataRecord, besides app: AppRecord) -> Bool {
        users(of: record).contains {
            $0.name != app.name && $0.node == record.node && !$0.hasEnded && $0.writes(record.name)
        }
    }

    /// Whether no container is still stopping on the data, and no device is replacing it.
    private func isSettled(_ records: [DataRecord], of app: AppRecord) -> Bool {
        !records.flatMap(users).contains(where: \.isStopping) && records.contains(where: \.isConfirmed)
            && reason(toAwaitExchange: app) == nil && reason(toAwaitTransfer: app) == nil
    }

    /// An app as if it ran beside its data. One that rests has its standby where the data's other apps have theirs.
    ///
    /// - Parameter removedUsers: see ``removedUsersByRecord``.
    func asSource(_ app: AppRecord, removedUsers: [DataRecord: [String]]) -> AppRecord {
        guard let rest = app.rest else { return app }
        let all = localRecords(of: app).flatMap {
            users(of: $0) + (removedUsers[$0] ?? []).compactMap { removedApps[$0] }
        }
        let sharers = all.filter { !$0.copyTargets.isEmpty || $0.name == app.name }
        var source = app
        source.phase = .running
        source.node = rest.node
        source.group = sharers.filter(\.isRunning).map(\.name).sorted() + sharers.filter(\.rests).map(\.name).sorted()
        return source
    }

    /// See ``Placement/resting``.
    var restingApps: [PlacedApp]? {
        guard supports(.restingStandbys) else { return nil }
        let idle = apps.values.filter { $0.hasStandbys && ($0.rests || $0.node == nil) }
        let resting = (idle + removedApps.values.filter(\.hasStandbys)).filter { !localRecords(of: $0).isEmpty }
        guard !resting.isEmpty else { return nil }
        return resting.sorted { $0.name < $1.name }.map { app in
            var placed = PlacedApp(
                specification: app.specification, address: app.address, node: app.rest?.node ?? .zero,
                incarnation: app.incarnation, running: true, copyTargets: app.copyTargets,
                copyNodes: app.copies.map(\.node),
                expectedData: expectedData(of: asSource(app, removedUsers: [:])),
                synchronousStandby: app.synchronousStandby,
                rest: app.rest)
            placed.defaultProtection = app.defaultProtection
            return placed
        }
    }
}

// MARK: - Removed apps

/// The standbys of data outlast its app, so that `poise down` doesn't leave the data on one device. The record of such
/// an app rests like a stopped one, but only the rules on standbys see it.
extension SiteState {
    /// Beyond this number, a removal ends the standbys.
    static let removedAppLimit = 1_000
    /// Milliseconds in which the apps of a project are removed, one after the other.
    private static let removalTime: Int64 = 600_000

    subscript(withRemoved name: String) -> AppRecord? {
        get { apps[name] ?? removedApps[name] }
        set { if removedApps[name] == nil { apps[name] = newValue } else { removedApps[name] = newValue } }
    }

    /// In ascending order.
    func removedUsers(of record: DataRecord) -> [AppRecord] {
        removedApps.values.filter { $0.uses(record.name) && localRecords(of: $0).contains(record) }
            .sorted { $0.name < $1.name }
    }

    /// The names of all ``removedUsers(of:)`` at once.
    var removedUsersByRecord: [DataRecord: [String]] {
        var users: [DataRecord: [String]] = [:]
        for app in removedApps.ascending {
            for record in Set(localRecords(of: app)) where app.uses(record.name) {
                users[record, default: []].append(app.name)
            }
        }
        return users
    }

    mutating func keepStandbys(ofRemoved app: AppRecord) {
        guard supports(.restingStandbys), app.hasStandbys, removedApps.count < Self.removedAppLimit else { return }
        var last = app
        last.endSynchronization(at: time)
        var removed = AppRecord(specification: app.specification, address: app.address, preferredNode: nil, since: time)
        removed.isStopped = true
        removed.incarnation = app.incarnation
        removed.hasImageVolumes = app.hasImageVolumes
        removed.copyTargets = app.copyTargets
        removed.copies = last.copies
        removed.defaultProtection = app.defaultProtection.map { _ in .following }
        removedApps[app.name] = removed
    }

    /// Whether its data is gone, or other apps have taken all of it over.
    private func isObsolete(removed app: AppRecord) -> Bool {
        localRecords(of: app).allSatisfy { isWritten($0, besides: app) && time - app.since > Self.removalTime }
    }

    /// The version with which a new app begins. If only the standby of a removed app of its name has the data, that
    /// is the version of the snapshot: as with any update, the new one follows when the data has failed over.
    func firstVersion(of entry: SubmittedApp) -> SubmittedApp {
        guard let removed = removedApps[entry.specification.name], removed.specification != entry.specification,
            mustDelayUpdate(to: AppRecord(entry, replacing: removed, at: time), from: removed)
        else { return entry }
        return SubmittedApp(specification: removed.specification)
    }

    /// Gives a new app the standbys of the removed one, if they are of its version.
    mutating func takeOverStandbys(for app: inout AppRecord) {
        guard let removed = removedApps[app.name] else { return }
        removedApps[app.name] = nil
        guard removed.shared == app.shared else { return }
        app.copies = removed.copies
        app.copyTargets = removed.copyTargets
        app.defaultProtection = removed.defaultProtection
    }
}

extension AppRecord {
    var rests: Bool { isStopped || hasEnded }
    var hasStandbys: Bool { !copies.isEmpty || !copyTargets.isEmpty }

    mutating func omitFromStandbys(_ names: [DataName]) {
        for (index, copy) in copies.enumerated() {
            copies[index].omitted = data.filter { copy.omitted.contains($0) || names.contains(where: $0.overlaps) }
        }
    }
}
