import ArgumentParser
import Contracts
import GossipCore
import Runtime

/// `gossip claim-key`.
struct ClaimKeyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "claim-key",
        abstract: "Continue with this disk, although the cluster has seen a newer one with its key.",
        discussion: """
            For a device that was restored from an image of its disk, or for a clone whose original is gone for good. Its apps go on \
            with the data that this disk has. The command is refused while the other device works.

            To use a clone beside its original, invite it under a new name instead.

            It also lets a device that has lost its record of votes go on without asking devices that are gone for good.
            """)

    @OptionGroup var common: CommonOptions

    func run() async throws {
        let gossip = try LocalClient("gossip", common)
        let node: NodeInfo = try await gossip.get("/node")
        guard node.conflict != nil || node.history?.isPending == true else {
            return print("\(node.name) knows of no newer disk with its key")
        }
        try await gossip.send("POST", "/key-claim")
        print("this device is \(node.name) now, with the data that its disk has")
    }
}
