import Contracts
import Identity
import Machine
import Testing

@testable import GossipCore

/// A key whose signing ledger is lost.
@Suite struct RecallTests {
    private static let chain = Digest(unchecked: [UInt8](repeating: 7, count: 32))
    private static let block = Digest(unchecked: [UInt8](repeating: 8, count: 32))

    private struct Device {
        var machine: GossipMachine
        var ledger: [UInt8]?

        init(members: Int, quorum: Int, ledger: [UInt8]? = nil) throws {
            machine = try GossipMachine(
                key: GossipNetwork.key(0),
                configuration: GossipConfiguration(name: "pi0", site: "attic", peers: (1...4).map { "pi\($0):7700" }),
                sequences: nil, ledger: ledger, hasLostRecords: ledger == nil, epoch: 1)
            var access = SiteAccess(genesis: chain)
            access.electorate = Electorate(
                voters: Set((0..<members).map { GossipNetwork.key($0).nodeID }), quorum: quorum)
            step(.started)
            step(.membership(Membership(access)))
        }

        @discardableResult
        mutating func step(_ kind: GossipEvent.Kind) -> [GossipEffect] {
            let effects = machine.step(GossipEvent(now: 0, kind))
            for case .persistLedger(let bytes, _) in effects { ledger = bytes }
            return effects + effects.filter(\.isWrite).flatMap { _ in step(.stored) }
        }

        /// A peer tells its newest precommit, and the votes of this device that it has.
        mutating func hear(_ peer: Int, at height: UInt64, knowing votes: [Vote] = []) {
            let own = GossipNetwork.key(0)
            var info = machine.info
            info.id = GossipNetwork.key(peer).nodeID
            info.use = KeyUse(run: 2, uptimeMilliseconds: 100_000, votedHeight: height, hasJoined: true)
            let signed = votes.map { SignedVote(voter: own.nodeID, vote: $0, signature: own.sign($0.encoded)) }
            info.caller = CallerRecord(votes: signed.map { Base64Bytes($0.encoded) }, addresses: [])
            step(.identified(address: "pi\(peer):7700", info, roundTrip: 1))
        }

        mutating func signs(_ vote: Vote) -> Bool {
            step(.sign(RequestID(1), SigningRequest(purpose: .vote, bytes: vote.encoded))).contains {
                if case .answer(_, .signed) = $0 { true } else { false }
            }
        }
    }

    private static func vote(_ height: UInt64, _ step: VoteStep = .prevote, round: UInt32 = 0, _ block: Digest? = nil)
        -> Vote
    {
        Vote(genesis: chain, height: height, round: round, step: step, block: block)
    }

    @Test func itLeavesOutTheHeightsAtWhichItMayHaveVoted() throws {
        var device = try Device(members: 3, quorum: 2)
        device.hear(1, at: 40)
        let signsEarly = device.signs(Self.vote(90))
        #expect(!signsEarly && device.ledger == nil && device.machine.history.isPending, "pi1 may be far behind")
        device.hear(2, at: 50)
        var restarted = try Device(members: 3, quorum: 2, ledger: device.ledger)
        let signed = [Self.vote(50), Self.vote(51, round: 9), Self.vote(52)].map { restarted.signs($0) }
        #expect(signed == [false, false, true])
        #expect(device.machine.history.height == 50 && device.machine.sequences.upcoming(.report) > 51 << 20)
    }

    @Test func aPeerWithoutALedgerProvesNothing() throws {
        var device = try Device(members: 3, quorum: 2)
        device.hear(1, at: 40)
        device.hear(2, at: 0)
        #expect(device.machine.recallCheck?.output?.contains("poise claim-key") == true)
        device.step(.claimKey(RequestID(2)))
        let signed = [Self.vote(39), Self.vote(41)].map { device.signs($0) }
        #expect(signed == [false, true])
    }

    /// The other one can't decide a height alone.
    @Test func oneOfTwoGoesOnAfterTheVotesThatTheOtherHas() throws {
        var device = try Device(members: 2, quorum: 2)
        let known = Self.vote(51, .prevote, Self.block)
        device.hear(1, at: 50, knowing: [Self.vote(50, .precommit, Self.block), known])
        let signed = [Self.vote(50, round: 3), Self.vote(51), known, Self.vote(51, .precommit)].map { device.signs($0) }
        #expect(signed == [false, false, true, true])
    }

    @Test func aDeviceAloneAsksNobody() throws {
        var device = try Device(members: 1, quorum: 1)
        let signs = device.signs(Self.vote(12))
        #expect(signs)
    }
}
