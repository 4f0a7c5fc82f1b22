import Contracts
import Glibc
import Runtime

/// The folder of a Compose file.
package struct ProjectFolder {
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
    package func location(of file: String) -> String? {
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
    package func contains(_ place: String) -> Bool {
        ([path] + others).contains { place == $0 || place.hasPrefix($0 == "/" ? "/" : $0 + "/") }
    }

    package func text(of name: String) throws(InputError) -> String? {
        guard let location = location(of: absolute(name)) else { return nil }
        do {
            return try DurableFile(path: location).read(limit: 1 << 20).map {
                String(decoding: $0, as: UTF8.self)
            }
        } catch { throw InputError("\(error)", "check the file") }
    }

    /// The name of the volume with a copy of a folder. It has a dot, so that it differs from a declared one.
    package func volume(for place: String, project: String?) -> String {
        Self.volume(for: place.hasPrefix(path + "/") ? String(place.dropFirst(path.count)) : place, project: project)
    }

    static func volume(for relativePath: String, project: String?) -> String {
        ([project ?? "folder"] + ComposeFile.nameParts(ofPath: relativePath)).joined(separator: ".")
    }

    /// Of a secret or config; nil if the file is missing.
    func content(of file: String) throws(InputError) -> [UInt8]? {
        guard let location = location(of: file) else { return nil }
        do { return try DurableFile(path: location).read(limit: FilePack.byteLimit) } catch {
            throw InputError(
                "\(error)", "name a file of at most \(FilePack.byteLimit >> 20) MB that this command may read")
        }
    }
}
