import ArgumentParser
import CHost
import Dispatch
import Glibc

/// What is wrong and what to do, as the user reads it after `poise: `. The exit status is 1.
struct Failure: Error, Equatable, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// As an error, an exit status ends the command silently: the user knows the cause already.
extension ExitCode {
    static func check(_ status: Int32) throws { if status != 0 { throw ExitCode(status) } }

    /// Tells the user of an error.
    @discardableResult
    static func report(_ error: any Error) -> ExitCode {
        if let status = error as? ExitCode { return status }
        Terminal.warn(error is Failure ? "poise: \(error)" : "Error: \(error)")
        return error is ValidationError ? .validationFailure : .failure
    }

    /// Tells the user of an error of the parser, with the command's usage.
    static func report(mistake: any Error, of root: any ParsableCommand.Type) -> ExitCode {
        let (status, text) = (root.exitCode(for: mistake), root.fullMessage(for: mistake))
        if status.isSuccess { Terminal.say(text) } else { Terminal.warn(text) }
        return status
    }

    /// Runs a step whose failure doesn't end the command by itself, and tells the user of its error.
    static func succeeds(_ step: () async throws -> Void) async -> Bool {
        do { try await step() } catch { return report(error).isSuccess }
        return true
    }
}

/// Talks with the user.
enum Terminal {
    private static let device = "/dev/tty"

    static var isInteractive: Bool { isatty(STDIN_FILENO) == 1 && isatty(STDOUT_FILENO) == 1 }

    /// Also if the standard streams lead elsewhere.
    static var exists: Bool { withDevice { $0 != nil } }

    static func say(_ line: String) {
        fflush(nil)
        Files.write(Array("\(line)\n".utf8), to: STDOUT_FILENO)
    }

    static func warn(_ line: String) {
        fflush(nil)
        Files.write(Array("\(line)\n".utf8), to: STDERR_FILENO)
    }

    static func note(_ line: String) { warn("… \(line)") }

    /// Asks on the terminal, because the standard input may be a script. Without one, that has only ``PipedAnswers``.
    static func confirms(_ question: String) throws -> Bool {
        guard let answer = withDevice({ ask("\(question) [Y/n] ", from: $0 ?? STDIN_FILENO) }) else {
            throw Failure("there is nobody to answer: add --yes")
        }
        return ["", "y", "yes"].contains(answer.lowercased())
    }

    static func ask(_ question: String, from file: Int32) -> String? {
        Files.write(Array(question.utf8), to: STDERR_FILENO)
        return line(from: file)?.trimmed
    }

    /// It reads no byte beyond the line.
    static func line(from file: Int32) -> String? {
        var (bytes, byte): ([UInt8], UInt8) = ([], 0)
        while read(file, &byte, 1) == 1 {
            guard byte != UInt8(ascii: "\n") else { return String(decoding: bytes, as: UTF8.self) }
            bytes.append(byte)
        }
        return bytes.isEmpty ? nil : String(decoding: bytes, as: UTF8.self)
    }

    /// Asks without showing the answer.
    static func secret(_ question: String) -> String? {
        withDevice { file in
            var usual = termios()
            guard let file, tcgetattr(file, &usual) == 0 else { return nil }
            var silent = usual
            silent.c_lflag &= ~tcflag_t(ECHO)
            let restoration = Interruption { [usual] in
                _ = withUnsafePointer(to: usual) { tcsetattr(file, TCSANOW, $0) }
            }
            defer { restoration.perform() }
            tcsetattr(file, TCSANOW, &silent)
            Files.write(Array(question.utf8), to: file)
            defer { Files.write([UInt8(ascii: "\n")], to: file) }
            return line(from: file)
        }
    }

    /// Ends the command once nobody reads any of these streams, as after the end of an SSH connection.
    static func endWithReaders(of streams: [Int32]) {
        DispatchQueue(label: "poise.readers").async {
            for stream in streams {
                // Errors and hang-ups are reported without being asked for.
                var watched = pollfd(fd: stream, events: 0, revents: 0)
                while poll(&watched, 1, -1) < 0 { guard errno == EINTR else { return } }
            }
            _exit(Interruption.signalBase + SIGPIPE)
        }
    }

    private static func withDevice<T>(_ body: (Int32?) -> T) -> T {
        let file = open(device, O_RDWR | O_CLOEXEC)
        defer { if file >= 0 { close(file) } }
        return body(file >= 0 ? file : nil)
    }
}

/// The `yes` of `echo yes | poise …`. Any other input stays where it is, because it may be the rest of a script.
enum PipedAnswers {
    /// For the program at the other end of the pipe to start.
    private static let patienceMilliseconds: Int32 = 1_000
    private static let byteLimit = 64

    /// Reads them from the standard input.
    static func take() -> [UInt8] {
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        guard poll(&input, 1, patienceMilliseconds) > 0 else { return [] }
        var answers = leading(in: peek())
        return read(STDIN_FILENO, &answers, answers.count) == answers.count ? answers : []
    }

    /// The lines at the beginning that are answers. An empty one is none, as scripts have such lines.
    static func leading(in bytes: [UInt8]) -> [UInt8] {
        let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).prefix {
            ["y", "yes", "n", "no"].contains(String(decoding: $0, as: UTF8.self).trimmed.lowercased())
        }
        return Array(bytes.prefix(lines.last.map { $0.endIndex + 1 } ?? 0))
    }

    /// The first bytes of a file, a socket or a pipe, which still has them afterwards.
    private static func peek() -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: byteLimit)
        var count = pread(STDIN_FILENO, &bytes, byteLimit, lseek(STDIN_FILENO, 0, SEEK_CUR))
        if count < 0 { count = recv(STDIN_FILENO, &bytes, byteLimit, Int32(MSG_PEEK)) }
        guard count < 0, let copy = try? Program.pipe() else { return Array(bytes.prefix(max(0, count))) }
        defer { close(copy.read) }
        _ = copy_pipe(STDIN_FILENO, copy.write, UInt(byteLimit), 0)
        close(copy.write)
        return Files.readToEnd(copy.read)
    }
}
