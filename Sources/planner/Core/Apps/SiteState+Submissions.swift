import Contracts

/// New apps, and new versions of existing ones.
extension SiteState {
    func check(_ submission: [SubmittedApp]) throws(Refusal) {
        guard !submission.isEmpty else { throw Refusal(.emptySubmission, "no app") }
        let added = submission.count { apps[$0.specification.name] == nil }
        guard apps.count + added <= Self.appLimit else {
            throw Refusal(.tooManyApps, "the cluster has \(apps.count) apps, at most \(Self.appLimit) are allowed")
        }
        guard apps.count + added <= network.appCount else {
            throw Refusal(
                .tooManyApps,
                "the cluster's network \(network) has addresses for \(network.appCount) apps, and \(apps.count) exist: remove some first"
            )
        }
        var names: Set<String> = []
        for entry in submission {
            let name = entry.specification.name
            guard names.insert(name).inserted else { throw Refusal(.appTwice, "\(name) is there twice") }
            if apps[name]?.phase == .moving, apps[name]?.specification != entry.specification {
                throw Refusal(.appMoving, "\(name) is being moved: try again when it has arrived")
            }
            try checkData(of: entry)
            guard let on = entry.preferredNode else { continue }
            guard nodes[on] != nil else { throw Refusal(.unknownNode, on.short) }
            let needs = PlacementNeed.all(of: entry.specification)
            if let refusal = nodes[on]?.isWitness == true ? Self.witnessRefusal : refusal(of: needs, on: on) {
                throw Refusal(.nodeUnfit, "\(self.name(of: on)) may not run \(name): \(refusal)")
            }
        }
        try checkPorts(of: submission)
        if !removedApps.isEmpty { try checkPorts(of: submission.map(firstVersion)) }
        if supports(.synchronousStandbys) { try checkSynchronousApps(in: submission.map(\.specification)) }
        if supports(.dataRecords) { try checkRoom(for: submission.flatMap(\.specification.data)) }
    }

    mutating func submit(_ submission: [SubmittedApp], at time: Int64) {
        let added = submission.filter { apps[$0.specification.name] == nil }
        for (entry, address) in zip(added, assignAddresses(added.count)) {
            let first = firstVersion(of: entry)
            var app = AppRecord(
                specification: first.specification, address: address, preferredNode: first.preferredNode, since: time)
            if first.specification != entry.specification { app.next = SharedSpecification(entry.specification) }
            findVolumes(of: &app)
            takeOverStandbys(for: &app)
            if entry.hasImageVolumes { app.hasImageVolumes = true }
            apps[app.name] = app
            if app.specification.dependencies.isEmpty { queue.append(app.name) }
            holdJob(app.name)
        }
        let names = Set(added.map(\.specification.name))
        for entry in submission where !names.contains(entry.specification.name) { update(entry, at: time) }
        for app in submission.compactMap({ apps[$0.specification.name] }) { retryTransfers { $0.concerns(app) } }
        startWaitingApps()
    }

    /// Replaces an app by a new version. It keeps its address and its volumes, and stays on its node if that may run it. An equal version
    /// changes nothing, but starts an app that has ended.
    private mutating func update(_ entry: SubmittedApp, at time: Int64) {
        guard let old = apps[entry.specification.name] else { return }
        apps[old.name]?.next = nil
        if isJob(entry.specification), old.hasEnded, old.specification == entry.specification { return }
        if old.keptOn != nil, old.specification.withPacks(of: entry.specification) == entry.specification {
            if old.specification != entry.specification { apps[old.name]?.adopt(entry.specification) }
            startAgain(old.name)
            apps[old.name]?.preferredNode = entry.preferredNode
            return
        }
        apps[old.name]?.isStopped = false
        // Whoever submits it again may have brought what it lacked.
        if old.phase == .pending, old.failedStarts > 0 {
            apps[old.name]?.exclusions = []
            apps[old.name]?.failedNodes = []
        }
        guard old.hasEnded || old.specification != entry.specification else { return }
        if supports(.keptContainers), old.phase == .running, old.specification.hasSameContainer(as: entry.specification)
        {
            apps[old.name]?.adopt(entry.specification)
        } else if awaitsTurn(old, for: entry.specification) {
            apps[old.name]?.next = SharedSpecification(entry.specification)
        } else {
            replace(old, by: entry, at: time)
            holdJob(old.name)
            rememberResting(old)
        }
    }

    /// - Throws: ``Refusal`` if the app doesn't run, or can't be stopped now.
    func check(restart name: String) throws(Refusal) {
        guard let app = apps[name] else { throw Refusal(.unknownApp, name) }
        guard app.phase != .moving else {
            throw Refusal(.appMoving, "\(name) is being moved: try again when it has arrived")
        }
        guard app.phase != .pending, app.phase != .placed else {
            throw Refusal(.notMovable, "\(name) is \(app.phase.rawValue): it is about to start anyway")
        }
    }

    /// Starts an app anew, as if it had another version.
    ///
    /// - Parameter image: nil for the one that it has.
    mutating func restart(_ name: String, with image: ImageDigests? = nil, at time: Int64) {
        guard let app = apps[name] else { return }
        var specification = app.newestSpecification
        if let image { specification.imageDigests = image }
        replace(app, by: SubmittedApp(specification: specification), at: time)
    }

