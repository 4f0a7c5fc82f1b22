import ArgumentParser
import Glibc
import Runtime
import Transport

/// The cluster that `poise connect` has named on this computer. Its file has no secret.
struct RememberedCluster: Codable, Equatable {
    struct Device: Codable, Equatable {
        var name: String
        /// For SSH.
        var destination: String
        /// Nil until it was reached.
        var hasKey: Bool?
    }

    /// See ``Introduction/cluster``.
    var cluster: String
    /// In the order in which they are tried.
    var devices: [Device]

    fileprivate static var path: String {
        "\(Environment["XDG_CONFIG_HOME"] ?? "\(Environment["HOME"] ?? "")/.config")/poise/cluster.json"
    }

    /// Nil if there is none.
    static func read() throws -> RememberedCluster? {
        guard let bytes = Files.bytes(of: path) else { return nil }
        guard let cluster = try? JSON.decode(Self.self, from: bytes),
            !cluster.devices.contains(where: { $0.destination.hasPrefix("-") })
        else { throw Failure("\(path) is damaged: run poise connect DEVICE again") }
        return cluster
    }

    func write() throws {
        try Files.makeFolder(Self.path.folder)
        try Files.replace(Self.path, by: try JSON.pretty(self) + "\n")
    }

    /// Takes over what a device says. It keeps a destination that the user has named, as that may be an alias of SSH.
    mutating func learn(from introduction: Introduction, at destination: String) {
        devices.removeAll { $0.name == introduction.name && $0.destination != destination }
        let own = Device(name: introduction.name, destination: destination, hasKey: introduction.hasKey)
        if let index = devices.firstIndex(where: { $0.destination == destination }) {
            devices[index] = own
        } else {
            devices.append(own)
        }
        for (name, address) in introduction.peers.sorted(by: <) {
            let known = devices.firstIndex { $0.name == name }
            let new = "\(introduction.user)@\(address)"
            guard let known else {
                devices.append(Device(name: name, destination: new))
                continue
            }
            let host = devices[known].destination.split(separator: "@").last ?? ""
            if known > 0, host.allSatisfy({ $0.isNumber || $0 == "." }) {
                devices[known].destination = devices[known].destination.dropLast(host.count) + address
            }
        }
    }

    /// Those that are known to lack the key come last, if the command needs it.
    func candidates(needingKey: Bool) -> [Device] {
        devices.filter { !needingKey || $0.hasKey != false } + devices.filter { needingKey && $0.hasKey == false }
    }

    /// The first device that can run a command. If none can, the first that answers, which then says what it lacks.
    mutating func connect(needingKey: Bool, in folder: String) throws -> Connection {
        var fallback: Connection?
        let before = self
        defer { if self != before { try? write() } }
        for device in candidates(needingKey: needingKey) {
            let connection = Connection(to: device.destination, in: folder)
            switch try connection.introduce() {
            case .unreachable(let reason): Terminal.note("\(device.name) can't be reached: \(Table.printable(reason))")
            case .unknown:
                fallback?.close()
                return connection
            case .introduced(let introduction) where introduction.cluster != cluster:
                Terminal.note("\(device.destination) belongs to another cluster now")
            case .introduced(let introduction):
                learn(from: introduction, at: device.destination)
                if introduction.isWorking, introduction.hasKey || !needingKey {
                    fallback?.close()
                    return connection
                }
                if !introduction.isWorking {
                    Terminal.note(
                        "planner doesn't answer on \(device.name): see poise --host \(device.destination) doctor")
                }
                if fallback == nil { fallback = connection }
            }
            if fallback !== connection { connection.close() }
        }
        guard let fallback else {
            throw Failure("no device of the cluster can be reached: see above, and poise connect")
        }
        return fallback
    }

    fileprivate static func meet(_ destination: String, in folder: String) throws -> RememberedCluster {
        let first = Connection(to: destination, in: folder)
        defer { first.close() }
        try first.askForPassword()
        switch try first.introduce() {
        case .unreachable(let reason): throw Failure("\(destination) can't be reached: \(Table.printable(reason))")
        case .unknown(let reason):
            throw Failure(
                "\(destination) doesn't tell its cluster: \(Table.printable(reason)). It needs sudo, and a Poise of "
                    + "this version")
        case .introduced(let introduction):
            var cluster = RememberedCluster(cluster: introduction.cluster, devices: [])
            cluster.learn(from: introduction, at: destination)
            return cluster
        }
    }

    /// Logs in to each, so that SSH asks for their host keys now, and not when the first device is down.
    fileprivate mutating func visit(_ devices: ArraySlice<Device>, in folder: String) throws {
        for device in devices {
            let connection = Connection(to: device.destination, in: folder)
            defer { connection.close() }
            switch try connection.introduce() {
            case .unreachable(let reason):
                Terminal.warn("warning: \(device.name) can't be reached: \(Table.printable(reason))")
            case .introduced(let other) where other.cluster == cluster: learn(from: other, at: device.destination)
            default: break
            }
        }
    }
}

struct ConnectCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "connect", abstract: "Let this computer remember a cluster.",
        discussion: """
            For a laptop or a CI job. Later commands need no --host, and use another device of the cluster if that one \
            is down. Without DEVICE it lists the devices.
            """)

    @Argument(help: "A destination of SSH, such as pi@attic.") var device: String?
    @Flag(help: "Forget the cluster.") var forget = false
    @Flag(help: "Print JSON.") var json = false

    func validate() throws {
        // SSH would take it for an option.
        guard device?.hasPrefix("-") != true else { throw ValidationError("A device can't begin with a hyphen.") }
    }

    func run() async throws {
        guard !CommandFolder.isOnDevice else {
            throw Failure(
                "this is a device, whose commands are for its own cluster: for another one use poise --host DEVICE")
        }
        guard !forget || device == nil else {
            throw Failure("use: poise connect pi@attic, or poise connect --forget")
        }
        guard !forget else {
            guard unlink(RememberedCluster.path) == 0 || errno == ENOENT else {
                throw FileError("remove", RememberedCluster.path)
            }
            return Terminal.say("This computer remembers no cluster now.")
        }
        let cluster = try await Files.withTemporaryFolder { folder in
            guard
                var cluster = try device.map({ try RememberedCluster.meet($0, in: folder) }) ?? RememberedCluster.read()
            else {
                throw Failure("this computer remembers no cluster: poise connect pi@attic")
            }
            try cluster.visit(cluster.devices.dropFirst(device == nil ? 0 : 1), in: folder)
            return cluster
        }
        try cluster.write()
        guard !json else { return Terminal.say(try JSON.pretty(cluster)) }
        let rows = cluster.devices.map { [$0.name, $0.destination, $0.hasKey.map { $0 ? "yes" : "no" } ?? "unknown"] }
        Terminal.say(Table(["DEVICE", "SSH", "OPERATOR'S KEY"], rows).text)
        if cluster.devices.count > 1, cluster.devices.count(where: { $0.hasKey == true }) == 1 {
            Terminal.warn(
                "note: while the device with the key is down, nothing can be deployed. To share it: poise "
                    + "operator add DEVICE"
            )
        }
    }
}
