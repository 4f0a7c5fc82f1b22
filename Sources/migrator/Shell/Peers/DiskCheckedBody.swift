/// A request's body in chunks. It checks the disk every few megabytes.
struct DiskCheckedBody<Base: AsyncSequence & Sendable>: AsyncSequence, Sendable
where Base.Element == [UInt8] {
    let base: Base
    let check: @Sendable () throws -> Void

    func makeAsyncIterator() -> Iterator { Iterator(base: base.makeAsyncIterator(), check: check) }

    struct Iterator: AsyncIteratorProtocol {
        private static var interval: Int { 16 << 20 }
        var base: Base.AsyncIterator
        let check: @Sendable () throws -> Void
        private var unchecked = 0

        init(base: Base.AsyncIterator, check: @escaping @Sendable () throws -> Void) {
            self.base = base
            self.check = check
        }

        mutating func next() async throws -> [UInt8]? {
            guard let chunk = try await base.next() else { return nil }
            unchecked += chunk.count
            if unchecked >= Self.interval {
                unchecked = 0
                try check()
            }
            return chunk
        }
    }
}
