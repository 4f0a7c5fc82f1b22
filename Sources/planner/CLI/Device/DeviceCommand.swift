import Glibc
import PlannerCommands
import Transport

/// A command that runs on this device, as root. Most only ask the services. Some have steps on the host around that.
struct DeviceCommand {
    private static let pagePort = 7703

    let command: UserCommand
    /// The Compose project of the user's folder.
    let project: String?
    let words: [String]

    /// As the user has typed it, without what only skips a question.
    var typed: String {
        let own = words.filter { $0 != "--yes" && $0 != "-y" }
        return (["poise"] + (project.map { ["-p", $0] } ?? []) + [command.name] + own).joined(separator: " ")
    }

    func run() async throws {
        umask(0o022)
        // An operation sets those of the command that has ordered it.
        if command.name == "maintain" { return try await maintain() }
        Environment["POISE_COMMAND"] = command.name
        Environment["POISE_PROJECT"] = project
        Installation.linkSockets()
        Installation.exportSettings()
        // A change of the cluster may take several orders, and a broken connection must not end it between them.
        if command.needs.contains(.key) { for number in [SIGHUP, SIGPIPE] { signal(number, SIG_IGN) } }
        // They may be silent for long, and would not learn from a write that their client has gone.
        if ["logs", "events", "stats"].contains(command.name) { Terminal.endWithReaders(of: [STDOUT_FILENO]) }
        if ["exec", "run", "attach"].contains(command.name) {
            Terminal.endWithReaders(of: [STDOUT_FILENO, STDERR_FILENO])
        }
        if command.needsUpgradedCluster(with: words) { try await Installation.facts.requireUpgradedCluster() }
        switch command.name {
        case "up", "diff", "config", "build", "push", "scale", "down": try await runOnProject()
        case "run": try await runOnce()
        case "exec": try await exec()
        case "adopt": try await adopt()
        case "backup": try await backUp()
        case "restore": try await restore()
        case "status", "doctor": try await examine()
        case "invite": try await invite()
        case "uninstall": try await uninstall()
        case "load": try await load()
        case "web": try await web()
        case "upgrade": try await upgrade()
        case "version": try version()
        default: try await ask(words)
        }
    }

    /// Runs the command of the service that this one stands for.
    func ask(_ words: [String]) async throws {
        if command.needs.contains(.key) { try Installation.needKey(unlessIn: self.words) }
        guard command.type == nil else { return try await ClusterCommand(command.target.dropFirst() + words).run() }
        let service = command.target[0]
        guard (try? Docker.containers(["poise-\(service)"]))?.first?.status == "running" else {
            throw Failure("the service \(service) doesn't run on this device: poise doctor says what to do")
        }
        let options = [Terminal.isInteractive ? "-it" : "-i", "-e", "POISE_COMMAND", "-e", "POISE_PROJECT"]
        try Docker.program(["exec"] + options + ["poise-\(service)"] + command.target + words).replaceThisProcess()
    }

    /// SSH is the way to another device if this one has no key to sign with.
    private func exec() async throws {
        guard words.count > 1, !words[0].hasPrefix("-"), !Installation.hasKey, Program.exists("ssh") else {
            return try await ask(words)
        }
        let facts = try Installation.facts
        guard let app = try? await facts.app(named: words[0]), let device = app.device, device != Installation.device,
            let address = await facts.address(of: app)
        else { return try await ask(words) }
        let line = ([CommandFolder.installedCommand, "exec", app.name] + words.dropFirst()).map(\.quotedForShell)
        let ssh = ["ssh", Terminal.isInteractive ? "-t" : "-T", "-o", "StrictHostKeyChecking=accept-new", address]
        // With the keys and settings of the user who has called sudo.
        let asUser = Environment["SUDO_USER"].map { ["sudo", "-u", $0, "--"] } ?? []
        try Program(asUser + ssh + [line.joined(separator: " ")]).replaceThisProcess()
    }

    /// After `-`, a client names the images that it has just built for the next `up`.
    private func load() async throws {
        guard let file = words.first, file == "-" || Files.isFile(file) else {
            throw Failure("use: poise load FILE, with a file of docker save")
        }
        try await Docker.load(file)
        guard words.dropFirst().first == "--built" else {
            return Terminal.say("Other devices get an image from this one when they need it.")
        }
        for image in words.dropFirst(2) { try await Installation.facts.noteBuild(of: image) }
    }

    /// Lets browsers and programs see the dashboard, which planner serves all the time.
    private func web() async throws {
        guard !words.contains(where: { $0 == "--list" || $0.hasPrefix("--revoke") }) else {
            return try await ask(words)
        }
        if words.contains(where: { $0.hasPrefix("--act") }) { try Installation.needKey(unlessIn: words) }
        try CommandFolder.hostStep(["open-port", "\(Self.pagePort)", "browsers reach the dashboard", "always"]).run()
        try await ask(["--address", Installation.addresses.first ?? ""] + words)
    }

    private func version() throws {
        struct Versions: Encodable {
            var poise: String
            var services: [String: String]
        }
        let own = CommandFolder.version
        let format = words.flatMap { $0.split(separator: "=") }.map { $0 == "-f" ? "--format" : $0 }.joined(
            separator: " ")
        guard format != "--short" else { return Terminal.say(own) }
        guard ["", "--json", "--format json", "--format pretty"].contains(format) else {
            throw Failure("version has only the options --json and --short")
        }
        let containers = (try? Docker.containers(Installation.services.map { "poise-\($0)" })) ?? []
        let tags = Installation.services.map { service in
            let image = containers.first { $0.name == "poise-\(service)" }?.image
            return (service, image?.split(separator: ":").last.map(String.init) ?? "not here")
        }
        guard !format.hasSuffix("json") else {
            return Terminal.say(try JSON.pretty(Versions(poise: own, services: Dictionary(uniqueKeysWithValues: tags))))
        }
        Terminal.say("Poise \(own)")
        for (service, tag) in tags where tag != own { Terminal.say("  \(service) \(tag)") }
    }

    /// The cluster starts the steps of `reboot` and `upgrade`, and Docker those of an operation.
    private func maintain() async throws {
        if words.count == 2, words[0] == "operation", words[1].allSatisfy(\.isHexDigit) {
            return try await Operation(id: words[1]).perform()
        }
        try CommandFolder.hostStep(["maintain"] + words).replaceThisProcess()
    }
}

extension Program {
    /// Without the variables that this command has set, which an installer or Docker Compose would take for settings.
    var withoutSettings: Program {
        var copy = self
        copy.environment = environment.filter { !$0.key.hasPrefix("POISE_") }
        return copy
    }
}
