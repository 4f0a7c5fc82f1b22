import Contracts

/// Moves that the placement strategy doesn't decide: those by hand, those away from nodes that are drained or leave, and those of apps
/// that follow another one.
extension SiteState {
    /// The least loaded node that a running app can move to; nil if there is none.
    func bestTarget(
        for app: AppRecord, _ load: EffectiveLoad, _ ports: HostPorts, restarts: Bool = false,
        ignoresExclusions: Bool = false, where isAllowed: (NodeID) -> Bool = { _ in true }
    ) -> NodeID? {
        guard obstacle(ofGroup: app) == nil else { return nil }
        let followers = followers(of: app)
        // An app that follows another one can go to one node only, so a failure there just delays it.
        let mustRest = app.networkOwner != nil && time - app.movedAt < Self.followerRest
        return load.least { node in
            node != app.node && isAllowed(node) && !mustRest
                && (ignoresExclusions || app.networkOwner != nil || !app.excludes(node, at: time))
                && refusal(ofMove: app, with: followers, to: node, ports, restarts: restarts) == nil
        }?.node
    }

    /// Apps that move with this one, or use its network, by name. A node that takes it must be able to take them as well.
    private func followers(of app: AppRecord) -> [AppRecord] {
        apps.values.filter { $0.networkOwner == app.name || $0.name != app.name && app.group.contains($0.name) }
            .sorted { $0.name < $1.name }
    }

    /// Whether the app runs on another node than the app whose network it uses. Then it must follow.
    func isLeftBehind(_ app: AppRecord) -> Bool {
        guard let owner = app.networkOwner.flatMap({ apps[$0] }) else { return false }
        return owner.phase == .running && owner.node != app.node
    }

    /// Why a node can't take a running app; nil if it can.
    private func refusal(
        ofMove app: AppRecord, with followers: [AppRecord], to node: NodeID, _ ports: HostPorts, restarts: Bool
    ) -> String? {
        if let owner = app.networkOwner.flatMap({ apps[$0] }), owner.node != node, !app.group.contains(owner.name) {
            return "\(owner.name), whose network it uses, is not there"
        }
        if let refusal = refusal(of: app, on: node, ports, restarts: restarts) { return refusal }
        for follower in followers {
            // One that doesn't run now has its data moved to it later.
            if supports(.groups), !follower.phase.isPlaced, follower.volumeNode != nil { continue }
            let restarts = supports(.groups) && (restarts || self.restarts(follower, with: app, to: node, ordered: nil))
            if let refusal = refusal(of: follower, on: node, ports, restarts: restarts) {
                return "for \(follower.name): \(refusal)"
            }
            if app.group.contains(follower.name), follower.movesLive, !restarts, let refusal = follower.liveMoveRefusal
            {
                return "\(follower.name), which moves with it, can't move live: \(refusal)"
            }
        }
        return memoryRefusal(of: [app] + followers, on: node)
    }

    /// Where the operator's order moves an app.
    /// - Throws: ``Refusal`` `unknown-app`, `unknown-node`, `not-movable` or `node-unfit`.
    func target(ofMove name: String, to node: NodeID?, restarts: Bool = false) throws(Refusal) -> NodeID {
        guard let app = apps[name] else { throw Refusal(.unknownApp, name) }
        let isCrashing = movesWhileCrashing(app)
        let restarts = restarts || isCrashing
        guard app.phase == .running || isCrashing else {
            let advice = app.rests && !app.data.isEmpty ? ". For its data: poise volumes move \(name) DEVICE" : ""
            throw Refusal(.notMovable, "\(name) is \(app.stateName), and only a running app can move\(advice)")
        }
        if app.condition?.isCrashLoop == true, !isCrashing {
            throw Refusal(
                .notMovable, "\(name) keeps crashing, and only a running app can move: see `poise logs \(name)`")
        }
        guard app.isMovable else { throw Refusal(.notMovable, "\(name) \(Self.neverMoves)") }
        if app.wasHarmed, app.movesLive, !restarts, let harm = app.liveMoveRefusal {
            throw Refusal(.notMovable, "\(name) can't move live: \(harm). Use `poise move \(name) --restart`")
        }
        if let owner = app.networkOwner {
            throw Refusal(.notMovable, "\(name) uses the network of \(owner): move that, and \(name) follows")
        }
        if supports(.groups), findGroups()[name] ?? [] != app.group {
            throw Refusal(.appMoving, "an app that shares data with \(name) is being started: try again")
        }
        if let obstacle = obstacle(ofGroup: app) { throw Refusal(.notMovable, "\(name) can't move: \(obstacle)") }
        let ports = HostPorts(self)
        guard let node else {
            let load = EffectiveLoad(self)
            if let target = bestTarget(for: app, load, ports, restarts: restarts) { return target }
            // A node where a live move has failed may well start the app.
            if restarts, let target = bestTarget(for: app, load, ports, restarts: true, ignoresExclusions: true) {
                return target
            }
            throw Refusal(.notMovable, "\(name) can't move: \(refusals(ofMove: app, ports, restarts: restarts))")
        }
        guard nodes[node] != nil else { throw Refusal(.unknownNode, node.short) }
        guard node != app.node else { throw Refusal(.notMovable, "\(name) runs on \(self.name(of: node)) already") }
        if let refusal = refusal(ofMove: app, with: followers(of: app), to: node, ports, restarts: restarts) {
            throw Refusal(.nodeUnfit, "\(self.name(of: node)) can't take \(name): \(refusal)")
        }
        return node
    }

