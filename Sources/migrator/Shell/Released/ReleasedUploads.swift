import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

// The files that devices with Poise 0.2 or earlier send: incremental archives of GNU tar, and for a standby since site
// format 3 uploads of changed blocks.

extension HandoffTarget {
    /// Unpacks the files of a move into its container.
    func receiveArchive(_ upload: PartUpload, _ container: DockerContainer, _ body: UploadedBody) async throws
        -> PartDigest
    {
        let folder = try await folder(of: upload.part, container)
        let isWhole = upload.earlier == nil && !upload.isRest
        if isWhole {
            try Folder.make(folder)
            try Folder.empty(folder)
        } else if try await runBlocking({ hasLink(in: folder, outOf: folder + "/") }) {
            throw Problem(409, "unknown-copy", "\(upload.part) has links to other folders: it is needed as a whole")
        }
        return try await unpack(body, into: folder, upload.part, isChange: !isWhole)
    }
}

extension CopyStore {
    /// Stores an upload of a standby's files until the commit.
    ///
    /// - Parameter isFirst: whether it is this snapshot's first upload of the part.
    func receiveFiles(
        _ upload: PartUpload, as format: PartFormat, isFirst: Bool, in folder: CopyFolder, _ body: UploadedBody
    ) async throws -> PartDigest {
        let replica = folder.replica(upload.part, isStaged: true)
        guard format == .archive ? !replica.hasLog : isFirst || upload.earlier == nil || replica.hasLog else {
            throw Problem(409, "unknown-copy", "\(upload.part) has arrived in another format: begin the copy again")
        }
        guard format != .archive else { return try await receiveArchive(upload, isFirst: isFirst, in: folder, body) }
        try await runBlocking {
            if isFirst || upload.earlier == nil { try replica.begin() }
            if upload.earlier == nil { try replica.receive(FileChange.remove(.root).framed) }
        }
        let digest = TransferDigest()
        let chunks = DigestedChunks(base: body, digest: digest)
        if format == .compressedBlocks {
            for try await chunk in target.checked(CompressedChunks(base: chunks, mode: .decompress)) {
                try await runBlocking { try replica.receive(chunk) }
            }
        } else {
            for try await chunk in target.checked(chunks) { try await runBlocking { try replica.receive(chunk) } }
        }
        try replica.endRound()
        try await runBlocking { try replica.flush() }
        return digest.finish(upload.part)
    }

    private func receiveArchive(
        _ upload: PartUpload, isFirst: Bool, in folder: CopyFolder, _ body: UploadedBody
    ) async throws -> PartDigest {
        let part = upload.part
        guard upload.earlier != nil else {
            // Earlier changes belong to other files.
            unlink(folder.archive(part))
            let digest = try await unpack(body, into: folder.newFiles(part), part)
            try await runBlocking { try PacedWriter.flush(tree: folder.newFiles(part)) }
            return digest
        }
        let files = isFirst ? folder.files(part) : folder.newFiles(part)
        if try await runBlocking({ hasLink(in: files, outOf: files + "/") }) {
            throw Problem(409, "refused", "\(part) has links to other folders, so it can't be copied")
        }
        let digest = TransferDigest()
        let output = try OutputFile(folder.archive(part))
        for try await chunk in target.checked(body) {
            digest.add(chunk)
            try chunk.withUnsafeBytes { try output.write($0) }
        }
        try await runBlocking { try PacedWriter.flush(tree: folder.archive(part)) }
        return digest.finish(part)
    }
}

extension CopyFolder {
    /// Changes of a part's files, as an archive.
    func archive(_ part: String) -> String { "\(home(part)).tar" }
    /// Files that take the place of a part's old ones.
    func newFiles(_ part: String) -> String { "\(home(part)).new" }

    /// Applies the archives that have arrived for a part, if any. It can be repeated.
    func applyArchive(of part: String) async throws {
        let isReplaced = Self.exists(newFiles(part))
        let folder = isReplaced ? newFiles(part) : files(part)
        if Self.exists(archive(part)) {
            try await TarProcess.unpack(FileChunks(path: archive(part)), into: folder, isChange: true) {
                try Folder.checkRoom(folder, for: "a copy")
            }
            try await runBlocking { try PacedWriter.flush(tree: folder) }
        }
        guard isReplaced else { return }
        try Self.replace([home(part)], with: folder)
        try Folder.writeToDisk(DataFolders.parent(folder))
    }
}

/// Whether a link leads to a folder outside. tar would write through a link that an earlier archive has made.
private func hasLink(in path: String, outOf root: String) -> Bool {
    Folder.names(path).contains { name in
        let inner = "\(path)/\(name)"
        var status = stat()
        guard lstat(inner, &status) == 0 else { return false }
        if status.kind == S_IFDIR { return hasLink(in: inner, outOf: root) }
        guard status.kind == S_IFLNK, let target = realpath(inner, nil) else { return false }
        defer { free(target) }
        return !String(cString: target).hasPrefix(root) && stat(inner, &status) == 0 && status.kind == S_IFDIR
    }
}
