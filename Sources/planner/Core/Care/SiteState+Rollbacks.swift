import Contracts

/// The versions of apps before their updates, and the way back to them.
extension SiteState {
    /// The new version has started, so the earlier one no longer comes back by itself.
    mutating func noteStart(of app: AppRecord, after placed: AppRecord) {
        guard supports(.rollbacks), let node = app.node else { return }
        let earlier = placed.earlier
        let dependencies = dependencyStates(of: placed)
        if care.watch?.app == app.name, earlier != nil {
            care.watch?.until = time + Self.watchTime
            for name in [app.name] + dependencies.map(\.app) { apps[name]?.isWatched = true }
        }
        let isUpdate = earlier.map { $0.specification != app.shared } ?? false
        let replacesAll = isUpdate && !supports(.versionHistory)
        care.versions.removeAll { $0.app == app.name && (replacesAll || $0.isRestored) }
        guard isUpdate, let earlier else { return }
        let old = earlier.specification.value
        let data = keptData(of: placed, sharedWith: old)
        let own = KeptState(specification: old, node: node, number: earlier.incarnation, data: data)
        remember(
            earlier, on: node, states: supports(.versionHistory) ? [own] + dependencies : [], orderedAt: placed.since)
    }

    /// Whether a new version that has failed stays. Its device sends a condition only if it has written to its data.
    func keepsNewVersion(of placed: AppRecord, after receipt: Receipt) -> Bool {
        supports(.keptWrites) && placed.earlier != nil && receipt.condition != nil && !placed.startsFromCopy
    }

    /// Whether the earlier version must not come back without the word of the app's device.
    func mayHaveConvertedData(_ placed: AppRecord) -> Bool {
        guard supports(.keptWrites), let earlier = placed.earlier, earlier.specification != placed.shared else {
            return false
        }
        return !keptData(of: placed, sharedWith: earlier.specification.value).isEmpty
    }

    /// The app has lost its device during an update, and goes on with the new version. The device keeps the earlier
    /// data at the next start, unless it has done that.
    mutating func rememberInterruptedUpdate(_ placed: AppRecord) {
        guard mayHaveConvertedData(placed), let earlier = placed.earlier, let node = placed.node else { return }
        let old = earlier.specification.value
        let own = KeptState(
            specification: old, node: node, number: earlier.incarnation, data: keptData(of: placed, sharedWith: old))
        endFirstStart(of: placed.name)
        remember(earlier, on: node, states: [own], orderedAt: min(placed.since, time - 1))
        care.versions[care.versions.count - 1].awaitsSuccessor = true
    }

    /// How to undo the update after which an app fails; nil if it had none within the last day.
    func remedy(forUpdateOf app: AppRecord) -> String? {
        guard let last = care.versions.last(where: { $0.app == app.name }), last.version.specification != app.shared,
            time - (last.until - DataForUpdate.lifetime) < 24 * Self.hour
        else { return nil }
        let way = "sudo poise logs \(app.name). To undo its update: sudo poise rollback \(app.name)"
        guard last.states.first?.data.isEmpty == false else { return way }
        return way + ", which sets aside what was written since. With --keep-data the earlier version gets that, too"
    }

    /// The new version has run, and has failed its trial. It has left the app's own data alone, but perhaps not that of
    /// the apps which it depends on.
    mutating func noteFailedUpdate(_ placed: AppRecord) {
        let dependencies = dependencyStates(of: placed)
        guard let earlier = placed.earlier, let node = placed.node, !dependencies.isEmpty else { return }
        let own = KeptState(
            specification: earlier.specification.value, node: node, number: placed.incarnation, data: [])
        remember(earlier, on: node, states: [own] + dependencies, orderedAt: placed.since)
        guard care.watch?.app != placed.name else { return }
        let advice = "`poise rollback \(supports(.keptWrites) ? "--deps " : "")\(placed.name)` sets that back"
        apps[placed.name]?.why += AppReason(.mayHaveChangedData, dependencies[0].app, advice)
    }

