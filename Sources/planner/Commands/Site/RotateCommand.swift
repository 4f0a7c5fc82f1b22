import ArgumentParser
import PlannerAPI
import PlannerDocuments
import Runtime

struct RotateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate",
        abstract: "Give this node another key.",
        discussion: """
            Do this from time to time, or if somebody may have read the device's disk. The old key is of no use then. Apps go on running. \
            All other nodes must be there, so that they learn the new key.
            """)

    @OptionGroup var common: CommonOptions

    func run() async throws {
        try await SiteClient(common).rotateKey()
        print("the cluster has accepted the new key: gossip, consensus and planner start again with it")
    }
}
