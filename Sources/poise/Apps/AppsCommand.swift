import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct AppsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ps",
        abstract: "List the apps.",
        discussion: """
            STATE is pending (no device has it yet), placed (its device starts it), starting (it has not passed its \
            health check yet), running, missing (its device reports no running container, as after a reboot), \
            unhealthy, restarting or out of memory (it crashes, and is started again), \
            moving, stopping, stopped, completed (it has exited with status 0), scheduled (a job between its runs) or \
            failed. REASON explains the state. ADDRESS is the app's own IP address, which never changes. PORTS are \
            published on every device, with "host" only on the one that runs the app. LOAD is in thousandths of a \
            core. STANDBY names the devices to which the app is replicated.

            The table has at most 100 columns. Reasons, ports and standbys that don't fit are printed below it, and \
            --json has the whole name of each image. Then come the cluster's problems, with the last lines of \
            apps that crash or have failed, and the \
            apps that can't move live or have lost their memory within the last week.
            """)

    @Argument(help: ArgumentHelp("Only this app, or this service with all its replicas.", valueName: "app"))
    var names: [String] = []
    @Option(name: .shortAndLong, help: "Only the apps of this Compose project.") var project: String?
    @Flag(name: .shortAndLong, help: "Also list apps that are stopped or have completed. --json always does.")
    var all = false
    @Flag(name: .shortAndLong, help: "Print only the names.") var quiet = false
    @Flag(help: "Print only the names of the services.") var services = false
    @Option(help: "Only apps whose container would have this status in Docker. Repeatable.")
    var status: [ContainerStatus] = []
    @Option(help: ArgumentHelp("The same as --status.", valueName: "status=STATUS")) var filter: String?
    @Flag(help: "Don't shorten the table to 100 columns.") var noTrunc = false
    // Docker Compose needs it for what is always so here.
    @Flag(help: .hidden) var orphans = false
    @OptionGroup var common: CommonOptions
    @OptionGroup var output: FormatOptions

    /// Whether it lists only the project of the user's folder, as Docker Compose does. Otherwise it lists the cluster.
    var narrows: Bool { services || !status.isEmpty }

    mutating func validate() throws {
        guard let filter else { return }
        guard let wanted = ContainerStatus.allCases.first(where: { filter == "status=\($0.rawValue)" }) else {
            throw ValidationError("--filter takes `status=` and a value of --status.")
        }
        status.append(wanted)
    }

    func run() async throws {
        let planner = try SiteClient(common)
        let everything = try await planner.apps()
        let project = project ?? AppLookup.folderProject
        let apps = try await AppSelection.apps(
            named: names, among: everything.filter { project == nil || $0.project == project }, planner
        ).filter { status.isEmpty || status.contains($0.containerStatus) }
        if (try? await planner.hasQuorum()) == false {
            Terminal.note("this device reaches too few others for a quorum, so its list may be out of date")
        }
        guard !output.isJSON else { return print(try JSON.pretty(apps)) }
        let shown = apps.filter {
            all || !status.isEmpty
                || ($0.phase != .completed || $0.state == "scheduled")
                    && ($0.isStopped != true || $0.isStopping == true)
        }
        guard !quiet else { return shown.forEach { print($0.name) } }
        guard !services else { return try await printServices(of: shown, planner) }
        guard !everything.isEmpty else {
            return print("There are no apps. `poise up` runs one.")
        }
        print(Self.table(shown, isWhole: noTrunc))
        if shown.count < apps.count { print("\n\(apps.count - shown.count) stopped or completed: --all lists them") }
        for line in try await Self.problems(of: apps, withSite: project == nil && names.isEmpty, common) { print(line) }
    }

    private func printServices(of apps: [AppStatus], _ planner: SiteClient) async throws {
        var names: Set<String> = []
        for app in apps {
            let own = try await planner.specification(of: app.name)
            names.insert(own?.replicatedService ?? own?.options.global?.service ?? app.service)
        }
        for name in names.sorted() { print(name) }
    }

    /// What is wrong with these apps and what helps, with their last lines.
    ///
    /// - Parameter withSite: whether problems of the site and its devices are named, too.
    static func problems(of apps: [AppStatus], withSite: Bool, _ common: CommonOptions) async throws -> [String] {
        var lines: [String] = []
        // Each may take seconds, if its device doesn't answer.
        var outputsLeft = 5
        // The table names late copies.
        for problem in try await SiteClient(common).problems() where !problem.isWarning && problem.kind != .copy {
            let app = apps.first { $0.name == problem.app }
            guard app != nil || withSite else { continue }
            lines += ["", printable(problem.text)]
            let isOfProgram = [.failed, .restarting, .outOfMemory, .unhealthy].contains(problem.kind)
            if let app, isOfProgram, app.condition != nil, outputsLeft > 0 {
                outputsLeft -= 1
                let migrator = MigratorClient(
                    HTTPClient(), runDirectory: try common.runDirectory(try common.settings()))
                let output = String(decoding: (try? await migrator.output(of: app.name, lines: 5)) ?? [], as: UTF8.self)
                lines += output.split(whereSeparator: \.isNewline).suffix(5).map { "  | " + printable($0.prefix(300)) }
            }
            lines.append("  What helps: \(printable(problem.remedy))")
        }
        return lines
    }

    /// An app's text must not control the terminal.
    private static func printable(_ text: some StringProtocol) -> String {
        String(
            String.UnicodeScalarView(text.unicodeScalars.map { $0.properties.generalCategory == .control ? " " : $0 }))
    }

    static func check(name: String) throws(InputError) {
        guard AppSpecification.isValid(name: name) else {
            throw InputError("`\(name)` can't be the name of an app", "`poise ps` lists the apps")
        }
    }

    static func table(_ apps: [AppStatus], isWhole: Bool = false) -> String {
        let table = AppsTable(apps, isWhole: isWhole)
        let notes = table.notes + apps.flatMap(notes)
        return ([table.text] + (notes.isEmpty ? [] : [""] + notes)).joined(separator: "\n")
    }

    /// A text without the reason why the app can't move live, which gets a line of its own.
    static func shortened(_ text: String, by liveMoveRefusal: String?) -> String {
        guard let liveMoveRefusal else { return text }
        return text == liveMoveRefusal ? "it can't move live" : text.replacing(": \(liveMoveRefusal)", with: "")
    }

    /// What is too long for a column.
    private static func notes(_ app: AppStatus) -> [String] {
        var notes = app.link.map { ["\(app.name) is at \($0)"] } ?? []
        if let loss = app.memoryLoss, app.condition?.isCrash != true,
            Int64(WallClock.microseconds() / 1_000) - loss.time < 7 * 86_400_000
        {
            notes.append("\(app.name) has lost its memory at \(WallClock.text(loss.time)): \(loss.reason)")
        }
        if let refusal = app.liveMoveRefusal {
            notes += ["\(app.name) can't move live: \(refusal)", "  \(MoveCommand.restartHint(app.name))"]
        }
        if let late = app.lateCopies { notes.append("\(app.name) \(late)") }
        return notes
    }
}

/// Docker's words for the state of a container. No app has the last three.
enum ContainerStatus: String, ExpressibleByArgument, CaseIterable {
    case created, running, restarting, exited, paused, removing, dead
}

extension AppStatus {
    var containerStatus: ContainerStatus {
        if isStopping == true { return .running }
        if !isWanted { return .exited }
        if condition?.isCrash == true { return .restarting }
        return phase == .pending || phase == .placed && condition == nil ? .created : .running
    }

    var stateName: String { state ?? phase.rawValue }

    /// Whether it does what it should.
    var isWorking: Bool { [.running, .moving, .completed].contains(phase) && condition?.isUnready != true }
}
