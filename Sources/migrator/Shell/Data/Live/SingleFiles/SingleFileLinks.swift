import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization
import Transport

/// Makes the single mounted files of a container the content of a volume: see docs/decisions/0081-single-files.md.
///
/// An app's own copy of a file lies in the container's layer. So does the journal that a database makes beside any
/// single file. From the app's first change on, each has a hard link in the volume. The functions block.
struct SingleFileLinks: Sendable {
    struct Mount: Sendable {
        /// As the Compose file has it. This is also its path in the volume.
        var target: String
        /// The same without symbolic links.
        var path: String
        /// Of the shipped content. Nil for a file of the device, which is data of its own.
        var fingerprint: String?
        /// Where migrator finds a file of the device.
        var source: String?

        /// What follows its path in the names of its files in the layer.
        fileprivate var suffixes: [String] { (fingerprint == nil ? [] : [""]) + journalSuffixes }
    }

    /// Which of the volume's files a container gets in place of its own.
    enum Inheritance {
        /// Those that the user has not changed since they were shipped.
        case unlessEdited
        /// Also the others, if the app has changed them: the operator has restored this state.
        case restored
        case nothing
    }

    /// Those of SQLite and DuckDB.
    private static let journalSuffixes = ["-wal", "-journal", ".wal"]
    /// Bytes. A larger file is shipped in an archive, whose fingerprint is not that of the content.
    private static let comparedSize = 48 << 10
    /// Bytes.
    private static let recordLimit = 1 << 20
    /// Rounds, snapshots and starts come to the same volume at once. Its holder changes under this lock, too.
    static let changing = Mutex(())

    var mounts: [Mount]
    private let layer: String
    /// Nil for a container of an earlier release, until its first change.
    let volume: String?
    /// Otherwise the files are copied.
    var canLink: Bool
    /// False for a container of an earlier release.
    var isMounted = true
    /// Whether the container still has the newest files. See `DataLedger.FilesHolder`.
    var isHolder: @Sendable () -> Bool = { true }

    init(_ mounts: [Mount], layer: String, volume: String?) {
        self.mounts = mounts
        self.layer = layer
        self.volume = volume
        canLink = volume.map { Self.isOnSameMount(layer, $0) } ?? false
    }

    /// `rename` compares the mounts before it refuses the name `.`. Subvolumes of Btrfs differ only in their device.
    private static func isOnSameMount(_ one: String, _ other: String) -> Bool {
        var first = stat()
        var second = stat()
        guard stat(one, &first) == 0, stat(other, &second) == 0, first.st_dev == second.st_dev else { return false }
        return rename("\(one)/.", "\(other)/.") != 0 && errno != EXDEV
    }

    // MARK: Changes

    /// Whether the volume in this folder counts as data. Until then it is empty.
    static func isData(_ volume: String) -> Bool { DataFolders.kind(at: volume + ShippedVolume.recordPath) != nil }

    var isData: Bool { volume.map(Self.isData) == true }

    /// Whether the app has changed a shipped file, or has made a journal for any.
    func hasChanges() throws -> Bool { try changedPath() != nil }

    private func changedPath() throws -> String? {
        let tree = try FileTree(layer)
        return try mounts.first { try Self.isChanged($0.path, in: tree, from: $0.fingerprint) }?.path
    }

    private static func isChanged(_ path: String, in tree: FileTree, from fingerprint: String?) throws -> Bool {
        if try journalSuffixes.contains(where: { try tree.regularFile(path + $0) != nil }) { return true }
        guard let fingerprint, let status = try tree.regularFile(path), !status.hasShippedTime else { return false }
        guard status.st_size <= comparedSize else { return true }
        return AppFile(path: path, content: try tree.place(path).read(limit: comparedSize)).fingerprint != fingerprint
    }

    /// Why a synchronous standby can't have what the app has written, for people; nil if it can.
    func obstacle() throws -> String? {
        guard !canLink || !isMounted, let changed = try changedPath() else { return nil }
        let cause =
            isMounted
            ? "Docker keeps containers and volumes on different file systems: mount a folder in place of the file"
            : "an earlier release has made its container: change its service, such as a variable, and run `poise up`"
        return "it writes to \(changed), which is not replicated, because \(cause)"
    }

