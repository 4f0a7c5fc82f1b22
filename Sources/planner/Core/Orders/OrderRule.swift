public import Contracts

/// What one order means: when it is refused, what it changes, and what people read of it.
struct OrderRule {
    /// Where it stands among the transactions of a block: see ``TransactionOrder``.
    enum Stage: Int {
        case members = 3
        case settings = 4
        case removals = 6
        case submissions = 7
        case runningApps = 8
    }

    var stage: Stage
    /// The apps or the node in whose history it stands.
    var apps: [String] = []
    var node: NodeID?
    /// For an order about several apps: what the history of each says of it.
    var verb: String?
    /// For people. It is given the names of nodes.
    var describe: ((NodeID) -> String) -> String
    var check: (SiteState) throws(Refusal) -> Void
    /// Called only after ``check`` has passed. The state has the block's height and time.
    var apply: (inout SiteState) -> Void
}

extension SiteState {
    /// At most so many blocks ahead can new parameters be scheduled.
    public static let scheduleLimit: UInt64 = 10_000_000

    /// - Throws: ``Refusal`` with why the order has no effect.
    func check(_ order: Order) throws(Refusal) {
        try checkNumber(of: order)
        try order.action.rule.check(self)
    }

    mutating func perform(_ order: Order) {
        order.action.rule.apply(&self)
        useNumber(of: order)
    }

    fileprivate func check(member node: NodeID) throws(Refusal) {
        if nodes[node] == nil { throw Refusal(.unknownNode, node.short) }
    }
}

extension Order.Action {
    /// For people.
    public var summary: String { rule.describe { $0.short } }

    var rule: OrderRule {
        switch self {
        case .submit(let apps): .submit(apps)
        case .remove(let app, let volumes): .remove(app, volumes: volumes)
        case .removeTogether(let apps): .remove(apps)
        case .move(let app, let node, let restarts): .move(app, to: node, restarts: restarts)
        case .run(let verb, let apps, let timeout): .run(verb, apps, timeout: timeout)
        case .restart(let app): .restart(app)
        case .update(let app, let image): .update(app, to: image)
        case .data(let order): .data(order)
        case .dismiss(let node): .removeMember(node, isReplaced: false)
        case .replace(let node): .removeMember(node, isReplaced: true)
        case .drain(let node, let restarts): .drain(node, restarts: restarts)
        case .undrain(let node): .undrain(node)
        case .configure(let parameters, let height): .configure(parameters, from: height)
        case .delegate(let delegation): .delegate(delegation)
        case .alert(let addresses): .alert(addresses)
        case .address(let address): .address(address)
        case .care(let order): .care(order)
        case .operators(let keys): .operators(keys)
        }
    }
}

// MARK: - Apps

extension OrderRule {
    fileprivate static func submit(_ apps: [SubmittedApp]) -> Self {
        Self(
            stage: .submissions, apps: apps.map(\.specification.name), verb: "submit",
            describe: { _ in "submit \(apps.map(\.specification.name).joined(separator: ", "))" },
            check: { state throws(Refusal) in try state.check(apps) },
            apply: { state in state.submit(apps, at: state.time) })
    }

    fileprivate static func remove(_ name: String, volumes: Bool) -> Self {
        Self(
            stage: .removals, apps: [name], describe: { _ in "remove \(name)\(volumes ? " and its volumes" : "")" },
            check: { state throws(Refusal) in
                guard let app = state.apps[name] else { throw Refusal(.unknownApp, name) }
                // Its removal would end the move of the others, which may run at the target already.
                guard app.move?.group == nil else {
                    throw Refusal(
                        .appMoving, "\(name) is being moved with other apps: try again when they have arrived")
                }
            },
            apply: { state in
                guard let app = state.apps[name] else { return }
                if app.phase == .pending { state.queue.removeAll { $0 == name } }
                if !volumes || !app.specification.externalVolumes.isEmpty { state.keepStandbys(ofRemoved: app) }
                state.keepVolumes(of: app, isDiscarding: volumes)
                state.apps[name] = nil
            })
    }

    fileprivate static func remove(_ names: [String]) -> Self {
        Self(
            stage: .removals, apps: names, verb: "remove", describe: { _ in "remove \(names.joined(separator: ", "))" },
            check: { state throws(Refusal) in
                let existing = names.filter { state.apps[$0] != nil }
                guard !existing.isEmpty else { throw Refusal(.unknownApp, names.first ?? "") }
                for name in existing { try remove(name, volumes: false).check(state) }
            },
            apply: { state in for name in names { remove(name, volumes: false).apply(&state) } })
    }

