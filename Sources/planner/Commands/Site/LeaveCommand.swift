import ArgumentParser
import PlannerAPI
import PlannerCore
import Runtime

struct LeaveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leave",
        abstract: "Drain this node and remove it from the cluster.",
        discussion: """
            Its apps move to other nodes while they run. Apps that can't move live are restarted there with their \
            files. Those that can't move at all start there without their memory and volumes. The command names both. \
            After at most ten minutes the node is no longer a member. The command waits for that. The last node can't \
            leave.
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
        try await planner.leave()
        guard wait else { return print("\(own.name) is leaving") }
        var shown = ""
        while let node = try await planner.nodes().first(where: { $0.id == own.id }) {
            let state =
                node.apps.isEmpty
                ? "waiting for the block that removes \(own.name)"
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
}
