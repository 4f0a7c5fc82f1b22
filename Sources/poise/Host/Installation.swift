import Contracts
import FoundationEssentials
import Glibc
import PlannerAPI
import Runtime

/// The folder that this program lies in, with its libraries, its help and the scripts for the host.
enum CommandFolder {
    /// A rule of sudo can only name this path, because each version has another folder.
    static let installedCommand = "/usr/local/bin/poise"
    private static let installedFolders = "/usr/local/lib/poise/"

    static let path = (BundledProgram.libraries ?? CommandLine.arguments[0].folder).folder
    static let version = Files.text(of: "\(path)/VERSION")?.trimmed ?? poiseVersion

    /// False for a client on another computer.
    static var isOnDevice: Bool { path.hasPrefix(installedFolders) }

    /// A step on the host that concerns packages, the firewall or systemd: see compose/install/parts/host.
    static func hostStep(_ words: [String]) -> Program {
        Program(["bash", "\(installedFolders)command/parts/host"] + words).withoutSettings
    }
}

/// Lines of `NAME=VALUE`, as in /etc/poise/.env.
struct SettingsFile: Equatable {
    private(set) var lines: [String]

    init(_ text: String) { lines = text.lines }
    init(path: String) { self.init(Files.text(of: path) ?? "") }

    var text: String { lines.map { $0 + "\n" }.joined() }

    /// Nil if it is empty. Setting it leaves all other lines as they are.
    subscript(name: String) -> String? {
        get {
            let value = lines.last { $0.hasPrefix("\(name)=") }?.dropFirst(name.count + 1).trimmingPrefix("'") ?? ""
            let unquoted = value.hasSuffix("'") ? value.dropLast() : value
            return unquoted.isEmpty ? nil : String(unquoted)
        }
        set {
            lines.removeAll { $0.hasPrefix("\(name)=") }
            guard let newValue else { return }
            let isPlain = newValue.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "_.,:/=@+-".contains($0)) }
            lines.append(isPlain ? "\(name)=\(newValue)" : "\(name)='\(newValue)'")
        }
    }

    /// The other file's lines replace those with their names.
    mutating func merge(_ other: SettingsFile) {
        for line in other.lines { self[String(line.prefix { $0 != "=" })] = nil }
        lines += other.lines
    }
}

/// What the installer has put on this device. Only root can read it.
enum Installation {
    static let settingsFolder = "/etc/poise"
    static let settingsPath = "\(settingsFolder)/.env"
    static let definition = "\(settingsFolder)/device.yaml"
    static let keyPath = "\(settingsFolder)/operator/key"
    static let stateFolder = "/var/lib/poise-install"
    /// The user and the group of the services.
    static let serviceUser: uid_t = 7700
    /// Where the commands expect a folder with the socket of each service.
    private static let socketFolder = "/run/poise"
    private static let allServices = ["monitor", "gossip", "consensus", "planner", "migrator"]
    private static let dockerSeconds = 20

    static var settings: SettingsFile { SettingsFile(path: settingsPath) }
    static var device: String { settings["POISE_NAME"] ?? "" }
    static var isWitness: Bool { settings["POISE_WITNESS"] == "yes" }
    static var services: [String] { isWitness ? allServices.dropLast() : allServices }
    static var hasKey: Bool { Files.exists(keyPath) }
    /// The defaults of a command's options, for a step that has none of its own.
    static var common: CommonOptions { get throws { try .parse([]) } }
    static var operatorOptions: OperatorOptions { get throws { try .parse([]) } }
    static var facts: ClusterFacts { get throws { try ClusterFacts(common) } }
    /// True on a device, and wherever POISE_RUN names the sockets of services that run without the installer.
    static var hasServices: Bool { CommandFolder.isOnDevice || Environment["POISE_RUN"] != nil }
    /// Whether the services are those of device.yaml, whose sockets lie in Docker's volumes.
    static var hasUsualSockets: Bool { Environment["POISE_RUN"] ?? socketFolder == socketFolder }
    static var dockerAnswers: Bool { Docker.program("version").limited(toSeconds: dockerSeconds).succeeds() }

    /// Its own, without those of containers; the one of the usual route first.
    static var addresses: [String] { CommandFolder.hostStep(["addresses"]).answer?.lines ?? [] }

    /// Fails if the key is to be that of this device, which has none.
    static func needKey(_ file: OperatorKeyFile = OperatorKeyFile(path: keyPath)) throws(Failure) {
        guard CommandFolder.isOnDevice, file.path == keyPath, !hasKey else { return }
        let peer = settings["POISE_PEERS"]?.prefix { $0 != "," } ?? "DEVICE"
        throw Failure(
            "the operator's key is on another device of this cluster (poise operator list). "
                + "Run this there, or from here: poise --host \(peer) …")
    }

    /// The one with which the service runs here.
    static func image(of service: String) throws -> String {
        guard let container = try Docker.containers(["poise-\(service)"]).first else {
            throw Failure(
                "the service \(service) is not on this device: start Poise with: sudo docker compose -f "
                    + "\(definition) up -d"
            )
        }
        return container.image
    }

    /// Docker Compose for the services. It takes its variables from the settings alone.
    static func compose(_ words: String...) -> Program {
        Docker.program(["compose", "--project-directory", settingsFolder, "-f", definition] + words).withoutSettings
    }

    static func servicesAnswer() async -> Bool {
        guard let facts = try? facts, (try? await facts.placement()) != nil else { return false }
        if isWitness { return true }
        return (try? await facts.version(of: "migrator")) != nil
    }

    /// The sockets lie in volumes of Docker. After each boot, the first command links to these.
    static func linkSockets() {
        guard !Files.exists("\(socketFolder)/planner") else { return }
        let question = Docker.program("volume", "inspect", "-f", "{{.Mountpoint}}", "poise_planner-socket")
        guard let volume = question.limited(toSeconds: dockerSeconds).answer else { return }
        try? Files.makeFolder(socketFolder)
        // planner's is the last, because it tells that all are there.
        for service in allServices.filter({ $0 != "planner" }) + ["planner"] {
            let (link, draft) = ("\(socketFolder)/\(service)", "\(socketFolder)/.\(service)-\(getpid())")
            symlink(volume.replacing("poise_planner-socket", with: "poise_\(service)-socket"), draft)
            if rename(draft, link) != 0 { unlink(draft) }
        }
    }

    /// Gives the commands of the cluster what they must know of this device.
    static func exportSettings() {
        // Without the installer, the user's own variables count.
        if CommandFolder.isOnDevice {
            let settings = settings
            for name in ["POISE_PROTECT", "POISE_ACME", "POISE_WEB_CLIENTS"] { Environment[name] = settings[name] }
            Environment["POISE_ACME_ROOT"] = settings["POISE_ACME_ROOT"].flatMap(Files.text)?.trimmed
            Environment["POISE_TAG"] = CommandFolder.version
        }
        // For the commands that verify the chain.
        Environment["POISE_STATE"] = Files.resolved("\(socketFolder)/planner").replacing(
            "planner-socket", with: "planner")
        let zone = try? FileManager.default.destinationOfSymbolicLink(atPath: "/etc/localtime")
        Environment["POISE_TIME_ZONE"] = zone?.split(separator: "zoneinfo/").last.map(String.init)
    }
}
