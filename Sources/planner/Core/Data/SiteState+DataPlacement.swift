import Contracts

/// Where an app can start, by its data.
enum DataHome: Equatable {
    /// It has no data yet, or may start without.
    case anywhere
    case node(NodeID)
    /// Its data is on a node that is away, and it goes on from its copy on this one.
    case copy(NodeID)
    /// Not now, and why, for people.
    case blocked(String)

    /// As ``AppRecord/volumeNode``.
    var volumeNode: NodeID? {
        switch self {
        case .anywhere: nil
        case .node(let node), .copy(let node): node
        case .blocked: .zero
        }
    }
}

/// The rule of placement since format 3: an app starts only on the newest state of all its data, unless the operator has said otherwise
/// with `poise.protect`, `poise.restart: fresh` or an order.
///
/// ``home(of:)`` is that rule. At the end of each block ``settleData()`` writes its result into the apps' records, where strategies read it.
extension SiteState {
    /// Whether a node's data can't be reached now.
    func isAway(_ node: NodeID) -> Bool { nodes[node]?.absent != false }

    /// Where an app that is not placed can start, apart from the app whose network it uses.
    func home(of app: AppRecord) -> DataHome {
        if let reason = reason(toAwaitExchange: app) ?? reason(toAwaitTransfer: app) { return .blocked(reason) }
        if let reason = reason(ofHalfRestored: app) { return .blocked(reason) }
        if app.isStopped, let reason = reason(ofPreemption: app) { return .blocked(reason) }
        if app.isStopped { return .blocked("the operator has stopped it: `poise start` starts it again") }
        let records = localRecords(of: app)
        guard let first = records.first else { return .anywhere }
        for record in records {
            for other in users(of: record) where other.name != app.name {
                if other.phase == .moving { return .blocked("waits until \(other.name) has moved with its data") }
                if other.phase == .placed, other.node != record.node {
                    return .blocked("waits until \(other.name), which has the same data, has started")
                }
            }
        }
        if records.allSatisfy({ isAway($0.node) }), let home = failover(of: app, records) { return home }
        if let node = copyBesideSharers(of: app, records) { return .copy(node) }
        if let lost = records.first(where: { nodes[$0.node] == nil }) {
            let backup = lastBackup(of: app.name).map { "its backup of \(care.settings.clock.local($0))" }
            let way = backup.map { "\($0) back with `poise restore \(app.name)`" } ?? "it back with `poise restore`"
            return .blocked(
                "\(lost.name) was on \(lost.lostWith ?? "a device"), which is no member any more: bring \(way), "
                    + "or run `poise volumes start-empty \(app.name)`")
        }
        guard let other = records.first(where: { $0.node != first.node }) else { return .node(first.node) }
        return .blocked(
            "its data is on two devices: \(first.name) on \(name(of: first.node)), and \(other.name) on \(name(of: other.node))"
        )
    }

    /// How an app goes on while all its data is away; nil if it waits.
    private func failover(of app: AppRecord, _ records: [DataRecord]) -> DataHome? {
        let sharers = Set(records.flatMap { users(of: $0).map(\.name) }).sorted().compactMap { apps[$0] }
        // A removed node may still run one of them.
        guard !sharers.contains(where: \.phase.isPlaced), reason(toDelayFailover: app) == nil,
            records.allSatisfy({ !mayComeBack(with: $0, for: sharers) })
        else { return nil }
        let protected = sharers.filter { !$0.isStopped }.compactMap { app in copyToGoOn(with: app).map { (app, $0) } }
        if let leader = failoverLeader(among: protected) {
            guard leader.name == app.name, let copy = copyToGoOn(with: app) else {
                return .blocked("waits until \(leader.name), which has the same data, has failed over")
            }
            return .copy(copy.node)
        }
        guard (sharers + [app]).allSatisfy({ $0.specification.recovery == .fresh }) else { return nil }
        guard let first = sharers.first(where: { $0.phase == .pending && !$0.isStopped }), first.name != app.name else {
            return .anywhere
        }
        return .blocked("waits until \(first.name), which has the same data, has started")
    }

