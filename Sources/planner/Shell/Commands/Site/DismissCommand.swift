import ArgumentParser
import Contracts
import PlannerCore
import Runtime

struct DismissCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dismiss",
        abstract: "Remove a node from the site that is lost or broken.",
        discussion: """
            The node can't vote any more, and its apps start on other nodes after some seconds: from their copies, or without their \
            memory and volumes. If the node still works, run `planner leave` on it instead: then its apps move with both.
            """)

    @Argument(help: "The node's name.") var name: String
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let client = try OperatorClient(operatorOptions, common)
        let head = try await client.head()
        let apps: [AppStatus] = try await client.planner.get("/apps")
        try await client.send(.dismiss(try head.member(named: name).id), for: head)
        print("dismissed \(name)")
        for line in MemoryLosses.forecast(apps, without: [name]) { print(line) }
    }
}
