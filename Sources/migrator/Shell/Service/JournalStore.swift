import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// Stores the journal on the disk. During a live move it is ahead of that, in a file that lies in memory.
struct JournalStore: Sendable {
    private struct Ahead: Codable {
        /// It counts only while the disk has this.
        var disk: Digest
        var journal: Journal
    }

    private static let name = "journal.json"

    private let directory: String
    private let file: StateFile
    private let ahead: DurableFile

    init(stateDirectory: String, memory: String = ContainerRuntime.folder) {
        directory = stateDirectory
        ahead = DurableFile(path: "\(memory)/\(Self.name)")
        file = StateFile(Self.name, in: stateDirectory)
    }

    /// Call it before anything else is written to the directory: only in a new one may the journal be missing.
    ///
    /// - Throws: `FileError`.
    func read() throws -> Journal {
        let newer = try? ahead.read().map { try JSON.decode(Ahead.self, from: $0) }
        let found = try file.read { bytes in
            newer?.disk == Self.digest(bytes) ? newer?.journal : try JSON.decode(Journal.self, from: bytes)
        }
        if let found { return found }
        let names = Folder.names(directory)
        guard names.contains(where: ["identity", "damaged", "data.json", "checkpoints"].contains) else {
            try? write(Journal(), lasting: Journal())
            return Journal()
        }
        DamagedFiles(in: directory).report(Self.name)
        return Journal(lostWith: names.compactMap(HandoffTarget.arrival(ofRecord:)))
    }

    /// - Parameter lasting: nil if the disk stays as it is.
    func write(_ journal: Journal, lasting: Journal?) throws {
        let bytes = try lasting.map { try JSON.encode($0) }
        if journal != lasting {
            let disk = try bytes ?? DurableFile(path: file.path).read() ?? []
            let steps = try JSON.encode(Ahead(disk: Self.digest(disk), journal: journal))
            // Without room in memory, a crash is as a power cut.
            do { try ahead.write(steps) } catch { unlink(ahead.path) }
        }
        if let bytes { try file.write(bytes) }
        if journal == lasting { unlink(ahead.path) }
    }

    private static func digest(_ bytes: [UInt8]) -> Digest { Digest(of: bytes, domain: "poise/journal/1") }

    /// Identifies the time since the device or Docker last started: the kernel's boot ID, and the age of Docker's socket, which
    /// Docker creates when it starts.
    static func currentBoot(dockerSocket: String) throws -> String {
        let bytes = try DurableFile(path: "/proc/sys/kernel/random/boot_id").read() ?? []
        let kernel = String(decoding: bytes, as: UTF8.self).split(separator: "\n").first ?? ""
        var status = stat()
        guard stat(dockerSocket, &status) == 0 else { throw FileError("look at Docker's socket", dockerSocket) }
        return "\(kernel)/\(status.st_ino)/\(status.st_mtim.tv_sec)"
    }
}
