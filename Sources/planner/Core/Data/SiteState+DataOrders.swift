import Contracts

/// What the operator's orders do with data, and with new versions of apps that have data. Since format 3.
extension SiteState {
    func check(_ order: DataOrder) throws(Refusal) {
        switch order {
        case .claim(let names, let node):
            guard nodes[node] != nil else { throw Refusal(.unknownNode, node.short) }
            try checkRoom(for: names)
            try checkNoExchange(of: names)
            for name in names { try checkUnused(replaced(by: name, on: node)) }
        case .forget(let names, let node):
            try checkNoExchange(of: names)
            for name in names {
                guard let record = data[name, node] else {
                    throw Refusal(.unknownData, "\(self.name(of: node)) has no \(name)")
                }
                try checkUnused([record])
            }
        case .exchange(let exchange): try check(JointExchange(exchanges: [exchange], apps: [], versions: []))
        case .exchangeJointly(let joint): try check(joint)
        case .transfer(let transfer): try check(transfer)
        case .delete(let deletion): try check(deletion)
        case .settleLoss(let app, let device): try checkLoss(of: app, on: device)
        case .startAnew(let names, let forgotten, let node):
            try check(DataOrder.stop(apps: names))
            var stopped = self
            for name in names { stopped.stop(name) }
            try stopped.check(DataOrder.forget(forgotten, on: node))
        case .stop(let names), .start(let names):
            for name in names {
                guard let app = apps[name] else { throw Refusal(.unknownApp, name) }
                guard app.phase != .moving else {
                    throw Refusal(.appMoving, "\(name) is being moved: try again when it has arrived")
                }
            }
        }
    }

    func checkRoom(for names: [DataName]) throws(Refusal) {
        guard data.count + names.count(where: { data[$0].isEmpty }) > DataTable.limit else { return }
        throw Refusal(
            .tooManyApps,
            "the \(wording("cluster", released: "site")) has \(data.count) volumes and folders, at most "
                + "\(DataTable.limit) are allowed: remove some with `poise volumes remove`"
        )
    }

    private func checkUnused(_ records: [DataRecord]) throws(Refusal) {
        for record in records {
            guard let app = users(of: record).first(where: \.phase.isPlaced) else { continue }
            throw Refusal(.dataInUse, "\(app.name) uses \(record.name): stop it first")
        }
    }

    /// The records that no longer hold when a node has the newest state of this. Other devices keep the folders that are their own.
    private func replaced(by name: DataName, on node: NodeID) -> [DataRecord] {
        // A folder in it that has gone its own way is newer where it is.
        let places = [node] + data[name].map(\.node)
        let inner = data.records(within: name).filter {
            (places.contains($0.node) || nodes[$0.node] == nil)
                && isTied($0.name, to: $0.node) == isTied(name, to: $0.node)
        }
        return (data[name] + inner).filter { record in
            record.node == node || !isTied(record) || !users(of: record).contains(where: \.phase.isPlaced)
        }
    }

    mutating func perform(_ order: DataOrder) {
        switch order {
        case .claim(let names, let node):
            cancelExchanges(of: names)
            for name in names { claim(name, on: node) }
        case .forget(let names, let node):
            cancelExchanges(of: names)
            for record in names.compactMap({ data[$0, node] }) {
                noteEmptyStart(without: record)
                forgetOlderStates(of: record)
                data.remove(record)
            }
        case .exchange(let exchange): begin(JointExchange(exchanges: [exchange], apps: [], versions: []))
        case .exchangeJointly(let joint): begin(joint)
        case .transfer(let transfer): begin(transfer, isOrdered: true)
        case .delete(let deletion): delete(deletion)
        case .settleLoss(let app, let device): lostWrites.removeAll { $0.app == app && $0.device == device }
        case .startAnew(let names, let forgotten, let node):
            perform(DataOrder.stop(apps: names))
            perform(DataOrder.forget(forgotten, on: node))
            perform(DataOrder.start(apps: names))
        case .stop(let names):
            for name in names {
                stop(name)
                apps[name]?.preemptedBy = nil
            }
        case .start(let names): for name in names { apps[name]?.isStopped = false }
        }
    }

    mutating func claim(_ name: DataName, on node: NodeID) {
        let old = replaced(by: name, on: node)
        for record in old {
            forgetOlderStates(of: record)
            data.remove(record)
        }
        for part in Set(old.map(\.name) + [name]).sorted() {
            // So that an app of that name knows that it has them.
            let owner = part.kind == .image && AppSpecification.isValid(name: part.name) ? [part.name] : []
            let apps = Set(old.filter { $0.name == part }.flatMap(\.apps) + owner).sorted()
            var record = DataRecord(name: part, node: node, generation: nextIncarnation, isConfirmed: true, apps: apps)
            if let before = old.first(where: { $0.name == part }) {
                (record.project, record.image, record.anchors) = (before.project, before.image, before.anchors)
            }
            data.put(record)
        }
        if name.kind == .image, apps[name.name]?.phase.isPlaced == false { apps[name.name]?.hasImageVolumes = true }
        nextIncarnation += 1
    }

    /// The copies and the memory that apps have belong to the state that the operator has just replaced or deleted.
    mutating func forgetOlderStates(of record: DataRecord) {
        for var app in users(of: record) + removedUsers(of: record) {
            endStandbys(of: &app, for: record)
            app.former = nil
            app.exclusions = []
            (app.keptOn, app.isStopping) = (nil, false)
            app.synchronousStandby = nil
            app.takeover = nil
            if app.isWaiting {
                app.requeue(AppReason(.dataReplaced), at: time)
                queue.append(app.name)
            }
            self[withRemoved: app.name] = app
        }
    }