    mutating func remember(_ version: EarlierVersion, on node: NodeID, states: [KeptState], orderedAt: Int64) {
        var new = PreviousVersion(version: version, node: node, until: time + DataForUpdate.lifetime, states: states)
        if supports(.versionHistory) {
            new.number = care.newNumber()
            new.orderedAt = orderedAt
        }
        if supports(.versionHistory), care.watch?.app == new.app { care.watch?.version = new.number }
        let kept = versions(keptWith: version)
        care.versions.removeAll { $0.app == new.app && !kept.contains($0) }
        care.versions.append(new)
    }

    /// Those of an app that stay when it gets one more. Changed settings never displace the last other image.
    private func versions(keptWith new: EarlierVersion) -> [PreviousVersion] {
        let app = new.specification.value
        let own = Array(care.versions.filter { $0.app == app.name }.reversed())
        let other = own.first { !$0.version.specification.value.hasSameImage(as: app) }
        return Array(((other.map { [$0] } ?? []) + own.filter { $0 != other }).prefix(PreviousVersion.limit - 1))
    }

    /// What an app writes to, as far as its device keeps it before an update.
    ///
    /// - Parameter isArriving: whether the data comes from a standby, so that its records still name the lost device.
    func keptData(of app: AppRecord, isArriving: Bool = false) -> [DataName] {
        let own = app.specification
        let written = own.volumes.filter { !$0.readOnly && !own.excludedPaths.contains($0.target) }
        let kept = localRecords(of: app).filter { record in
            (isArriving || record.node == app.node) && !isTied(record)
                && (record.name.kind == .image || written.contains { DataName($0)?.contains(record.name) == true })
        }
        return own.keepsEarlierData ? kept.map(\.name).sorted() : []
    }

    private func keptData(of app: AppRecord, sharedWith earlier: AppSpecification, isArriving: Bool = false)
        -> [DataName]
    {
        keptData(of: app, isArriving: isArriving).filter { name in
            name.kind == .image || earlier.data.contains { $0.contains(name) }
        }
    }

    /// The other data that a new version may change: that of the services of its project which it depends on.
    func dependencyStates(of app: AppRecord) -> [KeptState] {
        guard supports(.versionHistory), app.specification.keepsEarlierData else { return [] }
        var seen = Set(keptData(of: app))
        return prerequisites(of: app).dropLast().compactMap { name in
            guard let other = apps[name], other.phase.isPlaced, let node = other.node,
                other.specification.project == app.specification.project
            else { return nil }
            let data = keptData(of: other).filter { seen.insert($0).inserted }
            let state = KeptState(specification: other.specification, node: node, number: app.incarnation, data: data)
            return data.isEmpty ? nil : state
        }
    }

    /// See ``PlacedApp/dataForUpdate``.
    func dataForUpdate(of app: AppRecord) -> DataForUpdate? {
        guard supports(.rollbacks), app.phase == .placed else { return nil }
        if let version = care.versions.first(where: { $0.app == app.name && $0.awaitsSuccessor }) {
            var update = DataForUpdate(
                needsWayBack: false, restores: nil, reachable: reachableStates(afterUpdateOf: app))
            update.own = version.states.first
            return update
        }
        let restored = care.versions.first {
            $0.isRestored && $0.version.specification == app.shared && $0.node == app.node
        }
        guard restored != nil || app.earlier.map({ $0.specification != app.shared }) == true else { return nil }
        let dependencies = restored == nil ? dependencyStates(of: app) : []
        return DataForUpdate(
            needsWayBack: care.watch?.app == app.name && care.watch?.cause == nil,
            restores: restored?.version.incarnation, dependencies: dependencies.isEmpty ? nil : dependencies,
            reachable: supports(.versionHistory) ? reachableStates(afterUpdateOf: app) : nil)
    }

    /// See ``DataForUpdate/reachable``.
    private func reachableStates(afterUpdateOf app: AppRecord) -> [UInt64] {
        let project = app.specification.project
        let others = care.versions.filter { $0.app != app.name && $0.version.specification.value.project == project }
        let versions = others + (app.earlier.map(versions(keptWith:)) ?? care.versions.filter { $0.app == app.name })
        let updating = apps.values.filter { $0.specification.project == project && $0.earlier != nil }
        let numbers = versions.flatMap { [$0.version.incarnation] + $0.states.map(\.number) }
        return Set(numbers + updating.flatMap { [$0.incarnation, $0.earlier?.incarnation ?? 0] }).sorted()
    }

