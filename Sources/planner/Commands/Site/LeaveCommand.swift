import ArgumentParser
import PlannerAPI
import PlannerDocuments
import Runtime

struct LeaveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leave",
        abstract: "Drain this node and remove it from the cluster.",
        discussion: """
            Its apps move to other nodes while they run. Apps that can't move live are restarted there with their \
            files. The data of jobs, stopped apps and removed apps moves, too. Apps without data that can't move at all \
            start elsewhere within ten minutes. The node stays a member as long as it has the newest state of any data. \
            If some can't move, the command names it, and its exit status is 1. The last node can't leave.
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
        try await planner.leave()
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
            It leaves when that data has moved or is removed (`poise volumes`). To try again now: poise drain \(node.name)
            To give the data up: poise dismiss \(node.name)
            To keep the device: poise undrain \(node.name)
            """)
        throw ExitCode.failure
    }
}
