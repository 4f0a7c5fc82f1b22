import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import OCICore
import Runtime
import Synchronization
import Transport

/// The folders with the checkpoints of this device's containers. They are in memory if there is room, else on Docker's
/// disk.
///
/// Each belongs to a container and a move. The move is identified by the app's incarnation after it.
struct CheckpointFiles: Sendable {
    /// By folder: the bytes that the checkpoints will have.
    private static let expected = Mutex<[String: Int64]>([:])
    /// Bytes that runc, CRIU and Docker take while they restore an app.
    private static let restoreOverhead: Int64 = 48 << 20

    let dockerRoot: String

    /// The folder for a checkpoint of an app that runs on; nil if the memory has no room for it.
    func makeCopy(_ container: String, _ incarnation: UInt64, bytes: Int64) throws -> String? {
        let folder = "\(ContainerRuntime.folder)/\(container)/copy-\(incarnation)-\(Hex.encode(Entropy.bytes(4)))"
        // Later there is a second checkpoint beside it.
        guard bytes * 5 / 2 < min(Folder.free(ContainerRuntime.folder), MemoryInformation.available / 2) else {
            return nil
        }
        try Folder.make(folder)
        return folder
    }

    private func places(_ container: String, _ incarnation: UInt64) -> (memory: String, disk: String) {
        (
            "\(ContainerRuntime.folder)/\(container)/files-\(incarnation)",
            "\(Folder.ofContainer(container, in: dockerRoot))/checkpoints/\(incarnation)"
        )
    }

    /// The checkpoint's folder; nil if there is none.
    func find(_ container: String, _ incarnation: UInt64) -> String? {
        let places = places(container, incarnation)
        return [places.memory, places.disk].first { access($0, F_OK) == 0 }
    }

    /// The folder of a checkpoint that has all its files.
    func findComplete(_ container: String, _ incarnation: UInt64) -> String? {
        find(container, incarnation).flatMap { Self.isComplete($0) ? $0 : nil }
    }

    /// The folder from which to restore a checkpoint; nil if there is none.
    ///
    /// During a restore from memory, the app's pages are there twice. Apps that have arrived or grown meanwhile may
    /// have taken the room for that. Then the checkpoint moves to the disk first.
    func prepareRestore(_ container: String, _ incarnation: UInt64) async throws -> String? {
        let places = places(container, incarnation)
        guard access(places.memory, F_OK) == 0 else { return find(container, incarnation) }
        let size = Self.size(places.memory)
        let staysInMemory = Self.expected.withLock { expected in
            expected[places.memory] = nil
            let fits = size + Self.restoreOverhead < Self.unpromisedMemory(&expected)
            expected[places.memory] = size
            return fits
        }
        if staysInMemory { return places.memory }
        Self.noteUseOfDisk(places.disk)
        try await runBlocking { try Self.move(places.memory, to: places.disk) }
        Self.expected.withLock { $0[places.disk] = size }
        return places.disk
    }

    /// Moves a checkpoint to another file system. If that is interrupted, the old folder is either whole or gone.
    static func move(_ folder: String, to other: String) throws {
        try Folder.remove(other)
        try Folder.make(other)
        for name in Folder.names(folder) {
            let file = try PagesFile("\(folder)/\(name)")
            try withExtendedLifetime(file) { try OutputFile("\(other)/\(name)").write(file.pages) }
        }
        let discarded = "\(DataFolders.parent(folder))/copy-\(Hex.encode(Entropy.bytes(4)))"
        guard rename(folder, discarded) == 0 else { throw FileError("rename", folder) }
        try Folder.remove(discarded)
    }

    static func isComplete(_ folder: String) -> Bool { access("\(folder)/complete", F_OK) == 0 }

    /// Whether its pages are only in the app itself.
    static func isStreamed(_ folder: String) -> Bool { access(folder + PageStream.hashesSuffix, F_OK) == 0 }

    /// Makes an empty folder for a checkpoint.
    ///
    /// - Parameter bytes: how large it will be, nearly.
    func make(_ container: String, _ incarnation: UInt64, bytes: Int64) throws -> String {
        try remove(container, incarnation)
        return try Self.make(places(container, incarnation), bytes: bytes)
    }

    /// The same for a round of a pre-copy.
    func makeRound(_ container: String, _ incarnation: UInt64, bytes: Int64) throws -> MemoryRound {
        let name = "copy-\(incarnation)-\(Hex.encode(Entropy.bytes(4)))"
        let disk = "\(Folder.ofContainer(container, in: dockerRoot))/checkpoints/\(name)"
        return MemoryRound(try Self.make(("\(ContainerRuntime.folder)/\(container)/\(name)", disk), bytes: bytes))
    }

    private static func make(_ places: (memory: String, disk: String), bytes: Int64) throws -> String {
        try expected.withLock { expected in
            let room = min(Folder.free(ContainerRuntime.folder), unpromisedMemory(&expected) / 2)
            let fits = bytes + bytes / 4 < room
            let folder = fits ? places.memory : places.disk
            if !fits { noteUseOfDisk(folder) }
            try Folder.make(folder)
            expected[folder] = bytes
            return folder
        }
    }

    /// Bytes that are available when these checkpoints have arrived in full, and their restores take as much again.
    private static func unpromisedMemory(_ expected: inout [String: Int64]) -> Int64 {
        expected = expected.filter { access($0.key, F_OK) == 0 }
        return expected.reduce(MemoryInformation.available) { $0 - max(0, 2 * $1.value - size($1.key)) }
    }

