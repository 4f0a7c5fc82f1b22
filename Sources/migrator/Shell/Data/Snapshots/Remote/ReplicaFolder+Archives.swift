import MigratorStorage
import Runtime

/// The staged files of a commit that Poise 0.2 began as tar archives. The upgrade may have interrupted that commit,
/// and the standby is whole only after it.
extension ReplicaFolder {
    /// The changes of a part's files, as an incremental archive of GNU tar.
    func archive(_ part: String) -> String { "\(home(part)).tar" }
    /// Files that take the place of a part's old ones.
    func newFiles(_ part: String) -> String { "\(home(part)).new" }

    /// Applies the archives that are staged for a part, if any. It can be repeated.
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
