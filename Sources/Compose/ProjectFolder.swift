import Contracts
import Glibc
import Identity
import Runtime

/// The folder of a Compose file. Files in it come with the apps that mount them.
package struct ProjectFolder {
    /// Bytes and files of one app that come with its description. What is more comes in an archive.
    static let inlineLimit = 48 << 10
    /// Bytes and files that can come with an app at all.
    static let contentLimit = 64 << 20
    private static let fileLimit = 20_000

    /// An absolute path without `.` and `..`.
    let path: String
    /// Files and folders elsewhere that belong to the project, too.
    private let others: [String]
    /// Where its files are on this computer, which may be a copy. If it is set, no other file of this computer is read.
    private let place: String?

    package init(path: String, others: [String] = [], place: String? = nil) {
        self.path = path
        self.others = others
        self.place = place
    }

    /// Where the file that the project names by an absolute path is; nil if the project may not read it.
    func location(of file: String) -> String? {
        guard let place else { return file }
        guard contains(file) else { return nil }
        guard place != path else { return file }
        let copy = place + file.dropFirst(path.count)
        // A link in a copy means a file of the other computer.
        return Self.leads(copy, into: [place]) ? copy : nil
    }

    private static func leads(_ file: String, into folders: [String]) -> Bool {
        func resolved(_ path: String) -> String? {
            guard let real = realpath(path, nil) else { return nil }
            defer { free(real) }
            return String(cString: real) + "/"
        }
        guard let real = resolved(file) else { return false }
        return folders.compactMap(resolved).contains { real.hasPrefix($0) }
    }

    /// `./data`, `../data` or `data` as an absolute path.
    func absolute(_ text: String) -> String {
        var parts = text.hasPrefix("/") ? [] : path.split(separator: "/")
        for part in text.split(separator: "/") where part != "." {
            if part == ".." { _ = parts.popLast() } else { parts.append(part) }
        }
        return "/" + parts.joined(separator: "/")
    }

    /// Whether an absolute path lies in this folder. `docker compose config` writes such paths.
    func contains(_ place: String) -> Bool {
        ([path] + others).contains { place == $0 || place.hasPrefix($0 == "/" ? "/" : $0 + "/") }
    }

    enum Kind { case file, folder, missing, other }

    func kind(of path: String) -> Kind {
        var status = stat()
        guard let location = location(of: path), stat(location, &status) == 0 else { return .missing }
        switch status.st_mode & S_IFMT {
        case S_IFREG: return .file
        case S_IFDIR: return .folder
        default: return .other
        }
    }

    package func text(of name: String) throws(InputError) -> String? {
        guard let location = location(of: absolute(name)) else { return nil }
        do {
            return try DurableFile(path: location).read(limit: 1 << 20).map {
                String(decoding: $0, as: UTF8.self)
            }
        } catch { throw InputError("\(error)", "check the file") }
    }

    /// The name of the volume that takes the place of a folder. It has a dot, so that it differs from a declared one.
    package func volume(for place: String, project: String?) -> String {
        Self.volume(for: place.hasPrefix(path + "/") ? String(place.dropFirst(path.count)) : place, project: project)
    }

    static func volume(for relativePath: String, project: String?) -> String {
        ([project ?? "folder"] + ComposeFile.nameParts(ofPath: relativePath)).joined(separator: ".")
    }

    /// Whether a folder has too much to come with an app.
    static func isLarge(_ path: String) -> Bool {
        var (count, size) = (0, 0)
        walk(path) { _, status in
            count += 1
            size += status.st_mode & S_IFMT == S_IFREG ? Int(status.st_size) : 0
            return count < fileLimit && size <= contentLimit
        }
        return count >= fileLimit || size > contentLimit
    }

    /// It differs after a change of any file, and reads none.
    static func fingerprint(of folder: FolderVolume) -> String {
        var digest = Digest.zero
        walk(folder.location) { location, status in
            let file = folder.path + location.dropFirst(folder.location.count)
            let line = "\(file) \(status.st_size) \(status.st_mtim.tv_sec) \(status.st_mtim.tv_nsec) \(status.st_mode)"
            digest = Digest(of: digest.bytes + line.utf8, domain: "poise/folder/1")
            return true
        }
        return digest.short
    }

    /// It follows no link in the folder.
    ///
    /// - Parameter visit: returns whether to go on.
    private static func walk(_ path: String, _ visit: (String, stat) -> Bool) {
        var rest = [path + "/"]
        while let file = rest.popLast() {
            var status = stat()
            guard lstat(file, &status) == 0 else { continue }
            guard visit(file, status) else { return }
            if status.st_mode & S_IFMT == S_IFDIR { rest += names(in: file).map { "\(file)/\($0)" } }
        }
    }

    /// The file or folder with everything in it, as an app gets it at `target`. A link in it can't give the app other
    /// files of this computer.
    func files(at path: String, target: String, isChangeable: Bool) throws(InputError) -> [AppFile] {
        guard let top = location(of: path) else { return [] }
        let readable = place.map { [top, $0] + others }
        var files: [AppFile] = []
        var size = 0
        var rest = [(top, target)]
        while let (source, place) = rest.popLast() {
            var status = stat()
            guard stat(source, &status) == 0, readable.map({ Self.leads(source, into: $0) }) != false else { continue }
            let isFolder = status.st_mode & S_IFMT == S_IFDIR
            guard isFolder || status.st_mode & S_IFMT == S_IFREG else { continue }
            size += isFolder ? 0 : Int(status.st_size)
            guard size <= Self.contentLimit, files.count + rest.count < Self.fileLimit else {
                throw InputError(
                    "`\(path)` is too large to come with the app",
                    "above \(Self.contentLimit >> 20) MiB, mount the folder that has the file: a folder may have "
                        + "any size"
                )
            }
            var content: [UInt8] = []
            if isFolder {
                for name in Self.names(in: source) { rest.append(("\(source)/\(name)", "\(place)/\(name)")) }
            } else {
                do { content = try DurableFile(path: source).read(limit: Self.contentLimit) ?? [] } catch {
                    throw InputError("\(error)", "let the user that runs this command read it")
                }
            }
            files.append(
                AppFile(
                    path: place, content: content, isFolder: isFolder, mode: UInt16(status.st_mode & 0o7777),
                    owner: status.st_uid, group: status.st_gid, isChangeable: isChangeable))
        }
        // Folders come before what is in them.
        return files.sorted { $0.path.utf8.lexicographicallyPrecedes($1.path.utf8) }
    }

    /// In descending order, without `.` and `..`.
    private static func names(in folder: String) -> [String] {
        guard let handle = opendir(folder) else { return [] }
        defer { closedir(handle) }
        var names: [String] = []
        while let entry = readdir(handle) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != ".", name != ".." { names.append(name) }
        }
        return names.sorted(by: >)
    }
}

