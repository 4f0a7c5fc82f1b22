import ArgumentParser
import Transport

/// A command of another service, such as `top`. It runs in that service's container, which parses its options, because
/// the service can be replaced.
struct ServiceCommand: StagedCommand {
    @Argument(parsing: .allUnrecognized) var words: [String] = []

    func prepare(_ invocation: inout Invocation) throws { try Help.explain(unknownAmong: words, of: invocation.verb) }

    func run(_ invocation: Invocation) async throws {
        guard let target = invocation.entry?.target, let service = target.first else { return }
        guard (try? Docker.containers(["poise-\(service)"]))?.first?.status == "running" else {
            throw Failure("the service \(service) doesn't run on this device: poise doctor says what to do")
        }
        let exec = ["exec", Terminal.isInteractive ? "-it" : "-i", "poise-\(service)"]
        try Docker.program(exec + target + invocation.words).replaceThisProcess()
    }
}

struct LoadCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "load", abstract: "Load the images of `docker save`.",
        discussion: "Other devices get them from this one.")

    @Argument(help: "The archive, or - for standard input.") var file: String?

    func run(_ invocation: Invocation) async throws {
        guard let file, file == "-" || Files.isFile(file) else {
            throw Failure("use: poise load FILE, with a file of docker save")
        }
        try await Docker.load(file)
        guard let built = invocation.handover.builtImages else {
            return Terminal.say("Other devices get an image from this one when they need it.")
        }
        for image in built { try await Installation.facts.noteBuild(of: image) }
    }
}

struct VersionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "version", abstract: "Print the version of Poise.",
        discussion: "It also names the services that have another one.")

    enum Format: String, ExpressibleByArgument { case json, pretty }

    private struct Versions: Encodable {
        var poise: String
        var services: [String: String]?
    }

    @Flag(help: "Print JSON, as `--format json` does.") var json = false
    @Flag(help: "Print only the number.") var short = false
    @Option(name: .shortAndLong, help: .hidden) var format = Format.pretty

    func run() throws {
        guard !short else { return try show(nil) }
        let containers = (try? Docker.containers(Installation.services.map { "poise-\($0)" })) ?? []
        let tags = Installation.services.map { service in
            let image = containers.first { $0.name == "poise-\(service)" }?.image
            return (service, image?.split(separator: ":").last.map(String.init) ?? "not here")
        }
        try show(tags)
    }

    /// - Parameter tags: of the services' images; nil on a computer that has no services.
    func show(_ tags: [(service: String, tag: String)]?) throws {
        let own = CommandFolder.version
        guard !short else { return Terminal.say(own) }
        guard !json, format != .json else {
            let services = tags.map { Dictionary(uniqueKeysWithValues: $0) }
            return Terminal.say(try JSON.pretty(Versions(poise: own, services: services)))
        }
        Terminal.say("Poise \(own)")
        for (service, tag) in tags ?? [] where tag != own { Terminal.say("  \(service) \(tag)") }
    }
}

/// The cluster starts the steps of `reboot` and `upgrade`, and Docker those of an ``Operation``.
struct MaintainCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "maintain", abstract: "What the cluster runs on a device for `reboot` and `upgrade`.",
        discussion: "The cluster starts this by itself. Its output is in /var/lib/poise-install/chore.log.")

    @Argument(help: .hidden) var step = ""
    @Argument(help: .hidden) var values: [String] = []

    func run() async throws {
        if step == "operation", values.count == 1, values[0].allSatisfy(\.isHexDigit) {
            return try await Operation(id: values[0]).perform()
        }
        try CommandFolder.hostStep(["maintain", step] + values).replaceThisProcess()
    }
}
