import ArgumentParser
import Contracts
import MigratorCore
import Runtime
import Transport

struct NetworkCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "network", abstract: "Show the cluster network on this device, or remove it.",
        subcommands: [ShowNetworkCommand.self, RemoveNetworkCommand.self, NetworkRulesCommand.self],
        defaultSubcommand: ShowNetworkCommand.self)
}

struct ShowNetworkCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Show the apps' addresses, names and published ports.",
        discussion: "DEVICE gets the app's packets. `moving` means that they wait until the app has moved.")

    @OptionGroup var common: CommonOptions
    @Flag(help: "Print JSON.") var json = false

    func run() async throws {
        let network: NetworkStatus = try await LocalClient("migrator", common).get("/network")
        if json { return print(try JSON.pretty(network)) }
        let isIsolated = network.apps.contains { $0.networks != nil }
        let rows = network.apps.map { app in
            let ports = app.ports.map { port in
                let numbers = port.last.map { "\(port.published)-\($0)" } ?? "\(port.published)→\(port.target)"
                let address = port.address.map { "\($0):" } ?? ""
                return "\(address)\(numbers)/\(port.protocol)" + (port.isOpenHere ? "" : " (in use here)")
                    + (port.getsClients == false ? " (no new clients)" : "")
            }
            return [
                app.app, "\(app.address)", app.device ?? "moving", app.names.joined(separator: " "),
                ports.joined(separator: ", "),
            ] + (isIsolated ? [(app.networks ?? []).joined(separator: ", ")] : [])
        }
        print(Table(["APP", "ADDRESS", "DEVICE", "NAMES", "PORTS"] + (isIsolated ? ["NETWORKS"] : []), rows).text)
        if let devices = network.encryptedTo, !devices.isEmpty {
            print("\nWireGuard encrypts the traffic of apps to \(devices.joined(separator: ", ")).")
        }
        if let address = network.address { print("\nThe virtual IP is \(address).") }
        if let problem = network.problem { print("\nThe cluster network can't be set up on this device: \(problem)") }
    }
}

struct NetworkRulesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rules", abstract: "Print the rules that isolate the apps of a placement.", shouldDisplay: false)

    @Argument(help: "A file with the answer of planner's GET /placement/latest.") var file: String

    func run() throws {
        let placement = try JSON.decode(Placement.self, from: try DurableFile(path: file).read(limit: 64 << 20) ?? [])
        print(NetworkIsolation.rules(for: placement) ?? NetworkIsolation.removal)
    }
}

struct RemoveNetworkCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Remove everything that migrator has set up in this device's network.",
        discussion: """
            The service would set it up again, so stop it first:
              docker compose -f device.yaml stop migrator
              docker compose -f device.yaml run --rm migrator network remove
            """)

    @OptionGroup var common: CommonOptions

    func run() async throws {
        if (try? await LocalClient("migrator", common).response("GET", "/health")) != nil {
            throw ValidationError("migrator is running and would set the network up again: stop it first")
        }
        for object in networkObjects.reversed() { try object.remove() }
        print("removed")
    }
}
