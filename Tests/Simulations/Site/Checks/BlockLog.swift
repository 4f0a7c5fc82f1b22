import Contracts
import GossipCore
import PlannerCore

/// When each block was proposed and committed, and the traffic for it.
public struct BlockLog: Sendable {
    public struct Traffic: Sendable {
        /// Copies of messages that went from one device to another.
        public var messages = 0
        public var bytes = 0
    }

    private var proposed: [UInt64: Int64] = [:]
    private var committed: [UInt64: [Int64]] = [:]
    /// Traffic of proposals and votes, and of all messages, since ``resetTraffic()``.
    public private(set) var agreement = Traffic()
    public private(set) var all = Traffic()

    /// Signatures that devices have made.
    var signatures = 0

    func commits(_ height: UInt64) -> Int { committed[height]?.count ?? 0 }

    mutating func resetTraffic() { (agreement, all) = (Traffic(), Traffic()) }

    mutating func recordCommit(_ height: UInt64, at time: Int64) { committed[height, default: []].append(time) }

    /// Other kinds of messages are ignored.
    mutating func recordProposal(_ publication: PublishRequest, at time: Int64) {
        guard publication.kind == .proposal, let message = try? ProposalMessage(encoded: publication.payload.bytes)
        else { return }
        let height = message.proposal.height
        if proposed[height] == nil { proposed[height] = time }
    }

    /// Records a batch that gossip sent to another device.
    mutating func recordSent(_ batch: Batch) {
        all.messages += batch.deliveries.count
        all.bytes += batch.encoded.count
        for message in batch.deliveries.map(\.message) where [.proposal, .vote].contains(message.kind) {
            agreement.messages += 1
            agreement.bytes += message.encoded.count
        }
    }

    mutating func recordSent(_ hints: [PeerHint]) { all.bytes += PeerReply.peers(hints).encoded.count }

    mutating func recordSent(_ question: NeedRequest) {
        all.bytes += question.encoded.count + 4 + question.signatures.count
    }

    /// Milliseconds from each block's proposal until so many devices had committed it, in ascending order.
    public func latencies(_ heights: ClosedRange<UInt64>, until count: Int) -> [Int64] {
        heights.compactMap { height in
            guard let begun = proposed[height], let times = committed[height], times.count >= count else { return nil }
            return times.sorted()[count - 1] - begun
        }.sorted()
    }
}
