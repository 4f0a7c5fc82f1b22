import Contracts
import Identity
import Machine
import PlannerCore

/// A block of random bytes, with the sizes that a real one has. Every byte follows from the height.
///
/// For tests and benchmarks of the storage, which never looks into a block.
package struct DummyBlock {
    package let height: UInt64
    /// Members of the site: each adds a report to the block.
    package let nodes: Int

    package init(height: UInt64, nodes: Int) {
        self.height = height
        self.nodes = nodes
    }

    package func bytes(_ count: Int, salt: UInt64) -> [UInt8] {
        var random = SplitMix64(seed: height &* 1_000_003 &+ salt)
        var words = [UInt64](repeating: 0, count: count / 8 + 1)
        for index in words.indices { words[index] = random.next() }
        return words.withUnsafeBytes { Array($0.prefix(count)) }
    }

    private func digest(_ salt: UInt64) -> Digest { Digest(of: bytes(8, salt: salt), domain: "dummy") }

    package var committed: CommittedBlock {
        let header = BlockHeader(
            genesis: .zero, height: height, builder: NodeID(unchecked: bytes(32, salt: 1)), engine: "raft", term: 7,
            time: 1_700_000_000_000 + Int64(height) * 1_000, parent: digest(2),
            parentSignature: Signature(unchecked: bytes(64, salt: 3)), body: digest(4), nextMembers: .zero,
            draw: VRFProof(unchecked: bytes(80, salt: 5)), stateRoot: digest(6))
        // A report takes about 560 bytes.
        let block = header.encoded + bytes(64 + 24 + nodes * 560, salt: 7)
        return CommittedBlock(
            height: height, id: digest(8), block: block, certificate: bytes(90 + (nodes / 2 + 1) * 96, salt: 10))
    }

    /// What a planner stores before the commit: its prevote, then its precommit. A planner that builds the block stores its
    /// proposal before them; here each member builds in its turn.
    package var agreements: [StoredAgreement] {
        let block = committed
        let held = [StoredAgreement.Held(id: block.id, block: block.block)]
        let record = bytes(170, salt: 11)
        let locked = bytes(290 + (nodes / 2 + 1) * 96, salt: 12)
        func stored(_ record: [UInt8], _ named: [Digest], _ blocks: [StoredAgreement.Held]) -> StoredAgreement {
            StoredAgreement(height: height, record: record, named: named, blocks: blocks)
        }
        guard height.isMultiple(of: UInt64(nodes)) else {
            return [stored(record, [], []), stored(locked, [block.id], held)]
        }
        return [
            stored(record, [block.id], held), stored(record + [1], [block.id], []), stored(locked, [block.id], []),
        ]
    }
}
