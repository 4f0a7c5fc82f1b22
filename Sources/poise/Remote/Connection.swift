import ArgumentParser
import Glibc
import Transport

/// What a device tells a client about itself. Older and newer clients read it, so fields are only added.
struct Introduction: Codable, Equatable {
    var name: String
    /// Tells its cluster from others: the key with which that was founded.
    var cluster: String
    /// Who has logged in.
    var user: String
    var hasKey: Bool
    /// Whether its planner answers.
    var isWorking: Bool
    /// The addresses of the other devices, by their names.
    var peers: [String: String]
    /// These only with `--layers`: its platform as Docker names it, and the layers of each of its images.
    var platform: String?
    var layers: [[String]]?
}

/// Prints the ``Introduction`` of this device. It never asks for a password.
struct IntroduceCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "introduce", abstract: "Tell a client about this device.", shouldDisplay: false)

    @Flag var layers = false

    func run(_ invocation: Invocation) async throws {
        guard geteuid() == 0 else {
            try Program(["sudo", "-n", "--", CommandFolder.installedCommand] + (try invocation.arguments()))
                .replaceThisProcess()
        }
        Installation.linkSockets()
        let facts = try Installation.facts
        let (members, peers) = (try? await facts.devices(), (try? await facts.peers()) ?? [])
        let addresses = peers.filter { members?.contains($0.name) == true }.map { ($0.name, $0.host) }
        var own = Introduction(
            name: Installation.device, cluster: Installation.settings["POISE_OPERATOR"] ?? "",
            user: Environment["SUDO_USER"] ?? "root", hasKey: Installation.hasKey, isWorking: members != nil,
            peers: Dictionary(addresses) { first, _ in first })
        if layers {
            own.platform = Docker.program("version", "-f", "{{.Server.Os}}/{{.Server.Arch}}").answer
            let images = Docker.takesPartialArchives ? Docker.program("image", "ls", "-q").answer?.lines : nil
            own.layers = images.map(ImageDelivery.layers) ?? []
        }
        Terminal.say(try JSON.pretty(own))
    }
}

/// Runs `poise` on a device, by the user's own `ssh`. All steps share one connection, as SSH may want a password.
final class Connection {
    /// The exit status of SSH's own errors.
    static let failed: Int32 = 255
    private static let answerSeconds = 10

    let destination: String
    private let options: [String]
    private let closing: Interruption
    /// With a line break. It must come before a command's standard input.
    private var passwordLine: String?

    /// - Parameter folder: for its socket, whose path must be short.
    init(to destination: String, in folder: String) {
        let socket = "\(folder)/ssh-\(UInt32.random(in: 0 ... .max))"
        // A device that has lost its power neither answers nor refuses.
        let settings = [
            "ControlMaster=auto", "ControlPath=\(socket)", "ControlPersist=60", "ConnectTimeout=\(Self.answerSeconds)",
            "ServerAliveInterval=\(Self.answerSeconds)",
        ]
        let options = settings.flatMap { ["-o", $0] }
        (self.destination, self.options) = (destination, options)
        closing = Interruption {
            if Files.exists(socket) { Program(["ssh"] + options + ["-O", "exit", destination]).succeeds() }
        }
    }

    func close() { closing.perform() }

    private func ssh(_ script: String, withTerminal: Bool = false) -> Program {
        Program(["ssh"] + options + [withTerminal ? "-t" : "-T", destination, script])
    }

    /// The command as a line for the device's shell.
    func line(_ arguments: [String]) -> String {
        // With -k sudo always reads the password, so it never reaches the command.
        let sudo = passwordLine == nil ? [] : ["sudo", "-kS", "-p", ""]
        return (sudo + [CommandFolder.installedCommand] + arguments).map(\.quotedForShell).joined(separator: " ")
    }

    enum Answer {
        case unreachable(reason: String)
        /// Its sudo wants a password, or it has an older Poise or none.
        case unknown(reason: String)
        case introduced(Introduction)
    }

    func introduce(withLayers: Bool = false) throws -> Answer {
        let (output, errors) = (try MemoryFile(), try MemoryFile())
        let status = try run(
            line(["introduce"] + (withLayers ? ["--layers"] : [])), output: output.stream, errors: errors.stream)
        let reason = errors.text.lines.last?.trimmed ?? "ssh has ended with status \(status)"
        guard status != Self.failed, Program.exists("ssh") else { return .unreachable(reason: reason) }
        // The user's shell may print something first.
        let json = Array(output.bytes.drop { $0 != UInt8(ascii: "{") })
        return (try? JSON.decode(Introduction.self, from: json)).map(Answer.introduced) ?? .unknown(reason: reason)
    }

    /// Fails unless the device takes a ``Handover``. One before version 0.5 would only say that it has no such command.
    func checkVersion() throws {
        let probe = ([CommandFolder.installedCommand] + (try Handover().arguments) + ["help"]).map(\.quotedForShell)
        let status = ssh(probe.joined(separator: " ") + " >/dev/null 2>&1").status()
        guard status != Self.failed, Program.exists("ssh") else { throw ExitCode(status) }
        guard status == 0 else {
            throw Failure(
                "nothing was changed, because \(destination) has no Poise, or one before version 0.5: upgrade the "
                    + "cluster (poise --host \(destination) upgrade ADDRESS), or run the command there")
        }
    }

    /// Without a terminal on the device, its sudo can't ask for a password. So this asks here, if that is needed.
    func askForPassword() throws {
        guard Terminal.exists, passwordLine == nil else { return }
        let poise = CommandFolder.installedCommand
        let status = ssh("[ $(id -u) = 0 ] || [ ! -e \(poise) ] || sudo -n \(poise) help >/dev/null 2>&1").status()
        guard status != 0 else { return }
        guard status != Self.failed else { throw ExitCode(status) }
        guard let password = Terminal.secret("Password for sudo on \(destination): ") else {
            throw Failure("sudo on \(destination) needs a password")
        }
        passwordLine = password + "\n"
        // After a wrong password, sudo would try the lines of the command's input.
        guard try run(line(["help"]), output: .nothing) == 0 else {
            throw Failure("sudo on \(destination) has refused: check the password, and that this user may use sudo")
        }
    }

    /// The device's sudo asks by itself.
    func runWithTerminal(_ arguments: [String]) -> Int32 {
        let line = ([CommandFolder.installedCommand] + arguments).map(\.quotedForShell).joined(separator: " ")
        return ssh(line, withTerminal: true).with(input: .inherited).status()
    }

    /// For a script that reads its input before it starts `poise`: what it begins with, and what prints the password.
    var passwordRelay: (keep: String, print: String) {
        passwordLine == nil ? (":", ":") : ("IFS= read -r line", #"printf '%s\n' "$line""#)
    }

    func run(
        _ script: String, input: Program.Stream = .nothing, output: Program.Stream? = nil, errors: Program.Stream? = nil
    )
        throws -> Int32
    {
        let program = ssh(script).with(output: output, errors: errors)
        guard let passwordLine else { return program.with(input: input).status() }
        let pipe = try Program.pipe()
        Files.write(Array(passwordLine.utf8), to: pipe.write)
        let feeder = Program("cat").with(input: input, output: .file(pipe.write)).start()
        Glibc.close(pipe.write)
        // The input may go on when the command has ended.
        defer { feeder?.end() }
        defer { Glibc.close(pipe.read) }
        return program.with(input: .file(pipe.read)).status()
    }
}
