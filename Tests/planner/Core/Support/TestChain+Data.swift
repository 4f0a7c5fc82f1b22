import Contracts
import Testing

@testable import PlannerCore

extension AppSpecification {
    /// An app with mounts: a name is a volume, a path a folder, and `:ro` may follow.
    static func with(_ name: String, _ mounts: String..., on node: Int? = nil, protected: Bool = false) -> Self {
        var app = AppSpecification.test(name)
        app.volumes = mounts.enumerated().map { number, mount in
            VolumeMount(
                kind: mount.hasPrefix("/") ? .bind : .volume, source: String(mount.split(separator: ":")[0]),
                target: "/\(number)", readOnly: mount.hasSuffix(":ro"))
        }
        if let node { app.constraints = [PlacementConstraint(.hostname, "pi\(node + 1)")] }
        if protected {
            app.protection = Protection(.volumes)
            app.labels[Protection.failoverLabel] = "0s"
        }
        return app
    }
}

extension TestChain {
    /// All devices allow every path, and keep data below `/data`. The balancer moves nothing.
    static func withData(
        nodes: Int = 3, format: UInt32 = SiteFormat.newest, _ change: (Int, inout Facts) -> Void = { _, _ in }
    ) throws -> TestChain {
        var chain = try reporting(nodes: nodes, format: format)
        chain.state.parameters.margin = 1_000_000
        for index in 0..<nodes {
            var facts = try #require(chain.facts[index])
            (facts.paths, facts.dataFolders) = (["/"], ["/data"])
            change(index, &facts)
            chain.facts[index] = facts
        }
        try chain.grow(reports: chain.reports())
        return chain
    }

    mutating func up(_ apps: AppSpecification..., on node: Int? = nil) throws {
        try grow([.submit(apps.map { SubmittedApp(specification: $0, preferredNode: node.map(id)) })])
    }

    /// Some blocks in which the devices that are not silent do all that the chain asks of them.
    mutating func settle(silent: Set<Int> = [], blocks: Int = 8) throws {
        for _ in 0..<blocks {
            try grow(reports: reports(silent: silent))
            for promotion in state.openTransfers where promotion.standby != nil { try finish(promotion) }
            for name in state.apps.names {
                guard let app = state.apps[name] else { continue }
                let due: [(NodeID?, UInt64, Receipt.Outcome)] =
                    if let move = app.move {
                        [(move.to, move.incarnation, .running)]
                    } else if app.phase == .placed {
                        [(app.node, app.incarnation, .running)]
                    } else if app.phase == .running {
                        app.copyTargets.map { ($0, app.incarnation, .copied) }
                    } else { [] }
                for (node, incarnation, outcome) in due {
                    guard let sender = keys.firstIndex(where: { $0.nodeID == node }), !silent.contains(sender) else {
                        continue
                    }
                    try grow(
                        [.receipt(Receipt(app: name, incarnation: incarnation, outcome: outcome))], by: sender, after: 1
                    )
                }
            }
        }
    }

    /// Reports the present step of a transfer.
    mutating func finish(_ transfer: TransferRecord, failure: String? = nil) throws {
        var result = ChoreResult(kind: .transfer, subject: "\(transfer.order.id)", number: transfer.number)
        result.failure = failure
        try grow([.other(.chore(result))], by: try #require(keys.firstIndex { $0.nodeID == transfer.worker }), after: 1)
    }

    /// The number of the node on which an app runs; nil if it doesn't.
    func place(_ name: String) -> Int? {
        state.apps[name].flatMap { app in app.phase == .running ? keys.firstIndex { $0.nodeID == app.node } : nil }
    }

    func status(_ name: String) throws -> AppStatus { try #require(state.appStatuses.first { $0.name == name }) }

    func data(_ name: String) throws -> DataStatus { try #require(state.dataStatuses.first { $0.name.name == name }) }

    /// Why an order would be refused; nil if it would not.
    func refusal(_ action: Order.Action) -> Refusal? {
        do { try state.check(Order(genesis: genesis.hash, sequence: .max, action: action)) } catch { return error }
        return nil
    }
}
