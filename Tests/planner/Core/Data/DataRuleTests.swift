import Contracts
import Foundation
import Machine
import Testing

@testable import PlannerCore

/// The rule on data under random orders and faults, with what the simulated sites lack: folders in folders, and copies. The judge is a
/// model of the disks, which knows nothing of the chain's records.
@Suite struct DataRuleTests {
    /// `POISE_DATA_SEEDS=5000` tries more.
    @Test func noAppRunsOnOlderData() throws {
        let environment = ProcessInfo.processInfo.environment
        let first = environment["POISE_DATA_FROM"] ?? "0"
        let count = environment["POISE_DATA_SEEDS"] ?? "\(seeds(upTo: 40).count)"
        var checks = 0
        var promotions = 0
        for seed in try #require(UInt64(first))..<(try #require(UInt64(first)) + #require(UInt64(count))) {
            var site = try DiskModel(seed: seed)
            for _ in 0..<150 where site.problem == nil { site.step(hasFaults: true) }
            site.recover()
            #expect(
                site.problem == nil, "seed \(seed): \(site.log.suffix(count == "1" ? 400 : 0).joined(separator: "\n"))")
            checks += site.checks
            promotions += site.promotions
        }
        #expect(checks > 0)
        print("\(checks) checks of data, and \(promotions) promotions")
    }
}

/// Three devices that do at once what the chain says, if they do anything.
private struct DiskModel {
    /// By the smallest pieces of data: the numbers of the writes.
    typealias Disk = [String: Set<Int>]

    private static let mounts = ["v1", "v2", "v3", "/data/a", "/data/a/x", "/data/a/y", "/data/b"]
    private static let pieces = ["v1", "v2", "v3", "/data/a/", "/data/a/x/", "/data/a/y/", "/data/b/"]

    private var chain: TestChain
    private var random: SplitMix64
    private var reports: [Report] = []
    private var disks: [Disk] = [[:], [:], [:]]
    private var newest = Disk()
    /// By app and node.
    private var copies: [String: [Int: Disk]] = [:]
    /// By the ID of a transfer: what its source has sent.
    private var transferred: [UInt64: Disk] = [:]
    private var silent: Set<Int> = []
    private var sequence: UInt64 = 1_000
    private(set) var problem: String?
    private(set) var checks = 0
    private(set) var promotions = 0
    private(set) var log: [String] = []

    private var state: SiteState { chain.state }

