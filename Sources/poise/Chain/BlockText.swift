import Contracts
import PlannerDocuments
import Runtime

/// Blocks as text, with the nodes' names in place of their keys.
struct BlockText {
    private let names: [NodeID: String]

    init(_ members: [Member]) { names = Dictionary(members.map { ($0.id, $0.name) }) { first, _ in first } }

    private func name(_ node: NodeID) -> String { names[node] ?? node.short }
    private func list(_ nodes: [NodeID]) -> String { nodes.map(name).sorted().joined(separator: ", ") }

    func table(_ blocks: [BlockSummary]) -> String {
        let rows = blocks.map { block in
            [
                "\(block.height)", WallClock.text(block.time), name(block.builder), "\(block.term)", "\(block.round)",
                block.id.short, "\(block.signers.count)", content(block),
            ]
        }
        return Table(
            ["HEIGHT", "TIME", "BUILDER", "TERM", "ROUND", "ID", "VOTES", "CONTENT"], rows, rightAligned: [0, 3, 4, 6]
        ).text
    }

    private func content(_ block: BlockSummary) -> String {
        let parts = plan(block) + transactions(block).map { $0.count > 60 ? $0.prefix(59) + "…" : $0 }
        let more = parts.count > 3 ? "; and \(parts.count - 3) more" : ""
        return parts.isEmpty ? "\(block.reports.count) reports" : parts.prefix(3).joined(separator: "; ") + more
    }

    private func plan(_ block: BlockSummary) -> [String] {
        block.assignments.sorted { $0.key < $1.key }.map { "\($0.key) → \(name($0.value))" }
            + block.moves.map { "\($0.app): \(name($0.from)) → \(name($0.to))" }
    }

    /// Each begins with the short key of the node that sent it.
    private func transactions(_ block: BlockSummary) -> [String] {
        block.transactions.map { text in
            guard let (id, name) = names.first(where: { text.hasPrefix("\($0.key.short): ") }) else { return text }
            return name + text.dropFirst(id.short.count)
        }
    }

    func details(_ block: BlockSummary) -> String {
        let lines = [
            "height       \(block.height)", "id           \(block.id)", "parent       \(block.parent)",
            "time         \(WallClock.text(block.time))",
            "builder      \(name(block.builder)) (\(block.engine), term \(block.term))",
            "round        \(block.round)", "votes        \(list(block.signers))", "state root   \(block.stateRoot)",
            "bytes        \(block.bytes)", "reports      \(list(block.reports))",
        ]
        return (lines + plan(block).map { "plan         \($0)" } + transactions(block).map { "transaction  \($0)" })
            .joined(separator: "\n")
    }
}
