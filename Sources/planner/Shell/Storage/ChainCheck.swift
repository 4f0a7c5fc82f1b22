import Contracts
import PlannerAPI
import PlannerCore

/// Verifies a chain from its genesis, or from its snapshot if older blocks were deleted.
package struct ChainCheck {
    package struct Result: Codable, Equatable {
        package var genesis: Digest
        package var members: [Member]
        /// The first block that was verified completely: 1 for a whole chain, else the one after the snapshot.
        package var from: UInt64
        /// The height of the snapshot, if there is one.
        package var snapshot: UInt64?
        /// Blocks before the snapshot of which only the hashes in the next headers were verified.
        package var linked: Int
        /// Blocks that changed the members, which link the snapshot to the genesis.
        package var memberChanges: Int
        /// In the order in which they happened.
        package var recoveries: [RecoverySummary]
        package var height: UInt64
        package var head: Digest
        package var stateRoot: Digest
        /// Size of the files.
        package var bytes: Int
    }

    private var chain: Chain
    private let snapshot: CertifiedSnapshot?
    private var linked = 0
    private var before: CertifiedHeader?

    /// - Parameter progress: called with the height of each verified block, and the last height.
    /// - Throws: `StorageError` with the first error.
    package static func run(_ source: ChainSource, progress: (UInt64, UInt64) -> Void) throws -> Result {
        let head = try source.head()
        var check = try ChainCheck(head)
        try source.forEachPiece { piece in
            switch piece {
            case .header(let header): try check.link(header)
            case .block(let block):
                try check.verify(block)
                progress(block.height, head.last)
            }
        }
        try check.finish()
        let state = check.chain.state
        return Result(
            genesis: state.genesis, members: state.members, from: check.chain.base + 1,
            snapshot: check.snapshot?.height,
            linked: check.linked, memberChanges: check.chain.links.count,
            recoveries: check.chain.founding.recoveries.map(RecoverySummary.init), height: state.height,
            head: state.head,
            stateRoot: state.root, bytes: head.bytes)
    }

    private init(_ head: ChainSource.Head) throws(StorageError) {
        do throws(ChainError) {
            var chain = try Chain(genesis: head.genesis)
            var snapshot: CertifiedSnapshot?
            if let stored = head.snapshot {
                // Its proof is verified even if all blocks are there.
                let found = try CertifiedSnapshot.decode(stored.bytes)
                let based = try Chain(snapshot: stored.bytes, founding: chain.founding)
                if head.first != 1 { chain = based }
                snapshot = found
            }
            self.chain = chain
            self.snapshot = snapshot
        } catch {
            throw Self.invalid(error)
        }
    }

    private mutating func verify(_ block: CommittedBlock) throws(StorageError) {
        guard block.height > chain.base else {
            do throws(Refusal) { try link(try CertifiedHeader(block)) } catch {
                throw Self.invalid(block.height, "\(error)")
            }
            return
        }
        do throws(ChainError) { try chain.append(block) } catch { throw Self.invalid(error) }
        if let snapshot, snapshot.height == block.height, snapshot.state != chain.stateOfLast?.snapshot {
            throw StorageError(
                "the chain is not valid: the snapshot of block \(block.height) differs from the state after that block"
            )
        }
    }

    /// Verifies that the headers before the snapshot follow each other.
    private mutating func link(_ next: CertifiedHeader) throws(Refusal) {
        if let before {
            guard next.header.height == before.header.height + 1, next.header.parent == before.id else {
                throw Refusal(.wrongParent, "it does not follow block \(before.header.height)")
            }
        }
        before = next
        linked += 1
        try verifySnapshotLink(next)
    }

    private func verifySnapshotLink(_ next: CertifiedHeader) throws(Refusal) {
        guard let snapshot else { return }
        if next.header.height == snapshot.height, next.id != snapshot.last.id {
            throw Refusal(.wrongParent, "it is not the snapshot's block")
        }
        if next.header.height + 1 == snapshot.height, next.id != snapshot.last.header.parent {
            throw Refusal(.wrongParent, "the snapshot's block does not follow it")
        }
    }

    private func finish() throws(StorageError) {
        guard let before, let snapshot else { return }
        guard before.header.height + 1 >= snapshot.height else {
            throw Self.invalid(before.header.height + 1, "it is missing")
        }
    }

    private static func invalid(_ height: UInt64, _ reason: String) -> StorageError {
        StorageError("the chain is not valid: block \(height): \(reason)")
    }

    private static func invalid(_ error: ChainError) -> StorageError {
        StorageError("the chain is not valid: \(error)")
    }
}
