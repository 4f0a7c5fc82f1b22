import ArgumentParser
import Glibc
import Runtime

/// Puts what the apps of a project have written beside its Compose file, where Docker Compose expects it. The apps must
/// have stopped, with their data on this device. Each step can be repeated, and none deletes what was there.
struct FolderReturn {
    static let records = "\(Installation.stateFolder)/projects"
    /// What follows the name of a database of SQLite or DuckDB in those of its journals.
    static let journals = ["-wal", "-journal", ".wal"]

    /// A file. If it is set, a volume only returns if it was written to after that was made.
    var mark: String?
    /// The volumes that have returned.
    private(set) var returned: [String] = []

    /// Notes which files of a project its apps write to.
    static func remember(_ project: ProjectFacts) throws {
        let (path, text) = ("\(records)/\(project.name)", project.written.compactMap(\.line).map { $0 + "\n" }.joined())
        guard !project.name.isEmpty, Files.text(of: path) != text else { return }
        try Files.makeFolder(records)
        try Files.replace(path, by: text)
    }

    /// Fails only if one still runs here. One that has failed can't be stopped, and needn't be.
    static func stop(_ apps: [String]) async throws -> Bool {
        var options = try RunStateOptions.parse([])
        options.selection.names = apps
        return try await ExitCode.succeeds { try await options.order(.stop) }
            || apps.allSatisfy { try Docker.find("label=poise.app=\($0)", onlyRunning: true).isEmpty }
    }

    mutating func returnAll(of project: String) async throws {
        for mount in try await Installation.facts.bindMounts(of: project) where Files.isFile(mount.path) {
            try await returnFile(mount.path, of: mount.app, at: mount.target)
        }
        let mounts = (Files.text(of: "\(Self.records)/\(project)") ?? "").lines.compactMap(
            ProjectFacts.WrittenMount.init)
        let byPath = Dictionary(mounts.map { ($0.path, $0) }) { first, _ in first }
        // A folder comes before those in it.
        for (written, mount) in byPath.sorted(by: { $0.key < $1.key }) {
            let path = Files.isLink(written) ? Program("readlink", "-f", written).answer ?? written : written
            // A power cut may have come between the two renames.
            if !Files.exists(path), Files.isFile(path.returning) { try Files.rename(path.returning, to: path) }
            let known = try KnownFolders().all().last { $0.project == project }?.mounts.first {
                $0.app == mount.app && $0.target == mount.target
            }
            let kept = known.flatMap { $0.data == $0.name ? $0.place : nil }
            if let place = try await Installation.facts.placeInTree(of: mount.target, of: mount.app) ?? kept {
                try await returnVolume(place, to: path)
                if Files.isFile(path) {
                    try await returnFile(path, of: mount.app, at: mount.target, onlyJournals: true)
                }
            } else if Files.isFile(path) {
                try await returnFile(path, of: mount.app, at: mount.target)
            } else {
                try await returnVolume(mount.volume, to: path)
            }
        }
    }

    /// - Parameter volume: or a path in the `ProjectTree`.
    mutating func returnVolume(_ volume: String, to path: String) async throws {
        guard let source = volume.hasPrefix("/") ? volume : try Docker.folder(ofVolume: volume), Files.exists(source)
        else { return }
        if let mark {
            let newer = Program(
                "find", source, "-type", "f", "-newer", mark, "!", "-name", SyncedTree.earlierRecordName, "-print",
                "-quit")
            guard newer.answer != "" else { return }
        }
        Terminal.note("Copying the newest state of \(path)")
        try await export(volume, for: path)
        unlink("\(path.returning)/\(SyncedTree.earlierRecordName)")
        returned.append(volume)
        try putInPlace(path)
    }