    mutating func stop(_ name: String) {
        guard var app = apps[name], app.phase != .completed, app.phase != .failed else { return }
        if app.phase != .pending || app.isWaiting { queue.append(name) }
        halt(&app)
        app.isStopped = true
        apps[name] = app
    }

    /// Takes the volumes of an app that is removed with them out of the records, unless another app uses them. Only
    /// commands before version 0.5 give that order: it can't tell a folder beside the Compose file from a volume.
    mutating func discardData(of app: AppRecord) {
        let records = data.records(of: app.name).filter { record in
            record.name.kind != .folder && !isExternal(record, for: app)
                && users(of: record).allSatisfy { $0.name == app.name }
        }
        if records.count == data.records(of: app.name).count { lostWrites.removeAll { $0.app == app.name } }
        guard let node = records.first?.node else { return }
        for record in records {
            for var removed in removedUsers(of: record) {
                endStandbys(of: &removed, for: record)
                removedApps[removed.name] = removed
            }
            data.remove(record)
        }
        addKeptVolumes(
            KeptVolumes(app: app.name, node: node, discardedBefore: nextIncarnation, data: records.map(\.name)))
    }

    // MARK: New versions

    /// - Throws: ``Refusal`` if the app could never start, because its data can't come to a device that may run it.
    func checkData(of entry: SubmittedApp) throws(Refusal) {
        guard supports(.dataRecords), apps[entry.specification.name]?.specification != entry.specification else {
            return
        }
        let app = AppRecord(specification: entry.specification, address: lastAddress, preferredNode: nil, since: time)
        for record in localRecords(of: app) where isTied(record) && record.isConfirmed {
            guard let refusal = refusal(of: app.needs, on: record.node) else { continue }
            throw Refusal(
                .dataElsewhere,
                "\(app.name) has its data in \(record.name) on \(name(of: record.node)), which may not run it: "
                    + "\(refusal). That folder can move only if both devices have a folder around it in POISE_DATA. To start "
                    + "without its files, remove the app, and run `poise volumes remove \(record.name)`")
        }
    }

    /// Whether a new version can start on the node of the one before, as far as its data is concerned.
    func hasData(_ new: AppRecord, on node: NodeID) -> Bool {
        let home = startingPlace(of: new)
        return (home == .anywhere && localRecords(of: new).isEmpty || home == .node(node))
            && refusal(of: needs(of: new), on: node) == nil
    }

    /// Whether the version before must go on for now: it takes the data to where the new one may run, or has a copy to start from.
    func mustDelayUpdate(to new: AppRecord, from old: AppRecord) -> Bool {
        guard supports(.dataRecords) else { return false }
        let records = localRecords(of: new)
        guard old.phase.isPlaced, let node = old.node else {
            let mayFailOver = old.phase == .pending || supports(.restingStandbys)
            let isNeeded = !old.copies.isEmpty && records.contains { isAway($0.node) }
            return mayFailOver && isNeeded || old.copies.contains { isOnlyState($0, of: old) }
        }
        if old.phase == .moving { return true }
        guard !records.isEmpty else { return old.copies.contains { isOnlyState($0, of: old) } }
        if old.startsFromCopy || isAway(node) { return true }
        if hasData(new, on: node), HostPorts(self).refusal(of: new, on: node) == nil { return false }
        guard old.phase == .running, !records.flatMap(users).contains(where: { $0.phase == .moving }) else {
            return true
        }
        var waiting = old
        waiting.next = new.shared
        guard let (target, places) = gathering(for: waiting) else { return true }
        // If it can't take its data there itself, it stops, and the data is copied.
        let carries = places.contains { $0.node == node && $0.record.map { old.uses($0.name) } == true }
        return target == node || carries && canCarry(waiting, to: target)
    }

    mutating func applyWaitingUpdate(of name: String) {
        guard let old = apps[name], !old.isStopped, let new = old.nextVersion, !mustDelayUpdate(to: new, from: old)
        else { return }
        guard !awaitsTurn(old, for: new.specification) else { return }
        // When its silent device is back, the present version can go on there, and the new one can't.
        if supports(.updatesOutlastSilence), old.isWaiting, let node = old.node, !hasData(new, on: node) { return }
        replace(old, by: SubmittedApp(specification: new.specification), at: time)
        if supports(.restingStandbys), old.hasEnded { holdJob(name) }
    }

    /// Why an app still runs in the version before its update, for people.
    func reason(ofWaitingUpdate app: AppRecord) -> String? {
        guard let new = app.nextVersion else { return nil }
        guard app.phase == .running else { return "its new version waits until it has arrived with its data" }
        if awaitsTurn(app, for: new.specification) { return "its new version waits for its turn among the replicas" }
        if let (node, _) = gathering(for: app) {
            return "its new version waits until its data is on \(name(of: node))"
        }
        return
            "its new version waits: \(unplaceableReason(new.needs) ?? "its data can't come to a device that may run it")"
    }
}

extension AppRecord {
    /// That of its waiting update, if it has one.
    package var newestSpecification: AppSpecification { next?.value ?? specification }

    /// A new version, not placed yet.
    init(_ entry: SubmittedApp, replacing old: AppRecord, at time: Int64) {
        self.init(
            specification: entry.specification, address: old.address, preferredNode: entry.preferredNode, since: time)
        demand = old.demand
        steadyDemand = old.steadyDemand
        need = old.need
        lastingRefusal = old.lastingRefusal
        sourcePorts = entry.specification.connectsFromSiteAddress ? old.sourcePorts : nil
        hasImageVolumes = old.hasImageVolumes || entry.hasImageVolumes
        isListening = old.isListening
    }

    /// The version that waits.
    var nextVersion: AppRecord? {
        next.map { AppRecord(SubmittedApp(specification: $0.value), replacing: self, at: since) }
    }
}
