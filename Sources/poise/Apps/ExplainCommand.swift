import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import PoiseAudit
import Runtime
import Transport

struct ExplainCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "explain",
        abstract: "Explain why an app runs on its node, and why not on another.",
        discussion: """
            Shows what the planner looks at: what the app needs, how loaded each node is, and the reason why \
            the app is not \
            there. With --height it shows the same after an earlier block, computed from this node's chain.
            """)

    @Argument(help: "The app's name.") var app: String
    @Option(help: "Explain the state after this block instead of the last one.") var height: UInt64?
    @OptionGroup var common: CommonOptions
    @OptionGroup var state: StateOptions
    @Flag(help: "Print JSON.") var json = false

    func run() async throws {
        let planner = try SiteClient(common)
        let explanation =
            if let height {
                try explanation(after: height)
            } else {
                try await planner.explanation(of: planner.app(named: app).name)
            }
        print(json ? try JSON.pretty(explanation) : Self.text(explanation))
    }

    private func explanation(after height: UInt64) throws -> Explanation {
        let found = try CoreRules.explanation(after: height, in: state.existingDirectory(common)) {
            try AppLookup.name(app, among: $0)
        }
        guard let explanation = found else {
            throw InputError("there was no app `\(app)` after block \(height)", "choose another block")
        }
        return explanation
    }

    private static func notes(_ explanation: Explanation) -> [String] {
        var notes: [String] = []
        if !explanation.longPause.isEmpty { notes.append("moves      with a long pause: \(explanation.longPause)") }
        if let refusal = explanation.liveMoveRefusal {
            notes += ["moves      not live: \(refusal)", "           \(MoveCommand.restartHint(explanation.app))"]
        }
        if let loss = explanation.memoryLoss {
            notes.append("memory     lost at \(WallClock.text(loss.time)): \(loss.reason)")
        }
        if let late = explanation.lateCopies { notes.append("standby    it \(late)") }
        return notes
    }

    private static func text(_ explanation: Explanation) -> String {
        let place = explanation.node.map { " on \($0)" } ?? ""
        let refusal = explanation.liveMoveRefusal
        let reason = explanation.reason.isEmpty ? "" : ": \(AppsCommand.shortened(explanation.reason, by: refusal))"
        let rule = AppsCommand.shortened(explanation.rule, by: refusal)
        let basis = explanation.isMeasured ? "" : " (not measured yet)"
        let rows = explanation.candidates.map { candidate in
            let cpu = [candidate.loadMillicores, candidate.capacityMillicores].map { $0.map { "\($0)m" } ?? "-" }
            let verdict = candidate.holds ? "runs it" : candidate.refusal.isEmpty ? "could run it" : candidate.refusal
            return [candidate.node] + cpu + NodesCommand.cells(of: candidate.memory) + [verdict]
        }
        return """
            \(explanation.app) is \(explanation.state ?? explanation.phase.rawValue)\(place) (incarnation \
            \(explanation.incarnation)) after block \(explanation.height)
            since      \(WallClock.text(explanation.since))\(reason)
            needs      \(explanation.demandMillicores)m of CPU, \(explanation.demandBytes >> 20) MiB of memory\(basis)
            strategy   \(explanation.strategy): \(rule)\(notes(explanation).map { "\n" + $0 }.joined())
            \(Table(["NODE", "LOAD", "CAPACITY", "MEMORY", "ROOM", "REASON"], rows, rightAligned: [1, 2, 3, 4]).text)
            """
    }
}
