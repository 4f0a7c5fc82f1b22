import Contracts

/// A running GNU tar with its archive on a pipe. It keeps owners, modes, special files and extended attributes, and never writes
/// outside its folder.
final class TarProcess: Sendable {
    static let program = "/usr/bin/tar"
    static let common = ["--numeric-owner", "--xattrs", "--xattrs-include=*", "--acls", "--warning=none"]

    private let process: ChildProcess
    /// Whether the folder's files may change meanwhile.
    private let isLive: Bool

    /// Packs the content of `folder`. Read the archive with ``read()``.
    static func packing(_ folder: String) throws -> TarProcess {
        let arguments = ["--create", "--format=posix", "--sparse", "--directory", folder] + common
        return try TarProcess(arguments + ["--file=-", "."], .output, isLive: false)
    }

    /// Unpacks into `folder` what is passed to ``write(_:)``.
    ///
    /// - Parameters:
    ///   - start: the first bytes of the archive, which tell whether it is compressed.
    ///   - isChange: whether the archive lacks files that the folder has already. Then files that are gone are removed.
    static func unpacking(into folder: String, start: [UInt8] = [], isChange: Bool = false) throws -> TarProcess {
        try TarProcess(
            ["--extract", "--same-owner", "--same-permissions", "--directory", folder] + common
                + (isChange ? ["--listed-incremental=/dev/null"] : [])
                + (start.starts(with: Zstandard.mark) ? ["--zstd"] : []) + ["--file=-"],
            .input, isLive: false)
    }

    /// Unpacks an archive, which may be compressed.
    ///
    /// - Parameter check: is called all the time, and throws if the disk is full.
    static func unpack<Chunks: AsyncSequence>(
        _ archive: Chunks, into folder: String, isChange: Bool = false, check: @escaping @Sendable () throws -> Void
    ) async throws where Chunks.Element == [UInt8] {
        var tar: TarProcess?
        var watch: Task<Void, Never>?
        defer { watch?.cancel() }
        do {
            for try await chunk in archive where !chunk.isEmpty {
                let process = try tar ?? unpacking(into: folder, start: chunk, isChange: isChange)
                if tar == nil { watch = process.killed(if: check) }
                tar = process
                try await process.write(chunk)
            }
            guard let tar else { throw TarError("the archive is empty") }
            try await tar.finish()
            try check()
        } catch {
            tar?.kill()
            // The reason why it was ended.
            try check()
            throw error
        }
    }

    init(_ arguments: [String], _ direction: ChildProcess.Direction, isLive: Bool) throws {
        self.isLive = isLive
        do { process = try ChildProcess(Self.program, arguments, direction) } catch { throw TarError("\(error)") }
    }

    /// Ends the process. Reads and writes then fail or end soon.
    func kill() { process.kill() }

    /// Ends the process as soon as `check` throws, for example when a disk is full. A small compressed archive can have very large files.
    func killed(if check: @escaping @Sendable () throws -> Void) -> Task<Void, Never> {
        Task {
            while !Task.isCancelled {
                do { try check() } catch { return kill() }
                try? await Task.sleep(for: .milliseconds(10))
            }
        }
    }

    /// The next bytes of the archive; nil at its end.
    ///
    /// - Throws: ``TarError`` if tar failed; `CancellationError`.
    func read() async throws -> [UInt8]? {
        let bytes: [UInt8]
        do { bytes = try await process.read() } catch let error as ProcessError { throw TarError("\(error)") }
        if !bytes.isEmpty { return bytes }
        try await finish()
        return nil
    }

    /// - Throws: ``TarError`` if tar has ended; `CancellationError`.
    func write(_ bytes: [UInt8]) async throws {
        do { try await process.write(bytes) } catch let error as ProcessError {
            try await finish()
            throw TarError("\(error)")
        }
    }

    /// Closes the archive and waits until tar has ended.
    ///
    /// - Throws: ``TarError`` unless it succeeded.
    func finish() async throws {
        let status = try await process.finish()
        // tar's status 1 means that files have changed while it read them.
        guard status == 0 || isLive && status == 1 else {
            throw TarError(process.errorMessages ?? "it ended with status \(status)")
        }
    }
}

struct TarError: Error, CustomStringConvertible {
    var reason: String
    init(_ reason: String) { self.reason = reason }
    var description: String { "tar: \(reason)" }
}

/// The content of a folder as a tar archive, in chunks.
struct TarredFolder: AsyncSequence, Sendable {
    let path: String

    func makeAsyncIterator() -> Iterator { Iterator(folder: self) }

    struct Iterator: AsyncIteratorProtocol {
        let folder: TarredFolder
        private var tar: TarProcess?

        init(folder: TarredFolder) { self.folder = folder }

        mutating func next() async throws -> [UInt8]? {
            let tar = try tar ?? TarProcess.packing(folder.path)
            self.tar = tar
            return try await tar.read()
        }
    }
}
