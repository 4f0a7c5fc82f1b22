import ArgumentParser
import Contracts
import Runtime

@main
struct GossipMain: AsyncParsableCommand {
    static func main() async { await runCommandLine() }

    static let configuration = CommandConfiguration(
        commandName: "gossip",
        abstract: "Exchange signed messages with the other devices of the cluster.",
        discussion: """
            One of the five services of a device of Poise. It holds the device's key, connects to \
            the other devices, and delivers their messages to the local consensus and planner.
            """,
        version: poiseVersion,
        subcommands: [
            RunCommand.self, HealthCommand<GossipMain>.self, PeersCommand.self, ScoresCommand.self, ShareCommand.self,
            ClaimKeyCommand.self,
        ])
}
