import ArgumentParser
import CHost
import FoundationEssentials
import Glibc
import Runtime

/// Another program, such as `docker` or `ssh`. It gets no standard input unless the caller gives it one, because that
/// may be the rest of the user's script.
struct Program {
    enum Stream {
        case inherited, nothing
        case file(Int32)
    }

    /// What a program has printed.
    struct Result {
        var status: Int32
        var bytes: [UInt8]
        /// Empty unless they were kept.
        var errors: String

        var succeeded: Bool { status == 0 }
        var text: String { String(decoding: bytes, as: UTF8.self).trimmed }
        var lines: [String] { text.lines }
    }

    /// As a shell reports a program that it can't find.
    static let notFound: Int32 = 127

    var words: [String]
    var environment = ProcessInfo.processInfo.environment
    var input = Stream.nothing
    var output = Stream.inherited
    var errors = Stream.inherited

    init(_ words: String...) { self.words = words }
    init(_ words: [String]) { self.words = words }

    static func exists(_ name: String) -> Bool {
        (Environment["PATH"] ?? "").split(separator: ":").contains { access("\($0)/\(name)", X_OK) == 0 }
    }

    func with(input: Stream? = nil, output: Stream? = nil, errors: Stream? = nil) -> Program {
        var copy = self
        copy.input = input ?? self.input
        copy.output = output ?? self.output
        copy.errors = errors ?? self.errors
        return copy
    }

    /// - Parameter variables: nil removes one.
    func setting(_ variables: [String: String?]) -> Program {
        var copy = self
        for (name, value) in variables { copy.environment[name] = value }
        return copy
    }

    /// Without the variables that this command has set, which an installer or Docker Compose would take for settings.
    var withoutSettings: Program {
        var copy = self
        copy.environment = environment.filter { !$0.key.hasPrefix("POISE_") }
        return copy
    }

    /// It is ended after this time, with the status ``timedOut``.
    func limited(toSeconds seconds: Int) -> Program {
        var copy = self
        copy.words = ["timeout", "--foreground", "\(seconds)"] + words
        return copy
    }
    static let timedOut: Int32 = 124

    /// Nil if it can't be started.
    func start() -> Child? {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        // In this order, as with `>&2` and `2>&1` in a shell.
        let streams = [(input, STDIN_FILENO), (output, STDOUT_FILENO), (errors, STDERR_FILENO)]
        for (stream, number) in streams {
            switch stream {
            case .inherited: break
            case .nothing: posix_spawn_file_actions_addopen(&actions, number, "/dev/null", O_RDWR, 0)
            case .file(let file): posix_spawn_file_actions_adddup2(&actions, file, number)
            }
        }
        // The threads of tasks block signals, and this process may ignore some.
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var signals = sigset_t()
        sigemptyset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        for number in Interruption.signals + [SIGPIPE] { sigaddset(&signals, number) }
        posix_spawnattr_setsigdefault(&attributes, &signals)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
        var process: pid_t = 0
        let failure = withPointers { posix_spawnp(&process, words[0], &actions, &attributes, $0, $1) }
        guard failure != 0 else { return Child(process: process) }
        let text = "poise: \(words[0]) can't be started: \(String(cString: strerror(failure)))\n"
        if case .inherited = errors { Files.write(Array(text.utf8), to: STDERR_FILENO) }
        if case .file(let file) = errors { Files.write(Array(text.utf8), to: file) }
        return nil
    }

    func status() -> Int32 { start()?.wait() ?? Self.notFound }

    /// - Throws: its status, after it has said itself what is wrong.
    func run() throws { try ExitCode.check(status()) }

    /// Runs it without any output.
    @discardableResult
    func succeeds() -> Bool { with(output: .nothing, errors: .nothing).status() == 0 }

    /// Keeps its standard output, and with `quietly` also its errors.
    func result(quietly: Bool = false, given bytes: [UInt8]? = nil) throws -> Result {
        let (source, sink, errorSink) = (try bytes.map(MemoryFile.init), try MemoryFile(), try MemoryFile())
        defer { withExtendedLifetime(source) {} }
        let status = with(input: source?.stream, output: sink.stream, errors: quietly ? errorSink.stream : nil).status()
        return Result(status: status, bytes: sink.bytes, errors: errorSink.text.trimmed)
    }

    /// Its output and its errors in one text.
    func log() throws -> Result {
        let sink = try MemoryFile()
        let status = with(output: sink.stream, errors: sink.stream).status()
        return Result(status: status, bytes: sink.bytes, errors: "")
    }

