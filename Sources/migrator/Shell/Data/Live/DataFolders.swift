import CLinux
import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime

/// The device's folders whose content is data of apps: those of `POISE_DATA`, and the ``ProjectTree``.
///
/// Apps write there, so a link in such a folder may lead anywhere. Paths are those of the device, unless they are
/// called a place: that is where migrator finds them.
struct DataFolders: Sendable {
    /// Poise's own folder on each file system with data. What is set aside there moves at once, whatever its size.
    static let ownFolder = ".poise"
    /// A single file travels as a folder with a file of this name.
    static let singleFile = ".poise-single-file"

    var roots: [String] = []
    /// Paths that apps may use wherever they lead (`POISE_PATHS`).
    var allowed: [String] = []
    /// The place of the device's `/`.
    var host = "/host/root"
    var mountsFile = "/proc/self/mountinfo"

    var mounts: MountTable { MountTable(file: mountsFile, root: host) }

    /// Gives the ``ProjectTree`` its place beside the volumes, on the disk that the user has chosen for those. If that
    /// fails, apps that need it are refused.
    func linkProjectTree(into dockerRoot: String) {
        guard roots.contains(ProjectTree.root), Self.kind(at: host + dockerRoot) != nil else { return }
        let (link, folder) = (host + ProjectTree.root, "\(dockerRoot)/poise-folders")
        mkdir(host + folder, 0o755)
        guard (try? followLinks(ProjectTree.root)) != (try? followLinks(folder)) else { return }
        unlink(link)
        symlink(folder, link)
    }

    /// The data folder that the path lies below.
    func root(of path: String) -> String? {
        roots.filter { path.normalizedPath.hasPrefix($0 + "/") }.max { $0.count < $1.count }
    }

    /// Whether the path moves with its app. One on a network file system doesn't.
    func isCarried(_ path: String) -> Bool {
        root(of: path) != nil && mounts.entry(of: path.normalizedPath)?.isShared != true
    }

    /// Follows the links in a path as the device would. Its end need not exist.
    ///
    /// - Throws: `Problem` if that leads out of its data folder.
    func resolve(_ path: String) throws -> String {
        let real = try followLinks(path)
        guard let root = root(of: path), Facts.forbidden([path], allowed: allowed) != nil else { return real }
        guard real.hasPrefix(try followLinks(root) + "/") else {
            throw Self.refusal("\(path) leads out of \(root) through a link: remove the link, or name another path")
        }
        guard !real.split(separator: "/").contains(Self.ownFolder[...]) else {
            throw Self.refusal("\(path) is where Poise keeps what it has set aside: name another path")
        }
        return real
    }

    private func followLinks(_ path: String) throws -> String {
        var (real, rest, links): ([Substring], [Substring], Int) = ([], path.split(separator: "/").reversed(), 0)
        var target = [UInt8](repeating: 0, count: 4_096)
        while let name = rest.popLast() {
            if name == ".." { _ = real.popLast() }
            if name == ".." || name == "." { continue }
            let place = host + "/" + (real + [name]).joined(separator: "/")
            let count = target.withUnsafeMutableBytes { bytes in
                bytes.baseAddress.map { readlink(place, $0.assumingMemoryBound(to: CChar.self), bytes.count) } ?? -1
            }
            guard count > 0 else {
                real.append(name)
                continue
            }
            links += 1
            guard links <= 40 else { throw Self.refusal("\(path) has links that lead to each other: remove them") }
            if target[0] == 0x2F { real = [] }
            rest += String(decoding: target[..<count], as: UTF8.self).split(separator: "/").reversed()
        }
        return "/" + real.joined(separator: "/")
    }

    /// The real path of data that is to be sent, replaced or set aside.
    ///
    /// - Throws: `Problem` if that is impossible.
    func locate(_ path: String) throws -> String {
        guard let root = root(of: path) else {
            throw Self.refusal("\(path) is not below a folder of this device's POISE_DATA")
        }
        let real = try resolve(path)
        // The site tells by their paths which apps use the same files.
        guard real == (try followLinks(root)) + path.normalizedPath.dropFirst(root.count) else {
            throw Self.refusal("\(path) is a link to \(real), so it can't move: name that path in the Compose file")
        }
        try checkDisk(of: real)
        let mounts = mounts
        if let inner = mounts.entries.first(where: { ($0.point + "/").hasPrefix(real + "/") }) {
            throw Self.refusal(
                "\(path) can't move, because a file system is mounted at \(inner.point): give the app a folder on that "
                    + "file system, and none around it")
        }
        guard mounts.entry(of: real)?.isShared != true else {
            throw Self.refusal("\(path) leads to \(real) on a network file system: name that path in the Compose file")
        }
        return real
    }