    /// The size and time of each file in the layer, and of each journal that has content, by their paths.
    func states() throws -> [String: [Int]] {
        let tree = try FileTree(layer)
        var states: [String: [Int]] = [:]
        for mount in mounts {
            for suffix in mount.suffixes {
                guard let file = try tree.regularFile(mount.path + suffix), suffix.isEmpty || file.st_size > 0 else {
                    continue
                }
                states[mount.path + suffix] = [file.st_size, file.st_mtim.tv_sec, file.st_mtim.tv_nsec]
            }
        }
        return states
    }

    /// For a container whose layer is about to be lost.
    ///
    /// - Parameter keep: gets each file that has changed since ``states()`` were `earlier`, and its journals.
    /// - Returns: the targets of these files.
    func keepChanges(since earlier: [String: [Int]], keep: (FileTree.Place, String) throws -> Void) throws -> [String] {
        let tree = try FileTree(layer)
        let present = try states()
        return try mounts.filter { mount in
            let paths = mount.suffixes.map { mount.path + $0 }.filter { present[$0] != nil }
            guard paths.contains(where: { present[$0] != earlier[$0] }) else { return false }
            for path in paths { try keep(tree.place(path), path) }
            return true
        }.map(\.target)
    }

    // MARK: From the container into the volume

    /// Whether the app has made its first change, or has made, replaced or removed a file since the last refresh.
    func isOutdated() throws -> Bool {
        guard isHolder() else { return false }
        guard let volume, isData else { return try hasChanges() }
        return try canLink && !outdatedFiles(in: FileTree(volume), FileTree(layer)).isEmpty
    }

    private func outdatedFiles(in links: FileTree, _ originals: FileTree) throws -> [(path: String, target: String)] {
        // A file that is gone keeps its last state, because Docker may be removing the container.
        let present = try mounts.filter { try $0.fingerprint == nil || originals.regularFile($0.path) != nil }
        let files = present.flatMap { mount in mount.suffixes.map { (path: mount.path + $0, target: mount.target + $0) }
        }
        return try files.filter { file in
            let original = try originals.regularFile(file.path)
            let kept = try links.regularFile(file.target)
            // Only the content would tell whether a copy is current.
            return canLink ? original?.st_ino != kept?.st_ino : (original ?? kept) != nil
        }
    }

    /// - Parameter isForced: whether the files are data though the app has not changed them.
    func refresh(isForced: Bool = false) throws {
        try Self.changing.withLock { _ in if isHolder() { try refreshNow(isForced: isForced) } }
    }

    private func refreshNow(isForced: Bool) throws {
        guard let volume, try isForced || isData || hasChanges() else { return }
        let links = try FileTree(volume)
        let originals = try FileTree(layer)
        for file in try outdatedFiles(in: links, originals) {
            let place = try links.makePlace(file.target)
            guard try originals.regularFile(file.path) != nil else {
                try place.remove()
                continue
            }
            // Before a pause, the app may remove the file at any moment.
            do { try pass(originals.place(file.path), to: place) } catch let error as FileError
                where error.isOfChangedTree
            {}
        }
        let shipped = mounts.compactMap { mount in mount.fingerprint.map { "\($0) \(mount.target)\n" } }.joined()
        if try record(in: links) != shipped { try links.place(ShippedVolume.recordPath).write(Array(shipped.utf8)) }
    }

    /// What was shipped to the container that has had the files last, in the form of ``ContainerNames/filesLabel``.
    private func record(in links: FileTree) throws -> String? {
        guard try links.regularFile(ShippedVolume.recordPath) != nil else { return nil }
        return String(decoding: try links.place(ShippedVolume.recordPath).read(limit: Self.recordLimit), as: UTF8.self)
    }

    private func pass(_ file: FileTree.Place, to place: FileTree.Place) throws {
        if canLink { try file.link(to: place) } else { try file.copy(to: place) }
    }

    /// Replaces the links by copies. After a move, layer and volume become replicas, and each is changed in place.
    func separate() throws {
        guard let volume else { return }
        let links = try FileTree(volume)
        let targets = mounts.flatMap { mount in mount.suffixes.map { mount.target + $0 } }
        for target in targets where try links.regularFile(target)?.st_nlink ?? 0 > 1 {
            try links.place(target).copy(to: links.place(target))
        }
    }

    // MARK: From the volume into a container

