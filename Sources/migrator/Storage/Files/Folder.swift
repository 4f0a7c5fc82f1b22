import Contracts
import Glibc
import Runtime

/// Reads, creates and empties folders.
public enum Folder {
    /// The names in a folder, sorted; none if it can't be read.
    public static func names(_ path: String) -> [String] {
        guard let folder = opendir(path) else { return [] }
        defer { closedir(folder) }
        var names: [String] = []
        while let entry = readdir(folder) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) { pointer in
                pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != ".", name != ".." { names.append(name) }
        }
        return names.sorted()
    }

    /// Docker's folder of a container. With the setting `userns-remap` Docker keeps its data in a folder such as
    /// `100000.100000` of its data folder.
    public static func ofContainer(_ id: String, in dockerRoot: String) -> String {
        let usual = "\(dockerRoot)/containers/\(id)"
        guard access(usual, F_OK) != 0 else { return usual }
        let remapped = names(dockerRoot).lazy.filter { $0.allSatisfy { $0.isNumber || $0 == "." } }
            .map { "\(dockerRoot)/\($0)/containers/\(id)" }
        return remapped.first { access($0, F_OK) == 0 } ?? usual
    }

    public static func size(_ path: String) -> Int64 {
        var status = stat()
        return lstat(path, &status) == 0 ? Int64(status.st_size) : 0
    }

    /// Creates the folder and missing parent folders.
    public static func make(_ path: String, mode: mode_t = 0o700) throws {
        var partial = ""
        for part in path.split(separator: "/") {
            partial += "/\(part)"
            if mkdir(partial, mode) != 0, errno != EEXIST { throw FileError("make", partial) }
        }
    }

    /// Removes everything in the folder. Links are removed and not followed.
    public static func empty(_ path: String) throws {
        for name in names(path) {
            let inner = "\(path)/\(name)"
            var status = stat()
            guard lstat(inner, &status) == 0 else { continue }
            if status.st_mode & S_IFMT == S_IFDIR {
                try empty(inner)
                if rmdir(inner) != 0, errno != ENOENT { throw FileError("remove", inner) }
            } else if unlink(inner) != 0, errno != ENOENT {
                throw FileError("remove", inner)
            }
        }
    }

    /// Removes the folder with everything in it, if it exists.
    public static func remove(_ path: String) throws {
        try empty(path)
        if rmdir(path) != 0, errno != ENOENT { throw FileError("remove", path) }
    }

    /// Makes the folder's entries durable, but not their content.
    public static func writeToDisk(_ path: String) throws {
        try OpenFile(open(path, O_RDONLY | O_CLOEXEC), path).writeToDisk()
    }

    /// Bytes that stay free in memory or on a disk that files of other devices are written to.
    public static let reserve: Int64 = 32 << 20

    /// - Throws: `Problem` 507 if hardly any room is left.
    public static func checkRoom(_ path: String, for what: String) throws {
        guard free(path) > reserve else { throw Problem(507, "disk-full", "there is no room for \(what) in \(path)") }
    }

    /// Free bytes on the disk of `path`, without those reserved for root.
    public static func free(_ path: String) -> Int64 {
        var status = statvfs()
        guard statvfs(path, &status) == 0 else { return 0 }
        return Int64(status.f_bavail) * Int64(status.f_frsize)
    }
}
