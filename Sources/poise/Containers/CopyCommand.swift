import ArgumentParser
import Contracts
import Glibc
import PlannerAPI
import Runtime
import Transport

struct CopyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cp", abstract: "Copy files and folders between this device and an app's container.",
        discussion: """
            One side is APP:PATH, the other a path of this device, or `-` for a tar archive on standard input \
            or output. As with `docker \
            cp`, a folder is copied with all that is in it, and FOLDER/. means only its content. New files on \
            this device belong to the \
            owner of their folder. The app may be stopped. If it is on another device, this one needs the \
            operator's key.
            """)

    @Argument(help: "What is copied.") var source: String
    @Argument(help: "Where to.") var destination: String
    @Flag(name: .shortAndLong, help: "Files from the app keep their owners. Files for the app belong to its user.")
    var archive = false
    @Flag(name: [.customShort("L"), .long], help: "If the source is a link, copy what it leads to.") var followLink =
        false
    @OptionGroup var replica: ReplicaOption
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    /// Nil for a path of this device. One with a colon must begin with `/` or `.`.
    static func remote(_ word: String) -> (app: String, path: String)? {
        guard let colon = word.firstIndex(of: ":"), !word.hasPrefix("/"), !word.hasPrefix(".") else { return nil }
        return (String(word[..<colon]), String(word[colon...].dropFirst()))
    }

    func run() async throws {
        let (from, to) = (Self.remote(source), Self.remote(destination))
        guard let side = from ?? to, from == nil || to == nil, !side.path.isEmpty, !source.isEmpty, !destination.isEmpty
        else {
            throw InputError(
                "one side must be APP:PATH, and the other a path of this device", "try `poise cp web:/etc/hosts .`")
        }
        let app = try await SiteClient(common).arrivedApp(named: replica.name(of: side.app))
        guard let node = app.node else {
            throw InputError(
                "\(app.name) has no container until its next start", "for its data, use `poise run \(app.name) COMMAND`"
            )
        }
        let client = try await SessionClient(on: node, operatorOptions, common)
        let path = side.path.hasPrefix("/") ? side.path : "/" + side.path
        if from == nil { try await send(to: path, app.name, client) } else { try await fetch(path, app.name, client) }
    }

    private func status(_ path: String, _ app: String, _ client: SessionClient, follows: Bool) async throws -> (
        path: String, isFolder: Bool?
    ) {
        var json: [UInt8] = []
        try await client.run(ContainerSession(.stat, app: app, path: path)) { json += $0.content.prefix(1 << 16) }
        guard !json.isEmpty else { return (path, nil) }
        let found: PathStatus = try JSON.decode(from: json)
        guard follows, !found.linkTarget.isEmpty else { return (path, found.isFolder) }
        return try await status(found.linkTarget, app, client, follows: false)
    }

    private func fetch(_ path: String, _ app: String, _ client: SessionClient) async throws {
        let found = try await status(path, app, client, follows: followLink)
        guard let isFolder = found.isFolder else { throw InputError("\(app) has no \(path)", "check the path") }
        let session = ContainerSession(.read, app: app, path: found.path)
        guard destination != "-" else {
            try await client.run(session) { Console.write($0.content) }
            return
        }
        let local = LocalPath(destination, follows: true)
        let target = try CopyTarget(source: path, isFolder: isFolder, typed: destination, local.path, local.isFolder)
        let folder = LocalPath(target.folder, follows: true)
        guard folder.isFolder == true else { throw InputError("there is no folder \(target.folder)", "make it first") }
        let owner =
            archive
            ? [] : ["setpriv", "--reuid=\(folder.owner.user)", "--regid=\(folder.owner.group)", "--clear-groups"]
        let options = [archive ? "--same-owner" : "--no-same-owner", "--same-permissions", "--no-overwrite-dir"]
        let tar = try Tar(
            owner + ["tar", "--no-unquote", "--extract", "--directory", folder.path, target.renaming] + options, "w")
        let progress = TransferProgress("copying \(app):\(path) to \(destination)", total: nil)
        try await client.run(session) { frame in
            progress.add(frame.content.count)
            // tar may end before the zeros that fill an archive's last block.
            if !Console.write(all: frame.content, to: tar.file) { try tar.finish() }
        }
        try tar.finish()
    }

    private func send(to path: String, _ app: String, _ client: SessionClient) async throws {
        let found = try await status(path, app, client, follows: true)
        var session = ContainerSession(.write, app: app, path: found.path)
        session.takesOwner = archive
        guard source != "-" else {
            guard found.isFolder == true else {
                throw InputError("\(app) has no folder \(path)", "name one for the archive")
            }
            try await client.run(session, input: STDIN_FILENO) { _ in }
            return
        }
        let local = LocalPath(source, follows: followLink || source.hasSuffix("/"))
        guard let isFolder = local.isFolder else { throw InputError("there is no file \(source)", "check the path") }
        let target = try CopyTarget(source: source, isFolder: isFolder, typed: path, found.path, found.isFolder)
        session.path = target.folder
        let (folder, name) = isFolder ? (local.path, ".") : CopyTarget.split(local.path)
        let tar = try Tar(
            [
                "tar", "--no-unquote", "--create", "--format=posix", "--directory", folder, target.renaming,
                "--add-file=\(name)",
            ], "r")
        let progress = TransferProgress("copying \(source) to \(app):\(path)", total: isFolder ? nil : local.size)
        try await client.run(session, input: tar.file, progress: progress) { _ in }
        try tar.finish()
    }
}