    /// The paths of the journals that the volume has for files of the device.
    func journalsOfBoundFiles() throws -> [String] {
        guard let volume else { return [] }
        let links = try FileTree(volume)
        return try mounts.filter { $0.fingerprint == nil }.flatMap { mount in
            try mount.suffixes.filter { try links.regularFile(mount.target + $0) != nil }.map { mount.path + $0 }
        }
    }

    /// Puts the volume's files into the layer, which must not be mounted. It can be repeated.
    ///
    /// - Returns: the fingerprints of the files that the container has not got, by their paths in the volume.
    @discardableResult
    func inherit(_ inheritance: Inheritance) throws -> [String: String] {
        guard let volume else { return [:] }
        let links = try FileTree(volume)
        let own = try FileTree(layer)
        var left = ContainerNames.writtenFiles(in: [ContainerNames.filesLabel: try record(in: links) ?? ""])
        for mount in mounts where try gets(mount, shipped: left[mount.target], links, inheritance) {
            left[mount.target] = nil
            for suffix in mount.suffixes {
                if try links.regularFile(mount.target + suffix) != nil {
                    try pass(links.place(mount.target + suffix), to: own.place(mount.path + suffix))
                } else if try own.regularFile(mount.path + suffix) != nil {
                    try own.place(mount.path + suffix).remove()
                }
            }
        }
        return left
    }

    private func gets(_ mount: Mount, shipped: String?, _ links: FileTree, _ inheritance: Inheritance) throws -> Bool {
        guard mount.fingerprint != nil else { return true }
        guard inheritance != .nothing, try links.regularFile(mount.target) != nil else { return false }
        // An adoption brings files that were never shipped.
        guard let shipped else { return inheritance == .restored }
        if shipped == mount.fingerprint { return true }
        return try inheritance != .unlessEdited && Self.isChanged(mount.target, in: links, from: shipped)
    }

    /// The same for the container that holds the files from now on. The caller must have the lock ``changing``.
    ///
    /// - Parameter keep: gets each changed file that leaves the volume, with its path.
    func takeOver(_ inheritance: Inheritance, isForced: Bool, keep: (FileTree.Place, String) throws -> Void) throws {
        guard let volume else { return }
        let links = try FileTree(volume)
        for (target, shipped) in try inherit(inheritance) {
            let unit = try ([""] + Self.journalSuffixes).map { target + $0 }.filter { try links.regularFile($0) != nil }
            if try Self.isChanged(target, in: links, from: shipped) {
                for path in unit { try keep(links.place(path), path) }
            }
            for path in unit { try links.place(path).remove() }
        }
        try refreshNow(isForced: isForced)
    }
}

// MARK: - Journals of the device's files

/// A file of the device and its journals are two pieces of data, and one can be replaced without the other. A database
/// would damage its file with the journal of another state.
extension SingleFileLinks {
    private struct Pairing: Codable, Equatable {
        /// Tells one end of a container from another; nil if it was running.
        var endOfRun: String?
        /// The size and time of each file, by its path in the container.
        var states: [String: String]
    }

    private static let pairingPath = "/.poise-journals"

    private var boundStates: [String: String] {
        mounts.reduce(into: [:]) { states, mount in
            var file = stat()
            guard let source = mount.source, lstat(source, &file) == 0 else { return }
            states[mount.target] = Self.state(of: file)
        }
    }

    private static func state(of file: stat) -> String {
        "\(file.st_size) \(file.st_mtim.tv_sec) \(file.st_mtim.tv_nsec)"
    }

    private func pairing(in links: FileTree) throws -> Pairing? {
        guard try links.regularFile(Self.pairingPath) != nil else { return nil }
        let json = try links.place(Self.pairingPath).read(limit: Self.recordLimit)
        return try? JSON.decode(Pairing.self, from: json)
    }

    /// Notes which state of each file the journals belong to. A change after the container's end is not the app's.
    func pairJournals(endOfRun: String?) throws {
        try Self.changing.withLock { _ in
            guard let volume, isHolder(), try !journalsOfBoundFiles().isEmpty else { return }
            let links = try FileTree(volume)
            let known = try pairing(in: links)
            let present = Pairing(endOfRun: endOfRun, states: boundStates)
            guard known != present, endOfRun == nil || known?.endOfRun != endOfRun else { return }
            try links.place(Self.pairingPath).write(try JSON.encode(present))
        }
    }

