import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

/// The files of an app during one copy. They travel as changed blocks, or to a device with an older version as archives of whole files.
struct CopiedFiles: Sendable {
    /// If more bytes were sent while the app ran, much has changed meanwhile, and it is scanned once more.
    private static let smallChange: Int64 = 8 << 20
    private static let scanLimit = 3
    /// Bytes. To compress fewer takes longer than to send them.
    private static let compressedSize: Int64 = 4 << 20

    /// What the other device has when all is sent.
    var known: AppCopier.Known
    /// Of parts that the other device didn't have.
    private(set) var firstBytes: Int64 = 0
    private(set) var changedBytes: Int64 = 0

    private let folders: [AppFolder]
    private let sender: PartSender
    /// By part; none for a device with an older version.
    private var scanners: [String: ChangeScanner] = [:]
    /// Seconds since 1970. An archive of the next copy has all files that have changed since.
    private var syncedAt = 0

    init(_ folders: [AppFolder], _ earlier: AppCopier.Known, _ reply: CopyReply, _ sender: PartSender) throws {
        (self.folders, self.sender) = (folders, sender)
        let takesBlocks = reply.takesBlocks == true
        known = takesBlocks || earlier.copy.isUsable ? earlier : AppCopier.Known()
        // The other device may have lost a part, have it in another state, or have got another version.
        for (part, digest) in known.copy.parts {
            let hasNotes = takesBlocks ? known.trees[part] != nil : known.copy.snapshots[part] != nil
            if reply.parts[part] == digest, hasNotes || part == PartSender.memory { continue }
            (known.copy.parts[part], known.copy.snapshots[part], known.trees[part]) = (nil, nil, nil)
            if part == PartSender.memory { known.copy.pages = nil }
        }
        for folder in folders where takesBlocks {
            scanners[folder.part] = try ChangeScanner(folder.path, since: known.trees[folder.part] ?? CopiedTree())
        }
    }

    /// Sends what can be sent before the app is paused.
    mutating func sendWhileRunning() async throws {
        for folder in folders where scanners.isEmpty && known.copy.parts[folder.part] == nil {
            firstBytes += try await sender.sendFiles(folder, &known.copy, isLive: true).bytes
        }
        if scanners.isEmpty {
            syncedAt = Int(WallClock.nowMilliseconds() / 1_000)
            // A mapped file gets a new timestamp only when it is changed for the first time after it was written to the disk.
            return try await runBlocking { sync() }
        }
        for _ in 1...Self.scanLimit {
            let before = firstBytes + changedBytes
            for folder in folders { try await sendScan(of: folder.part) }
            if firstBytes + changedBytes - before < Self.smallChange { return }
        }
    }

    private mutating func sendScan(of part: String) async throws {
        guard let scanner = scanners[part] else { return }
        let (isFirst, before) = (known.copy.parts[part] == nil, scanner.bytes)
        defer { if isFirst { firstBytes += scanner.bytes - before } else { changedBytes += scanner.bytes - before } }
        try await runBlocking { try scanner.begin(isLive: true) }
        let isCompressed = scanner.unreadBytes > Self.compressedSize
        while !scanner.isFinished {
            _ = try await sendBlocks(part, ScannedChanges(scanner: scanner), isCompressed: isCompressed)
        }
    }

    private mutating func sendBlocks<Chunks: AsyncSequence & Sendable>(
        _ part: String, _ chunks: Chunks, isCompressed: Bool
    ) async throws -> PartDigest where Chunks.Element == [UInt8] {
        let earlier = known.copy.parts[part]
        let sent =
            if isCompressed {
                try await sender.send(part, CompressedChunks(base: chunks), changesOf: earlier, as: .compressedBlocks)
            } else {
                try await sender.send(part, chunks, changesOf: earlier, as: .blocks)
            }
        known.copy.parts[part] = sent.digest
        return sent
    }

    /// Saves the last changes in a folder in memory, while the app is paused.
    mutating func save(in saved: String) async throws {
        var room = min(Folder.free(saved), MemoryInformation.available / 4) - Folder.reserve
        for folder in folders {
            let output = try OutputFile("\(saved)/\(CopyFolder.name(of: folder.part))")
            func write(_ chunk: [UInt8]) throws {
                room -= Int64(chunk.count)
                guard room > 0 else {
                    throw Problem(
                        409, "refused", "this device has too little free memory for the last changes of the app's files"
                    )
                }
                try chunk.withUnsafeBytes { try output.write($0) }
            }
            if let scanner = scanners[folder.part] {
                try await runBlocking { try scanner.begin(isLive: false) }
                while !scanner.isFinished {
                    for try await chunk in ScannedChanges(scanner: scanner) { try write(chunk) }
                }
                (known.trees[folder.part], known.copy.snapshots[folder.part]) = (scanner.copy, nil)
            } else {
                let snapshot = try await TarSnapshot(of: folder.path, after: known.copy.snapshots[folder.part])
                for try await chunk in TarredFolder(path: folder.path, snapshot: snapshot) { try write(chunk) }
                known.copy.snapshots[folder.part] = try await snapshot.notes(since: syncedAt)
            }
        }
    }

    /// Sends what ``save(in:)`` has saved.
    ///
    /// - Returns: the last upload of each part.
    mutating func sendSaved(in saved: String) async throws -> [PartDigest] {
        var parts: [PartDigest] = []
        for part in folders.map(\.part) {
            let chunks = FileChunks(path: "\(saved)/\(CopyFolder.name(of: part))")
            let size = Folder.size(chunks.path)
            changedBytes += size
            if scanners[part] != nil {
                parts.append(try await sendBlocks(part, chunks, isCompressed: size > Self.compressedSize))
            } else {
                parts.append(try await sender.send(part, chunks, changesOf: known.copy.parts[part]))
                known.copy.parts[part] = parts.last?.digest
            }
        }
        return parts
    }
}

/// How the files of a part are sent.
enum PartFormat: String, Sendable {
    case archive
    /// A stream of ``FileChange``. Only for copies.
    case blocks
    case compressedBlocks = "blocks-zstd"
}