    private static func noteUseOfDisk(_ folder: String) {
        Logger(label: "migrator").notice("memory may be short, so a checkpoint uses the disk: \(folder)")
    }

    func remove(_ container: String, _ incarnation: UInt64) throws {
        let places = places(container, incarnation)
        for folder in [places.memory, places.disk] { try Self.remove(folder) }
    }

    static func remove(_ folder: String) throws {
        for suffix in ["", ".changes", PageStream.hashesSuffix] { try Folder.remove(folder + suffix) }
    }

    /// The folders of a container's checkpoints for all moves.
    private func all(_ container: String) -> [String] {
        let (memory, disk) = (
            "\(ContainerRuntime.folder)/\(container)", "\(Folder.ofContainer(container, in: dockerRoot))/checkpoints"
        )
        return Folder.names(memory).filter { $0.hasPrefix("files-") }.map { "\(memory)/\($0)" }
            + Folder.names(disk).map { "\(disk)/\($0)" }
    }

    /// Keeps the checkpoints of a container from being restored. That is faster than to remove them.
    func invalidate(_ container: String) throws {
        for folder in all(container) where unlink("\(folder)/complete") != 0 && errno != ENOENT {
            throw FileError("remove", "\(folder)/complete")
        }
    }

    func removeAll(_ container: String) throws {
        try invalidate(container)
        for folder in all(container) { try Folder.remove(folder) }
    }

    /// Removes copies of running apps that an earlier process of migrator has left.
    static func removeCopies() {
        for name in Folder.names(ContainerRuntime.folder) {
            let path = "\(ContainerRuntime.folder)/\(name)"
            for copy in Folder.names(path) where copy.hasPrefix("copy-") { try? Folder.remove("\(path)/\(copy)") }
        }
    }

    /// Checks a checkpoint that another device has sent: migrator and CRIU must not be led to other files.
    static func checkKinds(_ folder: String) throws {
        for name in Folder.names(folder) {
            var status = stat()
            guard lstat("\(folder)/\(name)", &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_nlink == 1
            else {
                throw Problem(409, "refused", "the checkpoint has \(name), which is not a regular file of its own")
            }
        }
    }

    /// Checks that CRIU would not give the processes of a checkpoint parts of this device. What the restored processes
    /// may do is checked before they run (`poise-runtime`). Their memory can't be checked.
    static func checkImages(_ folder: String) throws {
        func image(_ name: String) throws -> [UInt8] { try DurableFile(path: "\(folder)/\(name)").read() ?? [] }
        let inventory = try image("inventory.img")
        for name in Folder.names(folder) {
            let isHarmless =
                if name.hasPrefix("ids-") {
                    CheckpointImages.isIsolated(try image(name), inventory: inventory)
                } else if name.hasPrefix("mountpoints-") {
                    CheckpointImages.hasOnlyOwnMounts(try image(name))
                } else if name == "files.img" {
                    CheckpointImages.watchesOnlyOwnFiles(try image(name))
                } else if name.hasPrefix("fanotify") || name.hasPrefix("inotify") {
                    false
                } else if name.hasPrefix("core-") {
                    CheckpointImages.canBeEnded(try image(name))
                } else if name.hasPrefix("mm-") {
                    try hasHarmlessMemory(folder, process: String(name.dropFirst(3)))
                } else if name == "descriptors.json" {
                    // runc passes on its own open files in this order. Only the first three are for the app.
                    try JSON.decode([String].self, from: try image(name)).count <= 3
                } else { true }
            guard isHarmless else {
                throw Problem(409, "refused", "with the checkpoint's \(name), the app would get access to the device")
            }
        }
    }

    /// Whether CRIU can put the memory of a process in its place without harm.
    private static func hasHarmlessMemory(_ folder: String, process: String) throws -> Bool {
        func image(_ name: String) throws -> [UInt8] {
            try DurableFile(path: "\(folder)/\(name)-\(process)").read() ?? []
        }
        guard let memory = CheckpointMemory(try image("mm")) else { return false }
        guard let vdso = memory.vdso else { return true }
        let pageSize = Int(getpagesize())
        guard let found = CheckpointMemory.findPages(of: vdso, in: try image("pagemap"), pageSize: UInt64(pageSize))
        else {
            return false
        }
        let file = try PagesFile("\(folder)/pages-\(found.file).img")
        guard found.places.allSatisfy({ $0 <= file.pages.count - pageSize }) else { return false }
        return CheckpointVDSO(found.places.flatMap { file.pages[$0..<$0 + pageSize] }).isHarmless
    }

    static func size(_ folder: String) -> Int64 {
        Folder.names(folder).reduce(0) { $0 + Folder.size("\(folder)/\($1)") }
    }
}

/// What the kernel says about the device's memory.
enum MemoryInformation {
    /// Bytes that programs can still use without swapping; 0 if that isn't known.
    static var available: Int64 { Int64(DeviceMemory()?.available ?? 0) }

    static var hasSwap: Bool { DeviceMemory()?.hasSwap ?? true }

    /// Bytes of a container's memory that are in swap or zram; 0 if the kernel doesn't count them.
    static func swapped(by container: String, cgroups: String = "/host/root/sys/fs/cgroup") -> Int64 {
        Int64(clamping: ControlGroups(root: cgroups).swappedBytes(of: container) ?? 0)
    }
}
