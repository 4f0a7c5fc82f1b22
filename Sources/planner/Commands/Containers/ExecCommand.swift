import ArgumentParser
import Compose
import Contracts
import PlannerAPI
import PlannerCore
import Runtime

struct ExecCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "exec", abstract: "Run a command in an app's container, on whichever device it is.",
        usage: "planner exec [<options>] <app> <command> ...",
        discussion: """
            The exit status is that of the command. For an app on another device, this one needs the operator's key. A command ends when \
            its app moves.
            """)

    @Flag(name: .shortAndLong, help: "Let the command go on in the background.") var detach = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions
    @OptionGroup var process: ProcessOptions

    func run() async throws {
        let app = try await process.app(try SiteClient(common), for: Self.self)
        var session = try process.session(.exec, app)
        guard session.command != nil else {
            throw InputError("no command is named", "try `planner exec \(app.name) sh`")
        }
        guard app.isStopped != true else {
            throw InputError(
                "\(app.name) is stopped", "start it with `planner start \(app.name)`, or use `planner run`")
        }
        if detach { (session.isDetached, session.terminal) = (true, nil) }
        let client = try await SessionClient(on: try app.runningNode(), operatorOptions, common)
        throw ExitCode(try await client.attach(session))
    }
}

struct RunOnceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run-once", abstract: "Run a command in a new container with an app's image, settings and data.",
        usage: "planner run-once [<options>] <app> [<command> ...]",
        discussion: """
            It runs on the device with the app's data, also if the app is stopped or has failed, and the data doesn't \
            move meanwhile. The container reaches all apps by their names, has no ports, and is removed at the end. \
            Other apps are not started. The settings are those that the cluster has: `up` comes first. The exit status \
            is that of the command.
            """)

    @Option(help: "Replace the entrypoint of the image.") var entrypoint: String?
    // Docker Compose needs these for what is always so here.
    @Flag(name: [.customLong("rm"), .customLong("no-deps")], help: .hidden) var ignored: Int
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions
    @OptionGroup var process: ProcessOptions

    func run() async throws {
        let planner = try SiteClient(common)
        let app = try await process.app(planner, for: Self.self)
        var session = try process.session(.run, app)
        session.entrypoint = try entrypoint.map { line throws(InputError) in try CommandLineSplitter.split(line) }
        guard let specification = try await planner.specification(of: app.name) else {
            throw InputError("\(app.name) was removed just now", "`planner apps` lists the apps")
        }
        let present = try await planner.nodes().filter(\.present).map(\.name)
        let allowed = try await planner.nodes(for: specification).filter(present.contains)
        let records = try await planner.data()
        // A folder that apps only read is the device's own.
        let data = specification.data.filter { name in
            name.kind != .folder || !specification.onlyReads(name) || records.contains { $0.name.contains(name) }
        }
        let node = try Self.node(for: app, data, records: records, allowed: allowed)
        throw ExitCode(try await SessionClient(on: node, operatorOptions, common).attach(session))
    }

    /// The device on which the command finds the newest state of all the app's data.
    ///
    /// - Parameter allowed: the present devices that may run the app.
    static func node(for app: AppStatus, _ data: [DataName], records: [DataStatus], allowed: [String])
        throws(InputError) -> String
    {
        if let node = app.node, app.phase == .running || data.isEmpty && allowed.contains(node) { return node }
        guard !app.phase.isPlaced || data.isEmpty else {
            throw InputError(
                "\(app.name) is being started or moved", "try again when `planner apps` shows it as running")
        }
        var candidates = data.isEmpty ? allowed : nil
        for name in data {
            let found = records.filter { $0.name.contains(name) && !$0.isLost }
            guard !found.contains(where: { $0.networkSource != nil }) else { continue }
            guard !found.isEmpty else {
                throw InputError(
                    "no device has \(name) of \(app.name)",
                    "start the app once with `planner up`, or see `planner volumes`")
            }
            candidates = (candidates ?? found.map(\.node)).filter(found.map(\.node).contains)
        }
        let nodes = candidates ?? allowed
        guard let node = nodes.first(where: { $0 == app.node }) ?? nodes.first else {
            throw InputError(
                "no single device may run \(app.name) and has its data", "`planner explain \(app.name)` says why")
        }
        return node
    }
}

/// What `exec` and `run` have in common.
struct ProcessOptions: ParsableArguments {
    @Option(
        name: [.short, .customLong("env")],
        help: ArgumentHelp("Set a variable. May be repeated.", valueName: "NAME=value"))
    var environment: [String] = []
    @Option(name: .shortAndLong, help: "Run it as this user.") var user: String?
    @Option(name: .shortAndLong, help: "Run it in this folder.") var workdir: String?
    @Flag(
        name: [.customShort("T"), .customLong("no-tty"), .customLong("no-TTY")],
        help: "Give it no terminal. By default it has one if you do.")
    var noTerminal = false
    // People type them out of habit.
    @Flag(name: [.customShort("i"), .customShort("t"), .customLong("interactive"), .customLong("tty")], help: .hidden)
    var habit: Int
    @Argument(parsing: .captureForPassthrough, help: "The app, and then the command.") var words: [String] = []

    func app(_ planner: SiteClient, for command: any ParsableCommand.Type) async throws -> AppStatus {
        guard let name = words.first else { throw ValidationError("Name an app.") }
        guard name != "--help", name != "-h" else { throw CleanExit.helpRequest(command) }
        guard !name.hasPrefix("-") else {
            throw InputError("there is no option \(name.prefix(40))", "--help lists them")
        }
        return try await planner.arrivedApp(named: name)
    }

    func session(_ action: ContainerSession.Action, _ app: AppStatus) throws(InputError) -> ContainerSession {
        if let bare = environment.first(where: { !$0.dropFirst().contains("=") }) {
            throw InputError("-e \(bare.prefix(80)) has no value", "write NAME=value")
        }
        var session = ContainerSession(action, app: app.name)
        let command = words.dropFirst(words.dropFirst().first == "--" ? 2 : 1)
        (session.command, session.environment) = (command.isEmpty ? nil : Array(command), environment)
        (session.user, session.workingDirectory) = (user, workdir)
        session.terminal = noTerminal ? nil : SessionClient.terminalSize
        return session
    }
}