    /// Whether a silent node is waited for, because it probably comes back with data that no standby has.
    private func mayComeBack(with record: DataRecord, for apps: [AppRecord]) -> Bool {
        guard let silent = nodes[record.node], let reason = reasonToWait(for: record.node) else { return false }
        guard supports(.defaultProtection), reason.code == .awaitsPower else { return true }
        return !apps.contains { app in
            // A standby that has restarted has forgotten the newest writes.
            guard hasLosslessStandby(app), let standby = app.currentStandby.flatMap({ nodes[$0.node] }) else {
                return false
            }
            return standby.restartedAt ?? 0 < silent.seenAt && standby.call == nil
        }
    }

    /// The node on which other apps have gone on with some of an app's data, if the app has a copy there for the rest, which is away.
    private func copyBesideSharers(of app: AppRecord, _ records: [DataRecord]) -> NodeID? {
        let (here, away) = (records.filter { !isAway($0.node) }, records.filter { isAway($0.node) })
        guard let node = here.first?.node, !away.isEmpty,
            standbysForFailover(of: app).contains(where: { $0.node == node && canStart(app, from: $0) }),
            here.allSatisfy({ $0.node == node }), mayFollow(here, with: app),
            // A copy brings a folder whole, or not at all.
            !here.contains(where: { part in away.contains { $0.name.overlaps(part.name) } }),
            away.allSatisfy({ !isTied($0) && !users(of: $0).contains(where: \.phase.isPlaced) })
        else { return nil }
        return node
    }

    /// Whether an app may leave its silent node behind, and join this part of its data.
    func mayFollow(_ present: [DataRecord], with app: AppRecord) -> Bool {
        let isUsed = present.allSatisfy { users(of: $0).contains { $0.phase == .running } }
        guard supports(.restingStandbys), !isUsed || app.copies.contains(where: \.isOfRest) else { return isUsed }
        let silent = localRecords(of: app).map(\.node).filter { nodes[$0]?.absent == true }
        return present.allSatisfy(\.isConfirmed) && reason(toDelayFailover: app) == nil
            && silent.allSatisfy { reasonToWait(for: $0) == nil }
    }

    /// The newest copy that can stand for all data of an app.
    func copyToGoOn(with app: AppRecord) -> AppCopy? {
        guard app.phase == .pending, !app.copies.isEmpty, localRecords(of: app).allSatisfy({ isAway($0.node) }) else {
            return nil
        }
        let needs = app.needsOfStart + dataNeeds(of: app, isCarried: true)
        return standbysForFailover(of: app).first {
            nodes[$0.node]?.isPresent == true && refusal(of: needs, on: $0.node) == nil && canStart(app, from: $0)
        }
    }

    /// The same as ``home(of:)``, but an app that uses the network of another one starts only beside that.
    func startingPlace(of app: AppRecord) -> DataHome {
        let home = home(of: app)
        guard let owner = app.networkOwner.flatMap({ apps[$0] }), home.volumeNode != .zero else { return home }
        guard owner.phase == .placed || owner.phase == .running, let node = owner.node else {
            return .blocked("waits for \(owner.name), whose network it uses")
        }
        guard let own = home.volumeNode else { return .node(node) }
        guard own != node else { return home }
        return .blocked("its data is on \(name(of: own)), and \(owner.name), whose network it uses, is not")
    }

    /// Whether an app may go on with the state that it had on a node which was silent. Not if another app has run on its data since: what
    /// that one has written, and what it has in other data, would no longer fit.
    func mayTakeDataBack(_ app: AppRecord) -> Bool {
        localRecords(of: app).allSatisfy { record in
            record.generation <= app.incarnation
                && !users(of: record).contains {
                    $0.name != app.name && $0.phase.isPlaced && $0.node != app.former?.node
                }
        }
    }

    /// What an app needs of a node, with what follows from its data.
    func needs(of app: AppRecord) -> [PlacementNeed] {
        app.data.isEmpty ? app.needsOfStart : app.needsOfStart + dataNeeds(of: app, isCarried: app.phase.isPlaced)
    }

