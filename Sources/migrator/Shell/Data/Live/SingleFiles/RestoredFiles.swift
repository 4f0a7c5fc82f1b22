import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

/// States of single files that lie in no volume: those that were replaced, and those that earlier releases have kept.
///
/// The files of a backup without their volume wait for the next start of their app, and a file that is not among them
/// is shipped again. Every device gets them, because the app may start on any. All drop them once it runs.
struct RestoredFiles: Sendable {
    /// In the folder of an app: the incarnation that had run before.
    private static let mark = "before"

    private let folder: String
    /// Those that the user's files have replaced, by app and path.
    private let replaced: String
    /// Those that an app had changed before an update, by app, incarnation and path.
    private let earlier: String

    init(dockerRoot: String) {
        (folder, replaced) = ("\(dockerRoot)/poise-backups/restored-files", "\(dockerRoot)/poise-replaced-files")
        earlier = "\(dockerRoot)/poise-backups/earlier-files"
    }

    /// - Parameter fill: puts the files into a folder, with their paths in the container.
    func keep(for app: String, _ placement: Placement, _ fill: (String) async throws -> Void) async throws {
        try Folder.remove("\(folder)/\(app)")
        try await fill("\(folder)/\(app)/files")
        try await runBlocking { try PacedWriter.flush(tree: folder) }
        let before = placement.apps.first { $0.specification.name == app && $0.running }?.incarnation ?? 0
        try DurableFile(path: "\(folder)/\(app)/\(Self.mark)").write(Array("\(before)".utf8))
    }

    func areWaiting(for app: String) -> Bool { incarnationBefore(app) != nil }

    func discard(for app: String) throws { try Folder.remove("\(folder)/\(app)") }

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

    /// A state that was set aside before gets a number after its name.
    func setAside(_ content: [UInt8], of path: String, in app: String) throws {
        let file = DurableFile(path: "\(replaced)/\(app)\(path)")
        if let older = try file.read(), older != content {
            var number = 1
            while access("\(file.path).\(number)", F_OK) == 0 { number += 1 }
            try DurableFile(path: "\(file.path).\(number)").write(older)
        }
        try Self.write(content, to: file.path)
    }

    /// The same for a file of any size in a volume.
    func setAside(_ place: FileTree.Place, of path: String, in app: String) throws {
        let kept = "\(replaced)/\(app)\(path)"
        try Folder.make(DataFolders.parent(kept))
        if DataFolders.kind(at: kept) != nil {
            var number = 1
            while DataFolders.kind(at: "\(kept).\(number)") != nil { number += 1 }
            guard rename(kept, "\(kept).\(number)") == 0 else { throw FileError("rename", kept) }
        }
        // A hard link needs no room, and also gets what another app still writes to the open file.
        if linkat(place.folder.descriptor, place.name, AT_FDCWD, kept, 0) == 0 {
            guard DataFolders.kind(at: kept) != S_IFREG else { return try syncFolders(above: kept) }
            unlink(kept)
        }
        let source = try place.open(O_RDONLY)
        let copy = try OpenFile(open(kept, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600), kept)
        var buffer = [UInt8](repeating: 0, count: 1 << 20)
        for offset in stride(from: 0, to: Int64(try source.status().st_size), by: buffer.count) {
            let count = try buffer.withUnsafeMutableBytes { try source.read(into: $0, at: offset) }
            try copy.write(Array(buffer[..<count]), at: offset)
        }
        try copy.writeToDisk()
        try syncFolders(above: kept)
    }

    /// Each of them may be new.
    private func syncFolders(above path: String) throws {
        guard path.hasPrefix(replaced) else { return }
        let parent = DataFolders.parent(path)
        try OpenFile(open(parent, O_RDONLY | O_CLOEXEC), parent).writeToDisk()
        try syncFolders(above: parent)
    }

    /// Nil if the incarnation had changed no file.
    func earlierFolder(of id: AppIncarnation) -> String? {
        let path = "\(earlier)/\(id.app)/\(id.incarnation)"
        return DataFolders.kind(at: path) == S_IFDIR ? path : nil
    }

    /// - Returns: nil if the incarnation had not changed the file.
    func earlierContent(of path: String, in id: AppIncarnation) throws -> [UInt8]? {
        try DurableFile(path: "\(earlier)/\(id.app)/\(id.incarnation)\(path)").read()
    }

    private static func write(_ content: [UInt8], to path: String) throws {
        try Folder.make(DataFolders.parent(path))
        try DurableFile(path: path).write(content)
    }

    func prune(_ placement: Placement) {
        for app in Folder.names(earlier) {
            var status = stat()
            guard lstat("\(earlier)/\(app)", &status) == 0 else { continue }
            let age = WallClock.nowMilliseconds() - Int64(status.st_mtim.tv_sec) * 1_000
            if age > DataForUpdate.lifetime { try? Folder.remove("\(earlier)/\(app)") }
        }
        guard access(folder, F_OK) == 0 else { return }
        for app in placement.apps where app.running {
            guard let before = incarnationBefore(app.specification.name), before != app.incarnation else { continue }
            try? Folder.remove("\(folder)/\(app.specification.name)")
            rmdir(folder)
        }
    }
}
