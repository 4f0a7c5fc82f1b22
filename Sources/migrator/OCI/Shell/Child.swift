import CSystemCalls
import Glibc
import OCICore

/// Another process of the runtime, or a program that it has started.
///
/// The runtime has only one thread when it forks, so the copy can do everything.
final class Child {
    let id: pid_t
    /// It can be read when the process has ended.
    let handle: Descriptor
    private var status: Int32?

    private init(_ id: pid_t) throws(RuntimeError) {
        (self.id, handle) = (id, try Descriptor(systemCall(SYS_pidfd_open, id, 0), "a process can't be watched"))
    }

    /// Runs a function in a copy of this process. It goes on if this one is killed.
    convenience init(running work: () -> Int32) throws(RuntimeError) {
        let id = try checked(linux_fork(), "no process can be started")
        if id == 0 { _exit(work()) }
        try self.init(id)
    }

    /// Starts a program in a process group of its own.
    ///
    /// - Parameters:
    ///   - first: a folder in which the program looks first for others.
    ///   - output: a file for all that it prints; nil for the runtime's own output.
    convenience init(_ command: [String], first: String? = nil, output: String? = nil) throws(RuntimeError) {
        try self.init(running: {
            setpgid(0, 0)
            if let output { Self.redirect([1, 2], to: output) }
            if let first { Environment["PATH"] = "\(first):\(Environment["PATH"] ?? "")" }
            return Self.become(command)
        })
    }

    /// Replaces this process by a program.
    ///
    /// - Returns: the exit status if that fails.
    static func become(_ command: [String]) -> Int32 {
        let words = command.map { strdup($0.forC) } + [nil]
        signal(SIGPIPE, SIG_DFL)
        execvp(command[0].forC, words)
        say("\(RuntimeError(failed: "\(command[0]) can't be started"))")
        return 127
    }

    static func redirect(_ numbers: [Int32], to path: String) {
        guard let file = try? Descriptor(path: path, O_RDWR | O_CREAT | O_TRUNC) else { return }
        withExtendedLifetime(file) { for number in numbers { dup2(file.number, number) } }
    }

    /// Whether a program ends well. What it prints is dropped.
    static func succeeds(_ command: String...) -> Bool { (try? Child(command, output: "/dev/null"))?.wait() == 0 }

    /// Runs a function in a copy of this process, and waits for it. What the function does to its process ends with that.
    static func isolated(_ what: String, _ work: () throws -> Void) throws {
        var ends: [Int32] = [0, 0]
        try checked(ends.withUnsafeMutableBytes { systemCall(SYS_pipe2, $0, O_CLOEXEC | O_NONBLOCK) }, what)
        let (input, output) = (try Descriptor(ends[0], what), try Descriptor(ends[1], what))
        let child = try Child(running: {
            do { try work() } catch {
                try? output.write(Array("\(error)".rawBytes.prefix(4_096)))
                return 1
            }
            return 0
        })
        guard child.wait() == 0 else {
            throw RuntimeError(input.read().map { String(rawBytes: $0) } ?? "\(what) has ended too early")
        }
    }

    /// Runs a function in a process of its own, with a lock on a file. It runs to its end also if this process is
    /// killed, as happens when containerd restarts.
    ///
    /// - Returns: its exit status.
    static func run(holding path: String, _ work: () -> Int32) throws -> Int32 {
        let lock = try Descriptor(path: path, O_RDWR | O_CREAT)
        try checked(flock(lock.number, LOCK_EX), path)
        let status = try Child(running: work).wait()
        flock(lock.number, LOCK_UN)
        return status
    }

    var hasEnded: Bool { Descriptor.wait(for: [handle], seconds: 0) != nil }

    /// - Parameter seconds: after so many it is killed, with its process group.
    /// - Returns: its exit status, as a shell has it.
    @discardableResult
    func wait(seconds: Double? = nil) -> Int32 {
        if let status { return status }
        if let seconds, Descriptor.wait(for: [handle], seconds: seconds) == nil { kill(-id, SIGKILL) }
        var found: Int32 = 0
        while waitpid(id, &found, 0) < 0, errno == EINTR {}
        status = found & 127 == 0 ? found >> 8 & 255 : 128 + found & 127
        return status ?? 0
    }
}

enum Environment {
    static subscript(name: String) -> String? {
        get { getenv(name).map { String(fromC: $0) } }
        set { setenv(name, (newValue ?? "").forC, 1) }
    }
}

/// Prints a line on the standard error.
func say(_ text: String) {
    let bytes = (text + "\n").rawBytes
    _ = write(2, bytes, bytes.count)
}

/// Two named pipes, through which a program that runc or CRIU has started asks the runtime whether to go on.
final class Conversation {
    private let questions: Descriptor
    private let answers: Descriptor

    init(_ question: String, _ answer: String) throws {
        for path in [question, answer] {
            files.remove(path)
            try checked(mkfifo(path.forC, 0o600), path)
        }
        (questions, answers) = (try Descriptor(path: question, O_RDWR), try Descriptor(path: answer, O_RDWR))
    }

    /// - Returns: false after the time, or if the process has ended from which the question would come.
    @discardableResult
    func waitForQuestion(seconds: Double, of child: Child? = nil) -> Bool {
        Descriptor.wait(for: [questions] + (child.map { [$0.handle] } ?? []), seconds: seconds) === questions
    }

    /// It may come before the question.
    func answer(_ text: String) { try? answers.write(text.rawBytes) }

    /// - Returns: nil if the runtime has ended, or doesn't answer in time.
    static func ask(_ question: String, _ answer: String, seconds: Double) -> String? {
        guard let answers = try? Descriptor(path: answer, O_RDONLY | O_NONBLOCK),
            (try? Descriptor(path: question, O_WRONLY | O_NONBLOCK).write([10])) != nil,
            Descriptor.wait(for: [answers], seconds: seconds) != nil, let bytes = answers.read(), !bytes.isEmpty
        else { return nil }
        return String(rawBytes: bytes)
    }
}

extension RuncCall {
    var state: RuncState { get throws { try RuncState(try files.bytes("\(stateFolder)/state.json")) } }

    func has(_ file: RequestFile) -> Bool { files.exists(path(file)) }
    func lines(of file: RequestFile) -> [String] { ((try? files.read(path(file))) ?? "").lines }
    func mark(_ file: RequestFile) throws { try files.write("", to: path(file)) }
    func remove(_ all: RequestFile...) { for file in all { files.removeTree(path(file)) } }

    /// Waits until migrator closes a pipe. The time limit is for the case that migrator has died before it had opened it.
    func waitForMigrator(at pipe: RequestFile, seconds: Double) {
        guard files.status(of: path(pipe))?.isPipe == true,
            let file = try? Descriptor(path: path(pipe), O_RDONLY | O_NONBLOCK)
        else { return }
        _ = Descriptor.wait(for: [file], seconds: seconds)
    }

    /// Runs a function while no other checkpoint or restore of the container is made.
    ///
    /// - Returns: its exit status.
    func exclusively(_ work: () -> Int32) throws -> Int32 { try Child.run(holding: path(.lock), work) }

    /// Notes the end of a step of the pause.
    func note(_ step: String, isFirst: Bool = false) {
        try? Descriptor(path: path(.steps), O_WRONLY | O_CREAT | (isFirst ? O_TRUNC : O_APPEND)).write(
            "\(now) \(step)\n".rawBytes)
    }
}