    /// - Parameter isCarried: whether its data comes with it, in a move or as a copy.
    func dataNeeds(of app: AppRecord, isCarried: Bool) -> [PlacementNeed] {
        records(of: app).flatMap { dataNeeds(of: $0, isCarried: isCarried) }
    }

    func dataNeeds(of record: DataRecord, isCarried: Bool) -> [PlacementNeed] {
        if let source = record.networkSource { return [.networkFolder(record.name.name, source: source)] }
        guard isCarried else { return [] }
        if isTied(record) { return [.tie(record.name.name, node: name(of: record.node))] }
        let others = data[record.name].filter { $0.node != record.node }
        return (record.name.kind == .folder ? [.dataFolder(record.name.name)] : [])
            + others.map { .noOtherData(record.name, node: name(of: $0.node)) }
    }

    // MARK: At the end of a block

    mutating func settleData() {
        guard supports(.dataRecords) else { return }
        let names = apps.values.filter(\.dependsOnData).map(\.name).sorted()
        for name in names where apps[name]?.phase.isPlaced == true { bindToNode(name) }
        for name in names { stopIfDataHasLeft(name) }
        for name in names { applyWaitingUpdate(of: name) }
        for name in names where apps[name]?.isWaiting == true { endWait(of: name) }
        for name in names { dropOutdatedStandby(of: name) }
        settleTransfers()
        settleRestingData(of: names)
        settleQueue()
        for name in names where apps[name]?.phase == .pending { startOnDrainedNode(name) }
        settleGroups()
    }

    /// Notes that an app which is placed has its data there.
    mutating func bindToNode(_ name: String) {
        guard supports(.dataRecords), let app = apps[name], !app.data.isEmpty else { return }
        if app.startsFromCopy, !localRecords(of: app).isEmpty,
            localRecords(of: app).allSatisfy({ $0.node == app.node })
        {
            // The node has the data itself, and the copy is older.
            apps[name]?.copies.removeAll { $0.node == app.node }
        }
        recordData(of: name)
        forbidReturn(of: app)
        endRest(of: name)
        noteFirstStart(of: app)
        let home = localRecords(of: app).isEmpty ? nil : app.node
        apps[name]?.volumeNode = home
    }

    /// Another app has taken the data to another node, so what this one runs on is an older state.
    private mutating func stopIfDataHasLeft(_ name: String) {
        guard var app = apps[name], app.phase == .running || app.phase == .placed, let node = app.node,
            let record = localRecords(of: app).first(where: { record in
                record.node != node && (app.phase == .running || users(of: record).contains { $0.isRunning })
            })
        else { return }
        let why = AppReason(.dataElsewhere, "\(record.name)", self.name(of: record.node))
        if app.phase == .running { app.interruption = why.text }
        app.requeue(why, at: time)
        app.former = nil
        apps[name] = app
        queue.append(name)
    }

    /// An app waits for its silent node, in the same incarnation, only while nothing else is done with its data.
    private mutating func endWait(of name: String) {
        guard var app = apps[name], let node = app.node else { return }
        let home = home(of: app)
        let hasData = !localRecords(of: app).isEmpty
        let reasonToStay = reason(toKeep: app, on: node)
        if let reasonToStay, !hasData || home == .node(node) && reasonToStay.code == .awaitsLayer {
            app.why = reasonToStay
            apps[name] = app
            return
        }
        if supports(.fencing), reasonToStay?.code == .awaitsWithoutRestart, home != .node(node) {
            // Other apps go on with its data.
            app.end(.failed, AppReason(.endedWithDevice, self.name(of: node)), at: time)
            apps[name] = app
            return
        }
        let hasOlderCopy = !app.copies.isEmpty || !supports(.fencing)
        if hasData ? home == .node(node) : hasOlderCopy && reasonToWait(for: node) != nil {
            let mayGoOn = !standbysForFailover(of: app).isEmpty || app.specification.recovery == .fresh
            let delay = mayGoOn ? reasonToWait(for: node) ?? reason(toDelayFailover: app) : nil
            let hasPromise = app.specification.isSynchronous || app.defaultProtection != nil && !app.copies.isEmpty
            let writes = hasPromise && !mayGoOn ? reasonToStay ?? reason(toAwaitWritesOf: app, on: node) : nil
            app.why = delay ?? writes ?? AppReason(.awaitsVolumes, self.name(of: node))
            apps[name] = app
            return
        }
        let why = AppReason(.silent, self.name(of: node))
        app.phase = .running
        if case .blocked = home { app.former = nil } else { remember(&app, on: node) }
        if !hasData, let copy = usableCopy(of: app) {
            app.requeue(from: copy, why, at: time)
        } else {
            app.requeue(why, at: time)
        }
        apps[name] = app
        queue.append(name)
    }

