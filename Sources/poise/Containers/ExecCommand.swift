import ArgumentParser
import Contracts
import FoundationEssentials
import PlannerAPI
import PlannerDocuments
import Runtime

struct ExecCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "exec", abstract: "Run a command in an app's container, on whichever device it is.",
        usage: "poise exec [<options>] <app> <command> ...",
        discussion: """
            The exit status is that of the command. For an app on another device, this one needs the \
            operator's key. A command ends when \
            its app moves.
            """)

    @Flag(name: .shortAndLong, help: "Let the command go on in the background.") var detach = false
    @OptionGroup var replica: ReplicaOption
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions
    @OptionGroup var process: ProcessOptions

    func prepare(_ invocation: inout Invocation) throws { try process.prepare(&invocation, for: Self.self) }

    func run(_ invocation: Invocation) async throws {
        // Only a command without options is passed on.
        if process.words.count > 1, process.words.count == invocation.words.count {
            try await continueOnDeviceOfApp(invocation.words)
        }
        let app = try await SiteClient(common).arrivedApp(named: replica.name(of: try process.name(for: Self.self)))
        var session = try process.session(.exec, of: app.name, invocation)
        guard session.command != nil else {
            throw InputError("no command is named", "try `poise exec \(app.name) sh`")
        }
        guard app.isStopped != true else {
            throw InputError(
                "\(app.name) is stopped", "start it with `poise start \(app.name)`, or use `poise run`")
        }
        if detach { (session.isDetached, session.terminal) = (true, nil) }
        let client = try await SessionClient(on: try app.runningNode(), operatorOptions, common)
        throw ExitCode(try await client.attach(session))
    }

    /// SSH is the way to another device if this one has no key to sign with. Otherwise this returns.
    private func continueOnDeviceOfApp(_ words: [String]) async throws {
        guard CommandFolder.isOnDevice, !Installation.hasKey, Program.exists("ssh") else { return }
        let facts = try ClusterFacts(common)
        guard let app = try? await facts.app(named: words[0]), let device = app.device, device != Installation.device,
            let address = await facts.address(of: app)
        else { return }
        let line = ([CommandFolder.installedCommand, "exec", app.name] + words.dropFirst()).map(\.quotedForShell)
        let ssh = ["ssh", Terminal.isInteractive ? "-t" : "-T", "-o", "StrictHostKeyChecking=accept-new", address]
        // With the keys and settings of the user who has called sudo.
        let asUser = Environment["SUDO_USER"].map { ["sudo", "-u", $0, "--"] } ?? []
        try Program(asUser + ssh + [line.joined(separator: " ")]).replaceThisProcess()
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
    @Flag(help: .hidden) var noStdin = false
    @Argument(parsing: .captureForPassthrough, help: "The app, and then the command.") var words: [String] = []

    /// Docker Compose's way to say `--no-stdin` is a flag with a value, which ArgumentParser doesn't have.
    static func spelled(_ word: String) -> String {
        ["--interactive=false", "-i=false"].contains(word) ? "--no-stdin" : word
    }

    /// The parser passes on even these, unless it has an error.
    func validate() throws { if words.first == "--help" || words.first == "-h" { throw CleanExit.helpRequest() } }

    /// Finds mistakes before sudo asks, and reads the variables that `-e NAME` means.
    func prepare(_ invocation: inout Invocation, for command: any ParsableCommand.Type) throws {
        _ = try name(for: command)
        let names = environment.filter { !$0.contains("=") }
        guard !names.isEmpty else { return }
        invocation.handover.variables = ProcessInfo.processInfo.environment.filter { names.contains($0.key) }
    }

    /// Of the app.
    func name(for command: any ParsableCommand.Type) throws -> String {
        guard let name = words.first else { throw ValidationError("Name an app.") }
        guard !name.hasPrefix("-") else {
            try Help.explain(unknownAmong: [name], of: command._commandName)
            let words = command.helpMessage(includeHidden: true).split { !$0.isLetter && $0 != "-" }
            let options = words.filter { $0.hasPrefix("--") }.map(String.init)
            throw InputError(
                "there is no option \(name.prefix(40))",
                name.hasPrefix("--") ? AppLookup.suggestion(for: name, among: options) ?? Self.advice : Self.advice)
        }
        return name
    }

    func session(_ action: ContainerSession.Action, of app: String, _ invocation: Invocation) throws(InputError)
        -> ContainerSession
    {
        if let nameless = environment.first(where: { $0.hasPrefix("=") }) {
            throw InputError("-e \(nameless.prefix(80)) has no name", "write NAME=value")
        }
        var session = ContainerSession(action, app: app)
        // As they were typed, and not as they were spelled for the parser.
        let rest = invocation.words.suffix(words.count).dropFirst()
        let command = rest.dropFirst(rest.first == "--" ? 1 : 0)
        session.command = command.isEmpty ? nil : Array(command)
        session.environment = environment.compactMap { word in
            word.contains("=") ? word : invocation.handover.variables?[word].map { "\(word)=\($0)" }
        }
        (session.user, session.workingDirectory) = (user, workdir)
        session.terminal = noTerminal ? nil : SessionClient.terminalSize
        return session
    }
}
