import ArgumentParser
import Contracts
import FoundationEssentials
import Glibc
import Identity
import Runtime
import Transport

/// Work on this device's files that outlasts its command and a power cut: see docs/decisions/0083-operations.md.
///
/// It has a container, which Docker starts again until the work has ended, and a folder:
///
///     title          what the user has typed
///     out, err       its output
///     status         its exit status, once it has ended
///     data/order     the ``Order``
///     data/scratch   a link to a file elsewhere, which is removed at the end
///     data/…         the marks of finished steps, and files of its own
struct Operation: Sendable {
    /// What the command has found out, and the user has agreed to.
    enum Work: Codable {
        case adopt(Adoption)
        case giveBack(AdoptedProject)
        case backUp(BackupWriting)
        case restoreFile(FileRestoration)
        /// See ``AppRestoration/chosen``.
        case restoreApps(chosen: [String])
        case restoreSite(recoveryKey: String)
    }

    struct Order: Codable {
        var work: Work
        /// The command line, which has the options for the work.
        var arguments: [String]
        /// The user's, which Docker Compose reads.
        var environment: [String: String]
        var folder: String
    }

    static let help = """
        The device goes on with the work if this command ends, and resumes it after a power cut. Type the same command \
        to watch it again. Ctrl-C cancels it.
        """

    private static let all = "\(Installation.stateFolder)/operations"
    private static let attempts = 5
    /// How long a resumed operation waits for the services.
    private static let resumptionTime = Duration.seconds(900)
    private static let keptSeconds = 30 * 86_400
    private static let idLength = 12

    let id: String

    init(id: String) { self.id = id }

    /// A subject has one operation at a time.
    init(subject: String) {
        id = String("\(Digest(of: Array(subject.utf8), domain: "poise/subject/1"))".prefix(Self.idLength))
    }

    private var folder: String { "\(Self.all)/\(id)" }
    private var container: String { "poise-operation-\(id)" }
    var dataFolder: String { "\(folder)/data" }

    // MARK: For the command

    /// Has the device do the work, and watches that.
    ///
    /// - Parameter scratch: a file that the operation takes over, and what would remove it otherwise.
    func start(_ work: Work, for invocation: Invocation, scratch: (path: String, removal: Interruption)? = nil)
        async throws
    {
        let image = try Installation.image(of: "planner")
        try Files.makeFolder(Self.all, mode: 0o700)
        guard mkdir(folder, 0o755) == 0 else {
            guard errno == EEXIST else { throw FileError("create", folder) }
            throw Failure("the same command has just been typed elsewhere: run this again to watch it")
        }
        let cancellation = cancelOnInterrupt()
        defer { cancellation.cancel() }
        do {
            try Files.makeFolder(dataFolder)
            if let scratch { symlink(Files.resolved(scratch.path), "\(dataFolder)/scratch") }
            scratch?.removal.cancel()
            try write(work, for: invocation)
            try startContainer(image)
        } catch {
            remove()
            throw error
        }
        if let docker = Docker.folder { try Files.sync(docker, wholeDisk: true) }
        try await watch()
    }

    private func write(_ work: Work, for invocation: Invocation) throws {
        var environment = ProcessInfo.processInfo.environment
        environment["TMPDIR"] = nil
        environment["POISE_OPERATION"] = Hex.encode(Entropy.bytes(16))
        environment["POISE_TERMINAL"] = isatty(STDERR_FILENO) == 1 && Environment["TERM"] != "dumb" ? "yes" : nil
        try Files.replace("\(folder)/title", by: invocation.title)
        try Files.replace("\(folder)/err", by: "")
        // One file keeps the order of the lines.
        if let output = Files.status(of: "/dev/stdout"), Files.status(of: "/dev/stderr")?.isSameFile(as: output) == true
        {
            symlink("err", "\(folder)/out")
        } else {
            try Files.replace("\(folder)/out", by: "")
        }
        let order = Order(
            work: work, arguments: try invocation.arguments(), environment: environment, folder: Files.workingDirectory)
        try DurableFile(path: "\(dataFolder)/order").write(try JSON.encode(order))
        try Files.sync(folder, wholeDisk: true)
    }