    // MARK: Apps that don't run when they are updated

    /// Keeps the version that has run last, once it is replaced. Its data is kept at the first start of the new one.
    mutating func rememberResting(_ old: AppRecord) {
        guard supports(.restingVersions), let new = apps[old.name]?.shared, new != old.shared else { return }
        guard !care.versions.contains(where: { $0.app == old.name && $0.awaitsSuccessor }) else {
            return care.versions.removeAll { $0.hasPresentData && $0.version.specification == new }
        }
        guard old.rests, old.incarnation > 0, let node = localRecords(of: old).first?.node ?? old.node ?? old.keptOn
        else { return }
        let own = KeptState(specification: old.specification, node: node, number: nextIncarnation, data: [])
        nextIncarnation += 1
        // A version that is replaced at the very time of its order would pass for the result of a rollback.
        remember(EarlierVersion(old), on: node, states: [own], orderedAt: time - 1)
        care.versions[care.versions.count - 1].awaitsSuccessor = true
        care.versions[care.versions.count - 1].hasPresentData = true
    }

    /// Names the data that the device of a placed app keeps before it starts that.
    mutating func noteFirstStart(of app: AppRecord) {
        guard app.phase == .placed, let node = app.node,
            let index = care.versions.firstIndex(where: { $0.app == app.name && $0.awaitsSuccessor })
        else { return }
        var version = care.versions[index]
        guard version.hasPresentData || version.node != node else { return }
        let earlier = version.version.specification.value
        let confirmed = localRecords(of: app).filter(\.isConfirmed).map(\.name)
        version.node = node
        version.states[0].node = node
        version.states[0].data = keptData(of: app, sharedWith: earlier, isArriving: app.startsFromCopy).filter(
            confirmed.contains)
        version.hasPresentData = false
        // Of data that several versions have kept, a rollback takes the first in this list.
        care.versions.remove(at: index)
        care.versions.append(version)
    }

    mutating func endFirstStart(of name: String) {
        guard let index = care.versions.firstIndex(where: { $0.app == name && $0.awaitsSuccessor }) else { return }
        care.versions[index].awaitsSuccessor = false
        care.versions[index].hasPresentData = false
    }

    // MARK: The rollback of format 3

    func check(rollBack name: String, withData: Bool) throws(Refusal) {
        guard let app = apps[name] else { throw Refusal(.unknownApp, name) }
        guard let previous = care.versions.last(where: { $0.app == name }),
            previous.version.specification != app.shared
        else {
            let cluster = wording("cluster", released: "site")
            throw Refusal(.orderWithoutEffect, "the \(cluster) knows no earlier version of \(name)")
        }
        if withData, let own = previous.states.first, own.number != previous.version.incarnation {
            throw Refusal(.orderWithoutEffect, "only a newer `poise rollback` can bring that data of \(name) back")
        }
        guard app.phase != .moving, app.phase != .placed else {
            throw Refusal(.appMoving, "\(name) is being moved or started: try again when it runs")
        }
        if withData, let record = localRecords(of: app).first(where: { $0.node != previous.node }) {
            throw Refusal(
                .dataElsewhere,
                "the earlier data of \(name) is on \(self.name(of: previous.node)), and it has moved to \(self.name(of: record.node)) since"
            )
        }
        try check([SubmittedApp(specification: previous.version.specification.value)])
    }

    mutating func rollBack(_ name: String, withData: Bool) {
        guard let app = apps[name], let index = care.versions.lastIndex(where: { $0.app == name }) else { return }
        let earlier = care.versions[index].version.specification.value
        care.versions[index].isRestored = withData
        if care.watch?.app == name { stopWatching() }
        if earlier.imageDigests != app.specification.imageDigests {
            care[.image, name]?.rejectedImage = app.specification.imageDigests
        }
        cancelRollingUpdate(after: app, "was rolled back")
        replace(app, by: SubmittedApp(specification: earlier), at: time)
    }
}