    /// A disk may be mounted late. Files must not get into the empty folder beneath it.
    func checkDisk(of real: String) throws {
        guard let point = try missingDisk(of: real) else { return }
        throw Problem(
            409, ContainerRuntime.missingDisk,
            "the app uses files of \(point), and nothing is mounted there, though /etc/fstab says so: mount \(point)")
    }

    /// The mount point above a path for which /etc/fstab has a disk that is not mounted.
    func missingDisk(of real: String) throws -> String? {
        let table = String(decoding: (try? DurableFile(path: host + "/etc/fstab").read()) ?? [], as: UTF8.self)
        let mounted = mounts.entries.map(\.point)
        for line in table.split(separator: "\n") {
            let words = line.split(whereSeparator: \.isWhitespace)
            guard words.count > 1, !words[0].hasPrefix("#"), words[1].hasPrefix("/"), words[1] != "/" else { continue }
            let point = try followLinks(MountTable.unescaped(words[1]))
            if (real + "/").hasPrefix(point + "/"), !mounted.contains(point) { return point }
        }
        return nil
    }

    static func refusal(_ reason: String) -> Problem { Problem(409, "refused", reason) }

    // MARK: Files

    /// Opens a real path. It fails if a link has got into it meanwhile.
    func open(_ real: String, _ flags: Int32 = O_RDONLY | O_DIRECTORY) throws -> OpenFile {
        let top = try OpenFile(Glibc.open(host, O_RDONLY | O_DIRECTORY | O_CLOEXEC), host)
        let (openat2, noLinks, beneath): (Int, UInt64, UInt64) = (437, 4, 8)
        let how = [UInt64(flags | O_CLOEXEC), 0, noLinks | beneath]
        return try withExtendedLifetime(top) {
            try OpenFile(Int32(open_by_system_call(openat2, Int(top.descriptor), "." + real, how, 24)), real)
        }
    }

    /// A real path as a name in an open folder.
    func entry(_ real: String) throws -> FileTree.Place {
        let name = Array((real.split(separator: "/").last ?? ".").utf8)
        return FileTree.Place(
            folder: try open(Self.parent(real)), name: name.terminated,
            path: TreePath.root.appending(Array(real.dropFirst().utf8)))
    }

    static func parent(_ path: String) -> String { "/" + path.split(separator: "/").dropLast().joined(separator: "/") }

    /// Makes the folders of a real path that are missing.
    func make(_ real: String, mode: mode_t = 0o755, owner: (user: uid_t, group: gid_t)? = nil) throws {
        guard Self.kind(at: host + real) == nil, real != "/" else { return }
        try make(Self.parent(real), owner: root(of: Self.parent(real)) == nil ? nil : owner)
        let entry = try entry(real)
        if mkdirat(entry.folder.descriptor, entry.name, mode) != 0 {
            guard errno == EEXIST else { throw FileError("make", real) }
            return
        }
        let folder = try entry.open(O_RDONLY | O_DIRECTORY)
        try folder.check("set the mode of", fchmod(folder.descriptor, mode))
        if let owner { try folder.check("set the owner of", fchown(folder.descriptor, owner.user, owner.group)) }
    }

    /// Renames a real path, for good. Only an empty folder is ever replaced.
    func rename(_ real: String, to new: String) throws {
        let (from, to) = (try entry(real), try entry(new))
        if let kind = try to.status()?.kind, kind != S_IFDIR { throw FileError("rename", real, code: EEXIST) }
        try from.check("rename", renameat(from.folder.descriptor, from.name, to.folder.descriptor, to.name))
        try to.folder.check("sync", fsync(to.folder.descriptor))
        try from.folder.check("sync", fsync(from.folder.descriptor))
    }

    /// Removes a real path with everything in it, if it exists.
    func remove(_ real: String) throws {
        guard Self.kind(at: host + real) != nil else { return }
        if let inner = mounts.entries.first(where: { ($0.point + "/").hasPrefix(real + "/") }) {
            throw Self.refusal("\(real) is not removed, because a file system is mounted at \(inner.point)")
        }
        try entry(real).remove()
    }

