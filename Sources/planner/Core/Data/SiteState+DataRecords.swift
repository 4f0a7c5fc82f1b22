import Contracts

extension AppRecord {
    /// The name of its volumes without a name, whether it has any or not.
    var imageData: DataName { DataName(kind: .image, name: name) }

    /// What this version of it uses.
    var data: [DataName] { hasImageVolumes ? shared.data + [imageData] : shared.data }

    /// Whether it uses this data, or a folder around it. The version before an update may come back.
    func uses(_ name: DataName) -> Bool {
        (data + (earlier?.specification.data ?? [])).contains { $0.contains(name) }
    }
}

/// Keeps the records of data true: data is where an app that uses it runs. Since format 3.
extension SiteState {
    func facts(of node: NodeID) -> Facts? { nodes[node]?.report?.load.facts }

    /// Whether a name stands for a folder of that node alone, which no move or copy takes along.
    func isTied(_ name: DataName, to node: NodeID) -> Bool {
        guard name.kind == .folder, let facts = facts(of: node) else { return false }
        return !facts.isData(name.name) && facts.networkSource(of: name.name) == nil
    }

    func isTied(_ record: DataRecord) -> Bool { record.networkSource == nil && isTied(record.name, to: record.node) }

    /// Whether it is a volume that the app's project doesn't own.
    func isExternal(_ record: DataRecord, for app: AppRecord) -> Bool {
        supports(.externalVolumes) && app.specification.externalVolumes.contains(record.name)
    }

    /// The site's apps that use this data now, in ascending order.
    func users(of record: DataRecord) -> [AppRecord] {
        record.apps.compactMap { apps[$0] }.filter { $0.uses(record.name) }
    }

    /// The data that an app needs, as far as there is any yet.
    func records(of app: AppRecord) -> [DataRecord] {
        guard supports(.dataRecords), !app.data.isEmpty else { return [] }
        let own = data.records(of: app.name).filter { record in app.data.contains { $0.contains(record.name) } }
        // One that is placed has been added to all its records. One that rests only stands for its data's source.
        guard !app.phase.isPlaced || app.rest != nil else { return own }
        var found = own
        for name in app.data where name.kind == .folder || !own.contains(where: { $0.name == name }) {
            let isNew = !own.contains { $0.name == name }
            for record in records(named: name, for: app) where isNew || name.contains(record.name) {
                if !found.contains(where: { $0.name == record.name }) { found.append(record) }
            }
        }
        return found
    }

    /// Without what lies on another computer.
    func localRecords(of app: AppRecord) -> [DataRecord] { records(of: app).filter { $0.networkSource == nil } }

    /// What an app finds under a name: that data or the folder around it, and the folders in it.
    private func records(named name: DataName, for app: AppRecord) -> [DataRecord] {
        let isReader = app.specification.onlyReads(name)
        func isMeant(_ record: DataRecord) -> Bool {
            // A folder that shows much of a device, such as `/srv`, has nothing to do with the data that moves through it.
            guard isTied(name, to: record.node) == isTied(record.name, to: record.node) else { return false }
            guard isTied(record), refusal(of: app.needs, on: record.node) != nil else { return true }
            return !isReader && !users(of: record).contains { $0.name != app.name && !canMeet($0, app) }
        }
        func choose(_ records: [DataRecord]) -> DataRecord? {
            let same = records.filter { $0.name == records[0].name }
            let possible = same.filter { refusal(of: app.needs, on: $0.node) == nil }
            return possible.first { $0.node == app.preferredNode } ?? possible.first ?? same.first
        }
        let whole = choose((data[name] + data.records(around: name)).filter(isMeant))
        let inner = data.records(within: name).filter { isMeant($0) && !(isReader && isTied($0)) }
        let parts = Set(inner.map(\.name)).sorted().compactMap { part in choose(inner.filter { $0.name == part }) }
        return (whole.map { [$0] } ?? []) + parts
    }

    /// Whether a member may run both apps.
    private func canMeet(_ a: AppRecord, _ b: AppRecord) -> Bool {
        members.contains { refusal(of: a.needs + b.needs, on: $0.id) == nil }
    }

