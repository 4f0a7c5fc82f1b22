import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct PrepareShutdownCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "prepare-shutdown",
        abstract: "Update the standbys of this node's apps, and move the apps away.",
        discussion: """
            systemd runs this before it stops Docker. It needs no operator's key, and doesn't switch the device off. \
            Apps that can't move stay, and the cluster waits five minutes for this node before they fail over.

            The node takes apps again after its next start, after --cancel, or after ten minutes.
            """)

    /// Without a block for so long there is no quorum, as when all devices shut down.
    private static let standstill = Duration.seconds(15)

    @Option(help: ArgumentHelp("How long it may take, 10 to 540 seconds.", valueName: "seconds")) var timeout = 90
    @Flag(help: "Take apps again, as the device stays on.") var cancel = false
    @OptionGroup var common: CommonOptions

    func validate() throws {
        guard (10...540).contains(timeout) else { throw ValidationError("--timeout is 10 to 540.") }
    }

    func run() async throws {
        let (planner, gossip) = (try SiteClient(common), try LocalClient("gossip", common))
        func announce(_ phase: RunPhase) async throws {
            try await gossip.send("PUT", "/phase", body: try JSON.encode(PhaseRequest(phase: phase)))
        }
        let own: GossipClient.Node = try await gossip.get("/node")
        if cancel {
            try await announce(.running)
            return print("\(own.name) takes apps again")
        }
        let nodes: [NodeStatus] = try await planner.nodes()
        guard own.conflict?.isHeld != true, let node = nodes.first(where: { $0.id == own.id }) else {
            return print("this device runs no apps of the cluster")
        }
        let start = ContinuousClock.now
        try await announce(.copying)
        guard nodes.contains(where: { $0.id != own.id && $0.reachable }) else {
            return print("the apps stay here, because no other device answers")
        }
        // The copies come first: an app isn't copied while it moves, and the move of a large one may not end in time.
        _ = try await follow(own, planner, since: start, until: start + .seconds(timeout) / 3) { $0.copying }
        guard node.siteFormat >= SiteFormat.oldestPeer else {
            return print("the apps stay here, because not all devices have this version of Poise yet")
        }
        try await announce(.moving)
        let end = try await follow(own, planner, since: start, until: start + .seconds(timeout)) {
            $0.moving + $0.copying
        }
        for line in end.summary { print(line) }
    }

    /// Shows what is under way, until that is nothing, the time is over or the site stands still.
    private func follow(
        _ own: GossipClient.Node, _ planner: SiteClient, since start: ContinuousClock.Instant,
        until deadline: ContinuousClock.Instant, open: (ShutdownProgress) -> [String]
    ) async throws -> ShutdownProgress {
        var last = (height: UInt64(0), at: ContinuousClock.now)
        var shown: [String] = []
        while true {
            let head: ChainHead = try await planner.head()
            if head.height != last.height { last = (head.height, .now) }
            let nodes: [NodeStatus] = try await planner.nodes()
            let progress = ShutdownProgress(
                of: own.name, nodes: nodes, apps: try await planner.apps(),
                elapsed: Int64(start.duration(to: last.at) / .milliseconds(1)))
            let waiting = Set(open(progress)).sorted()
            let standstill = max(Self.standstill, .milliseconds(2 * head.parameters.idleInterval))
            if waiting.isEmpty || .now >= min(deadline, last.at + standstill) { return progress }
            if waiting != shown { Console.show("waiting for \(waiting.joined(separator: ", "))") }
            shown = waiting
            try await Task.sleep(for: .milliseconds(500))
        }
    }
}
