import Dispatch
import Glibc
import Synchronization

/// What is wrong and what to do, as the user reads it after `poise: `. The exit status is 1.
struct Failure: Error, Equatable, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// Ends the command with this status. The user knows the cause already.
struct Status: Error {
    static let failure = Status(code: 1)

    let code: Int32

    static func check(_ code: Int32) throws { if code != 0 { throw Status(code: code) } }

    /// Tells the user of an error.
    static func of(_ error: any Error) -> Int32 {
        if let status = error as? Status { return status.code }
        Terminal.warn("poise: \(error)")
        return failure.code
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

    /// Asks on the terminal, because the standard input may be a script. `ssh attic sudo …` has no terminal, but
    /// forwards the standard input.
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
            _exit(Program.signalBase + SIGPIPE)
        }
    }

    private static func withDevice<T>(_ body: (Int32?) -> T) -> T {
        let file = open(device, O_RDWR | O_CLOEXEC)
        defer { if file >= 0 { close(file) } }
        return body(file >= 0 ? file : nil)
    }
}

/// What has to be done also if a signal ends the command, such as removing a temporary file.
struct Interruption {
    static let signals = [SIGINT, SIGTERM, SIGHUP]

    private struct State {
        var actions: [(id: Int, action: @Sendable (Int32?) -> Void)] = []
        var count = 0
        var sources: [any DispatchSourceSignal] = []
    }

    private static let state = Mutex(State())

    private let id: Int

    init(_ action: @escaping @Sendable () -> Void) { self.init(bySignal: { _ in action() }) }

    /// - Parameter action: gets the signal; nil from ``perform()``.
    init(bySignal action: @escaping @Sendable (Int32?) -> Void) {
        id = Self.state.withLock { state in
            if state.count == 0 { state.sources = Self.signals.compactMap(Self.listen) }
            state.count += 1
            state.actions.append((state.count, action))
            return state.count
        }
    }

    /// Does it now, and not again.
    func perform() { take()?(nil) }

    func cancel() { _ = take() }

    private func take() -> (@Sendable (Int32?) -> Void)? {
        Self.state.withLock { state in
            state.actions.firstIndex { $0.id == id }.map { state.actions.remove(at: $0).action }
        }
    }

    private static func listen(to number: Int32) -> (any DispatchSourceSignal)? {
        // As under nohup.
        let wasIgnored = unsafeBitCast(signal(number, SIG_IGN), to: Int.self) == unsafeBitCast(SIG_IGN, to: Int.self)
        guard !wasIgnored else { return nil }
        let source = DispatchSource.makeSignalSource(signal: number, queue: DispatchQueue(label: "poise.signals"))
        source.setEventHandler {
            // With the lock, the command can't end by itself meanwhile.
            state.withLock { state in
                for entry in state.actions.reversed() { entry.action(number) }
                _exit(Program.signalBase + number)
            }
        }
        source.resume()
        return source
    }
}
