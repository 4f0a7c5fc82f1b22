import Glibc
import PlannerCommands

/// The command `poise`. As the user, it reads the command line and the Compose project. Then it goes on as root on this
/// device, or through SSH on another. `CommandTable` lists its commands.
@main enum Poise {
    private static let systemPaths = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"]

    static func main() async {
        let paths = (Environment["PATH"] ?? "").split(separator: ":").map(String.init)
        Environment["PATH"] = (paths + systemPaths.filter { !paths.contains($0) }).joined(separator: ":")
        do { try await run(Array(CommandLine.arguments.dropFirst())) } catch { exit(Status.of(error)) }
    }

    private static func run(_ arguments: [String]) async throws {
        if arguments.first == ClusterCommand.stepVerb { return try await ClusterCommand(Array(arguments[1...])).run() }
        var invocation = try Invocation(arguments)
        if isatty(STDIN_FILENO) != 1, invocation.input != .data {
            try MemoryFile(invocation.input == .answers ? PipedAnswers.take() : []).becomeStandardInput()
        }
        invocation.completeProcessOptions(
            variable: { getenv($0).map { String(cString: $0) } }, folder: Files.workingDirectory)
        // Help and mistakes need neither a password nor Docker. Another device may know more commands.
        if invocation.host == nil, try showsHelp(invocation) { return }
        if invocation.isForCompose, invocation.isAboutFile {
            return try UserProject(invocation.words).showAsDockerCompose()
        }
        try invocation.limitRemovalToFile()
        if invocation.host == nil, invocation.verb == "connect" {
            return try await RememberedCluster.run(invocation.words)
        }
        guard invocation.host == nil, CommandFolder.isOnDevice else { return try await RemoteCommand(invocation).run() }
        if invocation.verb == Introduction.verb { return try await Introduction.run(invocation.words) }
        try await runOnThisDevice(try Help.command(named: invocation.verb), invocation)
    }

    private static func showsHelp(_ invocation: Invocation) throws -> Bool {
        guard invocation.verb != Introduction.verb else { return false }
        let isHelp = Invocation.helpWords.contains(invocation.verb)
        guard try isHelp || invocation.asksForHelp(of: try Help.command(named: invocation.verb)) else { return false }
        try Help.show((isHelp ? [] : [invocation.verb]) + invocation.words)
        return true
    }

    private static func runOnThisDevice(_ command: UserCommand, _ invocation: Invocation) async throws {
        var (words, project) = (invocation.words, String?.none)
        // With the flags that it has had before, `ps` lists the whole cluster.
        let narrows = words.contains { word in ["--services", "--status", "--filter"].contains(where: word.hasPrefix) }
        if command.needs.contains(.projectName) || command.name == "ps" && narrows {
            project = try UserProject.name(chosenBy: invocation)
        } else {
            words = invocation.choice + words
        }
        var offer: MemoryFile?
        defer { withExtendedLifetime(offer) {} }
        if invocation.isForCompose {
            let read = try UserProject(words)
            try MemoryFile(try read.resolve()).becomeStandardInput()
            words = ["--resolved", read.folder, read.folder, read.file, "--"] + read.arguments.words
        } else if command.name == "run", words.first != "--project-in", let read = UserProject(offering: invocation) {
            // The standard input of `run` is its command's.
            let file = try MemoryFile(try read.resolve())
            (offer, words) = (file, ["--project-in", file.path, read.folder, read.file] + words)
        }
        guard geteuid() == 0 else {
            let arguments = (project.map { ["-p", $0] } ?? []) + [command.name] + words
            return try becomeRoot(for: arguments, keepsProcess: offer != nil)
        }
        try await DeviceCommand(command: command, project: project, words: words).run()
    }

    /// The sockets of the services and of Docker belong to root.
    ///
    /// - Parameter keepsProcess: whether root needs a file of this process.
    private static func becomeRoot(for arguments: [String], keepsProcess: Bool) throws {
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
        let sudo = Program(["sudo", "--", program] + arguments).with(input: .inherited)
        guard keepsProcess else { try sudo.replaceThisProcess() }
        // Ctrl-C is for the command, which decides whether it ends.
        signal(SIGINT, SIG_IGN)
        try sudo.run()
    }
}
