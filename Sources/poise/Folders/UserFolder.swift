import Compose
import Contracts
import Glibc
import Runtime

/// A project's folder, on this device or on the computer of a client that has sent a copy.
struct UserFolder {
    let computer: String
    /// Tells it from a copy or a fresh clone, and outlives a new name.
    let stamp: String
    /// On its computer. That of this device has no links.
    let path: String
    /// Where this device has the copy; nil for its own folder.
    var copy: String?
    /// What the client has left out of the copy.
    private var omitted: [String] = []

    var isCopy: Bool { copy != nil }

    static var thisComputer: String { Installation.device.isEmpty ? hostName : Installation.device }
    static var hostName: String { Program("uname", "-n").answer ?? "computer" }

    static func stamp(of path: String) -> String? {
        FileOrigin(path).map { "\($0.number) \($0.birth?.seconds ?? 0).\($0.birth?.nanoseconds ?? 0)" }
    }

    init(here path: String) {
        self.path = Files.resolved(path)
        (computer, stamp) = (Self.thisComputer, Self.stamp(of: self.path) ?? "")
    }

    init(_ project: DeliveredProject) {
        guard project.place != project.folder else {
            self.init(here: project.folder)
            return
        }
        self.init(
            computer: project.resolved.folderFacts["computer"]?.first ?? "client",
            stamp: project.resolved.folderFacts["stamp"]?.first ?? Hex.encode(Entropy.bytes(8)), path: project.folder)
        copy = Files.resolved(project.place)
        omitted = (project.resolved.folderFacts["omitted"] ?? []).map { ResolvedProject.absolute($0, in: path) }
    }

    init(computer: String, stamp: String, path: String) {
        let name = computer.filter { !"/:+".contains($0) }.drop { $0 == "." }
        (self.computer, self.stamp, self.path) = (name.isEmpty ? "client" : String(name), stamp, path)
    }

    /// Where a path of its computer leads, as far as this device can tell.
    func real(_ named: String) -> String {
        guard let copy else { return Files.resolved(named) }
        guard let found = location(of: named) else { return named }
        return ResolvedProject.absolute(String(found.dropFirst(copy.count)), in: path)
    }

    /// Where this device has the files of a path; nil if it can't have them. A link in a copy means a file of the
    /// client.
    func location(of named: String) -> String? {
        guard let copy else { return named }
        guard named.isWithin(path) else { return nil }
        let found = Files.resolved(copy + named.dropFirst(path.count))
        return found.isWithin(copy) ? found : nil
    }

    /// A path's place in the ``SyncRecord``.
    func key(of real: String) -> TreePath { TreePath(below: "\(computer)/\(real)") ?? .root }

    func state(of real: String, record: [TreePath: SyncedFile]) throws -> FolderState {
        let left = omitted.filter { $0.isWithin(real) }.compactMap { TreePath(below: String($0.dropFirst(real.count))) }
        return try FolderState(at: location(of: real), record: record, isCopy: isCopy, omitted: left)
    }
}