    /// Takes the journals of files that have been replaced out of the volume.
    ///
    /// - Parameter keep: gets each of them first, with its path.
    func removeUnpairedJournals(keep: (FileTree.Place, String) throws -> Void) throws {
        guard let volume else { return }
        let links = try FileTree(volume)
        let paired = try pairing(in: links)?.states ?? [:]
        for (target, state) in boundStates where paired[target] != state {
            // The file has been the app's own copy, and has become data of the project.
            guard try links.regularFile(target).map(Self.state) != state else { continue }
            for path in Self.journalSuffixes.map({ target + $0 }) {
                guard let journal = try links.regularFile(path) else { continue }
                if journal.st_size > 0 { try keep(links.place(path), path) }
                try links.place(path).remove()
            }
        }
    }
}

// MARK: - Files

/// The time of a file that was shipped: the present second, with a fraction that any write replaces.
enum ShippedTime {
    fileprivate static let nanoseconds = 100_007_700

    static var now: timespec { timespec(tv_sec: Int(WallClock.nowMilliseconds() / 1_000) - 1, tv_nsec: nanoseconds) }
    /// For an archive.
    static var text: String { "\(now.tv_sec).\(nanoseconds)" }
}

extension stat {
    fileprivate var hasShippedTime: Bool { st_mtim.tv_nsec == ShippedTime.nanoseconds }
    /// Whether nobody has written to it since it was shipped into a volume. Earlier releases gave it the time 0.
    var isAsShipped: Bool { hasShippedTime || st_mtim.tv_sec == 0 }
}

extension FileTree {
    fileprivate func place(_ path: String) throws -> Place {
        guard let below = TreePath(below: path) else { throw FileError("find", path, code: EINVAL) }
        return try place(below)
    }

    /// Makes the folders above it. Only root may enter them, as those in the container may be private.
    fileprivate func makePlace(_ path: String) throws -> Place {
        var above = ""
        for name in path.split(separator: "/").dropLast() {
            above += "/\(name)"
            let folder = try place(above)
            guard try folder.status() == nil else { continue }
            try folder.check("make", mkdirat(folder.folder.descriptor, folder.name, S_IRWXU))
        }
        return try place(path)
    }

    /// Nil if nothing is there, or something else.
    func regularFile(_ path: String) throws -> stat? {
        do {
            return try place(path).status().flatMap { $0.kind == S_IFREG ? $0 : nil }
        } catch let error as FileError where error.isOfChangedTree {
            return nil
        }
    }
}

extension FileTree.Place {
    /// Its first bytes.
    func read(limit: Int) throws -> [UInt8] {
        let file = try open(O_RDONLY)
        var bytes = [UInt8](repeating: 0, count: min(limit, Int(try file.status().st_size)))
        guard !bytes.isEmpty else { return [] }
        let count = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }
        return Array(bytes.prefix(count))
    }

    /// What `make` puts beside this place replaces what is here, in one step.
    private func replace(by make: (Self) throws -> Void) throws {
        let draft = Self(folder: folder, name: Array(".poise-draft".utf8).terminated, path: path)
        try draft.remove()
        // A rename leaves both names if they are of the same file.
        defer { try? draft.remove() }
        try make(draft)
        try check("replace", renameat(folder.descriptor, draft.name, folder.descriptor, name))
    }

    fileprivate func write(_ bytes: [UInt8]) throws {
        try replace { draft in
            let file = try draft.open(O_WRONLY | O_CREAT | O_EXCL)
            try file.write(bytes, at: 0)
            try file.writeToDisk()
        }
    }

    fileprivate func link(to other: Self) throws {
        try other.replace { try check("link", linkat(folder.descriptor, name, $0.folder.descriptor, $0.name, 0)) }
    }

    /// With its owner, mode and times.
    fileprivate func copy(to other: Self) throws {
        let status = try open(O_RDONLY).status()
        try other.replace { draft in
            let file = try draft.open(O_WRONLY | O_CREAT | O_EXCL)
            try forEachChunk { try file.write($0, at: $1) }
            try file.check("set the owner of", fchown(file.descriptor, status.st_uid, status.st_gid))
            try file.check("set the mode of", fchmod(file.descriptor, status.st_mode & ~S_IFMT))
            try file.check("set the time of", futimens(file.descriptor, [status.st_atim, status.st_mtim]))
            try file.writeToDisk()
        }
    }
}
