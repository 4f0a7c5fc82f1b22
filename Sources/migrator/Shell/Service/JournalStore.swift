import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// Stores the journal on disk.
struct JournalStore: Sendable {
    private static let name = "journal.json"

    private let directory: String
    private let file: StateFile

    init(stateDirectory: String) {
        directory = stateDirectory
        file = StateFile(Self.name, in: stateDirectory)
    }

    /// Call it before anything else is written to the directory: only in a new one may the journal be missing.
    ///
    /// - Throws: `FileError`.
    func read() throws -> Journal {
        if let journal = try file.read({ try JSON.decode(Journal.self, from: $0) }) { return journal }
        let names = Folder.names(directory)
        guard names.contains(where: ["identity", "damaged", "data.json", "checkpoints"].contains) else {
            try? write(Journal())
            return Journal()
        }
        DamagedFiles(in: directory).report(Self.name)
        return Journal(lostWith: names.compactMap(HandoffTarget.arrival(ofRecord:)))
    }

    func write(_ journal: Journal) throws { try file.write(try JSON.encode(journal)) }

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
