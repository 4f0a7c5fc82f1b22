import Contracts

extension BlockSummary {
    /// - Throws: ``ChainError`` if the bytes are no block or certificate. Nothing else is checked.
    public init(_ committed: CommittedBlock) throws(ChainError) {
        let block: Block
        let certificate: Certificate
        do {
            block = try Block.decode(committed.block)
            certificate = try Certificate(encoded: committed.certificate)
        } catch {
            throw ChainError(height: committed.height, "\(error)")
        }
        let (header, plan) = (block.header, block.body.plan)
        let transactions = block.body.transactions.map { message in
            let summary = (try? Transaction(encoded: message.payload.bytes))?.summary ?? "unreadable"
            return "\(message.sender.short): \(summary)"
        }
        self.init(
            height: header.height, id: block.id, parent: header.parent, builder: header.builder, engine: header.engine,
            term: header.term, time: header.time, draw: header.draw, stateRoot: header.stateRoot,
            bytes: committed.block.count, round: certificate.round, signers: certificate.signatures.map(\.member),
            assignments: Dictionary(plan.assignments.map { ($0.app, $0.node) }) { first, _ in first },
            moves: plan.moves.map { MoveSummary(app: $0.app, from: $0.from, to: $0.to) }, transactions: transactions,
            reports: block.body.reports.map(\.sender))
    }
}