    /// What it prints; nil if it fails.
    var answer: String? { (try? result(quietly: true)).flatMap { $0.succeeded ? $0.text : nil } }

    /// Fails if one of the two does.
    func pipe(into reader: Program) throws -> Int32 {
        let ends = try Self.pipe()
        let children = [with(output: .file(ends.write)).start(), reader.with(input: .file(ends.read)).start()]
        close(ends.read)
        close(ends.write)
        return children.map { $0?.wait() ?? Self.notFound }.last { $0 != 0 } ?? 0
    }

    /// Runs it with what a function writes to a file as its standard input.
    func run(reading write: (Int32) async throws -> Void) async throws {
        let ends = try Self.pipe()
        let child = with(input: .file(ends.read)).start()
        close(ends.read)
        // If it ends early, the function must get an error.
        signal(SIGPIPE, SIG_IGN)
        var failure: (any Error)?
        do { try await write(ends.write) } catch { failure = error }
        close(ends.write)
        let status = child?.wait() ?? Self.notFound
        if let failure { throw failure }
        try ExitCode.check(status)
    }

    static func pipe() throws -> (read: Int32, write: Int32) {
        var ends: [Int32] = [0, 0]
        guard create_pipe(&ends, O_CLOEXEC) == 0 else { throw FileError("make", "a pipe") }
        return (ends[0], ends[1])
    }

    /// It gets this process's streams, signals and ID.
    func replaceThisProcess() throws -> Never {
        var signals = sigset_t()
        sigemptyset(&signals)
        pthread_sigmask(SIG_SETMASK, &signals, nil)
        signal(SIGPIPE, SIG_DFL)
        _ = withPointers { words, _ in execvp(self.words[0], words) }
        throw FileError("start", words[0])
    }

    private func withPointers<T>(_ body: ([UnsafeMutablePointer<CChar>?], [UnsafeMutablePointer<CChar>?]) -> T) -> T {
        let arguments = words.map { strdup($0) } + [nil]
        let variables = environment.map { strdup("\($0)=\($1)") } + [nil]
        defer { for pointer in arguments + variables { free(pointer) } }
        return body(arguments, variables)
    }
}

/// A program that was started.
struct Child {
    let process: pid_t

    @discardableResult
    func wait() -> Int32 {
        var status: Int32 = 0
        while waitpid(process, &status, 0) < 0, errno == EINTR {}
        let (signal, code) = (status & 0x7F, status >> 8 & 0xFF)
        return signal == 0 ? code : Interruption.signalBase + signal
    }

    func end() {
        kill(process, SIGTERM)
        wait()
    }
}

/// A file that no disk has, for what passes between programs. It may have secrets.
final class MemoryFile {
    private static let closesOnExec: UInt32 = 1

    let file: Int32

    init(_ bytes: [UInt8] = []) throws {
        file = create_memory_file("poise", Self.closesOnExec)
        guard file >= 0, Files.write(bytes, to: file) else { throw FileError("write", "a file in memory") }
        lseek(file, 0, SEEK_SET)
    }

    deinit { close(file) }

    func becomeStandardInput() { dup2(file, STDIN_FILENO) }

    var stream: Program.Stream { .file(file) }
    /// By this, the process and root can read it from its beginning.
    var path: String { "/proc/\(getpid())/fd/\(file)" }
    var text: String { String(decoding: bytes, as: UTF8.self) }

    var bytes: [UInt8] {
        lseek(file, 0, SEEK_SET)
        return Files.readToEnd(file)
    }
}

/// The variables of this process.
enum Environment {
    static subscript(name: String) -> String? {
        get { getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 } }
        set { if let newValue { setenv(name, newValue, 1) } else { unsetenv(name) } }
    }

    /// `sudo poise up` means the files of the user.
    static var homeOfUser: String {
        guard geteuid() == 0, let user = Self["SUDO_USER"], let entry = getpwnam(user) else {
            return Self["HOME"] ?? "/"
        }
        return String(cString: entry.pointee.pw_dir)
    }
}

extension String {
    var trimmed: String {
        guard let first = firstIndex(where: { !$0.isWhitespace }), let last = lastIndex(where: { !$0.isWhitespace })
        else { return "" }
        return String(self[first...last])
    }

    var lines: [String] { utf8.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) } }

    /// As one word for any shell of POSIX.
    var quotedForShell: String {
        let isPlain = !isEmpty && allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_./,:@+".contains($0)) }
        guard !isPlain else { return self }
        // By scalars, because a quote with a combining mark is another character, and still a quote.
        return "'" + unicodeScalars.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
    }
}