    /// A file that the app has not changed is in no volume, and stays as it is. Of a file of the device only journals
    /// are.
    private func returnFile(_ path: String, of app: String, at target: String, onlyJournals: Bool = false) async throws
    {
        guard let name = try await Installation.facts.place(ofFile: target, of: app) else { return }
        let volume = String(name.prefix { $0 != "/" })
        guard let folder = volume.isEmpty ? "" : try Docker.folder(ofVolume: volume) else { return }
        let source = folder + name.dropFirst(volume.count)
        if !onlyJournals, Files.status(of: source, followsLink: false)?.kind == S_IFREG {
            try await export(name, for: path)
            guard Files.isFile(path.returning) else {
                throw Failure("migrator is older than this command: finish the update, and run this again")
            }
            try putInPlace(path)
        } else if Files.text(of: "\(folder)/.poise-journals")?.contains(Self.state(of: path)) != true {
            // The journal of another state of the file would damage that.
            return
        }
        for suffix in Self.journals {
            guard let journal = Files.status(of: source + suffix, followsLink: false), journal.kind != S_IFLNK,
                journal.st_size > 0
            else { continue }
            // Docker Compose mounts only the database, so its container needs the journal in its own layer.
            for container in try Docker.find("volume=\(path)") {
                let archive = Program("tar", "-C", source.folder, "-c", "./\(source.name)\(suffix)")
                try ExitCode.check(try archive.pipe(into: Docker.program("cp", "-", "\(container):\(target.folder)/")))
            }
            try await export(name + suffix, for: path + suffix)
            Terminal.say(
                """
                Warning: the newest writes of \(path) are in its journal. The present container has it, but a new one \
                won't.
                Let the app close or checkpoint its database before you recreate the container. A copy of the \
                journal is in \((path + suffix).returning).
                """)
        }
    }

    /// As migrator notes the file that a journal belongs to.
    private static func state(of path: String) -> String {
        let status = Files.status(of: path) ?? stat()
        return "\"\(status.st_size) \(status.st_mtim.tv_sec) \(status.st_mtim.tv_nsec)\""
    }

    /// Has the cluster write a volume, or a file `VOLUME/NAME`, beside the path. A path of this device is copied as it
    /// is.
    private func export(_ source: String, for path: String) async throws {
        let partial = "\(path.returning).partial"
        Files.remove(path.returning, partial)
        defer { Files.remove(partial) }
        do {
            try Files.makeFolder(partial, mode: 0o700)
            let tar = Program(
                "tar", "-x", "--no-unquote", "-C", partial, "--strip-components=1", "--numeric-owner", "--xattrs",
                "--xattrs-include=*", "--acls", "--delay-directory-restore", "--warning=none")
            if source.hasPrefix("/") {
                try Program("cp", "-a", source, "\(partial)/export").run()
            } else {
                try await tar.run { try await DataClient(Installation.common).export(source, to: $0) }
            }
            try Files.rename("\(partial)/export", to: path.returning)
        } catch {
            ExitCode.report(error)
            throw Failure("\(path) has not got its newest state: see above why, and run this again")
        }
    }

    /// What was there stays under another name.
    private func putInPlace(_ path: String) throws {
        let new = path.returning
        guard !Program("diff", "-rq", "--no-dereference", new, path).succeeds() else { return Files.remove(new) }
        try Files.sync(new, wholeDisk: true)
        if Files.exists(path), rmdir(path) != 0 {
            let kept = "\(path).before-\(Program("date", "+%F-%H%M%S").answer ?? "\(time(nil))")"
            guard !Files.exists(kept), rename(path, kept) == 0 else {
                throw Failure(
                    "the newest state of \(path) is in \(new), and can't take its place: move its files there yourself")
            }
            Terminal.say("\(path) has the newest data now. What it had before is in \(kept).")
        }
        try Files.rename(new, to: path)
        try Files.sync(path, wholeDisk: true)
    }
}

extension String {
    /// Where the new state of this path is until it is whole and on the disk.
    fileprivate var returning: String { "\(self).from-poise" }
}
