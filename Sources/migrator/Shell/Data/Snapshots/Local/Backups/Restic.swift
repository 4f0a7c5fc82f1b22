import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// Runs restic on the site's repository. Passwords reach it only through its environment.
struct Restic: Sendable {
    /// IDs in one command line.
    private static let forgetLimit = 500
    /// Works if the repository is there.
    private static let probe = ["cat", "config", "--no-lock"]

    /// restic would try a server that doesn't answer for a quarter of an hour.
    var retries = 8
    private let target: BackupTarget
    private let options: [String]
    private let environment: [String]
    /// On a disk, for its cache and its temporary files.
    let folder: String
    /// The name in its locks. restic takes a lock for stale if that has its own host name and a process that it can't
    /// see. So no two devices may have the same, even if both are called `raspberrypi`.
    let hostName: String

    init(
        _ target: BackupTarget, _ access: BackupAccess, key: PublicKey, dockerRoot: String, stateDirectory: String
    ) throws {
        var options = ["--option", "rest.connections=2"]
        hostName = "poise-\(key.description.prefix(16))"
        folder = "\(dockerRoot)/poise-backups"
        try Folder.make("\(folder)/cache")
        var environment = ["RESTIC_CACHE_DIR=\(folder)/cache", "TMPDIR=\(folder)", "HOME=\(folder)", "GOGC=40"]
        if access.repository.hasPrefix("sftp:") {
            let ssh = try Self.prepareSSH(access, in: stateDirectory)
            (options, environment) = (options + ssh.options, environment + ssh.environment)
        }
        if let certificate = access.certificate.map({ Array($0.utf8) }) {
            let file = DurableFile(path: "\(folder)/\(Digest(of: certificate, domain: "poise/authority/1").short).pem")
            if try file.read() != certificate { try file.write(certificate) }
            options += ["--cacert", file.path]
        }
        (self.target, self.options) = (target, options)
        self.environment = environment + access.variables.map { "\($0.name)=\($0.value)" }
    }

    /// A server's key is trusted when this device first sees it.
    private static func prepareSSH(_ access: BackupAccess, in state: String) throws -> (
        options: [String], environment: [String]
    ) {
        try Folder.make("\(state)/programs")
        let files = [
            ("ssh-key", access.sshKey), ("ssh-password", "#!/bin/sh\nprintenv SFTP_PASSWORD\n"),
            // restic ends as soon as ssh has failed, and on a busy device before it has passed on the reason.
            ("programs/ssh", "#!/bin/sh\n/usr/bin/ssh \"$@\" || { sleep 1; exit 255; }\n"),
        ]
        for (name, text) in files {
            let file = DurableFile(path: "\(state)/\(name)")
            if try file.read() != Array(text.utf8) { try file.write(Array(text.utf8)) }
            chmod(file.path, 0o700)
        }
        let arguments =
            "-F none -i \(state)/ssh-key -o UserKnownHostsFile=\(state)/known-hosts "
            + "-o StrictHostKeyChecking=accept-new -o NumberOfPasswordPrompts=1 -o ConnectTimeout=20 "
            + "-o ServerAliveInterval=30 -o LogLevel=ERROR"
        let environment = [
            "SSH_ASKPASS=\(state)/ssh-password", "SSH_ASKPASS_REQUIRE=force", "FIRST_PATH=\(state)/programs:",
        ]
        return (["--option", "sftp.args=\(arguments)"], environment)
    }

    /// - Parameter messages: where its standard error goes, as for the shell.
    private func start(
        _ arguments: [String], in directory: String, _ direction: ChildProcess.Direction, messages: String
    ) throws -> ChildProcess {
        let script = "PATH=$FIRST_PATH$PATH; hostname \(hostName) && cd \"$0\" && exec nice restic \"$@\" 2>\(messages)"
        let shell = ["--uts", "/bin/sh", "-c", script, directory]
        // With `--json` it would print its progress 60 times a second.
        let environment =
            environment
            + (arguments.contains("--json") && !arguments.contains("--quiet") ? ["RESTIC_PROGRESS_FPS=1"] : [])
        return try ChildProcess("/usr/bin/unshare", shell + options + arguments, direction, environment: environment)
    }

    typealias Progress = @Sendable (_ done: Int64, _ total: Int64) -> Void