    /// Milliseconds after a move that has failed.
    private static let followerRest: Int64 = 5_000
    private static let neverMoves = "may not be moved (poise.move)"

    /// Why no other node can take a running app, for people.
    private func refusals(ofMove app: AppRecord, _ ports: HostPorts, restarts: Bool) -> String {
        let followers = followers(of: app)
        return refusals(of: app) { refusal(ofMove: app, with: followers, to: $0, ports, restarts: restarts) }
    }

    /// What speaks against each of the nodes that don't have the app, for people.
    func refusals(of app: AppRecord, _ refusal: (NodeID) -> String?) -> String {
        let others = members.filter { $0.id != app.node }.sorted { $0.name < $1.name }
        guard !others.isEmpty else { return "there is no other device" }
        let reasons = others.prefix(4).map { "\($0.name): \(refusal($0.id) ?? "it refused or failed the app lately")" }
        return reasons.joined(separator: "; ") + (others.count > 4 ? "; and \(others.count - 4) more" : "")
    }

    /// Why an app on a node that loses its apps doesn't move away; nil if it does.
    func stuckReason(of app: AppRecord, _ load: EffectiveLoad, _ ports: HostPorts) -> String? {
        if app.condition?.isCrashLoop == true, app.phase != .moving, !app.mayCrashElsewhere {
            if let node = app.node, mustStopForData(app, on: node) { return nil }
            return "it keeps crashing, and only a running app can move: see `poise logs \(app.name)`"
        }
        guard app.phase == .running else { return nil }
        guard app.isMovable else { return "it \(Self.neverMoves)" }
        if let owner = app.networkOwner, !isLeftBehind(app) { return "it uses the network of \(owner), and follows it" }
        if let obstacle = obstacle(ofGroup: app) { return obstacle }
        guard drainTarget(for: app, load, ports) == nil else { return nil }
        let restarts = mustRestart(app)
        if !restarts, let refusal = app.liveMoveRefusal { return "it can't move live: \(refusal)" }
        // The reason of the last failed move, if there was one.
        return (app.reason.isEmpty ? "" : "\(app.reason); ")
            + (rest(of: app) ?? refusals(ofMove: app, ports, restarts: restarts))
    }

    /// That the app rests after moves that have failed, for people; nil if it doesn't.
    func rest(of app: AppRecord) -> String? {
        guard app.restsUntil > time else { return nil }
        return
            "its last \(app.failedMoves) moves have failed, so it stays for \(Self.words(app.restsUntil - time)) more"
    }

    func stuckApps(on node: NodeID, _ load: EffectiveLoad, _ ports: HostPorts) -> [String: String] {
        var reasons: [String: String] = [:]
        // The app of a global service belongs to its node.
        for app in apps.values where app.node == node && app.specification.options.global == nil {
            reasons[app.name] = stuckReason(of: app, load, ports)
        }
        return reasons
    }

    /// Words for a text that the state contains. The state's root covers such a text, so formats 1 to 3 keep theirs.
    func wording(_ current: String, released: String) -> String { supports(.plainWording) ? current : released }

    func wording(_ current: AppReason, released: String) -> AppReason {
        supports(.plainWording) ? current : .quote(released)
    }

    /// Why an app was started here; empty for an ordinary start.
    func reason(ofStart app: AppRecord, at time: Int64) -> AppReason {
        guard app.startsFromCopy, let copy = app.copies.first(where: { $0.node == app.node }) else {
            // The reason is that of the last failure, which is over.
            if app.failedStarts > 0 { return AppReason(.startedAfterFailure) }
            let isUpdate = app.earlier != nil || why(app).code == .updating || app.startOrder != nil
            if !supports(.startReasons) || isUpdate || app.why.isEmpty { return .none }
            return wording(AppReason(.restarted), released: "started anew: ") + app.why
        }
        let cause = app.why.isEmpty && copy.isOfRest ? AppReason(.dataOnSilentDevice) : app.why
        if app.isTakingOver {
            let socket = unheldSocket(onDataOf: app)
            return cause + (socket.map { AppReason(.tookOverWithSocket, $0) } ?? AppReason(.tookOver))
        }
        let age = "\((time - copy.time + 500) / 1_000)"
        let released = ": the app went on from a copy that was \(age) s old"
        return cause + wording(AppReason(.failedOver, age), released: released)
    }

    /// Why an app that arrives at its target was moved.
    func reason(ofMove app: AppRecord) -> AppReason {
        guard let node = app.node, let move = app.move else { return .none }
        let source = name(of: node)
        if let owner = app.networkOwner, move.cause != .returning, move.group == nil {
            return AppReason(.movedWithNetwork, source, owner)
        }
        return switch move.cause {
        case .balance: AppReason(.movedForBalance, source)
        case .memory: AppReason(.movedForMemory, source)
        case .byHand: AppReason(.movedByHand, source)
        case .drain: AppReason(nodes[node]?.phase.isShuttingDown == true ? .movedForShutdown : .movedForDrain, source)
        case .leaving:
            wording(AppReason(.movedForLeave, source), released: "moved from \(source), which leaves the site")
        case .data: AppReason(lacksHardware(app) ? .movedForHardware : .movedForData, source)
        case .returning: AppReason(.movedBack, source)
        }
    }
}
