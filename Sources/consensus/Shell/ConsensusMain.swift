import ArgumentParser
import Contracts
import Runtime

@main
struct ConsensusMain: AsyncParsableCommand {
    static func main() async { await runCommandLine() }

    static let configuration = CommandConfiguration(
        commandName: "consensus",
        abstract: "Elects the node that leads a cluster of Poise.",
        discussion: """
            One of the five services of a device. It talks to the other devices through gossip, learns the cluster's \
            members from planner, and tells planner who leads and in which term. What the chain decides never depends \
            on it: a wrong election delays blocks and can do no worse.
            """,
        version: poiseVersion,
        subcommands: [RunCommand.self, HealthCommand<ConsensusMain>.self, LeaderCommand.self])
}
