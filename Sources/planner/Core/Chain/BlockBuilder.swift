package import Contracts

/// Builds the block after a state: getValue() of Algorithm 1.
package struct BlockBuilder {
    let parent: SiteState
    let builder: NodeID
    let leadership: Leadership?
    /// The block's time, from ``BlockTime/choose(after:wall:elapsed:)``.
    let time: Int64
    /// The builder's draw for ``SiteState/nextDraw``.
    let draw: VRFProof
    /// nil for the strategy's. Simulated liars use another.
    let plan: Plan?

    package init(
        parent: SiteState, builder: NodeID, leadership: Leadership?, time: Int64, draw: VRFProof, plan: Plan? = nil
    ) {
        self.parent = parent
        self.builder = builder
        self.leadership = leadership
        self.time = time
        self.draw = draw
        self.plan = plan
    }

    /// Bytes for reports and transactions together. The rest is for header and plan.
    static let messageBudget = Block.sizeLimit - 100_000

    /// A header without signature, and the body it names.
    ///
    /// - Parameters:
    ///   - reports: the newest of each node, verified.
    ///   - transactions: verified, in order of arrival. The block leaves out those without effect, and those that must wait.
    package func build(reports: [SignedMessage], transactions: [(message: SignedMessage, transaction: Transaction)])
        -> (header: BlockHeader, body: BlockBody)
    {
        let plan = self.plan ?? parent.nextPlan ?? Plan()
        var transition = StateTransition(parent, height: parent.height + 1, time: time)
        transition.apply(plan)
        var budget = Self.messageBudget
        let chosenReports = choose(reports, &budget)
        let chosen = apply(transactions, &transition, &budget)
        var included: [SignedMessage] = []
        for message in chosenReports.sorted(by: { $0.sender < $1.sender }) {
            guard let report = try? Report(encoded: message.payload.bytes, upTo: parent.format),
                (try? transition.apply(report, sender: message.sender, sequence: message.sequence)) != nil
            else { continue }
            included.append(message)
        }
        let body = BlockBody(plan: plan, transactions: chosen, reports: included)
        var state = transition.finish()
        state.term = max(parent.term, leadership?.term ?? 0)
        if let output = draw.output { state.addDraw(output) }
        let header = BlockHeader(
            genesis: parent.genesis, height: state.height, builder: builder, engine: leadership?.engine ?? "",
            term: state.term, time: time, parent: parent.head, parentSignature: parent.headSignature, body: body.hash,
            nextMembers: state.membersHash, draw: draw, stateRoot: state.root)
        return (header, body)
    }

    /// New reports, as many as fit. First those of nodes that were heard longest ago, so that none is left out for ever.
    private func choose(_ reports: [SignedMessage], _ budget: inout Int) -> [SignedMessage] {
        let fresh = reports.compactMap { message -> (seenAt: Int64, message: SignedMessage)? in
            guard let node = parent.nodes[message.sender],
                node.reportSequence.map({ $0 < message.sequence }) ?? true
            else { return nil }
            return (node.seenAt, message)
        }
        let ordered = fresh.sorted { ($0.seenAt, $0.message.sender) < ($1.seenAt, $1.message.sender) }
        return ordered.map(\.message).filter { fits($0, &budget) }
    }

    private typealias Candidate = (order: TransactionOrder, message: SignedMessage, transaction: Transaction)

    /// Applies as many transactions with an effect as fit, the oldest first. Whether one has an effect depends on those before it, so
    /// they are tried in the block's order, and from the beginning again when others fill the room of those without.
    private func apply(
        _ transactions: [(message: SignedMessage, transaction: Transaction)], _ transition: inout StateTransition,
        _ budget: inout Int
    ) -> [SignedMessage] {
        let before = transition
        var waiting = transactions[...]
        var chosen: [Candidate] = []
        while true {
            var tooLarge: [(message: SignedMessage, transaction: Transaction)] = []
            while chosen.count < BlockBody.transactionLimit, let (message, transaction) = waiting.popFirst() {
                guard fits(message, &budget) else {
                    tooLarge.append((message, transaction))
                    continue
                }
                let order = TransactionOrder(transaction, sender: message.sender, sequence: message.sequence)
                chosen.append((order, message, transaction))
            }
            chosen.sort { $0.order < $1.order }
            transition = before
            let tried = chosen.count
            chosen = chosen.filter { _, message, transaction in
                let isIncluded =
                    !transition.state.mustWait(transaction)
                    && (try? transition.apply(transaction, sender: message.sender, sequence: message.sequence)) != nil
                if !isIncluded { budget += Self.size(of: message) }
                return isIncluded
            }
            waiting = (tooLarge + waiting)[...]
            if chosen.count == tried || waiting.isEmpty { return chosen.map(\.message) }
        }
    }

    /// The part of ``messageBudget`` that a message uses.
    static func size(of message: SignedMessage) -> Int { message.payload.bytes.count + 128 }

    /// Uses part of the budget if the message fits.
    private func fits(_ message: SignedMessage, _ budget: inout Int) -> Bool {
        let size = Self.size(of: message)
        guard size <= budget else { return false }
        budget -= size
        return true
    }
}
