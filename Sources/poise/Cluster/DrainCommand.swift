import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct DrainCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drain",
        abstract: "Move all apps away from a node, for example before you restart it.",
        discussion: """
            The node stays a member and keeps voting, but gets no apps until `poise undrain`. The command waits \
            until the cluster has moved its apps, and the data of its jobs and stopped apps. It names the apps and the \
            data that stay, with the reason, and the apps that have lost their memory. On a terminal it offers to \
            restart apps elsewhere that can't move live. Exit status 1 if a running app stays or has lost its memory \
            unexpectedly, or if data could not be copied.
            """)

    /// Data that stays on the node.
    private struct Leftover: Encodable {
        var data: [DataName]
        var apps: [String]
        var reason: String
        /// Whether it had a device to go to, and the transfer has failed.
        var hasFailed: Bool
    }

    /// The node as JSON, with further fields.
    private struct Result: Encodable {
        private enum CodingKeys: CodingKey { case memoryLosses, stayingData }

        var node: NodeStatus
        var memoryLosses: [MemoryLosses.Entry]
        var stayingData: [Leftover]

        func encode(to encoder: any Encoder) throws {
            try node.encode(to: encoder)
            var container = encoder.container(keyedBy: CodingKeys.self)
            try container.encode(memoryLosses, forKey: .memoryLosses)
            try container.encode(stayingData, forKey: .stayingData)
        }
    }

    @Argument(help: "The node's name.") var name: String
    @Flag(help: "Restart apps that can't move live on other nodes, with their files. They lose their memory.")
    var restart = false
    @Flag(help: "Print the node as JSON at the end.") var json = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let client = try OperatorClient(operatorOptions, common)
        let head = try await client.head()
        let member = try head.member(named: name)
        let before: [AppStatus] = try await client.planner.apps()
        for app in before where app.node == member.name { app.warnIfContainerStays() }
        var losses = MemoryLosses(before: before)
        if restart { Console.show("Apps that can't move live are restarted elsewhere, and lose their memory.") }
        var node = try await drain(member, restarts: restart, client, head, &losses)
        if !restart, !json, Console.isTerminal, let apps = node.restartable {
            for app in apps { Console.show("\(app): \(node.stuck[app] ?? "")") }
            let question =
                "Restart \(apps.joined(separator: ", ")) elsewhere, with the files and without the memory?"
            if Console.confirms(question) { node = try await drain(member, restarts: true, client, head, &losses) }
        }
        // The apps that stay are named with their own reasons.
        let staying = (node.remainingData ?? []).filter { $0.apps.isEmpty || !$0.apps.allSatisfy(node.apps.contains) }
        let leftovers = staying.map {
            Leftover(data: $0.data, apps: $0.apps, reason: $0.reason, hasFailed: $0.state == .failed)
        }
        let result = Result(node: node, memoryLosses: losses.all, stayingData: leftovers)
        print(json ? try JSON.pretty(result) : text(node, losses, staying))
        if !node.apps.isEmpty || !losses.areAllPlanned || leftovers.contains(where: \.hasFailed) {
            throw ExitCode.failure
        }
    }

    private func text(_ node: NodeStatus, _ losses: MemoryLosses, _ staying: [RemainingData]) -> String {
        var lines = losses.all.map(\.text)
        if node.apps.isEmpty {
            lines.append("\(name) is drained: no app is left there. `poise undrain \(name)` gives it apps again")
        } else {
            lines += ["these apps stay on \(name):"] + node.apps.map { "  \($0): \(node.stuck[$0] ?? "")" }
        }
        if !staying.isEmpty { lines.append("this data stays on \(name):") }
        lines += staying.map(\.line)
        if let apps = node.restartable {
            lines.append(
                "`poise drain \(name) --restart` restarts \(apps.joined(separator: ", ")) elsewhere, "
                    + "with the files and without the memory")
        }
        return lines.joined(separator: "\n")
    }

    /// Such as `clock, db with web and worker`: apps that move together are one entry.
    private static func list(_ names: [String], _ apps: [AppStatus]) -> String {
        var left = names[...]
        var entries: [String] = []
        while let name = left.popFirst() {
            let others = apps.first { $0.name == name }?.companions.filter(left.contains) ?? []
            left.removeAll(where: others.contains)
            entries.append(others.isEmpty ? name : "\(name) with \(others.joined(separator: " and "))")
        }
        return entries.joined(separator: ", ")
    }

    /// Returns when all apps that are left can't move.
    private func drain(
        _ member: Member, restarts: Bool, _ client: OperatorClient, _ head: ChainHead, _ losses: inout MemoryLosses
    ) async throws -> NodeStatus {
        var concerned = Set(try await client.node(member).apps)
        var transfers = try await TransferWatch(client.planner, common)
        try await client.send(.drain(member.id, restarts: restarts), for: head)
        var shown: [String] = []
        var progress = try RemoteProgress(.move, common)
        defer { progress.end() }
        while true {
            let node = try await client.node(member)
            concerned.formUnion(node.apps)
            let apps: [AppStatus] = try await client.planner.apps()
            losses.add(apps.filter { concerned.contains($0.name) })
            let leaving = node.apps.filter { node.stuck[$0] == nil }
            for app in apps where shown.contains(app.name) && !node.apps.contains(app.name) {
                if let place = app.node { Console.show("\(app.name) is on \(place) now") }
            }
            let hasTransfers = try await transfers.show(from: node)
            guard !leaving.isEmpty || hasTransfers, node.drained else { return node }
            if leaving != shown, !leaving.isEmpty { Console.show("to be moved: \(Self.list(leaving, apps))") }
            shown = leaving
            let moving = apps.filter { $0.phase == .moving && $0.node == node.name }
            await progress.show(moving.map(\.name), on: [node.name])
            try await Task.sleep(for: .milliseconds(500))
        }
    }
}

struct UndrainCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undrain",
        abstract: "Give a drained node apps again.",
        discussion: "Apps move back by themselves if that balances the load. A node that was about to leave stays.")

    @Argument(help: "The node's name.") var name: String
    @Flag(help: "Print the node as JSON.") var json = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let client = try OperatorClient(operatorOptions, common)
        let head = try await client.head()
        let member = try head.member(named: name)
        try await client.send(.undrain(member.id), for: head)
        print(json ? try JSON.pretty(try await client.node(member)) : "\(name) gets apps again")
    }
}

extension OperatorClient {
    /// - Throws: ``InputError`` if it has left the site.
    fileprivate func node(_ member: Member) async throws -> NodeStatus {
        let nodes: [NodeStatus] = try await planner.nodes()
        guard let node = nodes.first(where: { $0.id == member.id }) else {
            throw InputError(
                "\(member.name) has left the cluster", "the nodes are \(nodes.map(\.name).joined(separator: ", "))")
        }
        return node
    }
}
