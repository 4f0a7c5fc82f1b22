import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct ProjectsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "ls", abstract: "List the projects of the cluster.")

    /// With the keys that Docker Compose prints.
    private struct Row: Encodable {
        private enum CodingKeys: String, CodingKey {
            case name = "Name"
            case status = "Status"
        }

        var name: String
        var status: String
    }

    private static let filterPrefix = "name="

    @Flag(name: .shortAndLong, help: "Also count apps that don't run.") var all = false
    @Option(help: ArgumentHelp("Only projects whose name contains this text.", valueName: "name=TEXT"))
    var filter: String?
    @Flag(name: .shortAndLong, help: "Print only the names.") var quiet = false
    @OptionGroup var output: FormatOptions
    @OptionGroup var common: CommonOptions

    func validate() throws {
        guard filter?.hasPrefix(Self.filterPrefix) != false else { throw ValidationError("--filter takes name=TEXT.") }
    }

    func run() async throws {
        let wanted = filter?.dropFirst(Self.filterPrefix.count) ?? ""
        let apps = try await SiteClient(common).apps().filter { app in
            guard let project = app.project, wanted.isEmpty || project.contains(wanted) else { return false }
            return all || [.running, .restarting].contains(app.containerStatus)
        }
        let rows = Dictionary(grouping: apps) { $0.project ?? "" }.sorted { $0.key < $1.key }.map { project, own in
            let counts = Dictionary(grouping: own, by: \.containerStatus).map {
                "\($0.key.rawValue)(\($0.value.count))"
            }
            return Row(name: project, status: counts.sorted().joined(separator: ", "))
        }
        if output.isJSON {
            print(try JSON.pretty(rows))
        } else if quiet {
            for row in rows { print(row.name) }
        } else {
            print(Table(["NAME", "STATUS"], rows.map { [$0.name, $0.status] }).text)
        }
    }
}

struct PortCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "port", abstract: "Print the port of the devices that leads to a port of an app.")

    enum TransportProtocol: String, ExpressibleByArgument, CaseIterable { case tcp, udp }

    @Argument(help: "The app.") var app: String
    @Argument(help: "The port in its container.") var port: UInt16
    @Option(name: .customLong("protocol"), help: "tcp or udp.") var transport = TransportProtocol.tcp
    @OptionGroup var replica: ReplicaOption
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let all = try await SiteClient(common).apps()
        let chosen = try all.app(named: replica.name(of: app))
        // Replicas share the ports of the first.
        let ports = chosen.ports.isEmpty ? try all.app(named: app).ports : chosen.ports
        guard
            let found = ports.flatMap(\.singles).first(where: {
                $0.target == port && $0.transport == transport.rawValue
            })
        else {
            throw InputError("\(chosen.name) doesn't publish \(port)/\(transport)", "`poise ps` lists its ports")
        }
        print("\(found.address ?? IPv4Address(0)):\(found.published)")
    }
}
