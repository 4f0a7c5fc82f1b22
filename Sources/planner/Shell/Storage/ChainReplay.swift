import Contracts
import Logging
import PlannerCore

/// Computes the state after the stored blocks, from the genesis or from the newest snapshot.
package enum ChainReplay {
    /// - Returns: nil if the site is not founded yet.
    /// - Throws: `StorageError` if the chain is not valid.
    package static func chain(
        genesis: [UInt8]?, store: ChainStore, reader: ChainReader, log: Logger
    ) throws(StorageError) -> Chain? {
        guard let genesis else { return nil }
        let record: FoundingRecord
        do {
            record = try FoundingRecord(encoded: genesis)
        } catch {
            throw StorageError("the stored genesis can't be decoded: \(error)")
        }
        guard record.isComplete else { return nil }
        let isWhole = try reader.heights()?.lowerBound == 1
        if let snapshot = try store.snapshot() {
            do throws(ChainError) {
                return try extend(try Chain(snapshot: snapshot.bytes, founding: record), reader)
            } catch {
                guard isWhole else { throw unusable(error, reader) }
                log.warning("the stored snapshot is not valid: \(error); planner reads all blocks instead")
            }
        }
        do throws(ChainError) {
            return try extend(try Chain(genesis: genesis), reader)
        } catch {
            throw unusable(error, reader)
        }
    }

    /// The chain up to the block of this height.
    /// - Returns: nil if that block doesn't exist yet, or older ones were deleted.
    /// - Throws: `StorageError`, `ChainError`.
    package static func chain(upTo height: UInt64, _ reader: ChainReader) throws -> Chain? {
        guard let genesis = try reader.genesis() else { return nil }
        var chain = try Chain(genesis: genesis)
        if let snapshot = try reader.snapshot(), snapshot.height <= height {
            chain = try Chain(snapshot: snapshot.bytes, founding: chain.founding)
        }
        var next = chain.state.height + 1
        while next <= height, case let piece = try reader.blocks(from: next, limit: 64, bytes: 4 << 20), !piece.isEmpty
        {
            for block in piece where block.height <= height {
                guard block.height == chain.state.height + 1 else { return nil }
                try chain.append(block, trusting: true)
            }
            next = chain.state.height + 1
        }
        return chain.state.height == height ? chain : nil
    }

    private static func unusable(_ error: ChainError, _ reader: ChainReader) -> StorageError {
        // A chain that is stored correctly and invalid stays, as all devices may have the same.
        do throws(StorageError) { _ = try reader.blocks(from: error.height, limit: 64, bytes: 4 << 20) } catch {
            return error
        }
        if error.refusal?.reason == .recoveryOfAnother || error.refusal?.reason == .anotherGenesis {
            return StorageError(
                "the operator has recovered the cluster without the last blocks of this node (\(error)). To add the node again, "
                    + PlannerMachine.rejoinInstructions)
        }
        return StorageError("the stored chain is not valid: \(error). \(PlannerMachine.invalidChainInstructions)")
    }

    private static func extend(_ start: Chain, _ reader: ChainReader) throws(ChainError) -> Chain {
        var chain = start
        do {
            try reader.forEachBlock(from: chain.state.height + 1) { block throws(StorageError) in
                do throws(ChainError) {
                    try chain.append(block, trusting: true)
                } catch {
                    throw StorageError("\(error)")
                }
            }
        } catch {
            throw ChainError(height: chain.state.height + 1, error.description)
        }
        return chain
    }
}