    /// Starts the apps anew that use the network of another one. That has a new container, so they would have no network any more.
    mutating func restartApps(inNetworkOf owner: String, at time: Int64) {
        for name in apps.names where apps[name]?.networkOwner == owner && apps[name]?.phase == .running {
            // One that was left behind gets the network where it arrives.
            guard let app = apps[name], !isLeftBehind(app) else { continue }
            restart(name, at: time)
            let restarted = wording("restarted", released: "started anew")
            if supports(.memoryLosses) {
                apps[name]?.interruption = "\(owner), whose network it uses, was \(restarted)"
            }
        }
    }

    mutating func replace(_ old: AppRecord, by entry: SubmittedApp, at time: Int64) {
        var new = AppRecord(entry, replacing: old, at: time)
        guard !mustDelayUpdate(to: new, from: old) else {
            apps[old.name]?.next = new.shared
            // It fails over first.
            if old.hasEnded, !isJob(old.specification) { startAgain(old.name) }
            return
        }
        if new.isBoundToVolumes { new.volumeNode = old.volumeNode }
        if old.phase == .pending { queue.removeAll { $0 == old.name } }
        if let node = old.node, old.phase == .running || old.phase == .placed, mayUpdate(to: new, on: node) {
            new.phase = .placed
            new.node = node
            new.incarnation = nextIncarnation
            nextIncarnation += 1
            new.earlier = old.phase == .running ? EarlierVersion(old) : old.earlier
            new.why = AppReason(.updating)
            new.inheritStandby(from: old)
        } else {
            new.incarnation = old.incarnation
            new.awaitsDependencies =
                supports(.dependencies) && (old.hasEnded || old.isStopped || old.awaitsDependencies)
            if new.specification.dependencies.isEmpty { queue.append(new.name) }
        }
        apps[new.name] = new
        recordData(of: new.name)
    }

    private func mayUpdate(to new: AppRecord, on node: NodeID) -> Bool {
        guard let record = nodes[node], refusal(of: new.needs, on: node) == nil,
            HostPorts(self).refusal(of: new, on: node) == nil
        else { return false }
        guard supports(.dataRecords) else { return !record.losesApps }
        // Its data can leave a drained node only with it.
        return hasData(new, on: node) && (!record.losesApps || !localRecords(of: new).isEmpty)
    }

    /// Puts the apps into the queue that have waited for others. Apps that share volumes follow the first of them to its node.
    mutating func startWaitingApps() {
        let waiting = apps.values.filter { app in
            app.phase == .pending && !app.isWaiting && !app.specification.dependencies.isEmpty
                && missingDependency(of: app) == nil
        }
        guard !waiting.isEmpty else { return }
        var queued = Set(queue)
        for app in waiting.sorted(by: { $0.name < $1.name }) where !queued.contains(app.name) {
            if let owner = app.networkOwner.flatMap({ apps[$0] }) {
                guard owner.phase.isPlaced, let home = owner.node else { continue }
                // Also if both have lost their node.
                apps[app.name]?.volumeNode = home
            }
            let sharers = app.specification.dependencies.filter { $0.condition == .sameNode }.compactMap {
                apps[$0.app]
            }
            if let home = sharers.lazy.compactMap({ $0.volumeNode ?? $0.node }).first {
                if apps[app.name]?.volumeNode == nil { apps[app.name]?.volumeNode = home }
            } else if sharers.contains(where: { queued.contains($0.name) }) {
                continue
            }
            queued.insert(app.name)
            queue.append(app.name)
        }
    }
}

/// The version of an app that a new one has replaced. It goes on if the new one can't be started.
struct EarlierVersion: ByteCodable, Equatable {
    let specification: SharedSpecification
    let incarnation: UInt64
    let features: ProcessorFeatures

    init(_ app: AppRecord) {
        specification = app.shared
        incarnation = app.incarnation
        features = app.features
    }

    func encode(to writer: inout ByteWriter) {
        writer.values(specification.value, incarnation, features)
    }

    init(from reader: inout ByteReader) throws {
        specification = SharedSpecification(try reader.value())
        incarnation = try reader.integer()
        features = try reader.value()
    }
}

/// See ``AppRecord/waitingVersion``.
struct WaitingVersion: ByteCodable, Equatable {
    let specification: SharedSpecification

    init(_ specification: SharedSpecification) { self.specification = specification }

    func encode(to writer: inout ByteWriter) { writer.value(specification.value) }

    init(from reader: inout ByteReader) throws { specification = SharedSpecification(try reader.value()) }
}

extension AppRecord {
    /// Goes on with the version before the last update, whose container is still on the node.
    mutating func returnToEarlierVersion(_ earlier: EarlierVersion, _ why: AppReason, at time: Int64) {
        var old = AppRecord(
            specification: earlier.specification.value, address: address, preferredNode: nil, since: time)
        old.node = node
        old.incarnation = earlier.incarnation
        old.features = earlier.features
        old.demand = demand
        old.steadyDemand = steadyDemand
        old.need = need
        old.volumeNode = volumeNode
        old.lastingRefusal = lastingRefusal
        old.sourcePorts = old.specification.connectsFromSiteAddress ? sourcePorts : nil
        old.hasImageVolumes = hasImageVolumes
        old.isListening = isListening
        old.next = next
        old.inheritStandby(from: self)
        old.keepOnNode(AppReason(.updateFailed) + why, at: time)
        self = old
    }
}
