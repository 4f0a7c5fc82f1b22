import Contracts

/// Apps that share data or a network move together, and data moves to where it is needed. Since format 3.
extension SiteState {
    /// For each placed app that isn't alone, all apps of its group in ascending order.
    func findGroups() -> [String: [String]] {
        guard supports(.groups) else { return [:] }
        var links: [String: [String]] = [:]
        func link(_ a: AppRecord, _ b: AppRecord) {
            guard a.phase.isPlaced, b.phase.isPlaced, a.node == b.node else { return }
            links[a.name, default: []].append(b.name)
            links[b.name, default: []].append(a.name)
        }
        for record in data.values where record.apps.count > 1 && record.networkSource == nil {
            let users = users(of: record).filter { $0.phase.isPlaced && $0.node == record.node }
            for (a, b) in zip(users, users.dropFirst()) { link(a, b) }
        }
        for app in apps.values {
            if let owner = app.networkOwner.flatMap({ apps[$0] }) { link(app, owner) }
        }
        var groups: [String: [String]] = [:]
        for first in links.keys where groups[first] == nil {
            var (found, open): (Set<String>, [String]) = ([first], [first])
            while let name = open.popLast() { open += (links[name] ?? []).filter { found.insert($0).inserted } }
            let group = found.sorted()
            for name in group { groups[name] = group }
        }
        return groups
    }

    /// The app and those that move with it.
    func group(of app: AppRecord) -> [AppRecord] { app.group.isEmpty ? [app] : app.group.compactMap { apps[$0] } }

    /// Why an app's group can't begin a move now, for people; nil if it can.
    func obstacle(ofGroup app: AppRecord) -> String? {
        guard app.group.count <= MoveOrder.groupLimit else {
            return
                "it shares data with \(app.group.count - 1) apps, and at most \(MoveOrder.groupLimit) can move together"
        }
        for other in group(of: app) where other.name != app.name {
            if !other.isMovable { return "it moves only with \(other.name), which may not be moved (poise.move)" }
            if other.phase != .running { return "it moves only with \(other.name), which is \(other.phase.rawValue)" }
        }
        return nil
    }

    /// Writes the groups into the apps' records, and the nodes that their data is wanted on.
    mutating func settleGroups() {
        let groups = findGroups()
        for app in apps.values where app.group != groups[app.name] ?? [] || app.goal != nil {
            apps[app.name]?.group = groups[app.name] ?? []
            apps[app.name]?.goal = nil
        }
        sendAppsAfterHardware()
        for app in apps.values.filter(isWanting).sorted(by: { $0.name < $1.name }) {
            guard let (node, places) = gathering(for: app) else { continue }
            // Those that are there already stay.
            for carrier in places.compactMap(\.carrier) where apps[carrier.name]?.goal == nil {
                guard carrier.node == node || canCarry(carrier, to: node) else { continue }
                for member in group(of: carrier) { apps[member.name]?.goal = node }
            }
        }
    }

    /// Whether an app waits until things have come together on one node.
    private func isWanting(_ app: AppRecord) -> Bool {
        guard app.dependsOnData else { return false }
        if app.phase == .running { return app.next != nil || isLeftBehind(app) }
        return app.phase == .pending && !app.isWaiting && !app.isStopped && missingDependency(of: app) == nil
    }

    /// Something that an app needs on its node: data, or an app.
    struct Place {
        var node: NodeID
        /// Nil for an app.
        var record: DataRecord?
        /// The running app that can take it elsewhere.
        var carrier: AppRecord?
    }

    /// The node on which an app, or its next version, can have all it needs with the fewest moves. Nil if there is none.
    func gathering(for current: AppRecord) -> (node: NodeID, places: [Place])? {
        let app = current.nextVersion ?? current
        var places = localRecords(of: app).map { record in
            Place(node: record.node, record: record, carrier: users(of: record).first { $0.phase.isPlaced })
        }
        if app.phase == .pending, case .copy(let node) = home(of: app) {
            places = [Place(node: node)]
        } else if app.phase == .pending, let standby = usableCopy(of: app), standby.isOfRest {
            // The shared data has failed over long ago, and has moved on. It comes back to the standby of the rest.
            let present = places.filter { !isAway($0.node) }
            if !present.isEmpty, present.count < places.count, mayFollow(present.compactMap(\.record), with: app) {
                places = [Place(node: standby.node)] + present
            }
        }
        if let owner = app.networkOwner.flatMap({ apps[$0] }), owner.phase.isPlaced, let node = owner.node {
            places.append(Place(node: node, carrier: owner))
        }
        // One that is left behind goes to the other app, unless its data can't.
        if current.phase == .running, current.next == nil, !places.contains(where: { $0.record.map(isTied) == true }) {
            return nil
        }
        guard !places.isEmpty, !places.contains(where: { isAway($0.node) }) else { return nil }
        let needs = app.needsOfStart + dataNeeds(of: app, isCarried: false)
        let first = places[0].node
        if places.allSatisfy({ $0.node == first }), refusal(of: needs, on: first) == nil { return (first, places) }
        var best: (node: NodeID, cost: (Int, Int, Int, Int))?
        for node in nodes(toGather: app, from: places.map(\.node))
        where !isAway(node) && refusal(of: needs, on: node) == nil {
            let moving = places.filter { $0.node != node }
            let isPossible = moving.allSatisfy { place in
                place.record.map { refusal(of: dataNeeds(of: $0, isCarried: true), on: node) == nil }
                    ?? (place.carrier != nil)
            }
            guard isPossible, moving.isEmpty || nodes[node]?.isPresent == true else { continue }
            // Data that nobody uses can be moved by the operator's command, and that of an app which can't move by nobody.
            let stuck = moving.count { $0.carrier.map { !canCarry($0, to: node) } ?? false }
            let cost = (stuck, moving.count { $0.carrier == nil }, moving.count, node == app.preferredNode ? 0 : 1)
            if best.map({ cost < $0.cost }) ?? true { best = (node, cost) }
        }
        return best.map { ($0.node, places) }
    }