    fileprivate static func move(_ app: String, to node: NodeID?, restarts: Bool) -> Self {
        Self(
            stage: .runningApps, apps: [app],
            describe: { name in "move \(app)\(node.map { " to \(name($0))" } ?? "")\(restarts ? " by a restart" : "")"
            },
            check: { state throws(Refusal) in
                var trial = state
                if state.movesWhilePending(app) { return try trial.start(pending: app, on: node) }
                _ = try state.target(ofMove: app, to: node, restarts: restarts)
            },
            apply: { state in
                if state.movesWhilePending(app) {
                    try? state.start(pending: app, on: node)
                    return
                }
                guard let target = try? state.target(ofMove: app, to: node, restarts: restarts) else { return }
                state.beginGroupMove(of: app, to: target, .byHand, restarts: restarts)
            })
    }

    fileprivate static func run(_ verb: RunVerb, _ apps: [String], timeout: UInt16?) -> Self {
        Self(
            stage: .runningApps, apps: apps, verb: verb.rawValue,
            describe: { _ in "\(verb.rawValue) \(apps.joined(separator: ", "))" },
            check: { state throws(Refusal) in
                guard !apps.isEmpty, Set(apps).count == apps.count else {
                    throw Refusal(.orderWithoutEffect, "name at least one app, and each only once")
                }
                guard timeout ?? 0 <= RunVerb.timeoutLimit else {
                    throw Refusal(.badParameters, "an app has at most \(RunVerb.timeoutLimit) seconds to stop")
                }
                // The same holds as for a stop in order to exchange data: the apps exist, and none moves.
                try state.check(DataOrder.stop(apps: apps))
            },
            apply: { state in
                for app in apps {
                    switch verb {
                    case .stop: state.stopKeepingContainer(app)
                    case .start: state.startAgain(app)
                    case .restart: state.restartInPlace(app)
                    }
                    state.apps[app]?.stopTimeout = timeout
                }
            })
    }

    fileprivate static func restart(_ app: String) -> Self {
        Self(
            stage: .runningApps, apps: [app], describe: { _ in "restart \(app)" },
            check: { state throws(Refusal) in try state.check(restart: app) },
            apply: { state in
                state.supports(.keptContainers) ? state.restartInPlace(app) : state.restart(app, at: state.time)
            })
    }

    fileprivate static func update(_ app: String, to image: ImageDigests) -> Self {
        Self(
            stage: .runningApps, apps: [app], describe: { _ in "update the image of \(app)" },
            check: { state throws(Refusal) in
                try state.check(restart: app)
                if state.apps[app]?.specification.imageDigests == image {
                    throw Refusal(.orderWithoutEffect, "\(app) has this image already")
                }
            },
            apply: { state in state.restart(app, with: image, at: state.time) })
    }

    fileprivate static func data(_ order: DataOrder) -> Self {
        let (apps, verb): ([String], String?) =
            switch order {
            case .stop(let apps): (apps, "stop")
            case .start(let apps): (apps, "start")
            case .startAnew(let apps, _, _): (apps, "restart")
            case .claim, .forget, .exchange, .exchangeJointly, .settleLoss, .transfer, .delete: ([], nil)
            }
        return Self(
            stage: .removals, apps: apps, verb: verb,
            describe: { name in
                switch order {
                case .claim(let data, let node): "\(name(node)) has the newest state of \(data.listed)"
                case .forget(let data, let node): "forget \(data.listed) on \(name(node))"
                case .exchange(let exchange): "exchange \(exchange.data.listed) on \(name(exchange.node))"
                case .transfer(let transfer):
                    "move \(transfer.data.listed) to \(transfer.newName?.description ?? name(transfer.target))"
                case .delete(let deletion): "delete \(deletion.data.listed)"
                case .exchangeJointly(let joint): "restore \(joint.apps.joined(separator: ", "))"
                case .startAnew(let apps, let data, _):
                    "start \(apps.joined(separator: ", ")) anew\(data.isEmpty ? "" : " without \(data.listed)")"
                case .settleLoss(let app, let device): "settle the lost writes of \(app) on \(device)"
                case .stop(let apps): "stop \(apps.joined(separator: ", "))"
                case .start(let apps): "start \(apps.joined(separator: ", "))"
                }
            },
            check: { state throws(Refusal) in try state.check(order) }, apply: { state in state.perform(order) })
    }
}

// MARK: - Nodes

extension OrderRule {
    fileprivate static func removeMember(_ node: NodeID, isReplaced: Bool) -> Self {
        Self(
            stage: .members, node: node, describe: { name in "\(isReplaced ? "replace" : "dismiss") \(name(node))" },
            check: { state throws(Refusal) in try state.check(removal: node) },
            apply: { state in
                let why: AppReason.Code = isReplaced ? .deviceReplaced : .deviceDismissed
                state.removeMember(node, why, givesUpData: !isReplaced, at: state.time)
            })
    }