    /// Makes a folder of Poise on the file system of a path.
    ///
    /// - Returns: its real path.
    func makeOwnFolder(_ name: String, for path: String) throws -> String {
        let own = try ownFolder(for: path)
        try make(own, mode: 0o700)
        try make("\(own)/\(name)", mode: 0o700)
        return "\(own)/\(name)"
    }

    func ownFolder(for path: String) throws -> String {
        let parent = Self.parent(try resolve(path))
        let tops = [try root(of: path).map(followLinks) ?? parent, mounts.entry(of: parent)?.point ?? "/"]
        return "\(tops.max { $0.count < $1.count } ?? parent)/\(Self.ownFolder)".normalizedPath
    }

    /// A short name that stands for a path.
    static func shortName(_ path: String) -> String {
        let digest = Digest(of: Array(path.utf8), domain: "poise/folder/1").short
        return "\(String(decoding: (path.split(separator: "/").last ?? "").utf8.prefix(80), as: UTF8.self))-\(digest)"
    }

    /// Whether anything but empty folders is at the place.
    func hasFiles(_ place: String) -> Bool {
        func hasFiles(_ entry: FileTree.Place) throws -> Bool {
            try entry.status()?.kind != S_IFDIR || entry.content().contains(where: hasFiles)
        }
        guard let kind = Self.kind(at: place) else { return false }
        return kind != S_IFDIR || (try? hasFiles(FileTree(place).place(.root))) ?? true
    }

    /// Nil if nothing is at the place.
    static func kind(at place: String) -> mode_t? {
        var status = stat()
        return lstat(place, &status) == 0 ? status.kind : nil
    }

    /// When the file was made or, if the file system doesn't know that, its number. Numbers are used again. Nil if
    /// nothing is at the place.
    static func stamp(at place: String) -> String? {
        FileOrigin(place).map { origin in origin.birth.map { "\($0.seconds).\($0.nanoseconds)" } ?? "\(origin.number)" }
    }
}

// MARK: - Sending and receiving

extension DataFolders {
    /// Opens a folder or a single file to send it.
    ///
    /// - Parameter inner: paths in it that the app has mounted, too.
    func openToSend(_ path: String, with inner: [String]) throws -> OpenFile {
        let real = try locate(path)
        for other in inner where !(try resolve(other)).hasPrefix(real + "/") {
            throw Self.refusal("\(other) is a link out of \(path), so it can't move: name the path that it leads to")
        }
        switch Self.kind(at: host + real) {
        case S_IFDIR: return try open(real)
        case S_IFREG: break
        case nil: throw Self.refusal("\(path) is gone from this device, though the app uses it")
        default: throw Self.refusal("\(path) is neither a file nor a folder, so it can't move")
        }
        // With a second name, the file is the content of a folder.
        let folder = try makeOwnFolder("file-\(Self.shortName(path))", for: path)
        let (file, second) = (try entry(real), try entry("\(folder)/\(Self.singleFile)"))
        if try second.status()?.st_ino != file.status()?.st_ino {
            try second.remove()
            guard linkat(file.folder.descriptor, file.name, second.folder.descriptor, second.name, 0) == 0 else {
                throw Self.refusal(
                    "\(FileError("make a hard link to", path)): give the app the folder around this file")
            }
        }
        return try open(folder)
    }

    /// Removes the second name that ``openToSend(_:with:)`` has given to a single file.
    func forgetSingleFile(_ path: String) throws {
        try remove("\(try ownFolder(for: path))/file-\(Self.shortName(path))")
    }

    /// If a single file has arrived, it takes the place of the folder that it came in. It can be repeated.
    func placeSingleFile(_ path: String) throws {
        let real = try resolve(path)
        let name = "arrived-\(Self.shortName(path))"
        let wrapper = "\(try ownFolder(for: path))/\(name)"
        if Self.kind(at: "\(host)\(real)/\(Self.singleFile)") == S_IFREG, Folder.names(host + real).count == 1 {
            try remove(wrapper)
            try rename(real, to: try makeOwnFolder(name, for: path))
        }
        guard Self.kind(at: host + wrapper) != nil else { return }
        if Self.kind(at: host + real) == nil { try rename("\(wrapper)/\(Self.singleFile)", to: real) }
        try remove(wrapper)
    }
}
