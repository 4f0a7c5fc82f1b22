/// Compression with the program zstd (RFC 8878).
enum Zstandard {
    enum Mode {
        case compress, decompress
        /// Other data passes unchanged.
        case decompressIfCompressed
    }

    static let program = "/usr/bin/zstd"
    /// It compresses more if its output is read slowly, as on a slow network. The last three options bring its memory
    /// from 200 MB down to 14.
    private static let options = ["-q", "--adapt=min=-5,max=3", "--zstd=wlog=20", "-T1", "-B1M"]
    /// What compressed data begins with.
    static let mark: [UInt8] = [0x28, 0xB5, 0x2F, 0xFD]

    /// With the fastest usual level, which keeps up with an SD card on a Raspberry Pi.
    static func compress(_ bytes: [UInt8]) async throws -> [UInt8] {
        try await output(of: try ChildProcess(program, ["-q", "-1", "--single-thread"], .both), bytes, limit: .max)
    }

    /// - Throws: ``ProcessError`` if the result has more bytes than `limit`.
    static func decompress(_ bytes: [UInt8], limit: Int) async throws -> [UInt8] {
        try await output(of: try start(.decompress), bytes, limit: limit)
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

    static func start(_ mode: Mode) throws -> ChildProcess {
        let decompress = ["-q", "--decompress", "--memory=8MB"]
        return switch mode {
        case .compress: try ChildProcess(program, options, .both)
        case .decompress: try ChildProcess(program, decompress, .both)
        case .decompressIfCompressed: try ChildProcess(program, decompress + ["--stdout", "--force"], .both)
        }
    }
}

/// Chunks that are compressed with zstd on their way, or decompressed.
struct CompressedChunks<Base: AsyncSequence & Sendable>: AsyncSequence, Sendable where Base.Element == [UInt8] {
    let base: Base
    var mode = Zstandard.Mode.compress

    func makeAsyncIterator() -> Iterator { Iterator(base: base, mode: mode) }

    final class Iterator: AsyncIteratorProtocol {
        private let base: Base
        private let mode: Zstandard.Mode
        private var running: (process: ChildProcess, input: Task<Void, any Error>)?

        init(base: Base, mode: Zstandard.Mode) { (self.base, self.mode) = (base, mode) }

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
            let process = try Zstandard.start(mode)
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