    /// Notes that an app's data is on its node. It is called whenever an app may have got there.
    mutating func recordData(of name: String) {
        guard supports(.dataRecords), let app = apps[name], !app.data.isEmpty, let node = app.node, nodes[node] != nil
        else {
            return
        }
        switch app.phase {
        case .running, .moving, .completed: recordData(of: app, on: node, isConfirmed: true)
        // Until it runs from its copy, the data is only where it was.
        case .placed: if !app.startsFromCopy { recordData(of: app, on: node, isConfirmed: false) }
        case .pending, .failed: break
        }
    }

    private mutating func recordData(of app: AppRecord, on node: NodeID, isConfirmed: Bool) {
        let own = data.records(of: app.name)
        for name in app.data {
            var records = own.filter { name.contains($0.name) }
            if app.phase == .placed || !records.contains(where: { $0.name == name }) {
                records += newRecords(name, of: app, on: node).filter { new in !records.contains { $0.name == new.name }
                }
            }
            for record in records {
                // One that may start with empty data has the old only once it runs.
                guard isConfirmed || record.node == node else { continue }
                use(record, by: app, on: node, isConfirmed: isConfirmed)
            }
        }
    }

    /// The records that an app joins or begins on its node. None for a folder of the device that it only reads, and nobody writes.
    private func newRecords(_ name: DataName, of app: AppRecord, on node: NodeID) -> [DataRecord] {
        let tied = isTied(name, to: node)
        func isRelated(_ record: DataRecord) -> Bool { record.node == node && isTied(record.name, to: node) == tied }
        let around = data.records(around: name).filter(isRelated)
        let isShared = name.kind == .folder && facts(of: node)?.networkSource(of: name.name) != nil
        let known = data[name, node] ?? (isShared ? data[name].first { $0.networkSource != nil } : nil)
        let onlyLooks = (tied || isShared) && app.specification.onlyReads(name)
        if onlyLooks, known == nil, around.isEmpty { return [] }
        let new = DataRecord(
            name: name, node: node, generation: app.incarnation, isConfirmed: false,
            apps: Set(around.flatMap(\.apps)).sorted())
        return [known ?? new] + (onlyLooks ? [] : data.records(within: name).filter(isRelated))
    }

    private mutating func use(_ old: DataRecord, by app: AppRecord, on node: NodeID, isConfirmed: Bool) {
        var record = old
        if record.name.kind == .folder, let source = facts(of: node)?.networkSource(of: record.name.name) {
            record.networkSource = source
        }
        if !record.apps.contains(app.name) { record.apps = (users(of: old).map(\.name) + [app.name]).sorted() }
        if record.name.kind != .folder, record.apps.count == 1 {
            // As with Docker Compose, a volume stays that of the project which has made it.
            if record.project == nil || !supports(.deletions) {
                record.project = isExternal(record, for: app) ? nil : app.specification.project
            }
            record.image = ImageReference(app.specification.image).repository
        }
        if supports(.projectPaths), ProjectTree.contains(record.name.name), let project = app.specification.project,
            record.anchors[project] != nil || record.anchors.count < AppSpecification.listLimit
        {
            record.anchors[project] = app.specification.anchor
        }
        if isConfirmed {
            record.generation = max(record.generation, app.incarnation)
            record.isConfirmed = true
        }
        if record.node != node, record.networkSource == nil || record.lostWith != nil {
            data.remove(old)
            (record.node, record.lostWith) = (node, nil)
            record.apps = Set(record.apps + (data[record.name, node]?.apps ?? [])).sorted()
        }
        if data[record.name, record.node] != record { data.put(record) }
    }

    /// After a start that has failed: if its program has not run, what only this start would have made doesn't bind the app.
    mutating func settleRecords(ofFailedStart app: AppRecord, hasRun: Bool) {
        if hasRun, let node = app.node { return recordData(of: app, on: node, isConfirmed: true) }
        for record in data.records(of: app.name)
        where !record.isConfirmed && record.generation == app.incarnation && record.apps == [app.name] {
            data.remove(record)
        }
    }

