import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Show the state of the cluster on one screen. `poise` alone does the same.",
        discussion: "Problems come first, then devices and apps. Exit status 1 if planner can't tell the state.")

    @Flag(help: "Print JSON, with all problems, devices and apps.") var json = false
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let examination = try Examination(common)
        guard examination.host?.hasDocker != false else { return try await DoctorCommand.show(examination, json: json) }
        let findings = await examination.findings()
        let planner = try SiteClient(common)
        guard let head = try? await planner.head() else {
            print(json ? try JSON.pretty(findings) : DoctorCommand.text(findings, seenBy: examination.device))
            throw ExitCode.failure
        }
        let screen = StatusScreen(
            site: head.site, problems: findings, nodes: try await planner.nodes(), apps: try await planner.apps(),
            address: head.address)
        print(json ? try JSON.pretty(screen) : screen.lines.joined(separator: "\n"))
    }
}

/// The site in at most 23 lines of 80 characters, however large it is.
struct StatusScreen: Encodable {
    var site: String
    var problems: [Finding]
    var nodes: [NodeStatus]
    var apps: [AppStatus]
    var address: IPv4Address?

    var lines: [String] {
        let present = nodes.count { ($0.present || $0.drained) && $0.reachable || $0.slow != nil }
        let running = apps.count { Self.state(of: $0) == "running" || $0.phase == .moving }
        var lines = [
            "Cluster \(site)\(address.map { " at \($0)" } ?? ""): \(present) of \(nodes.count) devices "
                + "present, \(running) of \(apps.count) apps running"
        ]
        let shown = problems.map {
            $0.problem.contains($0.place) || $0.id != nil ? $0.line : "\($0.line) (\($0.place))"
        }
        lines += problems.isEmpty ? ["No problems."] : Self.fitted(shown, into: 4) + ["What to do: poise doctor"]
        lines += [""] + table(["DEVICE", "STATE", "LOAD", "APPS"], nodeRows, into: 6, more: "nodes")
        if apps.isEmpty {
            lines += ["", "There are no apps. `poise up` runs those of a Compose file."]
        } else {
            lines += [""] + table(["APP", "STATE", "DEVICE", "PORTS"], appRows, into: 21 - lines.count, more: "ps")
        }
        return (lines + ["`poise help` lists the commands."]).map(Table.printable).map {
            $0.count > 80 ? $0.prefix(79) + "…" : $0
        }
    }

    private static func state(of app: AppStatus) -> String { app.state ?? app.phase.rawValue }

    private var nodeRows: [[String]] {
        nodes.map { node in
            let state = NodesCommand.state(of: node)
            return [
                node.name, state == "present" && !node.reachable ? "no answer" : state,
                node.score.map { "\(($0 + 5_000) / 10_000) %" } ?? "-", "\(node.apps.count)",
            ]
        }
    }

    private var appRows: [[String]] {
        apps.map { app in
            [
                app.name, Self.state(of: app), app.node ?? "-",
                app.shortPorts.map { $0.addressPrefix + $0.rangeText }.joined(separator: ", "),
            ]
        }
    }

    /// Rows with an unusual state come first, so that they are not left out.
    private func table(_ header: [String], _ rows: [[String]], into count: Int, more command: String) -> [String] {
        func rank(_ row: [String]) -> Int { ["present", "running", "completed"].contains(row[1]) ? 1 : 0 }
        let table = Table(header, rows.sorted { (rank($0), $0[0]) < (rank($1), $1[0]) })
        return Self.fitted(table.text.split(separator: "\n").map(String.init), into: count, ": poise \(command)")
    }

    private static func fitted(_ lines: [String], into count: Int, _ hint: String = "") -> [String] {
        lines.count <= count ? lines : lines.prefix(count - 1) + ["… and \(lines.count - count + 1) more\(hint)"]
    }
}