    fileprivate static func drain(_ node: NodeID, restarts: Bool) -> Self {
        Self(
            stage: .settings, node: node,
            describe: { name in "drain \(name(node))\(restarts ? ", and restart what can't move live" : "")" },
            check: { state throws(Refusal) in try state.check(member: node) },
            apply: { state in
                state.nodes[node]?.isDrained = true
                state.nodes[node]?.restartsApps = restarts
                state.endRest(ofAppsOn: node)
            })
    }

    fileprivate static func undrain(_ node: NodeID) -> Self {
        Self(
            stage: .settings, node: node, describe: { name in "undrain \(name(node))" },
            check: { state throws(Refusal) in try state.check(member: node) },
            apply: { state in
                // Data can hold a device that leaves for ever, so the operator can call that off.
                if state.supports(.transfers) { state.nodes[node]?.leaveDeadline = nil }
                state.undrain(node)
            })
    }
}

// MARK: - The site

extension OrderRule {
    fileprivate static func configure(_ parameters: SiteParameters, from height: UInt64) -> Self {
        Self(
            stage: .settings, describe: { _ in "other parameters from block \(height) on" },
            check: { state throws(Refusal) in
                if let refusal = Founding.refusal(of: parameters) { throw Refusal(.badParameters, refusal) }
                guard height > state.height + 1, height <= state.height + SiteState.scheduleLimit else {
                    throw Refusal(
                        .badParameters,
                        "they can't hold from block \(height) on, at block \(state.height): choose one that is some blocks later, "
                            + "at most \(SiteState.scheduleLimit)")
                }
            },
            apply: { state in state.scheduled = ScheduledParameters(parameters: parameters, height: height) })
    }

    fileprivate static func address(_ address: IPv4Address?) -> Self {
        Self(
            stage: .settings, describe: { _ in "the site has \(address.map { "the address \($0)" } ?? "no address")" },
            check: { state throws(Refusal) in
                guard let address, state.network.contains(address) || !address.isOfHost else { return }
                throw Refusal(.badParameters, "\(address) is no address for a host in the network of the devices")
            }, apply: { state in state.address = address })
    }

    fileprivate static func care(_ order: CareOrder) -> Self {
        switch order {
        case .settings(let settings):
            Self(
                stage: .settings, describe: { _ in "other settings for backups and updates" },
                check: { _ throws(Refusal) in }, apply: { state in state.change(settings) })
        case .ask(let kind, let subjects):
            Self(
                stage: .runningApps, describe: { _ in "\(kind.rawValue) now" },
                check: { state throws(Refusal) in try state.check(ask: kind, subjects) },
                apply: { state in state.ask(kind, subjects) })
        case .rollBack(let app, let withData):
            Self(
                stage: .runningApps, apps: [app],
                describe: { _ in "roll back \(app)\(withData ? " with its data" : "")" },
                check: { state throws(Refusal) in try state.check(rollBack: app, withData: withData) },
                apply: { state in state.rollBack(app, withData: withData) })
        case .revert(let reversion):
            Self(
                stage: .runningApps, describe: { _ in "roll apps back\(reversion.scope == .none ? "" : " with data")" },
                check: { state throws(Refusal) in try state.check(reversion) },
                apply: { state in state.revert(reversion) })
        case .rollout(let plan):
            Self(
                stage: .settings,
                describe: { name in
                    plan.map { "\($0.kind.rawValue) of \($0.nodes.map(name).joined(separator: ", "))" }
                        ?? "end the restarts of devices"
                }, check: { state throws(Refusal) in try state.check(plan) }, apply: { state in state.begin(plan) })
        }
    }

    fileprivate static func operators(_ keys: OperatorKeys) -> Self {
        Self(
            stage: .members,
            describe: { _ in "the operator's keys are \(keys.valid.map(\.name).joined(separator: ", "))" },
            check: { state throws(Refusal) in try state.check(keys) }, apply: { state in state.change(keys) })
    }

    fileprivate static func delegate(_ new: Delegation) -> Self {
        Self(
            stage: .settings,
            describe: { _ in
                "\(new.name) may \(new.actions.isEmpty ? "order nothing" : new.actions.names.joined(separator: ", "))"
            },
            check: { state throws(Refusal) in
                guard !state.delegations.contains(where: { $0.key == new.key }) else { return }
                guard new.expires > state.time else { throw Refusal(.unknownViewer, new.name) }
                guard state.delegations.count < Delegation.limit else {
                    throw Refusal(
                        .tooManyViewers, "\(Delegation.limit) keys may act for the operator: remove one first")
                }
            },
            apply: { state in state.delegate(new, at: state.time) })
    }

    fileprivate static func alert(_ addresses: [String]) -> Self {
        Self(
            stage: .settings, describe: { _ in "alerts go to \(addresses.count) addresses" },
            check: { _ throws(Refusal) in }, apply: { state in state.alertAddresses = addresses })
    }
}
