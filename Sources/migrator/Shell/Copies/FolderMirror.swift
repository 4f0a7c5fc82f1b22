import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

/// A copy of a volume, a folder or a single file on its own disk. It is brought up to date as a copy on another device is: most changes
/// while the app runs, and the last ones in a short pause. One task at a time may use it, and after an error nobody.
final class FolderMirror: @unchecked Sendable {
    static let leaf = "files"
    /// Bytes. If a scan finds more changes, much has changed during it, and it is made once more.
    private static let smallChange: Int64 = 8 << 20

    /// It has the copy as ``leaf``.
    let folder: String
    /// Of the source, when the copy began.
    let bytes: Int64
    private var scanner: ChangeScanner?
    private var source = ""
    private var stamp: String?
    private let staged: Replica
    private let isDurable: Bool

    var files: String { "\(folder)/\(Self.leaf)" }

    /// - Parameter isDurable: whether it must outlast a power cut.
    /// - Returns: nil if the disk would be left with less free room than the copy takes.
    init?(of name: DataName, at source: String, _ data: DeviceData, isDurable: Bool) async throws {
        self.isDurable = isDurable
        bytes = try await Self.size(of: source)
        guard Folder.free(source) > 2 * bytes + 8 * Folder.reserve else { return nil }
        folder = try await data.scratchFolder(for: name)
        staged = Replica("\(folder)/\(Self.leaf)", isStaged: false)
    }

    private static func size(of source: String) async throws -> Int64 {
        var bytes: Int64 = 0
        try await ListedFile.each(in: source, isLive: true) { bytes += $0.diskBytes }
        return bytes
    }

    /// Whether the app may soon need the room that the copy takes.
    func isInTheWay() async throws -> Bool {
        Folder.free(folder) < (try await Self.size(of: source)) / 2 + 8 * Folder.reserve
    }

    func remove() async { try? await runBlocking { [folder] in try FileTree.remove(folder) } }

    /// Takes the changes while apps may write.
    func follow(_ source: String) async throws {
        (self.source, stamp) = (source, DataFolders.stamp(at: source))
        guard DataFolders.kind(at: source) == S_IFDIR else { return }
        let scanner = try await runBlocking { [self] in
            try staged.begin()
            return try ChangeScanner(source, since: TreeBasis(of: files))
        }
        self.scanner = scanner
        for _ in 1...3 {
            let before = scanner.bytes
            try await scan(scanner, isLive: true)
            if scanner.bytes - before < Self.smallChange { return }
        }
    }

    /// Takes the last changes, while no app writes.
    func catchUp() async throws {
        guard scanner == nil || DataFolders.stamp(at: source) == stamp else {
            throw Problem(409, "moved", "the data has moved or was replaced while it was copied")
        }
        if let scanner { return try await scan(scanner, isLive: false) }
        try await runBlocking { [self] in
            _ = try SystemProgram.run("cp", "--archive", "--no-target-directory", source, files)
        }
    }

    /// Makes the changes. Then the copy is the source as it was in ``catchUp()``.
    func complete() async throws {
        guard scanner.take() != nil else {
            if isDurable { try OpenFile(open(files, O_RDONLY | O_CLOEXEC), files).writeToDisk() }
            return
        }
        try await runBlocking { [self] in
            try staged.endRound()
            try staged.removeStaging()
            try staged.flush()
        }
    }

    private func scan(_ scanner: ChangeScanner, isLive: Bool) async throws {
        try await runBlocking { try scanner.begin(isLive: isLive) }
        while !scanner.isFinished {
            try Task.checkCancellation()
            try Folder.checkRoom(folder, for: "a copy of the app's data")
            try await runBlocking { [self] in try staged.receive(try scanner.next()) }
        }
    }
}
