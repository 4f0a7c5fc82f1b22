import Contracts
import Identity
import PlannerCore
import SimulationKernel

/// Four members that agree on the first block of a chain, each with its real ``Agreement``. Messages take 10 ms, and everything that a
/// member does is written down.
struct AgreementNetwork {
    struct Member {
        let key: SigningKey
        let name: String
        var agreement: Agreement
        /// A liar sends what the transcript's author wants, and doesn't run its agreement.
        var isLiar = false
        var isDone = false
    }

    enum Message {
        case proposal(ProposalMessage, from: Int)
        case vote(SignedVote)
    }

    private enum Event {
        case start(Int)
        case timer(PlannerTimer, Int)
        case message(Message, to: Int)
    }

    private static let delay: Int64 = 10
    private static let start: Int64 = 1_767_225_600_000

    private(set) var members: [Member]
    private(set) var lines: [String] = []
    /// Whether the network loses a message on its way from one member to another.
    var loses: (_ message: Message, _ sender: Int, _ receiver: Int) -> Bool = { _, _, _ in false }
    private let state: SiteState
    private var events = EventQueue<Event>()
    private var now: Int64 = 0
    /// The letters of blocks, in the order in which they were built.
    private var letters: [Digest: String] = [:]

    /// - Parameter leader: the number of the elected member.
    init(leader: Int) {
        let keys = (1...4 as ClosedRange<UInt8>).compactMap { SigningKey(seed: [UInt8](repeating: $0, count: 32)) }
            .sorted { $0.nodeID < $1.nodeID }
        let genesis = Genesis(
            site: "home", operatorKey: .zero, parameters: SiteParameters(quorum: .byzantine),
            members: keys.enumerated().map {
                Contracts.Member(id: $1.nodeID, name: "pi\($0 + 1)", vrf: $1.vrf.publicKey)
            })
        let state = SiteState(genesis: genesis)
        self.state = state
        members = keys.enumerated().map { number, key in
            Member(
                key: key, name: "pi\(number + 1)",
                agreement: Agreement(
                    genesis: state.genesis, height: 1, here: key.nodeID, members: state.memberIDs,
                    epochSeed: state.epochSeed, quorum: state.quorum, timeouts: Timeouts(),
                    leader: keys[leader].nodeID))
        }
        for number in members.indices { events.add(.start(number), at: 0) }
    }

    /// The member that proposes in a round after the first.
    func proposer(of round: UInt32) -> Int {
        members.firstIndex { $0.key.nodeID == members[0].agreement.proposer(of: round) } ?? 0
    }

    /// Runs until every honest member has decided.
    mutating func run() {
        while members.contains(where: { !$0.isLiar && !$0.isDone }), let next = events.next(until: 60_000) {
            now = next.time
            handle(next.event)
        }
    }

    // MARK: Members

    private mutating func handle(_ event: Event) {
        switch event {
        case .start(let number): step(number) { $0.start() }
        case .timer(let timer, let number):
            step(number, "has waited long enough for \(Self.name(timer))") { $0.timerFired(timer) }
        case .message(.vote(let vote), let number):
            if !members[number].agreement.knows(vote) { step(number) { $0.receive(vote) } }
        case .message(.proposal(let message, let sender), let number):
            let block = check(message.block)
            let node = members[sender].key.nodeID
            step(number) { $0.receive(message.proposal, by: node, signature: message.signature, block) }
            for entry in message.prevotes {
                let vote = Vote(
                    genesis: state.genesis, height: 1, round: UInt32(message.proposal.validRound), step: .prevote,
                    block: message.proposal.block)
                let signed = SignedVote(voter: entry.member, vote: vote, signature: entry.signature)
                if !members[number].agreement.knows(signed) { step(number) { $0.receive(signed) } }
            }
        }
    }

    /// Gives a member's agreement an input, and performs its actions.
    private mutating func step(
        _ number: Int, _ cause: String? = nil, _ input: (inout Agreement) -> [Agreement.Action]
    ) {
        guard !members[number].isLiar, !members[number].isDone else { return }
        let before = members[number].agreement
        let actions = input(&members[number].agreement)
        let after = members[number].agreement
        if let cause, !actions.isEmpty { note(number, cause) }
        if !before.isStarted || before.round != after.round {
            let leader = after.proposer(of: after.round).map(name) ?? "nobody"
            note(number, "begins round \(after.round), in which \(leader) proposes")
        }
        if let locked = after.locked, locked != before.locked {
            note(number, "sees a quorum of prevotes for \(letter(locked.block)) and locks it")
        }
        for action in actions { perform(action, number) }
    }

