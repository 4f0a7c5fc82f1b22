import Contracts
import Glibc
import Runtime
import Transport

/// The requests that keep a user's folder in step with its data. Files travel as archives of tar.
extension DataClient {
    /// The files' place in an archive.
    static let sentFolder = "data/files"
    private static let chunkSize = 256 << 10
    /// Bytes of a ``FolderListing``.
    private static let listingLimit = 512 << 20
    private static let tarOptions = [
        "--numeric-owner", "--xattrs", "--xattrs-include=*", "--xattrs-exclude=*.poise.*", "--acls", "--no-unquote",
    ]

    static func item(_ name: DataName) -> DataRequest.Item {
        DataRequest.Item(DataPart(name: name), folder: sentFolder)
    }

    private func request(_ action: DataRequest.Action, _ name: DataName, _ body: some ByteCodable, _ node: NodeID)
        async throws -> ClientRequest
    {
        var request = try await request(action, [Self.item(name)], node)
        (request.body, request.responseLimit) = (body.encoded, Self.listingLimit)
        return request
    }

    /// - Returns: nil if the device doesn't have the data.
    func list(_ query: FolderQuery, of name: DataName, on node: NodeID) async throws -> FolderListing? {
        do {
            let answer = try await migrator.client.send(try await request(.list, name, query, node)).successful()
            return try FolderListing(encoded: answer.body)
        } catch let problem as Problem where problem.code == "unknown-data" { return nil }
    }

    /// - Returns: the new ``FolderListing/syncedAt``.
    @discardableResult
    func merge(_ merge: FolderMerge, into name: DataName, on node: NodeID) async throws -> Int64 {
        try Int64(
            encoded: try await migrator.client.send(try await request(.merge, name, merge, node)).successful().body)
    }

    /// Has a device unpack files of this computer beside an item.
    ///
    /// - Parameters:
    ///   - files: without what is in the folders among them; nil for all.
    ///   - root: a path without links.
    func send(
        files: [TreePath]?, in root: String, as item: DataRequest.Item, to node: NodeID, _ progress: TransferProgress?
    ) async throws {
        let top = TreePath.root.appending(Array(root.name.utf8))
        let list = try MemoryFile((files ?? [.root]).flatMap { top.appending($0).bytes + [0] })
        let options =
            ["--format=posix", "--sparse", "--warning=no-file-ignored", "-C", root.folder, "--null"]
            + ["--transform=flags=rh;s,^[^/]*,\(Self.sentFolder),"] + (files == nil ? [] : ["--no-recursion"])
        let pipe = try Program.pipe()
        let tar = Program(["tar", "-c"] + Self.tarOptions + options + ["-T", "-"])
        nonisolated(unsafe) var child = tar.with(input: list.stream, output: .file(pipe.write)).start()
        close(pipe.write)
        defer {
            close(pipe.read)
            child?.end()
        }
        let chunks = AsyncThrowingStream<[UInt8], any Error> {
            let chunk = [UInt8](unsafeUninitializedCapacity: Self.chunkSize) {
                $1 = max(0, Glibc.read(pipe.read, $0.baseAddress, Self.chunkSize))
            }
            progress?.add(chunk.count)
            guard chunk.isEmpty else { return chunk }
            defer { child = nil }
            guard (child?.wait() ?? 0) == 0 else {
                throw InputError("\(root) has changed meanwhile, or can't be read", "stop the programs that use it")
            }
            return nil
        }
        try await send(chunks, as: item, to: node)
    }

    static func unpacking(into folder: String) -> Program {
        Program(["tar", "-xp", "-C", folder, "--delay-directory-restore", "--warning=none"] + tarOptions)
    }

    /// Writes files of a piece of data into a new folder.
    ///
    /// - Returns: where its root is.
    func pick(
        _ paths: [TreePath], of name: DataName, on node: NodeID, into folder: String, _ progress: TransferProgress?
    )
        async throws -> String
    {
        try Files.makeFolder(folder, mode: 0o700)
        let request = try await request(.pick, name, FolderQuery(paths: paths), node)
        let frames = DataFrames(chunks: try await migrator.client.stream(request).successful().body)
        try await Self.unpacking(into: folder).run { try await frames.writeArchive(to: $0, progress) }
        return "\(folder)/\(Self.sentFolder)"
    }
}

extension DataFrames {
    func writeArchive(to file: Int32, _ progress: TransferProgress?) async throws {
        for try await frame in self where frame.kind == .archive {
            guard Files.write(frame.content, to: file) else { throw FileError("write", "the archive") }
            progress?.add(frame.content.count)
        }
    }
}
