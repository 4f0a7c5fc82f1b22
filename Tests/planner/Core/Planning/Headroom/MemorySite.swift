import Contracts
import Testing

@testable import PlannerCore

/// A chain with the strategy `headroom`, whose devices do what it says and report the memory of their apps.
struct MemorySite {
    static let systemMemory = 150

    var chain: TestChain
    /// MiB, of devices and of apps.
    let totals: [Int]
    var sizes: [String: Int] = [:]
    var millicores: [String: Int] = [:]
    var speeds: [Int: UInt16] = [:]
    var silent: Set<Int> = []
    /// MiB that a device reports for its system beyond the usual.
    var noise: [Int: Int] = [:]
    /// Whether moves don't end.
    var holdsMoves = false
    private(set) var moves: [Move] = []
    /// Whether a device ever had more than its memory.
    private(set) var wasOverfull = false

    var state: SiteState { chain.state }

    init(_ totals: [Int]) throws {
        self.totals = totals
        chain = TestChain(
            nodes: totals.count, parameters: SiteParameters(strategy: HeadroomStrategy.name, absentAfter: 15_000))
        try run(seconds: 5)
    }

    mutating func up(
        _ name: String, _ size: Int, on node: Int? = nil, _ change: (inout AppSpecification) -> Void = { _ in }
    ) throws {
        var app = AppSpecification.test(name)
        change(&app)
        sizes[name] = size
        try chain.up(app, on: node)
    }

    mutating func run(seconds: Int) throws {
        for _ in 0..<seconds / 5 {
            let lost = silent.map(chain.id)
            chain.state.completeWork { [holdsMoves] app in
                !lost.contains { $0 == app.node || $0 == app.stoppingNode } && !(holdsMoves && app.move != nil)
            }
            var reports: [SignedMessage] = []
            for node in totals.indices where !silent.contains(node) { reports.append(report(of: node)) }
            moves += try chain.grow(reports: reports, after: 5_000).body.plan.moves
            for node in totals.indices where !silent.contains(node) {
                let here = state.apps.values.filter {
                    [$0.node, $0.move?.to, $0.stoppingNode].contains(chain.id(node))
                }
                if here.reduce(Self.systemMemory, { $0 + sizes[$1.name]! }) > totals[node] { wasOverfull = true }
            }
        }
    }

    private mutating func report(of node: Int) -> SignedMessage {
        let here = state.apps.ascending.filter { $0.node == chain.id(node) && $0.isRunning && $0.condition == nil }
        let scores = here.map { app in
            let ram = (sizes[app.name]! * 1_000_000 + totals[node] - 1) / totals[node]
            let score = Score(cpu: millicores[app.name, default: 0] * 250, ram: ram)
            return AppScore(app: app.name, incarnation: app.incarnation, score: score)
        }
        let load = LoadMatrix(
            timestamp: 0,
            device: Score(cpu: scores.reduce(0) { $0 + $1.score.cpu! }, ram: scores.reduce(0) { $0 + $1.score.ram! }),
            apps: scores, services: [],
            capacity: Capacity(
                cpuMillicores: 4_000, ramBytes: totals[node] << 20, diskBytesPerSecond: 1 << 30,
                networkBytesPerSecond: 12_500_000), facts: .test, condition: chain.conditions[node],
            storage: chain.storages[node],
            host: HostFigures(
                cpuSpeed: speeds[node], memoryMebibytes: UInt32(Self.systemMemory + noise[node, default: 0]),
                diskMegabytes: 8_000))
        let report = Report(
            name: "pi\(node + 1)", gossipAddress: "", migratorAddress: "", vrf: chain.keys[node].vrf.publicKey,
            load: load, run: chain.runs[node] ?? DeviceRun(id: 0))
        return chain.seal(.report, report.encoded, by: node)
    }

    mutating func crash(_ name: String, _ kind: AppCondition.Kind, times: UInt32) throws {
        let app = try #require(state.apps[name])
        let condition = AppCondition(kind: kind, count: times, exitCode: 137)
        try chain.send(
            Receipt(app: name, incarnation: app.incarnation, outcome: .condition, condition: condition), by: app.node)
    }

    func problem(_ kind: SiteProblem.Kind) -> SiteProblem? { state.problems.first { $0.kind == kind } }

    /// MiB.
    func need(of app: String) -> Int64 { (state.explanation(of: app)?.demandBytes ?? 0) >> 20 }
}