    private func startContainer(_ image: String) throws {
        let options = """
            -d --label poise.service=operation --restart always --no-healthcheck --log-driver none --privileged \
            --user 0 --userns host --pid host --network none --entrypoint nsenter
            """
        let onHost = "--target 1 --mount --uts --ipc --net env -i \(CommandFolder.installedCommand) maintain operation"
        let words = "run --name \(container) \(options) \(image) \(onHost) \(id)".split(separator: " ").map(String.init)
        guard Docker.program(words).with(output: .nothing).status() == 0 else {
            throw Failure("Docker can't start a container for this: see poise doctor")
        }
    }

    /// Watches it if it is under way. Call this before any question.
    ///
    /// - Returns: whether it was.
    func rejoin(_ invocation: Invocation) async throws -> Bool {
        guard Files.isFolder(folder) else { return false }
        guard isUnderWay else {
            remove()
            return false
        }
        let present = Files.text(of: "\(folder)/title") ?? ""
        guard present == invocation.title else {
            throw Failure("`\(present)` is under way: type that to watch it, or to cancel it with Ctrl-C")
        }
        Terminal.note("This is under way already")
        let cancellation = cancelOnInterrupt()
        defer { cancellation.cancel() }
        try await watch()
        return true
    }

    private var status: Int32? { Files.text(of: "\(folder)/status").flatMap { Int32($0.trimmed) } }

    /// While Docker doesn't answer, it may still start the container again. It doesn't after `docker stop` or `kill`.
    private var isUnderWay: Bool {
        guard Files.isFolder(folder), status == nil else { return false }
        guard let found = try? Docker.containers([container]) else { return true }
        return found.contains { $0.status != "exited" && $0.status != "dead" }
    }

    private func watch() async throws {
        let (pause, roundsPerQuestion) = (Duration.milliseconds(200), 50)
        let names = [("err", STDERR_FILENO)] + (Files.isLink("\(folder)/out") ? [] : [("out", STDOUT_FILENO)])
        let streams = names.map { (source: open("\(folder)/\($0)", O_RDONLY | O_CLOEXEC), sink: $1) }
        defer { for stream in streams { close(stream.source) } }
        for round in 1... {
            let hasEnded = status != nil || round.isMultiple(of: roundsPerQuestion) && !isUnderWay
            for stream in streams { Files.write(Files.readToEnd(stream.source), to: stream.sink) }
            if hasEnded { break }
            try await Task.sleep(for: pause)
        }
        guard let status else {
            remove()
            throw Failure("somebody has cancelled this: run it again")
        }
        try? Files.replace("\(folder)/seen", by: "")
        try ExitCode.check(status)
    }

    private func cancelOnInterrupt() -> Interruption {
        Interruption(bySignal: { signal in
            guard signal == SIGINT else { return }
            remove()
            Terminal.note(
                "Cancelled. The cluster finishes what it was told to do already: see poise ps. You can run this again")
        })
    }

    private func remove() {
        let (questions, pauseMicroseconds) = (100, useconds_t(300_000))
        Docker.program("rm", "-fv", container).succeeds()
        // It may be removing itself, and its name must be free.
        for _ in 0..<questions {
            guard Docker.program("inspect", container).succeeds() else { break }
            usleep(pauseMicroseconds)
        }
        removeData()
        Files.remove(folder)
    }

    private func removeData() {
        if let scratch = try? FileManager.default.destinationOfSymbolicLink(atPath: "\(dataFolder)/scratch") {
            unlink(scratch)
        }
        Files.remove(dataFolder)
    }

    /// Those that have failed while nobody watched.
    static var unseenFailures: [HostFinding] {
        Files.names(in: all).map(Operation.init(id:)).compactMap { operation in
            let folder = operation.folder
            guard operation.status ?? 0 != 0, !Files.exists("\(folder)/seen") else { return nil }
            let cause = Files.text(of: "\(folder)/err")?.lines.last?.split(separator: "poise: ").last ?? ""
            return HostFinding(
                problem: "`\(Files.text(of: "\(folder)/title") ?? "")` has failed: \(cause)",
                advice: "read \(folder)/err, and run it again. To drop this message, remove that folder")
        }
    }

