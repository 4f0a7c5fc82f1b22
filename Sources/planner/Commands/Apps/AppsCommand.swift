import ArgumentParser
import Contracts
import PlannerAPI
import PlannerCore
import Runtime
import Transport

struct AppsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "apps",
        abstract: "List the apps.",
        discussion: """
            Phases: pending (no node has it yet), placed (its node starts it), running, moving, completed (exited with \
            status 0), failed. REASON explains the phase. ADDRESS is the app's own, as long as it exists. PORTS are published on \
            every node, with "host" only on the one that runs the app. LOAD is in thousandths of a \
            core. COPY tells which node has the newest copy of a protected app. Lines below the table name the apps that can't move \
            live, that are not copied in time, or that have lost their memory within the last week.
            """)

    @Option(name: .shortAndLong, help: "Only the apps of this Compose project.") var project: String?
    @OptionGroup var common: CommonOptions
    @Flag(help: "Print JSON.") var json = false

    func run() async throws {
        let all: [AppStatus] = try await SiteClient(common).apps()
        let apps = all.filter { project == nil || $0.project == project }
        if json {
            print(try JSON.pretty(apps))
        } else if all.isEmpty {
            print(PoiseCommand.message("There are no apps yet. `planner submit` runs one."))
        } else {
            print(Self.table(apps))
        }
    }

    static func check(name: String) throws(InputError) {
        guard AppSpecification.isValid(name: name) else {
            throw InputError("`\(name)` can't be the name of an app", "`planner apps` lists the apps")
        }
    }

    /// As in a Compose file: `8080:80, 5353:53/udp`.
    private static func ports(_ app: AppStatus) -> String {
        let ports = app.ports.map { "\($0.published):\($0.target)\($0.transport == "tcp" ? "" : "/\($0.transport)")" }
        guard !ports.isEmpty else { return "-" }
        return ports.joined(separator: ", ") + (app.publishing == .host ? " host" : "")
    }

    static func table(_ apps: [AppStatus]) -> String {
        let rows = apps.map { app -> [String] in
            let target = app.target.map { " → \($0)" } ?? ""
            let load = app.cpuMillicores.map { "\($0)m" } ?? "-"
            let copies = app.copies.map { "\($0.node), \(($0.age + 500) / 1_000) s old" }.joined(separator: "; ")
            return [
                app.name, app.phase.rawValue, (app.node ?? "-") + target, app.address?.description ?? "host",
                ports(app), app.image, load, copies.isEmpty ? "-" : copies,
                shortened(app.reason, by: app.liveMoveRefusal),
            ]
        }
        let table = Table(
            ["APP", "PHASE", "NODE", "ADDRESS", "PORTS", "IMAGE", "LOAD", "COPIES", "REASON"], rows, rightAligned: [6])
        let notes = apps.flatMap(notes)
        return ([table.text] + (notes.isEmpty ? [] : [""] + notes)).joined(separator: "\n")
    }

    /// A text without the reason why the app can't move live, which gets a line of its own.
    static func shortened(_ text: String, by liveMoveRefusal: String?) -> String {
        guard let liveMoveRefusal else { return text }
        return text == liveMoveRefusal ? "it can't move live" : text.replacing(": \(liveMoveRefusal)", with: "")
    }

    /// What is too long for a column.
    private static func notes(_ app: AppStatus) -> [String] {
        var notes: [String] = []
        if let loss = app.memoryLoss, Int64(WallClock.microseconds() / 1_000) - loss.time < 7 * 86_400_000 {
            notes.append("\(app.name) has lost its memory at \(WallClock.text(loss.time)): \(loss.reason)")
        }
        if let refusal = app.liveMoveRefusal {
            notes += ["\(app.name) can't move live: \(refusal)", "  \(MoveCommand.restartHint(app.name))"]
        }
        if let late = app.lateCopies { notes.append("\(app.name) \(late)") }
        return notes
    }
}
