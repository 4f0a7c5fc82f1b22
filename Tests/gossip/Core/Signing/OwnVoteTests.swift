import Contracts
import GossipCore
import Identity
import Machine
import Testing

/// A node's own vote: gossip signs and sends it in one step, and its one signature serves message and certificate.
@Suite struct OwnVoteTests {
    private static let site = GossipMachine.siteDigest("attic")
    private let honest = GossipNetwork.key(1)
    private let liar = GossipNetwork.key(2)

    private func machine() throws -> GossipMachine {
        let (sequences, ledger) = GossipMachine.initialRecords
        return try GossipMachine(
            key: GossipNetwork.key(0), configuration: GossipConfiguration(name: "pi0", site: "attic"),
            sequences: sequences,
            ledger: ledger, epoch: 1)
    }

    private func vote(_ height: UInt64, for block: UInt8 = 1) -> [UInt8] {
        Vote(
            genesis: .zero, height: height, round: 0, step: .prevote,
            block: Digest(unchecked: [UInt8](repeating: block, count: 32))
        ).encoded
    }

    /// The messages that the machine delivers, and why it dropped the others.
    private func receive(_ messages: [SignedMessage], _ machine: inout GossipMachine) -> ([SignedMessage], [DropReason])
    {
        let deliveries = messages.map { Delivery(relay: true, message: $0) }
        let batch = Batch(site: Self.site, from: liar.nodeID, deliveries: deliveries)
        var delivered: [SignedMessage] = []
        var dropped: [DropReason] = []
        for effect in machine.step(GossipEvent(now: 0, .received(RequestID(1), batch))) {
            if case .deliver(let line) = effect { delivered.append(line.message) }
            if case .count(.dropped(let reason), let count) = effect {
                dropped += Array(repeating: reason, count: count)
            }
        }
        return (delivered, dropped)
    }

    @Test func isStoredInTheLedgerBeforeItIsSent() throws {
        var machine = try machine()
        let request = SigningRequest(purpose: .vote, bytes: vote(1))
        let written = machine.step(GossipEvent(now: 0, .sign(RequestID(1), request)))
        #expect(written.map(\.isWrite) == [true])
        #expect(
            machine.step(GossipEvent(now: 0, .sign(RequestID(3), request))).isEmpty, "a repeated request waits, too")
        let effects = machine.step(GossipEvent(now: 0, .stored))
        let sent = try #require(effects.firstIndex { if case .deliver = $0 { true } else { false } })
        guard case .deliver(let line) = effects[sent] else { return }
        #expect(line.message.isOwnVote && line.message.payload.bytes == vote(1))
        #expect(
            GossipNetwork.key(0).nodeID.verifies(line.message.signature, of: vote(1)), "it can stand in a certificate")
        // A conflicting vote is neither signed nor sent.
        let second = SigningRequest(purpose: .vote, bytes: vote(1, for: 2))
        let refused = machine.step(GossipEvent(now: 0, .sign(RequestID(2), second)))
        #expect(!refused.contains { if case .deliver = $0 { true } else { false } })
    }

    @Test func isDeliveredOnce() throws {
        var machine = try machine()
        let message = SignedMessage(vote: vote(1), voter: honest.nodeID, signature: honest.sign(vote(1)))
        let (delivered, dropped) = receive([message, message], &machine)
        #expect(delivered == [message] && dropped == [.duplicate])
    }

    @Test func aLiarCanNotUseAnotherNodesSignature() throws {
        var machine = try machine()
        let signature = honest.sign(vote(1))
        let envelope = SignedMessage.signedBytes(site: Self.site, kind: .vote, sequence: 1, payload: vote(1))
        let forged = [
            // An honest vote as the liar's own.
            SignedMessage(vote: vote(1), voter: liar.nodeID, signature: signature),
            // An honest signature for another block.
            SignedMessage(vote: vote(1, for: 2), voter: honest.nodeID, signature: signature),
            // The liar's vote in an honest node's name.
            SignedMessage(vote: vote(2), voter: honest.nodeID, signature: liar.sign(vote(2))),
            // The signature of a vote for an ordinary message.
            SignedMessage(kind: .vote, sender: honest.nodeID, sequence: 1, payload: vote(1), signature: signature),
            SignedMessage(
                kind: .transaction, sender: honest.nodeID, sequence: 0, payload: vote(1), signature: signature),
        ]
        let (delivered, dropped) = receive(forged, &machine)
        #expect(delivered == [] && dropped == Array(repeating: .illSigned, count: forged.count))
        // The signature of an ordinary message for a vote: it is valid, but its bytes are no vote.
        let reversed = SignedMessage(vote: envelope, voter: honest.nodeID, signature: honest.sign(envelope))
        #expect(receive([reversed], &machine) == ([], [.malformed]))
        // Nothing of this keeps the honest vote out.
        let message = SignedMessage(vote: vote(1), voter: honest.nodeID, signature: signature)
        #expect(receive([message], &machine) == ([message], []))
    }
}