    /// - Parameter progress: gets bytes, from a command with `--json` and without `--quiet`.
    /// - Returns: the lines that it has printed.
    /// - Throws: `Problem` with plain words.
    @discardableResult
    func run(_ arguments: [String], in directory: String = "/", progress: Progress? = nil) async throws -> [String] {
        let process = try start(arguments, in: directory, .output, messages: "&1")
        var (lines, rest, failures): ([String], [UInt8], Int) = ([], [], 0)
        while case let chunk = try await process.read(), !chunk.isEmpty {
            rest += chunk
            guard let end = rest.lastIndex(of: 0x0A) else { continue }
            let new = rest[..<end].split(separator: 0x0A).map { String(decoding: $0, as: UTF8.self) }
            rest.removeFirst(end + 1)
            lines = lines.suffix(1_000) + new.filter { !$0.hasPrefix(Status.start) }
            if let line = new.last(where: { $0.hasPrefix(Status.start) }),
                let status = try? JSON.decode(Status.self, from: Array(line.utf8))
            {
                progress?(status.restored ?? status.saved ?? 0, status.total ?? 0)
            }
            failures += new.count { $0.contains("returned error, retrying") }
            if new.contains(where: { $0.contains("operation successful after") }) { failures = 0 }
            if failures > retries { process.kill() }
        }
        let status = try await process.finish()
        guard status != 0 else { return lines }
        if status == 11 { try await removeAbandonedLocks() }
        if let message = process.errorMessages { lines.append(message) }
        let problem = problem(status, lines)
        if arguments == Self.probe { throw problem }
        throw await confirmed(problem)
    }

    /// A disk that goes away while restic reads it looks like one that has lost files.
    private func confirmed(_ problem: Problem) async -> any Error {
        guard problem.code == "damaged" else { return problem }
        do { try await run(Self.probe) } catch { return error }
        return problem
    }

    private func problem(_ status: Int32, _ lines: [String]) -> Problem {
        let name = target.name
        let messages = lines.map { line in
            (try? JSON.decode(Message.self, from: Array(line.utf8)))?.text ?? line
        }
        func says(_ words: String...) -> Bool { messages.contains { line in words.contains { line.contains($0) } } }
        let first = messages.first {
            $0.contains("retrying") || $0.hasPrefix("subprocess") || $0.contains("rror") || $0.hasPrefix("Fatal")
        }
        let detail = String(
            (first ?? messages.last ?? "restic has ended with status \(status)").replacing("\n", with: " ").prefix(400))
        let (code, text): (String, String) =
            if status == 10 || says("bucket does not exist") {
                ("no-repository", "\(name) has no backups: if they are on a disk, mount it")
            } else if status == 12 {
                ("wrong-password", "the password doesn't open the backups at \(name)")
            } else if status == 11 {
                (
                    "locked",
                    "the backups are being checked, or a device has left a lock there. "
                        + "Such a lock ends after half an hour"
                )
            } else if says("no space left", "Insufficient Storage", "(507)", "quota exceeded") {
                ("disk-full", "there is no room left for the backups or their files: \(detail)")
            } else if says(
                "(401)", "(403)", "Permission denied (", "Access Denied", "signature we calculated", "Access Key Id")
            {
                ("refused", "\(name) refuses the user or the password")
            } else if says(
                "repository contains errors", "repository is damaged", "ciphertext verification failed",
                "invalid data returned", "loading tree for snapshot")
                || (says("ReadFull(<data/") && says("> does not exist"))
            {
                (
                    "damaged",
                    "the backups at \(name) are damaged: check its disk, "
                        + "and send backups to a new place with `poise backups add`"
                )
            } else if says("x509:") {
                ("untrusted", "the certificate of \(name) isn't trusted. If it is private, add --cacert: \(detail)")
            } else if says("chmod"), says("not supported", "not permitted") {
                ("restic-failed", "the file system of \(name) has no file modes: reach its server by sftp: or rest:")
            } else if says("(503)", "(502)", "no route to host", "i/o timeout") {
                ("restic-failed", "\(name) doesn't answer: is its device or server running? (\(detail))")
            } else if status == 3 {
                ("incomplete", "some files could not be read: \(detail)")
            } else {
                ("restic-failed", "\(name) can't be used: \(detail)")
            }
        return Problem(502, code, text)
    }

    /// A line of `--json` with the progress in bytes.
    private struct Status: Decodable {
        static let start = #"{"message_type":"status""#

        enum CodingKeys: String, CodingKey {
            case restored = "bytes_restored"
            case saved = "bytes_done"
            case total = "total_bytes"
        }

        var restored, saved, total: Int64?
    }