    private mutating func perform(_ action: Agreement.Action, _ number: Int) {
        switch action {
        case .build:
            let block = build(by: number)
            step(number) { $0.propose(block) }
        case .sign(let tag, let bytes):
            let signature = members[number].key.sign(bytes)
            if case .vote = tag, let vote = try? Vote(encoded: bytes) {
                // Gossip signs and sends a vote in one step.
                perform(
                    .sendVotes([SignedVote(voter: members[number].key.nodeID, vote: vote, signature: signature)]),
                    number)
            }
            step(number) { $0.signed(tag, signature) }
        case .setTimer(let timer, let delay): events.add(.timer(timer, number), at: now + delay)
        case .send(let message):
            let round = message.proposal.validRound
            let proof = round < 0 ? "" : " again, with the prevotes of round \(round)"
            note(number, "proposes \(letter(message.proposal.block))\(proof)")
            send(.proposal(message, from: number), from: number)
        case .sendVotes(let votes):
            note(votes, number)
            for vote in votes { send(.vote(vote), from: number) }
        case .decided(let round, let block):
            members[number].isDone = true
            let voters = members[number].agreement.certificate(.precommit, round, block).signatures.map(\.member)
            note(
                number, "DECIDES \(letter(block)), as \(voters.map(name).joined(separator: ", ")) have precommitted it")
        case .decidedInvalid(let block, let refusal): note(number, "stops: \(letter(block)) is invalid, \(refusal)")
        case .report(let evidence): note(number, "reports that \(name(evidence.voter)) has voted twice")
        case .count, .roundFailed: break
        }
    }

    private mutating func note(_ votes: [SignedVote], _ number: Int) {
        guard let first = votes.first else { return }
        let block = first.vote.block.map(letter) ?? "nil"
        let step = first.vote.step == .prevote ? "prevote" : "precommit"
        let voters = votes.map { name($0.voter) }
        let isOwn = voters == [members[number].name]
        note(number, isOwn ? "\(step)s \(block)" : "passes on that \(voters.joined(separator: ", ")) \(step) \(block)")
    }

    // MARK: Liars

    /// Makes a member a liar, which does nothing by itself.
    mutating func corrupt(_ number: Int) { members[number].isLiar = true }

    /// A liar proposes a block to some members.
    mutating func propose(_ block: CheckedBlock, by number: Int, to receivers: [Int]) {
        let proposal = Proposal(genesis: state.genesis, height: 1, round: 0, validRound: -1, block: block.block.id)
        let message = ProposalMessage(
            proposal: proposal, signature: members[number].key.sign(proposal.encoded), block: block.block.encoded,
            prevotes: [])
        note(number, "LIES: proposes \(letter(block.block.id)) to \(names(receivers))")
        for receiver in receivers {
            events.add(.message(.proposal(message, from: number), to: receiver), at: Self.delay)
        }
    }

    /// A liar prevotes in round 0, to some members.
    mutating func prevote(_ block: Digest?, by number: Int, to receivers: [Int]) {
        let vote = Vote(genesis: state.genesis, height: 1, round: 0, step: .prevote, block: block)
        let signed = SignedVote(
            voter: members[number].key.nodeID, vote: vote, signature: members[number].key.sign(vote.encoded))
        note(number, "LIES: prevotes \(block.map(letter) ?? "nil") to \(names(receivers))")
        for receiver in receivers { events.add(.message(.vote(signed), to: receiver), at: Self.delay) }
    }

    // MARK: Blocks

    mutating func build(by number: Int) -> CheckedBlock {
        let key = members[number].key
        let builder = BlockBuilder(
            parent: state, builder: key.nodeID, leadership: nil, time: Self.start + Int64(letters.count),
            draw: key.vrf.prove(state.nextDraw.encoded))
        let (header, body) = builder.build(reports: [], transactions: [])
        let block = Block(header: header, signature: key.sign(header.encoded), body: body)
        let letter = "ABCDEFGH".dropFirst(letters.count).first.map(String.init) ?? "?"
        letters[block.id] = letter
        note(number, "builds block \(letter)")
        return check(block.encoded)
    }

    private func check(_ bytes: [UInt8]) -> CheckedBlock {
        guard let block = try? Block.decode(bytes) else { preconditionFailure("the transcript's blocks are blocks") }
        let validity = Result { () throws(Refusal) in try Validity.check(block, after: state) }
        return CheckedBlock(block: block, validity: validity, refusalIfFresh: nil, arrivedAt: now)
    }

    // MARK: Text

    private mutating func send(_ message: Message, from sender: Int) {
        for receiver in members.indices where receiver != sender && !loses(message, sender, receiver) {
            events.add(.message(message, to: receiver), at: now + Self.delay)
        }
    }

    private mutating func note(_ number: Int, _ text: String) {
        let time = String(now)
        lines.append("\(String(repeating: " ", count: max(0, 5 - time.count)))\(time)  \(members[number].name) \(text)")
    }

    private func letter(_ block: Digest) -> String { letters[block] ?? block.short }

    private func name(_ node: NodeID) -> String { members.first { $0.key.nodeID == node }?.name ?? node.short }

    private func names(_ numbers: [Int]) -> String { numbers.map { members[$0].name }.joined(separator: " and ") }

    private static func name(_ timer: PlannerTimer) -> String {
        switch timer {
        case .propose: "a proposal"
        case .prevote: "prevotes"
        case .precommit: "precommits"
        case .nextHeight, .resend: "\(timer)"
        }
    }
}
