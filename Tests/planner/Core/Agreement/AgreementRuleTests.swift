import Contracts
import Testing

@testable import PlannerCore

/// The rules of Algorithm 1, one by one. Numbers are the lines of the listing.
struct AgreementRuleTests {
    private var test: TestAgreement

    init() throws { test = try TestAgreement() }

    private func has(_ actions: [Agreement.Action], _ matches: (Agreement.Action) -> Bool) -> Bool {
        actions.contains(where: matches)
    }

    private func timers(_ actions: [Agreement.Action]) -> [PlannerTimer] {
        actions.compactMap { if case .setTimer(let timer, _) = $0 { timer } else { nil } }
    }

    // MARK: Propose

    @Test("11-21: the proposer builds a block, others wait for one")
    mutating func propose() throws {
        var leader = try TestAgreement(leader: 0)
        leader.agreement.step = .waiting
        let actions = leader.agreement.start()
        #expect(has(actions) { if case .build = $0 { true } else { false } })
        #expect(leader.agreement.awaitsBlock)
        #expect(!test.agreement.awaitsBlock)
        #expect(timers(actions) == [.propose(height: 1, round: 0)])
    }

    @Test("15-16: a proposer with a valid block proposes it again, and says since which round it is valid")
    mutating func proposeValid() throws {
        test.lockFirst()
        let own = try #require((1...4 as ClosedRange<UInt32>).first { test.proposer(of: $0) == 0 })
        test.begin(round: own)
        let proposal = test.agreement.proposals[own]?[test.chain.id(0)]?.proposal
        #expect(proposal?.block == test.first.id && proposal?.validRound == 0)
    }

    // MARK: A lost record

    @Test("A precommit that gossip has signed restores the lock", arguments: [false, true])
    mutating func recalledLock(isForBlock: Bool) {
        test.agreement.recall([test.signed(.precommit, 1, isForBlock ? test.first : nil, by: 0).vote])
        #expect(test.agreement.round == 1 && test.agreement.step == .precommit)
        let round = test.round(from: 2)
        test.begin(round: round)
        test.propose(test.second, round: round)
        #expect(test.own(.prevote, round) == .some(nil))
    }

    @Test("A prevote that gossip has signed is repeated, and no other is cast")
    mutating func recalledPrevote() {
        let vote = test.signed(.prevote, 0, test.second, by: 0).vote
        test.agreement.recall([vote])
        test.propose(test.first, round: 0)
        #expect(test.agreement.unsigned.map(\.1) == [vote.encoded])
    }

    // MARK: Prevote

    @Test("22-26: without a lock it prevotes a valid block")
    mutating func prevote() {
        test.propose(test.first, round: 0)
        #expect(test.own(.prevote, 0) == .some(test.first.id))
    }

    @Test("22-26: it prevotes nil for a block that is invalid, or that it refuses as a fresh one")
    mutating func prevoteNil() throws {
        for block in [test.first.invalid(), test.first.refusedIfFresh()] {
            var test = try TestAgreement()
            test.propose(block, round: 0)
            #expect(test.own(.prevote, 0) == .some(nil))
        }
    }

    @Test("22-26: with a lock it prevotes that block only")
    mutating func prevoteWithLock() {
        test.lockFirst()
        let round = test.round()
        var other = test
        test.begin(round: round)
        test.propose(test.second, round: round)
        #expect(test.own(.prevote, round) == .some(nil))
        other.begin(round: round)
        other.propose(other.first, round: round)
        #expect(other.own(.prevote, round) == .some(other.first.id))
    }

    @Test("28-32: a block that is proposed again waits for the prevotes that made it valid")
    mutating func prevoteAgain() {
        let round = test.round()
        test.begin(round: round)
        // What it would refuse as a fresh block a quorum has accepted.
        test.propose(test.second.refusedIfFresh(), round: round, validRound: 0)
        #expect(test.own(.prevote, round) == nil)
        test.vote(.prevote, 0, test.second, by: [1, 2])
        #expect(test.own(.prevote, round) == nil)
        test.vote(.prevote, 0, test.second, by: [3])
        #expect(test.own(.prevote, round) == .some(test.second.id))
    }

    @Test("29: a newer quorum of prevotes for another block lifts the lock, an older one doesn't")
    mutating func unlock() {
        test.lockFirst()
        let round = test.round(from: 2)
        var other = test
        test.begin(round: round)
        test.vote(.prevote, 1, test.second, by: [1, 2, 3])
        test.propose(test.second, round: round, validRound: 1)
        #expect(test.own(.prevote, round) == .some(test.second.id))
        // A lock of round 1 is not lifted by a quorum of round 0.
        other.agreement.locked = Polka(round: 1, block: other.first.id)
        other.begin(round: round)
        // Members vote twice, which counts only for blocks that were proposed.
        other.propose(other.second, round: round, validRound: 0)
        other.vote(.prevote, 0, other.second, by: [1, 2, 3])
        #expect(other.own(.prevote, round) == .some(nil))
    }

    // MARK: Precommit

    @Test("34-35: any quorum of prevotes sets the timer, once")
    mutating func prevoteTimer() {
        test.propose(test.first, round: 0)
        test.sign(.prevote, 0)
        #expect(timers(test.vote(.prevote, 0, nil, by: [1])) == [])
        #expect(timers(test.vote(.prevote, 0, test.second, by: [2])) == [.prevote(height: 1, round: 0)])
        #expect(timers(test.vote(.prevote, 0, nil, by: [3])) == [])
    }