    /// A line of `--json`.
    private struct Message: Decodable {
        struct Failure: Decodable { var message: String }
        var message: String?
        var error: Failure?

        var text: String? { message ?? error?.message }
    }

    // MARK: Reading

    private struct Snapshot: Decodable {
        var id, time: String
        var hostname: String?
        var tags: [String]?

        var isDraft: Bool { SnapshotLabel.isDraft(host: hostname ?? "") }
    }

    private func snapshots(tagged tag: String? = nil) async throws -> [Snapshot] {
        let lines = try await run(["snapshots", "--json", "--no-lock"] + (tag.map { ["--tag", $0] } ?? []))
        return try JSON.decode([Snapshot].self, from: Array((lines.last { $0.hasPrefix("[") } ?? "").utf8))
    }

    /// The backups without drafts, the oldest first.
    func entries(tagged tag: String? = nil) async throws -> [BackupEntry] {
        let confirmed = try await snapshots(tagged: tag).filter { !$0.isDraft }
        return confirmed.map {
            BackupEntry(id: $0.id, time: (RFC3339.nanoseconds($0.time) ?? 0) / 1_000_000, tags: $0.tags ?? [])
        }
        .sorted { $0.time < $1.time }
    }

    private static func check(_ entry: String) throws {
        if Digest(hex: entry) == nil { throw Problem(400, "invalid-json", "that is no name of a backup") }
    }

    /// Bytes that a restore leaves free.
    static let reserve = 8 * Folder.reserve