    /// Whether an app's group could move to a node, apart from what passes by itself.
    func canCarry(_ app: AppRecord, to node: NodeID) -> Bool {
        app.group.count <= MoveOrder.groupLimit
            && group(of: app).allSatisfy { member in
                guard member.isMovable, refusal(of: needs(ofMove: member), on: node) == nil else { return false }
                // Only an app that needs a restart anyway may lose its memory for this.
                return member.next != nil || !member.movesLive || lacksHardware(member) || canMoveLive(member, to: node)
            }
    }

    func canMoveLive(_ app: AppRecord, to node: NodeID) -> Bool {
        app.liveMoveRefusal == nil && restoreRefusal(of: app, on: node) == nil
    }

    /// Where an app may run is for its newest version to say, also while the version before takes the data there.
    func needs(ofMove app: AppRecord) -> [PlacementNeed] {
        guard let next = app.next else { return needs(of: app) }
        return next.needs + next.hardware.map { .hardware($0) }
            + needs(of: app).filter { if case .constraint = $0 { false } else { true } }
    }

    /// Begins the move of an app and its group. Nothing happens if an app has come to the group since the move was decided.
    ///
    /// - Parameter restarts: whether the operator lets all of them lose their memory.
    mutating func beginGroupMove(of name: String, to node: NodeID, _ cause: MoveCause, restarts: Bool? = nil) {
        for member in apps[name].map(group) ?? [] { acceptCrashingStart(of: member.name) }
        guard let app = apps[name] else { return }
        let members = group(of: app)
        if supports(.groups), app.dependsOnData || !app.group.isEmpty {
            guard app.phase == .running, findGroups()[name] ?? [] == app.group, obstacle(ofGroup: app) == nil else {
                return
            }
        }
        for member in members {
            let isRestart = self.restarts(member, with: app, to: node, ordered: restarts)
            beginMove(of: member.name, to: node, cause, restarts: isRestart)
            if members.count > 1 { apps[member.name]?.move?.group = app.group }
        }
    }

    /// Whether a member of a group goes without its memory.
    ///
    /// - Parameters:
    ///   - app: the one whose move was planned or ordered.
    ///   - ordered: whether that one is restarted; nil if the site decides.
    func restarts(_ member: AppRecord, with app: AppRecord, to node: NodeID, ordered: Bool?) -> Bool {
        if member.next != nil, member.failedMoves > 0 || !canMoveLive(member, to: node) { return true }
        if movesWhileCrashing(member) || lacksHardware(member) { return true }
        guard let ordered else { return mustRestart(member) }
        return ordered && (member.name == app.name || !canMoveLive(member, to: node))
    }

    /// See ``Receipt/companions``.
    func companions(arrivingBy receipt: Receipt) -> [String: String]? {
        guard receipt.outcome == .running, let move = apps[receipt.app]?.move, move.incarnation == receipt.incarnation,
            let group = move.group
        else { return nil }
        let others = group.filter { $0 != receipt.app }.compactMap { apps[$0] }
        return Dictionary(uniqueKeysWithValues: others.map { ($0.name, plannedLoss(ofMove: $0) ?? "") })
    }

    /// After a change of one app of a group that was moving: the others arrive with it, stay with it, or get the same time.
    mutating func alignGroup(with before: AppRecord) {
        guard let move = before.move, let group = move.group, let now = apps[before.name] else { return }
        for name in group where name != before.name {
            guard var app = apps[name], app.move?.group == group, app.move?.to == move.to else { continue }
            if let order = now.move, order.incarnation == move.incarnation {
                app.move?.deadline = order.deadline
                app.move?.height = order.height
                apps[name] = app
            } else if now.incarnation == move.incarnation {
                let arrival = Receipt(app: name, incarnation: app.move?.incarnation ?? 0, outcome: .running)
                confirm(&app, by: arrival, hasMoved: true, facts(of: move.to)?.features ?? app.features, at: time)
                apps[name] = app
            } else {
                app.keepOnNode(AppReason(.movesOnlyWith, before.name) + now.why, at: time)
                app.exclusions = now.exclusions
                app.failedMoves = now.failedMoves
                apps[name] = app
            }
        }
        for name in group { recordData(of: name) }
    }
}
