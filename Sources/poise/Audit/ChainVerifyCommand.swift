import ArgumentParser
import PlannerAPI
import PlannerStorage
import Runtime
import Transport

package struct ChainVerifyCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "verify", abstract: "Verify the whole chain that is stored on this node, or a copy.",
        discussion: """
            Checks all signatures, hashes and votes, and computes every plan and state again. If older blocks \
            were deleted to \
            save space, it starts at the snapshot and verifies its proof. It changes nothing, and the service \
            may be running.
            """)

    @OptionGroup var common: CommonOptions
    @OptionGroup var state: StateOptions
    @Option(
        help: ArgumentHelp(
            "Verify a copy: a file from `poise chain export`, a copied chain.sqlite, or the directory that holds it.",
            valueName: "path"))
    var from: String?
    @Flag(help: "Print JSON.") var json = false

    package init() {}

    package func run() async throws {
        let source =
            if let from { try ChainSource(from) } else { try ChainSource(directory: state.existingDirectory(common)) }
        var progress = ProgressReport()
        let result = try ChainCheck.run(source) { height, last in
            progress.show("verified block \(height) of \(last)")
        }
        print(json ? try JSON.pretty(result) : Self.text(result))
    }

    private static func text(_ result: ChainCheck.Result) -> String {
        var lines: [String] = []
        if let snapshot = result.snapshot, result.from > 1 {
            lines += [
                "Blocks \(result.from) to \(result.height) are valid.",
                "Older blocks were deleted. The snapshot of block \(snapshot) is valid: "
                    + "\(result.memberChanges) changes of members "
                    + "link it to the genesis, and \(result.linked) headers before it follow each other.",
            ]
        } else {
            lines.append("All \(result.height) blocks are valid.")
        }
        lines += result.recoveries.map { recovery in
            "After block \(recovery.height) the operator recovered the cluster with \(recovery.members.names). "
                + "Until then the chain's name was \(recovery.predecessor)."
        }
        lines += [
            "genesis  \(result.genesis)", "members  \(result.members.names)", "head     \(result.head)",
            "size     \(result.bytes) bytes",
        ]
        return lines.joined(separator: "\n")
    }
}