/// Where a copy goes, by the rules of `docker cp`.
struct CopyTarget: Equatable {
    var folder: String
    /// What the source is called there; `.` if only its content is copied.
    var name: String

    /// - Parameters:
    ///   - typed: the destination as the user has written it.
    ///   - destination: its absolute path.
    ///   - isDestinationFolder: nil if it doesn't exist.
    init(source: String, isFolder: Bool, typed: String, _ destination: String, _ isDestinationFolder: Bool?)
        throws(InputError)
    {
        if isDestinationFolder == true {
            let name = Self.split(source).name
            (folder, self.name) = (destination, name == ".." ? "." : name)
        } else if isFolder, isDestinationFolder == false {
            throw InputError("\(typed) is a file, and \(source) a folder", "name a folder to copy it to")
        } else if !isFolder, typed.hasSuffix("/") || typed.hasSuffix("/.") {
            throw InputError("there is no folder \(typed)", "make it first")
        } else {
            (folder, name) = Self.split(destination)
        }
    }

    static func split(_ path: String) -> (folder: String, name: String) {
        let parts = path.split(separator: "/")
        return ("/" + parts.dropLast().joined(separator: "/"), String(parts.last ?? "."))
    }

    /// An option of GNU tar. It puts every member below the name, so an archive from another device can't write beside
    /// it.
    var renaming: String { "--transform=s,^[^/]*,\(name.map { "\\&,".contains($0) ? "\\\($0)" : "\($0)" }.joined()),S" }
}

/// A path of the device.
struct LocalPath {
    /// Absolute and without links.
    let path: String
    /// Nil if it doesn't exist.
    let isFolder: Bool?
    let size: Int64
    let owner: (user: uid_t, group: gid_t)

    /// - Parameter follows: whether a link at its end is followed.
    init(_ typed: String, follows: Bool) {
        let folder = getcwd(nil, 0)
        defer { free(folder) }
        let start = typed.hasPrefix("/") ? "" : folder.map { String(cString: $0) } ?? ""
        var (done, rest, links) = ([Substring](), "\(start)/\(typed)".split(separator: "/")[...], 0)
        var target = [UInt8](repeating: 0, count: 4_096)
        while let part = rest.popFirst() {
            if part == ".." { _ = done.popLast() }
            guard part != ".", part != ".." else { continue }
            let place = "/" + (done + [part]).joined(separator: "/")
            let length = (follows || !rest.isEmpty) && links < 40 ? readlink(place, &target, 4_096) : 0
            guard length > 0 else {
                done.append(part)
                continue
            }
            if target[0] == 0x2F { done = [] }
            (rest, links) = (
                String(decoding: target[..<length], as: UTF8.self).split(separator: "/")[...] + rest, links + 1
            )
        }
        path = "/" + done.joined(separator: "/")
        var status = stat()
        isFolder = lstat(path, &status) == 0 ? status.st_mode & S_IFMT == S_IFDIR : nil
        (size, owner) = (Int64(status.st_size), (status.st_uid, status.st_gid))
    }
}

/// A running tar with its archive on a pipe. It writes its own errors to standard error.
private final class Tar {
    let file: Int32
    private var pipe: UnsafeMutablePointer<FILE>?

    /// - Parameter mode: `r` to read the archive, `w` to write it.
    init(_ words: [String], _ mode: String) throws(InputError) {
        let all = words + ["--numeric-owner", "--warning=none", "--file=-"]
        let line = all.map { "'\($0.replacing("'", with: "'\\''"))'" }.joined(separator: " ")
        guard let pipe = popen("exec " + line, mode) else { throw InputError("tar can't be started", "try again") }
        (self.pipe, file) = (pipe, fileno(pipe))
    }

    func finish() throws(InputError) {
        guard let pipe = pipe.take(), pclose(pipe) != 0 else { return }
        throw InputError("not everything was copied", "tar says why above")
    }
}
