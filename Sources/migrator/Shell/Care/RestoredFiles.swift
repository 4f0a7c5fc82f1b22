import Contracts
import Glibc
import Runtime

/// Single files from a backup that wait for the next start of their app. They came with its Compose file, and are a part of its container.
///
/// Every device gets them, because the app may start on any. All drop them once it runs.
struct RestoredFiles: Sendable {
    /// In the folder of an app: the incarnation that had run before.
    private static let mark = "before"

    private let folder: String
    /// Those of removed containers, by app and path.
    private let replaced: String

    init(dockerRoot: String) {
        (folder, replaced) = ("\(dockerRoot)/poise-backups/restored-files", "\(dockerRoot)/poise-replaced-files")
    }

    /// - Parameter fill: puts the files into a folder, with their paths in the container.
    func keep(for app: String, _ placement: Placement, _ fill: (String) async throws -> Void) async throws {
        try Folder.remove("\(folder)/\(app)")
        try await fill("\(folder)/\(app)/files")
        guard try await ChildProcess("/usr/bin/sync", ["--file-system", folder], .output).finish() == 0 else {
            throw Problem(500, "disk-failed", "the files can't be written to the disk")
        }
        let before = placement.apps.first { $0.specification.name == app && $0.running }?.incarnation ?? 0
        try DurableFile(path: "\(folder)/\(app)/\(Self.mark)").write(Array("\(before)".utf8))
    }

    private func incarnationBefore(_ app: String) -> UInt64? {
        (try? DurableFile(path: "\(folder)/\(app)/\(Self.mark)").read()).flatMap {
            UInt64(String(decoding: $0, as: UTF8.self))
        }
    }

    /// The content with which a new container gets a file; nil if no restore waits.
    func content(of path: String, in app: String) throws -> [UInt8]? {
        let file = "\(folder)/\(app)/files\(path)"
        return incarnationBefore(app) != nil && DataFolders.kind(at: file) == S_IFREG
            ? try DurableFile(path: file).read() : nil
    }

    func setAside(_ content: [UInt8], of path: String, in app: String) throws {
        let file = DurableFile(path: "\(replaced)/\(app)\(path)")
        try Folder.make(DataFolders.parent(file.path))
        try file.write(content)
    }

    func prune(_ placement: Placement) {
        guard access(folder, F_OK) == 0 else { return }
        for app in placement.apps where app.running {
            guard let before = incarnationBefore(app.specification.name), before != app.incarnation else { continue }
            try? Folder.remove("\(folder)/\(app.specification.name)")
            rmdir(folder)
        }
    }
}
