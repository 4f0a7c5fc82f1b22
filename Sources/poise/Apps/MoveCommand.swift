import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct MoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "move",
        abstract: "Move a running app to another node by live migration.",
        discussion: """
            Without a node, the app goes to the least loaded node that can take it. If the app is moving already, that \
            move ends first. Apps that share a volume, a bind mount or a network stack with the app move too, and \
            either all arrive or all stay. The command waits for the result. Exit status 1 if the app stays where it \
            was, or has lost its memory unexpectedly. Later the balancer may move the app again, but not within the \
            cool-down (`poise configure`). An app that is known not to move live is tried again. One that keeps \
            crashing moves by a restart. A pending one starts on the node, even if that seems to lack the memory.
            """)

    @Argument(help: "The app's name.") var app: String
    @Argument(help: "The name of the node.") var node: String?
    @Flag(help: "Restart the app there with its files. It loses its memory.") var restart = false
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
        var move = AppMove(
            app: app, node: node, restart: restart, json: json, operatorOptions: operatorOptions, common: common)
        try await move.run()
    }

    /// How an app can move that can't move live.
    static func restartHint(_ app: String) -> String {
        "`poise move \(app) --restart` moves it with its files, and without its memory"
    }
}

/// Orders a move, waits for its end, and tells the result.
struct AppMove {
    /// The result as JSON.
    private struct Result: Encodable {
        var app: String
        var from: String
        /// Where the app is now.
        var node: String?
        var moved: Bool
        /// Why it was not moved.
        var reason: String?
        /// Why it can't move live, if that is known.
        var liveMoveRefusal: String?
        /// The other apps that have moved with it.
        var together: [String]
        /// Of the app and those that move with it.
        var memoryLosses: [MemoryLosses.Entry]
    }

    var app: String
    var node: String?
    var restart = false
    var json = false
    let operatorOptions: OperatorOptions
    let common: CommonOptions

    /// Only that can move. The memory that the app has lost with it is no loss of this move.
    private func waitForOwnContainer(_ planner: SiteClient) async throws {
        let first = try await planner.app(app)
        guard first.condition?.isBeingUndone == true else { return }
        Console.show("waiting: \(first.reason)")
        for _ in 0..<240 {
            try await Task.sleep(for: .milliseconds(500))
            let now = try await planner.app(app)
            if now.condition?.isBeingUndone != true, now.memoryLoss != first.memoryLoss { return }
        }
    }

    mutating func run() async throws {
        let client = try OperatorClient(operatorOptions, common)
        app = try await client.planner.app(named: app).name
        let head = try await client.head()
        let target = try node.map { name throws(InputError) in try head.member(named: name) }
        try await waitForOwnContainer(client.planner)
        var losses = MemoryLosses(before: try await client.planner.apps())
        let before = try await order(.move(app: app, to: target?.id, restarts: restart), client, head)
        if before.phase == .pending { try await waitForStart(on: target?.id, client) }
        let after = try await waitForEnd(client)
        let moved = after.hasMoved(since: before, to: target?.name)
        if moved, !json {
            let device = after.node ?? ""
            let runs = after.phase == .running && after.condition?.isCrash != true
            print(runs ? "\(app) runs on \(device)" : "\(app) is on \(device): \(after.reason)")
        }
        let all: [AppStatus] = try await client.planner.apps()
        let others = all.filter { after.companions.contains($0.name) }
        let together = moved ? others.filter { $0.node == after.node }.map(\.name) : []
        if moved { losses.ignoreLosses(beforeMoveOf: [after] + others) }
        losses.add([after] + others)
        if json {
            let result = Result(
                app: app, from: before.node ?? "", node: after.node, moved: moved, reason: moved ? nil : after.reason,
                liveMoveRefusal: after.liveMoveRefusal, together: together, memoryLosses: losses.all)
            print(try JSON.pretty(result))
        } else {
            if !moved { Console.show("\(app) was not moved: \(after.reason)") }
            for other in [after] + others where !moved && !restart && other.liveMoveRefusal != nil {
                Console.show("This version of \(other.name) can't move live. \(MoveCommand.restartHint(other.name))")
            }
            for other in together { print("\(other) has moved with it") }
            for loss in losses.all { print(loss.text) }
        }
        if !moved || !losses.areAllPlanned { throw ExitCode.failure }
    }

    /// Orders the move when the app doesn't move. The site may be moving it to balance the load, or may begin to just
    /// before the order.
    ///
    /// - Returns: the app before its move.
    private func order(
        _ action: Order.Action, _ client: OperatorClient, _ head: ChainHead
    ) async throws -> AppStatus {
        let first = try await status(client)
        while true {
            let before = try await waitForEnd(client)
            // The site has just moved it there by itself.
            if let node, before.node == node, before.incarnation != first.incarnation { return first }
            do {
                try await client.send(action, for: head)
                return before
            } catch let problem as Problem {
                guard try await status(client).phase == .moving else { throw problem }
            }
        }
    }

    private func status(_ client: OperatorClient) async throws -> AppStatus {
        try await client.planner.app(app)
    }

    /// Of a pending app, whose data may have to go to the node first.
    private func waitForStart(on target: NodeID?, _ client: OperatorClient) async throws {
        var transfers = try await TransferWatch(client.planner, common)
        // So often it is seen pending between the end of the transfer and its start.
        var patience = 20
        while patience > 0 {
            let status = try await status(client)
            guard status.phase == .pending || status.phase == .placed && status.condition == nil else { return }
            let records = try await transfers.show { $0.target == target }
            if status.phase == .pending, !records.contains(where: \.isOpen) { patience -= 1 }
            try await Task.sleep(for: .milliseconds(500))
        }
    }

    /// The chain ends each move, at its deadline at the latest.
    private func waitForEnd(_ client: OperatorClient) async throws -> AppStatus {
        var progress = try RemoteProgress(.move, common)
        defer { progress.end() }
        var isAnnounced = false
        while true {
            let status = try await status(client)
            guard status.phase == .moving else { return status }
            if !isAnnounced {
                let others = status.companions.joined(separator: ", ")
                Console.show(
                    "\(app) moves from \(status.node ?? "") to \(status.target ?? "")"
                        + (others.isEmpty ? "" : ", together with \(others)"))
            }
            isAnnounced = true
            await progress.show([app] + status.companions, on: status.node.map { [$0] } ?? [])
            try await Task.sleep(for: .milliseconds(300))
        }
    }
}

extension AppStatus {
    /// The other apps that move together with it.
    var companions: [String] { (group ?? []).filter { $0 != name } }

    /// A pending app may also start on another node than the wanted one, for example when its own device returns.
    func hasMoved(since before: AppStatus, to wanted: String?) -> Bool {
        guard phase != .pending, phase != .failed, wanted == nil || node == wanted else { return false }
        return incarnation != before.incarnation || before.phase == .pending
    }
}