    /// Gives each queued app the node that it must start on. Of apps that will share data which doesn't exist yet, one goes first.
    private mutating func settleQueue() {
        let queued = queue.compactMap { apps[$0] }.filter { $0.dependsOnData || $0.volumeNode != nil }
        guard !queued.isEmpty else { return }
        let choosy = apps.values.filter { $0.phase == .pending && !$0.needs.isEmpty && !$0.data.isEmpty }
        var (volumes, folders): (Set<DataName>, [DataName]) = ([], [])
        // An app that only reads a folder follows one that writes to it.
        func isReader(_ app: AppRecord) -> Bool { app.shared.data.allSatisfy(app.specification.onlyReads) }
        for var app in queued.filter({ !isReader($0) }) + queued.filter(isReader) {
            let home = startingPlace(of: app)
            let known = records(of: app).map(\.name)
            let new = app.data.filter { !known.contains($0) }
            app.volumeNode = home.volumeNode ?? commonNode(for: app, new, with: choosy)
            if case .copy = home { app.copyTargets = [] }
            if new.contains(where: { $0.kind == .folder ? folders.contains(where: $0.overlaps) : volumes.contains($0) })
            {
                app.volumeNode = .zero
            } else if !new.isEmpty, candidates(for: app).contains(where: { !app.excludes($0, at: time) }) {
                volumes.formUnion(new)
                folders += new.filter { $0.kind == .folder && !app.specification.onlyReads($0) }
            }
            if app.former != nil, !mayTakeDataBack(app) { app.former = nil }
            if app != apps[app.name] { apps[app.name] = app }
        }
    }

    /// A node that suits also the apps that will share its new data; nil if every node does that suits the app, or none.
    private func commonNode(for app: AppRecord, _ new: [DataName], with others: [AppRecord]) -> NodeID? {
        let needs = others.filter { other in
            other.name != app.name && other.data.contains { new.contains(where: $0.overlaps) }
        }.flatMap(\.needsOfStart)
        guard !needs.isEmpty else { return nil }
        let own = members.map(\.id).filter {
            nodes[$0]?.isPresent == true && refusal(of: app.needsOfStart, on: $0) == nil
        }
        let common = own.filter { refusal(of: needs, on: $0) == nil }
        guard common.count < own.count else { return nil }
        return common.first { $0 == app.preferredNode } ?? common.first
    }

    /// Strategies give no app to a node that is drained or leaves. But only a running app can take its data away from there.
    private mutating func startOnDrainedNode(_ name: String) {
        guard let app = apps[name], let node = app.volumeNode, let record = nodes[node], record.losesApps,
            !record.absent, !record.phase.isShuttingDown, queue.contains(name), !localRecords(of: app).isEmpty,
            !app.excludes(node, at: time),
            (refusal(of: needs(of: app), on: node) ?? HostPorts(self).refusal(of: app, on: node)) == nil
        else { return }
        apply(Plan(assignments: [Assignment(app: name, node: node)]))
    }
}

extension AppRecord {
    /// Whether the rules on data concern it. Most apps of a large site have no data, and cost nothing then.
    var dependsOnData: Bool {
        !shared.data.isEmpty || hasImageVolumes || networkOwner != nil || isStopped || isWaiting || next != nil
    }

    /// Whether it stands for its group in plans. An app that is alone does.
    var leadsItsGroup: Bool { group.isEmpty || group[0] == name }

    /// Whether a node has confirmed that it runs there.
    var isRunning: Bool { phase == .running || phase == .moving }
}
