import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime

struct LeaveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leave",
        abstract: "Drain this node and remove it from the cluster.",
        discussion: """
            Its apps move to other nodes while they run. Apps that can't move live are restarted there with their \
            files. The data of jobs, stopped apps and removed apps moves, too. Apps without data that can't move at \
            all start elsewhere within ten minutes. The node stays a member as long as it has the newest state of \
            any data. If some can't move, the command names it, and its exit status is 1. The last node can't leave.
            """)

    @Flag(inversion: .prefixedNo, help: "Wait until the node has left.") var wait = true
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let planner = try SiteClient(common)
        let own: GossipClient.Node = try await LocalClient("gossip", common).get("/node")
        var apps: [AppStatus] = try await planner.apps()
        var losses = MemoryLosses(before: apps)
        // By name, as they were here.
        var here: [String: AppStatus] = [:]
        func update() async {
            for app in apps where app.node == own.name { here[app.name] = app }
            // The planner of a node that has left may not answer any more.
            apps = (try? await planner.apps()) ?? apps
            let known = losses.all.count
            losses.add(apps.filter { here[$0.name] != nil })
            for loss in losses.all.dropFirst(known) { print(loss.text) }
        }
        var transfers = try await TransferWatch(planner, common)
        try await planner.commit(planner.leave) { nodes in
            !nodes.contains { $0.id == own.id && !$0.leaving }
        }
        guard wait else { return print("\(own.name) is leaving") }
        var shown = ""
        while let node = try await planner.nodes().first(where: { $0.id == own.id }) {
            let hasTransfers = try await transfers.show(from: node)
            if !hasTransfers { try Self.checkData(on: node) }
            let state =
                node.apps.isEmpty
                ? "waiting for \(hasTransfers ? "its data" : "the block that removes \(own.name)")"
                : "apps still here: \(node.apps.joined(separator: ", "))"
            if state != shown { Console.show(state) }
            shown = state
            await update()
            try await Task.sleep(for: .seconds(1))
        }
        await update()
        let left = apps.compactMap { app in here[app.name].flatMap { app.node == nil ? $0 : nil } }
        for line in MemoryLosses.forecast(left, without: [own.name]) { print(line) }
        print("\(own.name) has left the cluster: its services can be stopped")
    }

    /// Fails if the operator has to decide before the node can leave.
    private static func checkData(on node: NodeStatus) throws {
        guard node.leaving else { throw InputError("\(node.name) stays in the cluster", "it was undrained meanwhile") }
        let holding = (node.remainingData ?? []).filter(\.holdsDevice)
        guard !holding.isEmpty, !holding.contains(where: { $0.state == .inUse }) else { return }
        Console.show("\(node.name) stays a member, because no other device has this data:")
        for entry in holding { Console.show(entry.line) }
        Console.show(
            """
            It leaves when that data has moved or is removed (`poise volumes`). \
            To try again now: poise drain \(node.name)
            To go on without the data: poise dismiss \(node.name)
            To keep the device: poise undrain \(node.name)
            """)
        throw ExitCode.failure
    }
}

struct RotateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate",
        abstract: "Give this node another key.",
        discussion: """
            Do this from time to time, or if somebody may have read the device's disk. The old key is of no use \
            then. Apps go on running. All other nodes must be there, so that they learn the new key.
            """)

    @OptionGroup var common: CommonOptions

    func run() async throws {
        let planner = try SiteClient(common)
        let own: GossipClient.Node = try await LocalClient("gossip", common).get("/node")
        try await planner.commit(planner.rotateKey) { nodes in
            nodes.contains { $0.name == own.name && $0.id != own.id }
        }
        print("the cluster has accepted the new key: gossip, consensus and planner start again with it")
    }
}

extension SiteClient {
    private static let blockPatience: Duration = .seconds(120)

    /// Returns when a block holds this node's own request.
    ///
    /// Planner answers after ten seconds in any case, and the members keep the request. Unlike an order, it is not sent
    /// again: the second one would be refused, or change the key once more.
    fileprivate func commit(_ request: () async throws -> Void, until hasEffect: ([NodeStatus]) -> Bool) async throws {
        do {
            try await request()
        } catch let problem as Problem where problem.code == "not-committed" {
            Console.show("waiting: \(problem.detail)")
            let deadline = ContinuousClock.now + Self.blockPatience
            while .now < deadline {
                // With a new key, planner starts again.
                if let nodes = try? await nodes(), hasEffect(nodes) { return }
                try await Task.sleep(for: .seconds(1))
            }
            throw problem
        }
    }
}
