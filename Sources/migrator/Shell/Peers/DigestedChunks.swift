import Contracts
import Identity
import MigratorCore
import Synchronization

/// The size and digest of the data that was transferred so far.
final class TransferDigest: Sendable {
    private struct State: ~Copyable {
        var bytes: Int64 = 0
        let digest = StreamingDigest()
    }

    private let state = Mutex(State())

    var bytes: Int64 { state.withLock { $0.bytes } }

    func add(_ chunk: [UInt8]) {
        state.withLock { state in
            state.bytes += Int64(chunk.count)
            state.digest.update(chunk)
        }
    }

    func finish(_ part: String) -> PartDigest {
        state.withLock { PartDigest(part: part, bytes: $0.bytes, digest: $0.digest.finish()) }
    }
}

/// Passes chunks on and adds them to a digest.
struct DigestedChunks<Base: AsyncSequence & Sendable>: AsyncSequence, Sendable where Base.Element == [UInt8] {
    let base: Base
    let digest: TransferDigest

    func makeAsyncIterator() -> Iterator { Iterator(base: base.makeAsyncIterator(), digest: digest) }

    struct Iterator: AsyncIteratorProtocol {
        var base: Base.AsyncIterator
        let digest: TransferDigest

        mutating func next() async throws -> [UInt8]? {
            let chunk = try await base.next()
            if let chunk { digest.add(chunk) }
            return chunk
        }
    }
}
