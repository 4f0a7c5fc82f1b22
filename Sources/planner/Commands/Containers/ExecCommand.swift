import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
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
    @OptionGroup var replica: ReplicaOption
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions
    @OptionGroup var process: ProcessOptions

    func run() async throws {
        let app = try await SiteClient(common).arrivedApp(named: replica.name(of: try process.name(for: Self.self)))
        var session = try process.session(.exec, of: app.name)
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

struct AttachCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "attach", abstract: "Connect to the input and output of an app's own process.",
        discussion: """
            The app takes input only with `stdin_open: true`. With `tty: true`, Ctrl-P and Ctrl-Q end the command, and \
            the app gets Ctrl-C. The command also ends when the app moves.
            """)
    /// Rows and columns for an app with a terminal, if the user has none.
    private static let usualSize: [UInt16] = [24, 80]

    @Argument(help: "The app.") var app: String
    @Option(help: ArgumentHelp("Other keys that end the command, such as ctrl-x.", valueName: "keys"))
    var detachKeys: String?
    @Flag(help: "Only show the output.") var noStdin = false
    @OptionGroup var replica: ReplicaOption
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let planner = try SiteClient(common)
        let found = try await planner.arrivedApp(named: replica.name(of: app))
        let options = try await planner.specification(of: found.name)?.options
        var session = ContainerSession(.attach, app: found.name)
        session.terminal = options?.terminal == true ? SessionClient.terminalSize ?? Self.usualSize : nil
        session.hasNoInput = noStdin || options?.openInput != true
        session.detachKeys = detachKeys
        let client = try await SessionClient(on: try found.runningNode(), operatorOptions, common)
        throw ExitCode(try await client.attach(session))
    }
}

/// What `exec` and `run` have in common.
struct ProcessOptions: ParsableArguments {
    private static let advice = "--help lists them"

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

    /// Of the app.
    func name(for command: any ParsableCommand.Type) throws -> String {
        guard let name = words.first else { throw ValidationError("Name an app.") }
        guard name != "--help", name != "-h" else { throw CleanExit.helpRequest(command) }
        guard !name.hasPrefix("-") else {
            let words = command.helpMessage(includeHidden: true).split { !$0.isLetter && $0 != "-" }
            let options = words.filter { $0.hasPrefix("--") }.map(String.init)
            throw InputError(
                "there is no option \(name.prefix(40))",
                name.hasPrefix("--") ? AppLookup.suggestion(for: name, among: options) ?? Self.advice : Self.advice)
        }
        return name
    }

    func session(_ action: ContainerSession.Action, of app: String) throws(InputError) -> ContainerSession {
        if let bare = environment.first(where: { !$0.dropFirst().contains("=") }) {
            throw InputError("-e \(bare.prefix(80)) has no value", "write NAME=value")
        }
        var session = ContainerSession(action, app: app)
        let command = words.dropFirst(words.dropFirst().first == "--" ? 2 : 1)
        (session.command, session.environment) = (command.isEmpty ? nil : Array(command), environment)
        (session.user, session.workingDirectory) = (user, workdir)
        session.terminal = noTerminal ? nil : SessionClient.terminalSize
        return session
    }
}
