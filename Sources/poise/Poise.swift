import ArgumentParser
import Contracts
import Glibc
import Runtime

/// The command `poise`. As the user, it parses the command line and reads the Compose project. Then it goes on as root
/// on this device, or through SSH on another: see ``Handover``. ``CommandTable`` lists its commands.
@main struct Poise: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "poise", subcommands: CommandTable.types)

    private static let systemPaths = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"]

    static func main() async {
        let paths = (Environment["PATH"] ?? "").split(separator: ":").map(String.init)
        Environment["PATH"] = (paths + systemPaths.filter { !paths.contains($0) }).joined(separator: ":")
        do { try await run(try Invocation(Array(CommandLine.arguments.dropFirst()))) } catch {
            let status = ExitCode.report(error)
            if error is Problem || error is DecodingError { await noteOtherVersion() }
            Glibc.exit(status.rawValue)
        }
    }

    private static func run(_ typed: Invocation) async throws {
        var invocation = typed
        // Help and mistakes need neither a password nor Docker. Another device may know more commands.
        guard let command = try invocation.parse() else {
            guard invocation.host != nil else { return try Help.show(invocation) }
            try StandardInput.nothing.isolate()
            return try await RemoteCommand(invocation, nil).run()
        }
        try StandardInput(of: command, invocation).isolate()
        if invocation.host == nil, invocation.needs(.noCluster) { return try await invocation.run(command) }
        try invocation.prepare(command)
        guard invocation.isHere else { return try await RemoteCommand(invocation, command).run() }
        guard geteuid() == 0 || !CommandFolder.isOnDevice else { return try becomeRoot(for: invocation) }
        try await runOnThisDevice(command, invocation)
    }

    private static func runOnThisDevice(_ command: any ParsableCommand, _ invocation: Invocation) async throws {
        umask(0o022)
        // An operation gets the settings and the project of the command that has ordered it.
        guard !(command is MaintainCommand) else { return try await invocation.run(command) }
        if Installation.hasUsualSockets {
            Installation.linkSockets()
            Installation.exportSettings()
        }
        // A change of the cluster may take several orders, and a broken connection must not end it between them.
        if invocation.needs(.key) { for number in [SIGHUP, SIGPIPE] { signal(number, SIG_IGN) } }
        // These may be silent for long, and would not learn from a write that their client has gone.
        switch command {
        case is LogsCommand, is EventsCommand, is StatsCommand: Terminal.endWithReaders(of: [STDOUT_FILENO])
        case is ExecCommand, is RunOnceCommand, is AttachCommand:
            Terminal.endWithReaders(of: [STDOUT_FILENO, STDERR_FILENO])
        default: break
        }
        if invocation.needsUpgradedCluster(command) { try await Installation.facts.requireUpgradedCluster() }
        try await AppLookup.inFolder(of: invocation.choice.name) { try await invocation.run(command) }
    }

    /// The sockets of the services and of Docker belong to root.
    private static func becomeRoot(for typed: Invocation) throws {
        let program = CommandFolder.installedCommand
        guard Program.exists("sudo") else {
            throw Failure("this command needs root, and the device has no sudo: run it as root, for example after su -")
        }
        if !Terminal.exists, !Program("sudo", "-n", "--", program, "help").succeeds() {
            let (host, user) = (Program("uname", "-n").answer ?? "", Program("id", "-un").answer ?? "")
            Terminal.warn(
                "poise: sudo wants a password: use a terminal, or add this line with visudo on \(host): "
                    + "\(user) ALL=NOPASSWD: \(program)")
        }
        var invocation = typed
        func sudo() throws -> Program {
            Program(["sudo", "--", program] + (try invocation.arguments(alwaysHandsOver: true))).with(input: .inherited)
        }
        guard let document = try invocation.document.map(MemoryFile.init) else { try sudo().replaceThisProcess() }
        guard invocation.needs(.command) else {
            document.becomeStandardInput()
            try sudo().replaceThisProcess()
        }
        // The standard input is the container's, and sudo closes all other files. So root reads that of this process.
        invocation.handover.project?.document = document.path
        defer { withExtendedLifetime(document) {} }
        // Ctrl-C is for the command, which decides whether it ends.
        signal(SIGINT, SIG_IGN)
        try sudo().run()
    }

    /// A service may have another version than the command, during an update or by a setting.
    private static func noteOtherVersion() async {
        guard let version = try? await Installation.facts.version(of: "planner"), version != poiseVersion else {
            return
        }
        Terminal.warn(
            "note: this command has version \(poiseVersion), and planner has \(Table.printable(version)). "
                + "If an update of Poise was interrupted, start its installer again")
    }
}