    init(seed: UInt64) throws {
        random = SplitMix64(seed: seed)
        chain = try TestChain.withData()
        chain.state.parameters.margin = SiteParameters().margin
        for index in 0..<3 { reports.append(try #require(state.nodes[chain.id(index)]?.report)) }
    }

    private mutating func chance(_ percent: UInt64) -> Bool { random.next(below: 100) < percent }
    private func index(_ node: NodeID?) -> Int? { chain.keys.firstIndex { $0.nodeID == node } }

    private static func pieces(of data: [DataName]) -> [String] {
        pieces.filter { piece in data.contains { piece == $0.name || piece.hasPrefix($0.name + "/") } }
    }

    mutating func step(hasFaults: Bool) {
        if hasFaults, chance(silent.isEmpty ? 8 : 4) { silent = silent.isEmpty ? [random.next(in: 0...2)] : [] }
        var transition = StateTransition(state, height: state.height + 1, time: state.time + 4_000)
        var transactions: [(Transaction, Int)] = []
        var moved: Set<String> = []
        for app in state.apps.ascending + state.removedApps.ascending
        where !moved.contains(app.name) && (!hasFaults || chance(60)) {
            moved.formUnion(app.move?.group ?? [])
            transactions += act(app, hasFaults: hasFaults).map { (.receipt($0), $1) }
        }
        let talker = silent.contains(0) ? 1 : 0
        for record in state.openTransfers where !hasFaults || chance(60) {
            transactions += act(record, hasFaults: hasFaults)
        }
        if hasFaults, chance(silent.isEmpty ? 25 : 40) {
            transactions.append((chain.order(randomOrder()), talker))
        }
        transition.apply(state.nextPlan ?? Plan())
        for (transaction, sender) in transactions {
            sequence += 1
            guard (try? transition.apply(transaction, sender: chain.id(sender), sequence: sequence)) != nil else {
                continue
            }
            log.append("  pi\(sender + 1): \(transaction.summary)")
            noteEffect(of: transaction)
        }
        for node in 0..<3 where !silent.contains(node) {
            var report = reports[node]
            report.load.apps = state.apps.ascending.filter { $0.node == chain.id(node) && $0.isRunning }
                .map { AppScore(app: $0.name, incarnation: $0.incarnation, score: Score(cpu: 100_000)) }
            sequence += 1
            try? transition.apply(report, sender: chain.id(node), sequence: sequence)
        }
        chain.state = transition.finish()
        log.append("silent \(silent): \(summary)")
        if Set(state.queue).count != state.queue.count
            || state.queue.contains(where: { state.apps[$0]?.phase != .pending })
        {
            problem = "the queue is \(state.queue)"
        }
    }

    /// For a transaction that a block has accepted. The operator has allowed a failover to lose writes only if they are
    /// newer than a snapshot of a running app.
    private mutating func noteEffect(of transaction: Transaction) {
        guard case .chore(let result) = transaction, result.failure == nil,
            let record = state.openTransfers.first(where: { $0.number == result.number }),
            let owner = record.standby.flatMap({ state[withRemoved: $0] }), let target = index(record.order.target)
        else { return }
        promotions += 1
        guard owner.copies.contains(where: { $0.node == record.order.target && !$0.isOfRest }) else { return }
        for piece in Self.pieces(of: record.order.data) { newest[piece] = disks[target][piece] }
    }

    /// What the devices do for an app that doesn't run.
    private mutating func act(forResting app: AppRecord) -> [(Receipt, Int)] {
        if app.isStopping, let node = index(app.keptOn), !silent.contains(node) {
            return [(Receipt(app: app.name, incarnation: app.incarnation, outcome: .completed), node)]
        }
        guard let rest = app.rest, let node = index(rest.node), !silent.contains(node) else { return [] }
        let own = Self.pieces(of: app.data.filter { !rest.omitted.contains($0) })
        return app.copyTargets.compactMap(index).filter { !silent.contains($0) }.map { target in
            copies[app.name, default: [:]][target] = disks[node].filter { own.contains($0.key) }
            return (
                Receipt(app: app.name, incarnation: app.incarnation, outcome: .copied, session: rest.session), target
            )
        }
    }

    private var summary: String {
        let apps = state.appStatuses.map { "\($0.name) \($0.phase) \($0.node ?? "") \($0.target ?? "") [\($0.reason)]" }
        return (apps + state.dataStatuses.map { "\($0.name)@\($0.node)" }).joined(separator: "; ")
    }

    /// What the devices do for one app.
    private mutating func act(_ app: AppRecord, hasFaults: Bool) -> [(Receipt, Int)] {
        guard app.phase.isPlaced else { return act(forResting: app) }
        guard let node = index(app.node), !silent.contains(node) else { return [] }
        func receipt(_ outcome: Receipt.Outcome) -> Receipt {
            Receipt(app: app.name, incarnation: app.move?.incarnation ?? app.incarnation, outcome: outcome)
        }
        let own = Self.pieces(of: app.data)
        if let target = index(app.move?.to) {
            guard !silent.contains(target), !hasFaults || chance(85) else { return [(receipt(.refused), node)] }
            for piece in Self.pieces(of: (app.move?.group ?? [app.name]).flatMap { state.apps[$0]?.data ?? [] }) {
                disks[target][piece] = disks[node].removeValue(forKey: piece)
            }
            return [(receipt(.running), target)]
        }
        if app.phase == .placed, hasFaults, chance(10) { return [(receipt(.failed), node)] }
        if app.startsFromCopy {
            let expected = state.placement(for: chain.id(node)).apps.first { $0.specification.name == app.name }
            for piece in own where !Self.pieces(of: expected?.expectedData ?? []).contains(piece) {
                // The operator has allowed an older state only for data whose device is away.
                let holders = (0..<3).filter { disks[$0][piece] != nil && disks[$0][piece] == newest[piece] }
                if holders.contains(node) {
                    problem = "\(app.name) takes its copy of \(piece), though pi\(node + 1) has more"
                }
                disks[node][piece] = copies[app.name]?[node]?[piece]
                newest[piece] = disks[node][piece]
            }
        }
        for piece in own {
            checks += 1
            if !(newest[piece] ?? []).isSubset(of: disks[node][piece] ?? []) {
                problem = "\(app.name) runs on pi\(node + 1) on an older state of \(piece)"
            }
            disks[node][piece, default: []].insert(checks)
            newest[piece] = disks[node][piece]
        }
        guard app.phase == .running else { return [(receipt(.running), node)] }
        return app.copyTargets.compactMap(index).filter { !silent.contains($0) }.map { target in
            copies[app.name, default: [:]][target] = disks[node].filter { own.contains($0.key) }
            return (receipt(.copied), target)
        }
    }

    private mutating func randomOrder() -> Order.Action {
        let (name, node) = ("app\(random.next(below: 4))", chain.id(random.next(in: 0...2)))
        switch random.next(below: 13) {
        case 0, 10: return .remove(app: name)
        case 11: return .run(.stop, apps: [name])
        case 12: return .run(.start, apps: [name])

        case 1: return .move(app: name, to: node)
        case 2: return chance(30) ? .drain(node) : .undrain(node)
        case 3: return .restart(app: name)
        default:
            var app = AppSpecification.with(name, on: chance(25) ? random.next(in: 0...2) : nil, protected: chance(60))
            app.volumes = (0...random.next(below: 2)).map { number in
                let source = Self.mounts[random.next(in: 0...Self.mounts.count - 1)]
                return VolumeMount(kind: source.hasPrefix("/") ? .bind : .volume, source: source, target: "/\(number)")
            }
            if chance(30), let old = state.apps[name] { app.volumes = old.specification.volumes }
            log.append("  \(name): \(app.data) \(app.constraints.map(\.value)) protected: \(app.protection != nil)")
            return .submit([SubmittedApp(specification: app, preferredNode: chance(30) ? node : nil)])
        }
    }

    /// What a device does for one step of a transfer.
    private mutating func act(_ record: TransferRecord, hasFaults: Bool) -> [(Transaction, Int)] {
        let order = record.order
        guard let worker = index(record.worker), !silent.contains(worker) else { return [] }
        var result = ChoreResult(kind: .transfer, subject: "\(order.id)", number: record.number)
        let pieces = Self.pieces(of: order.data).filter { !Self.pieces(of: record.staying).contains($0) }
        switch record.step {
        case _ where hasFaults && chance(10): result.failure = "no room"
        case .copying: transferred[order.id] = disks[worker]
        case .placing:
            let files = record.standby.map { copies[$0]?[worker] } ?? transferred[order.id]
            for piece in pieces { disks[worker][piece] = files?[piece] }
        case .clearing, .ended: for piece in pieces { disks[worker][piece] = nil }
        }
        return [(.chore(result), worker)]
    }

    /// Without faults, drains and pins all apps must run in their newest versions.
    mutating func recover() {
        silent = []
        for node in 0..<3 { chain.state.nodes[chain.id(node)]?.isDrained = false }
        for _ in 0..<20 where problem == nil { step(hasFaults: false) }
        for app in state.apps.ascending where app.phase != .moving {
            var specification = app.next?.value ?? app.specification
            specification.constraints = []
            chain.state.submit([SubmittedApp(specification: specification)], at: state.time)
        }
        chain.state.settleData()
        func isDone() -> Bool {
            state.apps.values.allSatisfy { $0.isRunning && $0.next == nil }
                || state.apps.values.contains { !($0.next?.needs ?? $0.needs).isEmpty }
        }
        for _ in 0..<400 where problem == nil && !isDone() { step(hasFaults: false) }
        if problem == nil, !isDone() { problem = "not all apps run: \(summary)" }
    }
}
