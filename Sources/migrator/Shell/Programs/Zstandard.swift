/// Compression with the program zstd (RFC 8878).
enum Zstandard {
    static let program = "/usr/bin/zstd"
    /// It compresses more if its output is read slowly, as on a slow network. It would need 200 MB of memory without its last option, and needs
    /// 26 MB with it.
    private static let options = ["-q", "--adapt=min=-5,max=3", "--zstd=wlog=20"]
    static let command = ([program] + options).joined(separator: " ")
    /// What compressed data begins with.
    static let mark: [UInt8] = [0x28, 0xB5, 0x2F, 0xFD]

    /// With the fastest usual level, which keeps up with an SD card on a Raspberry Pi.
    static func compress(_ bytes: [UInt8]) async throws -> [UInt8] {
        try await output(of: try ChildProcess(program, ["-q", "-1", "--single-thread"], .both), bytes, limit: .max)
    }

    /// - Throws: ``ProcessError`` if the result has more bytes than `limit`.
    static func decompress(_ bytes: [UInt8], limit: Int) async throws -> [UInt8] {
        try await output(of: try start(decompressing: true), bytes, limit: limit)
    }

    private static func output(of process: ChildProcess, _ input: [UInt8], limit: Int) async throws -> [UInt8] {
        @Sendable func write() async throws {
            defer { process.closeInput() }
            try await process.write(input)
        }
        async let written: Void = write()
        var output: [UInt8] = []
        while case let chunk = try await process.read(), !chunk.isEmpty {
            output += chunk
            guard output.count <= limit else { throw ProcessError("zstd: the data has more than \(limit) bytes") }
        }
        try await written
        guard try await process.finish() == 0 else {
            throw ProcessError("zstd: \(process.errorMessages ?? "it failed")")
        }
        return output
    }

    static func start(decompressing: Bool = false) throws -> ChildProcess {
        try ChildProcess(program, decompressing ? ["-q", "--decompress", "--memory=8MB"] : options, .both)
    }
}

/// Chunks that are compressed with zstd on their way, or decompressed.
struct CompressedChunks<Base: AsyncSequence & Sendable>: AsyncSequence, Sendable where Base.Element == [UInt8] {
    let base: Base
    var isDecompressing = false

    func makeAsyncIterator() -> Iterator { Iterator(base: base, isDecompressing: isDecompressing) }

    final class Iterator: AsyncIteratorProtocol {
        private let base: Base
        private let isDecompressing: Bool
        private var running: (process: ChildProcess, input: Task<Void, any Error>)?

        init(base: Base, isDecompressing: Bool) { (self.base, self.isDecompressing) = (base, isDecompressing) }

        deinit { running?.input.cancel() }

        func next() async throws -> [UInt8]? {
            let (process, input) = try running ?? start()
            let bytes = try await process.read()
            if !bytes.isEmpty { return bytes }
            // First the reason why the input has ended.
            try await input.value
            let status = try await process.finish()
            guard status == 0 else {
                throw ProcessError("zstd: \(process.errorMessages ?? "it ended with status \(status)")")
            }
            return nil
        }

        private func start() throws -> (process: ChildProcess, input: Task<Void, any Error>) {
            let process = try Zstandard.start(decompressing: isDecompressing)
            let input = Task { [base] in
                do {
                    for try await chunk in base { try await process.write(chunk) }
                    try Task.checkCancellation()
                } catch {
                    process.kill()
                    throw error
                }
                process.closeInput()
            }
            running = (process, input)
            return (process, input)
        }
    }
}