    /// Writes what is in a folder of a backup into `place`.
    func restore(_ entry: String, folder: String, to place: String, progress: Progress? = nil) async throws {
        try Self.check(entry)
        try Folder.make(place)
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                let command = ["restore", "--json", "--no-lock", "--sparse", "--target", place, "\(entry):/\(folder)"]
                var index: Set<String>?
                while true {
                    do {
                        try await run(command, progress: progress)
                        return
                    } catch { index = try await changedIndex(after: error, since: index) }
                }
            }
            group.addTask {
                while Folder.free(place) > Self.reserve { try await Task.sleep(for: .milliseconds(250)) }
                throw Problem(507, "disk-full", "the device has no room for the files of the backup")
            }
            try await group.next()
            group.cancelAll()
        }
    }

    /// Decides whether to read a backup again. Readers take no lock, so a prune may delete the files that their index
    /// names. It replaces the index before that: only a read that fails under an unchanged index shows damage.
    ///
    /// - Parameter earlier: the files of the index before that read; nil for the first read.
    /// - Returns: the files of the index now.
    /// - Throws: the error, if another read would not help.
    private func changedIndex(after error: any Error, since earlier: Set<String>?) async throws -> Set<String> {
        guard let problem = error as? Problem, ["damaged", "incomplete", "restic-failed"].contains(problem.code),
            let lines = try? await run(["list", "index", "--no-lock"])
        else { throw error }
        let index = Set(lines.filter { Digest(hex: $0) != nil })
        guard index != earlier else { throw error }
        return index
    }

    /// A file of a backup, or a folder as a tar archive.
    func dump(_ entry: String, _ path: String) throws -> Dump {
        try Self.check(entry)
        return Dump(restic: self, command: ["dump", "--no-lock", entry, "/" + path])
    }

    struct Dump: AsyncSequence, AsyncIteratorProtocol, Sendable {
        let restic: Restic
        let command: [String]
        private let messages = "messages-\(Hex.encode(Entropy.bytes(8)))"
        private var process: ChildProcess?
        private var index: Set<String>?
        /// The bytes that were passed on, and those that the present process has written. A new one repeats them.
        private var delivered = 0
        private var position = 0

        init(restic: Restic, command: [String]) {
            self.restic = restic
            self.command = command
        }

        func makeAsyncIterator() -> Self { self }

        mutating func next() async throws -> [UInt8]? {
            while true {
                let current = try process ?? restic.start(command, in: restic.folder, .output, messages: messages)
                process = current
                let chunk = try await current.read()
                position += chunk.count
                if position > delivered {
                    defer { delivered = position }
                    return Array(chunk.suffix(position - delivered))
                }
                guard chunk.isEmpty else { continue }
                guard let failure = try await failure(of: current) else { return nil }
                index = try await restic.changedIndex(after: failure, since: index)
                process = nil
                position = 0
            }
        }

        private func failure(of process: ChildProcess) async throws -> (any Error)? {
            let status = try await process.finish()
            let file = DurableFile(path: "\(restic.folder)/\(messages)")
            defer { unlink(file.path) }
            guard status != 0 else { return nil }
            let text = String(decoding: try file.read() ?? [], as: UTF8.self)
            guard !text.contains("not found in snapshot") else {
                return Problem(404, "unknown-data", "the backup has no such file")
            }
            return await restic.confirmed(restic.problem(status, text.split(separator: "\n").map(String.init)))
        }
    }

    // MARK: Writing

    private static func timeArgument(_ label: SnapshotLabel) -> String {
        String(WallClock.text(label.time).prefix(19).replacing("T", with: " "))
    }

    private static func backup(_ label: SnapshotLabel, tags: [String]) -> [String] {
        let command = ["backup", "--json", "--retry-lock", "2m", "--group-by", "host"]
        return command + ["--host", label.host, "--time", timeArgument(label)] + tags.flatMap { ["--tag", $0] }
    }

    struct Draft: Decodable {
        enum CodingKeys: String, CodingKey {
            case added = "data_added_packed"
            case id = "snapshot_id"
        }

        /// The bytes that the repository has grown by.
        var added: Int64
        var id: String
    }

    private var lost: Problem {
        Problem(502, "restic-failed", "\(target.name) has not kept the new backup: try it again")
    }

    /// Saves files as a draft, which is no backup until it is confirmed.
    ///
    /// - Parameter selection: paths in `directory`, and options that exclude some.
    func saveDraft(
        _ selection: [String], in directory: String, _ label: SnapshotLabel, tags: [String], progress: Progress? = nil
    ) async throws -> Draft {
        let lines = try await run(Self.backup(label.draft, tags: tags) + selection, in: directory, progress: progress)
        guard let draft = lines.compactMap({ try? JSON.decode(Draft.self, from: Array($0.utf8)) }).first else {
            throw lost
        }
        return draft
    }

    func confirm(_ draft: Draft, as label: SnapshotLabel) async throws {
        // Unlike `tag`, this deletes nothing and needn't wait for the backups of other devices.
        let rewrite = ["rewrite", "--new-host", label.host, "--new-time", Self.timeArgument(label), draft.id]
        guard try await runWhenUnlocked(rewrite).contains(where: { $0.hasPrefix("saved new snapshot") }) else {
            throw lost
        }
    }

    /// Removes these backups and the old drafts, and frees their room.
    ///
    /// - Returns: false if the server lets nobody delete. Then nothing was changed.
    func remove(_ expired: [String]) async throws -> Bool {
        // Each app keeps its newest draft: that may be about to be confirmed, and the next backup builds on it.
        let drafts = Dictionary(grouping: try await snapshots().filter(\.isDraft), by: \.hostname)
        var rest = (drafts.values.flatMap { $0.sorted { $0.time < $1.time }.dropLast() }.map(\.id) + expired)[...]
        guard let first = rest.popFirst() else { return true }
        do { try await runWhenUnlocked(["forget", "--quiet", first]) } catch let problem as Problem {
            guard problem.code == "refused" || problem.code == "incomplete" else { throw problem }
        }
        // restic's exit status doesn't tell. A prune would upload what it repacks, and then fail.
        guard try await !snapshots().contains(where: { $0.id == first }) else { return false }
        while !rest.isEmpty {
            try await runWhenUnlocked(["forget", "--quiet"] + rest.prefix(Self.forgetLimit))
            rest = rest.dropFirst(Self.forgetLimit)
        }
        try await runWhenUnlocked(["prune", "--quiet"])
        return true
    }

    /// Saves a stream as one file. If the stream fails, nothing is saved.
    ///
    /// - Parameter progress: gets the bytes so far.
    func save(
        _ chunks: ResponseChunks, as file: String, _ label: SnapshotLabel, tags: [String], progress: (Int64) -> Void
    ) async throws {
        let arguments = Self.backup(label, tags: tags) + ["--quiet", "--stdin", "--stdin-filename", file]
        let process = try start(arguments, in: "/", .input, messages: "&2 >/dev/null")
        do {
            var bytes: Int64 = 0
            for try await chunk in chunks {
                try await process.write(chunk)
                bytes += Int64(chunk.count)
                progress(bytes)
            }
        } catch let error where !(error is ProcessError) {
            process.kill()
            throw error
        } catch {}
        let status = try await process.finish()
        if status != 0 { throw problem(status, [process.errorMessages ?? ""]) }
    }
}
