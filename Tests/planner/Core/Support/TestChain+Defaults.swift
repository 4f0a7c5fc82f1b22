import Contracts
import Testing

@testable import PlannerCore

/// A quiet site whose devices hold packets and fence apps, as those of a new cluster do.
extension TestChain {
    static func withDefaults(nodes: Int = 3, _ change: (Int, inout Facts) -> Void = { _, _ in }) throws -> TestChain {
        var chain = try quiet(nodes: nodes)
        chain.state.parameters.margin = SiteParameters.highestMargin
        for index in 0..<nodes {
            var facts = try #require(chain.facts[index])
            (facts.paths, facts.dataFolders, facts.hostNetwork) = (["/"], ["/data"], true)
            change(index, &facts)
            chain.facts[index] = facts
        }
        try chain.work()
        return chain
    }

    /// As ``settle(silent:blocks:)``. The devices also confirm their fences, call the silent ones, and bring standbys
    /// into sync.
    mutating func work(silent: Set<Int> = [], blocks: Int = 8) throws {
        for _ in 0..<blocks {
            for index in keys.indices where !silent.contains(index) {
                let status = HoldingStatus.able(session: state.fenceSession(of: id(index)) ?? 0, request: 0)
                facts[index]?.labels[HoldingStatus.label] = status.description
            }
            let caller = try #require(keys.indices.first { !silent.contains($0) })
            for index in silent.sorted() where state.nodes[id(index)].map({ !$0.absent && $0.call == nil }) == true {
                try grow([.other(.call(Call(node: id(index), cause: .silence)))], by: caller, after: 1)
            }
            try settle(silent: silent, blocks: 1)
            for app in state.apps.ascending where app.isSynchronous && app.phase == .running && !app.copies.isEmpty {
                guard app.currentStandby == nil, !silent.contains(try index(of: app.node)) else { continue }
                try tell(app.synchronousStandby == nil ? .synchronizing : .synchronized, of: app.name)
            }
        }
    }

    /// A receipt of the app's own device.
    mutating func tell(_ outcome: Receipt.Outcome, of name: String, reason: String = "") throws {
        let app = try #require(state.apps[name])
        let session = app.synchronousStandby?.session
        try send(
            Receipt(app: name, incarnation: app.incarnation, outcome: outcome, reason: reason, session: session),
            by: app.node)
    }

    func placed(_ name: String, for node: Int) throws -> PlacedApp {
        try #require(state.placement(for: id(node)).apps.first { $0.specification.name == name })
    }
}

extension AppSpecification {
    static func database(_ name: String, _ change: (inout Self) -> Void = { _ in }) -> Self {
        var app = with(name, "db")
        change(&app)
        return app
    }
}
