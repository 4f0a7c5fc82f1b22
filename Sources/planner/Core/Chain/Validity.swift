import Contracts
import Identity

/// valid(v) of Algorithm 1: whether a block may follow a state. That depends on these two alone, so that every node finds the same
/// at any time. The plan and the state's root are computed again.
public enum Validity {
    /// Bytes of a transaction or report at most.
    public static let payloadLimit = 256 << 10

    /// The state after `block`.
    ///
    /// - Parameter trusting: leaves out signatures and the proof of the draw, for blocks from this node's own storage.
    /// - Throws: ``Refusal`` with the first rule that is broken.
    public static func check(_ block: Block, after parent: SiteState, trusting: Bool = false) throws(Refusal)
        -> SiteState
    {
        try check(block, after: parent, trusting: trusting, checks: .strict)
    }

    static func check(_ block: Block, after parent: SiteState, trusting: Bool = false, checks: SafetyChecks)
        throws(Refusal) -> SiteState
    {
        let draw = try checkHeader(block, parent, trusting: trusting)
        guard let plan = parent.nextPlan else {
            throw Refusal(.wrongPlan, "the strategy \(parent.parameters.strategy) is unknown to this version")
        }
        guard checks.isRight(block.body.plan, plan) else {
            throw Refusal(
                .wrongPlan,
                "it differs from the plan that this node computed with strategy \(parent.parameters.strategy)")
        }
        var transition = StateTransition(parent, height: block.header.height, time: block.header.time)
        transition.apply(block.body.plan)
        try checkTransactions(block.body.transactions, &transition, trusting: trusting, checks)
        try checkReports(block.body.reports, &transition, trusting: trusting)
        var state = transition.finish()
        guard state.format <= SiteFormat.newest else {
            throw Refusal(
                .formatNotAgreed,
                "from this block on the cluster has format \(state.format), and this version of Poise (\(poiseVersion)) reads up to "
                    + "\(SiteFormat.newest): install the version that the other devices have")
        }
        state.term = block.header.term
        state.addDraw(draw)
        guard block.header.nextMembers == state.membersHash else {
            throw Refusal(.wrongMembersHash, block.header.nextMembers.short)
        }
        let root = state.root
        guard block.header.stateRoot == root else {
            throw Refusal(.wrongStateRoot, "\(block.header.stateRoot.short), computed \(root.short)")
        }
        state.head = block.id
        state.headSignature = block.signature
        return state
    }

    /// - Returns: the output of the builder's draw.
    private static func checkHeader(_ block: Block, _ parent: SiteState, trusting: Bool) throws(Refusal) -> VRFOutput {
        let header = block.header
        guard header.genesis == parent.genesis else { throw Refusal(.anotherGenesis, header.genesis.short) }
        guard header.height == parent.height + 1 else {
            throw Refusal(.wrongHeight, "\(header.height) after \(parent.height)")
        }
        guard header.parent == parent.head else { throw Refusal(.wrongParent, header.parent.short) }
        guard header.parentSignature == parent.headSignature else {
            throw Refusal(.wrongParentSignature, header.parentSignature.short)
        }
        guard let builder = parent.member(header.builder), parent.isVoter(header.builder) else {
            throw Refusal(.builderNotMember, header.builder.short)
        }
        guard trusting || header.builder.verifies(block.signature, of: header.encoded) else {
            throw Refusal(.badBuilderSignature, "of \(header.builder.short)")
        }
        guard header.term >= parent.term else {
            throw Refusal(.termBelowParent, "\(header.term) after \(parent.term)")
        }
        guard header.time > parent.time else {
            throw Refusal(.timeNotAfterParent, "\(header.time) after \(parent.time)")
        }
        if header.time > BlockTime.latest(after: parent) {
            throw Refusal(.timeTooFarAhead, "\(header.time) after \(parent.time)")
        }
        guard header.body == block.body.hash else { throw Refusal(.wrongBodyHash, header.body.short) }
        let alpha = parent.nextDraw.encoded
        let draw = trusting ? header.draw.output : builder.vrf.output(of: header.draw, for: alpha)
        guard let draw else { throw Refusal(.badDraw, "not that of \(builder.name) for height \(header.height)") }
        return draw
    }

    private static func checkTransactions(
        _ messages: [SignedMessage], _ transition: inout StateTransition, trusting: Bool, _ checks: SafetyChecks
    ) throws(Refusal) {
        guard messages.count <= BlockBody.transactionLimit else {
            throw Refusal(.tooManyMessages, "\(messages.count) transactions")
        }
        var last: TransactionOrder?
        for message in messages {
            let transaction: Transaction = try read(message, .transaction, transition.state, trusting: trusting)
            if !trusting { try checks.authenticate(transaction, message.sender, transition.state) }
            let order = TransactionOrder(transaction, sender: message.sender, sequence: message.sequence)
            if let last, last >= order { throw Refusal(.outOfOrder, "transaction of \(message.sender.short)") }
            last = order
            try transition.apply(transaction, sender: message.sender, sequence: message.sequence)
        }
    }

    private static func checkReports(_ messages: [SignedMessage], _ transition: inout StateTransition, trusting: Bool)
        throws(Refusal)
    {
        guard messages.count <= BlockBody.reportLimit else {
            throw Refusal(.tooManyMessages, "\(messages.count) reports")
        }
        var last: NodeID?
        for message in messages {
            guard transition.state.nodes[message.sender] != nil else {
                throw Refusal(.senderNotMember, message.sender.short)
            }
            let report: Report = try read(message, .report, transition.state, trusting: trusting)
            if let last, last >= message.sender { throw Refusal(.outOfOrder, "report of \(message.sender.short)") }
            last = message.sender
            try transition.apply(report, sender: message.sender, sequence: message.sequence)
        }
    }

    /// Decodes and verifies a message that a node has signed for this site.
    /// - Throws: ``Refusal`` `wrong-message-kind`, `message-too-large`, `bad-message-signature` or `undecodable-message`.
    static func read<T: ByteCodable>(
        _ message: SignedMessage, _ kind: MessageKind, _ state: SiteState, trusting: Bool = false
    ) throws(Refusal) -> T {
        guard message.kind == kind else { throw Refusal(.wrongMessageKind, message.kind.name) }
        guard message.payload.bytes.count <= payloadLimit else {
            throw Refusal(.messageTooLarge, "\(message.payload.bytes.count) bytes, at most \(payloadLimit) are allowed")
        }
        guard trusting || message.sender.verifies(message.signature, of: message.signedBytes(site: state.site)) else {
            throw Refusal(.badMessageSignature, "\(kind.name) \(message.sequence) of \(message.sender.short)")
        }
        do {
            return try T(encoded: message.payload.bytes, upTo: state.format)
        } catch {
            throw Refusal(.undecodableMessage, "\(error)")
        }
    }
}