    @Test("36-43: a quorum of prevotes for a block locks it, and it is precommitted")
    mutating func lock() {
        test.propose(test.first, round: 0)
        test.sign(.prevote, 0)
        test.vote(.prevote, 0, test.first, by: [1])
        #expect(test.agreement.locked == nil)
        test.vote(.prevote, 0, test.first, by: [2])
        #expect(test.agreement.locked == Polka(round: 0, block: test.first.id))
        #expect(test.agreement.valid == test.agreement.locked)
        #expect(test.own(.precommit, 0) == .some(test.first.id))
    }

    @Test("42: after its precommit it only remembers the block, to propose it")
    mutating func lateQuorum() {
        test.propose(test.first, round: 0)
        test.sign(.prevote, 0)
        _ = test.agreement.timerFired(.prevote(height: 1, round: 0))
        test.vote(.prevote, 0, test.first, by: [1, 2])
        #expect(test.own(.precommit, 0) == .some(nil))
        #expect(test.agreement.locked == nil)
        #expect(test.agreement.valid == Polka(round: 0, block: test.first.id))
    }

    @Test("44-46: a quorum of nil prevotes is answered by precommitting nil")
    mutating func precommitNil() {
        test.propose(test.first, round: 0)
        test.vote(.prevote, 0, nil, by: [1, 2])
        #expect(test.own(.precommit, 0) == nil)
        test.vote(.prevote, 0, nil, by: [3])
        #expect(test.own(.precommit, 0) == .some(nil))
    }

    // MARK: Decide, or go on

    @Test("47-48: any quorum of precommits sets the timer")
    mutating func precommitTimer() {
        test.propose(test.first, round: 0)
        #expect(timers(test.vote(.precommit, 0, nil, by: [1, 2])) == [])
        #expect(timers(test.vote(.precommit, 0, test.first, by: [3])) == [.precommit(height: 1, round: 0)])
    }

    @Test("49-54: a quorum of precommits decides, also in a past round")
    mutating func decide() {
        test.propose(test.first, round: 0)
        test.begin(round: 1)
        test.vote(.precommit, 0, test.first, by: [1, 2])
        #expect(!test.agreement.isDecided)
        let actions = test.vote(.precommit, 0, test.first, by: [3])
        #expect(has(actions) { if case .decided(0, test.first.id) = $0 { true } else { false } })
        let certificate = test.agreement.certificate(.precommit, 0, test.first.id)
        #expect(certificate.signatures.map(\.member) == (1...3).map { test.chain.id($0) })
    }

    @Test("50: it stops if the decided block is invalid for it")
    mutating func decideInvalid() {
        test.propose(test.first.invalid(), round: 0)
        let actions = test.vote(.precommit, 0, test.first, by: [1, 2, 3])
        #expect(has(actions) { if case .decidedInvalid(test.first.id, _) = $0 { true } else { false } })
    }

    @Test("55-56: it follows f + 1 members to a later round, however far that is")
    mutating func skipRounds() {
        test.vote(.prevote, 5, nil, by: [1])
        #expect(test.agreement.round == 0)
        test.vote(.prevote, 700, nil, by: [2])
        #expect(test.agreement.round == 5)
        test.vote(.precommit, 900, nil, by: [3])
        #expect(test.agreement.round == 700)
    }

    // MARK: Timeouts

    @Test("57-67: without a proposal, a quorum or a decision each step ends by its timer")
    mutating func timeouts() {
        // One of another step or round does nothing.
        #expect(test.agreement.timerFired(.prevote(height: 1, round: 0)).isEmpty)
        #expect(test.agreement.timerFired(.propose(height: 1, round: 1)).isEmpty)
        _ = test.agreement.timerFired(.propose(height: 1, round: 0))
        #expect(test.own(.prevote, 0) == .some(nil))
        _ = test.agreement.timerFired(.prevote(height: 1, round: 0))
        #expect(test.own(.precommit, 0) == .some(nil))
        let actions = test.agreement.timerFired(.precommit(height: 1, round: 0))
        #expect(has(actions) { if case .roundFailed(0) = $0 { true } else { false } })
        #expect(test.agreement.round == 1)
    }

    // MARK: One vote

    @Test("A vote that was cast is never another, whatever arrives later")
    mutating func oneVote() {
        _ = test.agreement.timerFired(.propose(height: 1, round: 0))
        test.propose(test.first, round: 0)
        #expect(test.own(.prevote, 0) == .some(nil))
        #expect(test.agreement.vote(.prevote, test.first.id).isEmpty)
        #expect(test.own(.prevote, 0) == .some(nil))
    }

    @Test("After a crash it has the same lock and votes")
    mutating func restore() throws {
        test.lockFirst()
        let record = try AgreementRecord(encoded: AgreementRecord(test.agreement).encoded)
        var restored = try TestAgreement()
        restored.agreement.restore(record, [test.first.block]) { _ in test.first }
        #expect(restored.agreement.locked == test.agreement.locked && restored.agreement.valid == test.agreement.valid)
        #expect(restored.own(.prevote, 0) == .some(test.first.id))
        #expect(restored.own(.precommit, 0) == .some(test.first.id))
    }
}