/// A folder beside the Compose file that becomes a volume.
package struct FolderVolume: Equatable, Sendable {
    package var path: String
    /// Where this computer has its files.
    package var location: String
    /// Whether its files are too many for the app's specification. Then a command sends them once.
    package var isLarge: Bool
    /// Whether an app may write to it.
    package var isWritten = true
}

extension ComposeFile.Content {
    /// A large folder that no app writes to gets another volume whenever the user has changed it.
    mutating func nameLargeFolders(_ section: inout ComposeSection) {
        for (volume, folder) in folders.sorted(by: { $0.key < $1.key }) where folder.isLarge {
            let name = DataName(kind: .volume, name: volume)
            if let global = apps.first(where: { $0.options.global != nil && $0.data.contains(name) }) {
                section.addError(
                    0, "`\(folder.path)` is too large for the global service `\(global.service)`",
                    "put it on each device, outside of the project's folder")
            }
            guard apps.allSatisfy({ $0.onlyReads(name) }) else { continue }
            let versioned = "\(volume).\(ProjectFolder.fingerprint(of: folder))"
            folders[volume] = nil
            folders[versioned] = FolderVolume(
                path: folder.path, location: folder.location, isLarge: true, isWritten: false)
            for index in apps.indices {
                for (place, mount) in apps[index].volumes.enumerated() where DataName(mount) == name {
                    apps[index].volumes[place].source = versioned
                }
            }
        }
    }
}