    /// Notes whether an app that has started has volumes without a name. Those of an earlier version stay, as data that nobody uses.
    mutating func noteImageVolumes(of name: String, by receipt: Receipt, isStart: Bool) {
        guard supports(.dataRecords), let app = apps[name], receipt.hasImageVolumes == true || isStart else { return }
        apps[name]?.hasImageVolumes = receipt.hasImageVolumes == true
        guard receipt.hasImageVolumes != true else { return }
        for var record in data[app.imageData] where record.apps.contains(name) {
            record.apps = []
            if record.isConfirmed { data.put(record) } else { data.remove(record) }
        }
    }

    /// An app may write to a single file, and stop or crash before the chain has heard of that.
    func bringsImageVolumes(_ receipt: Receipt, of app: AppRecord, from sender: NodeID) -> Bool {
        supports(.lateImageVolumes) && receipt.hasImageVolumes == true && !app.hasImageVolumes && !app.startsFromCopy
            && app.incarnation == receipt.incarnation && app.node ?? app.keptOn == sender
    }

    /// Whether a receipt `running` tells of new anonymous volumes, and so not of a restart on another CPU.
    func bringsOnlyImageVolumes(_ receipt: Receipt, of app: AppRecord) -> Bool {
        supports(.platforms) && receipt.hasImageVolumes == true && !app.hasImageVolumes && receipt.memoryLoss == nil
    }

    /// - Parameter before: the app before the receipt.
    mutating func noteLateImageVolumes(of before: AppRecord, by receipt: Receipt, from sender: NodeID) {
        guard bringsImageVolumes(receipt, of: before, from: sender), var app = apps[before.name], !app.hasImageVolumes
        else { return }
        app.hasImageVolumes = true
        apps[app.name] = app
        for record in newRecords(app.imageData, of: app, on: sender) {
            use(record, by: app, on: sender, isConfirmed: true)
        }
    }

    /// In the block that raises the format to 3: the data of apps that don't run now is where they ran last.
    mutating func recordEarlierData() {
        for app in apps.ascending where !app.data.isEmpty {
            let copyNode = app.copies.map(\.node).first { $0 == app.volumeNode }
            if copyNode != nil, app.phase == .pending || app.phase == .placed {
                // It is about to go on from that copy.
                recordData(of: app, on: app.former?.node ?? .zero, isConfirmed: true)
            } else if app.phase != .running, app.phase != .moving, let node = app.volumeNode ?? app.node,
                nodes[node] != nil
            {
                recordData(of: app, on: node, isConfirmed: false)
            }
        }
    }

    /// An earlier format has noted only the node of a removed app's volumes, not their names.
    mutating func recordKeptVolumes(of app: AppRecord) {
        guard let index = keptVolumes.firstIndex(where: { $0.app == app.name && $0.discardedBefore == nil }) else {
            return
        }
        let node = keptVolumes.remove(at: index).node
        for name in app.data where name.kind == .volume && data[name].isEmpty {
            data.put(DataRecord(name: name, node: node, generation: 0, isConfirmed: false, apps: [app.name]))
        }
    }

    /// The records of a node that is no member any more stay, so that no app starts without a word on nothing.
    ///
    /// - Parameter givesUp: whether the operator has dismissed it. That ends the data whose apps all have
    ///   `poise.restart: fresh`, and before format 6 all data without a standby or a backup.
    mutating func loseData(on node: NodeID, givesUp: Bool) {
        for var record in data.ascending where record.node == node {
            let hasCopy = (users(of: record) + removedUsers(of: record)).contains {
                $0.copies.contains { $0.node != node && nodes[$0.node] != nil && $0.covers(record) }
            }
            let policies = Set(users(of: record).map(\.specification.recovery))
            let isNeeded = supports(.lostDataIsAwaited) && policies != [.fresh]
            let isAwaited = isNeeded || hasCopy || lastBackup(of: record) != nil || record.networkSource != nil
            record.lostWith = name(of: node)
            if givesUp, !isAwaited { data.remove(record) } else { data.put(record) }
        }
    }

    mutating func moveRecords(from old: NodeID, to new: NodeID) {
        for var record in data.ascending where record.node == old {
            data.remove(record)
            record.node = new
            data.put(record)
        }
    }
}