    // MARK: In its container

    func mark(of step: String) -> String { "\(dataFolder)/done-\(step)" }
    func isDone(_ step: String) -> Bool { Files.exists(mark(of: step)) }
    func markDone(_ step: String) throws { try Files.replace(mark(of: step), by: "") }

    func perform() async throws {
        if status == nil, let order = Files.bytes(of: "\(dataFolder)/order") {
            for (name, number) in [("out", STDOUT_FILENO), ("err", STDERR_FILENO)] {
                dup2(open("\(folder)/\(name)", O_WRONLY | O_APPEND | O_CLOEXEC), number)
            }
            var status: Int32 = 0
            do { try await attempt(order) } catch { status = ExitCode.report(error).rawValue }
            fflush(nil)
            // A shutdown makes steps fail, too.
            if status != 0, !isDone("attempt-\(Self.attempts)"), await !Installation.servicesAnswer() {
                throw ExitCode.failure
            }
            // First, because the disk may be full, and because the order must never run again.
            removeData()
            try Files.replace("\(folder)/status", by: "\(status)\n")
        }
        for old in Files.names(in: Self.all).map(Operation.init(id:)) where old.status != nil {
            if time(nil) - (Files.status(of: old.folder)?.st_mtim.tv_sec ?? 0) > Self.keptSeconds {
                Files.remove(old.folder)
            }
        }
        Docker.program("rm", "-fv", container).succeeds()
    }

    private func attempt(_ saved: [UInt8]) async throws {
        let otherVersion = Failure("another version of Poise has begun this: see poise ps, and run it again")
        guard let order = try? JSON.decode(Order.self, from: saved) else { throw otherVersion }
        for (name, value) in order.environment { Environment[name] = value }
        _ = Files.enter(order.folder)
        let invocation = try Invocation(order.arguments)
        let command = try invocation.parse()
        let interruptedAt = try await prepareAttempt()
        if command is RestoreCommand { try Self.refuseLateRestore(interruptedAt) }
        try await AppLookup.inFolder(of: invocation.choice.name) {
            switch (order.work, command) {
            case (.adopt(let adoption), let adopt as AdoptCommand): try await adoption.perform(adopt, in: self)
            case (.giveBack(let project), _): try await project.giveBack(in: self)
            case (.backUp(let writing), let backup as BackupCommand): try await writing.perform(backup, in: self)
            case (.restoreFile(let file), let restore as RestoreCommand): try await file.perform(restore, in: self)
            case (.restoreApps(let chosen), let restore as RestoreCommand):
                try await AppRestoration(command: restore, chosen: chosen).run()
            case (.restoreSite(let key), let restore as RestoreCommand):
                try await SiteRestoration(key, restore).run()
            default: throw otherVersion
            }
        }
    }

    /// - Returns: when the attempt before was interrupted, in seconds since 1970; nil for the first one.
    private func prepareAttempt() async throws -> Int? {
        guard let attempt = (1...Self.attempts).first(where: { !isDone("attempt-\($0)") }) else {
            throw Failure("it was interrupted \(Self.attempts) times: see poise doctor")
        }
        try markDone("attempt-\(attempt)")
        guard attempt > 1 else { return nil }
        let interruptedAt = Files.status(of: "\(folder)/err")?.st_mtim.tv_sec
        Terminal.note("Resuming after an interruption")
        let deadline = ContinuousClock.now + Self.resumptionTime
        while .now < deadline {
            Installation.linkSockets()
            let isHeard = try? await Installation.facts.isHeard(Installation.device)
            if isHeard == true, await Installation.servicesAnswer() { return interruptedAt }
            try await Task.sleep(for: .seconds(2))
        }
        throw Failure("the services have not come back after an interruption: see poise doctor")
    }

    /// Apps have gone on meanwhile, and nobody expects them to go back any more.
    private static func refuseLateRestore(_ interruptedAt: Int?) throws {
        let hour = 3_600
        guard let interruptedAt, time(nil) - interruptedAt >= hour else { return }
        throw Failure(
            "the restore was interrupted for more than an hour, and has not gone on: see poise ps, and run it again")
    }
}
