import Dispatch
import Glibc
import Runtime

/// A file that is written from memory.
public final class OutputFile {
    private let path: String
    private let file: Int32
    private var end = 0

    public init(_ path: String) throws {
        self.path = path
        file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0o600)
        guard file >= 0 else { throw FileError("open", path) }
    }

    deinit { close(file) }

    public func write(_ bytes: UnsafeRawBufferPointer) throws { try write(bytes, at: end) }

    public func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws {
        var written = 0
        while written < bytes.count {
            let rest = UnsafeRawBufferPointer(rebasing: bytes[written...])
            let count = pwrite(file, rest.baseAddress, rest.count, off_t(offset + written))
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw FileError("write", path) }
            written += count
        }
        end = offset + bytes.count
    }

    public func truncate(_ size: Int) throws {
        guard ftruncate(file, off_t(size)) == 0 else { throw FileError("truncate", path) }
    }
}

/// The content of a file in chunks.
public struct FileChunks: AsyncSequence, Sendable {
    public let path: String

    public init(path: String) { self.path = path }

    public func makeAsyncIterator() -> Iterator { Iterator(path: path) }

    public struct Iterator: AsyncIteratorProtocol {
        private static var size: Int { 1 << 18 }
        public let path: String
        private var file: InputFile?

        public init(path: String) { self.path = path }

        public mutating func next() async throws -> [UInt8]? {
            let file = try file ?? InputFile(path)
            self.file = file
            let chunk = try await runBlocking { try file.read(Self.size) }
            return chunk.isEmpty ? nil : chunk
        }
    }
}

private final class InputFile: Sendable {
    private let path: String
    private let file: Int32

    init(_ path: String) throws {
        self.path = path
        file = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW)
        guard file >= 0 else { throw FileError("open", path) }
    }

    deinit { close(file) }

    /// - Returns: nothing at the end.
    func read(_ size: Int) throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: size) { buffer, count in
            let got = Glibc.read(file, buffer.baseAddress, size)
            guard got >= 0 else { throw FileError("read", path) }
            count = got
        }
    }
}

/// Runs a call that takes long or waits for the disk, outside the threads of Swift's tasks. It can't be cancelled.
public func runBlocking<T: Sendable>(_ body: @escaping @Sendable () throws -> T) async throws -> T {
    try await withCheckedThrowingContinuation { continuation in
        DispatchQueue.global().async { continuation.resume(with: Result { try body() }) }
    }
}
