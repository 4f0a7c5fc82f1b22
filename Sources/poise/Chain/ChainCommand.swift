import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import PoiseAudit
import Runtime
import Transport

struct ChainCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "chain", abstract: "Show, export or verify the chain of blocks.",
        subcommands: [ChainShowCommand.self, ChainExportCommand.self, ChainVerifyCommand.self])
}

struct ChainShowCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Show the newest blocks, or everything in one block.")

    @Option(help: "How many of the newest blocks, 1 to 100.") var last = 10
    @Option(help: "Show the block of this height.") var height: Int?
    @OptionGroup var common: CommonOptions
    @Flag(help: "Print JSON.") var json = false

    func validate() throws {
        guard (1...100).contains(last) else { throw ValidationError("--last is 1 to 100.") }
        guard height ?? 1 >= 1 else { throw ValidationError("--height is 1 or more.") }
    }

    func run() async throws {
        let planner = try SiteClient(common)
        let head: ChainHead = try await planner.head()
        let blocks: [BlockSummary] = try await planner.blocks(from: height, limit: height == nil ? last : 1)
        if let height, blocks.isEmpty {
            throw InputError("there is no block \(height) yet", "the last one is \(head.height)")
        }
        let text = BlockText(head.members)
        if json {
            print(try JSON.pretty(blocks))
        } else if height != nil, let block = blocks.first {
            print(text.details(block))
        } else {
            print(
                "cluster \(head.site), chain \(head.genesis.short), \(head.members.count) nodes, height \(head.height)")
            print(text.table(blocks))
        }
    }
}
