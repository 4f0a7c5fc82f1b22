import Dispatch
import Glibc
import Synchronization

/// A running program that reads its input from a pipe, writes its output to one, or both.
final class ChildProcess: Sendable {
    enum Direction { case input, output, both }

    private static let chunk = 262_144
    /// `F_SETPIPE_SZ` of fcntl(2), which Glibc doesn't export to Swift.
    private static let setPipeSize: Int32 = 1_031

    private struct State {
        var process: pid_t
        /// Our ends of the pipes; -1 if there is none.
        var input: Int32
        var output: Int32
        var status: Int32?
    }

    private let state: Mutex<State>
    private let errors: Int32
    private let writing = DispatchQueue(label: "poise.process.input")
    private let reading = DispatchQueue(label: "poise.process.output")

    /// - Parameters:
    ///   - direction: which pipes there are, from the program's view.
    ///   - environment: `NAME=value`. Unlike arguments, other users can't read them.
    /// - Throws: ``ProcessError`` if the program can't be started.
    init(_ program: String, _ arguments: [String], _ direction: Direction, environment: [String] = []) throws {
        // One at a time. Otherwise one process could inherit the other's pipe and keep it open.
        let (started, messages) = try Self.spawning.withLock { _ in
            try Self.spawn(program, arguments, direction, environment)
        }
        state = Mutex(started)
        errors = messages
    }

    private static let spawning = Mutex(())

    private static func spawn(
        _ program: String, _ arguments: [String], _ direction: Direction, _ variables: [String]
    ) throws -> (State, errors: Int32) {
        var pipes: [Pipe] = []
        var started = false
        // The program's ends are closed here in any case, and our own if it doesn't start.
        defer {
            for pipe in pipes {
                close(pipe.theirs)
                if !started { close(pipe.ours) }
            }
        }
        func open(_ number: Int32) throws -> Pipe {
            let pipe = try Pipe(number)
            pipes.append(pipe)
            return pipe
        }
        let errors = try open(STDERR_FILENO)
        _ = fcntl(errors.ours, F_SETFL, O_NONBLOCK)
        let input = direction == .output ? nil : try open(STDIN_FILENO)
        let output = direction == .input ? nil : try open(STDOUT_FILENO)
        // A larger pipe is faster. It doesn't matter if it is refused.
        for pipe in [input, output] { if let pipe { _ = fcntl(pipe.ours, setPipeSize, 1 << 20) } }

        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        for pipe in pipes { posix_spawn_file_actions_adddup2(&actions, pipe.theirs, pipe.number) }
        var words = ([program] + arguments).map { strdup($0) } + [nil]
        defer { words.forEach { free($0) } }
        // For messages in English.
        var environment = (["LC_ALL=C", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"] + variables).map { strdup($0) } + [nil]
        defer { environment.forEach { free($0) } }
        var process: pid_t = 0
        let status = posix_spawn(&process, program, &actions, nil, &words, &environment)
        guard status == 0 else { throw ProcessError("can't run \(program): \(String(cString: strerror(status)))") }
        started = true
        return (State(process: process, input: input?.ours ?? -1, output: output?.ours ?? -1), errors.ours)
    }

    private struct Pipe {
        /// The program's file descriptor.
        let number: Int32
        let ours: Int32
        let theirs: Int32

        init(_ number: Int32) throws {
            var ends: [Int32] = [-1, -1]
            guard pipe(&ends) == 0 else { throw ProcessError("no pipe: \(String(cString: strerror(errno)))") }
            for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
            self.number = number
            (theirs, ours) = number == STDIN_FILENO ? (ends[0], ends[1]) : (ends[1], ends[0])
        }
    }

    deinit {
        kill()
        let left = state.withLock { $0 }
        for file in [left.input, left.output, errors] where file >= 0 { close(file) }
        if left.status == nil {
            var status: Int32 = 0
            waitpid(left.process, &status, 0)
        }
    }

    /// Ends the process. Reads and writes then fail or end soon.
    func kill() {
        state.withLock { if $0.status == nil { _ = Glibc.kill($0.process, SIGKILL) } }
    }

    /// The next bytes of the output; none at its end.
    ///
    /// - Throws: ``ProcessError``; `CancellationError`.
    func read() async throws -> [UInt8] {
        let pipe = state.withLock { $0.output }
        return try await blocking(on: reading) {
            try [UInt8](unsafeUninitializedCapacity: Self.chunk) { buffer, count in
                while true {
                    let got = Glibc.read(pipe, buffer.baseAddress, buffer.count)
                    if got < 0, errno == EINTR { continue }
                    guard got >= 0 else {
                        throw ProcessError("its output can't be read: \(String(cString: strerror(errno)))")
                    }
                    count = got
                    return
                }
            }
        }
    }

    /// - Throws: ``ProcessError`` if the program has ended; `CancellationError`.
    func write(_ bytes: [UInt8]) async throws {
        let pipe = state.withLock { $0.input }
        try await blocking(on: writing) {
            var written = 0
            while written < bytes.count {
                let count = bytes[written...].withUnsafeBytes { Glibc.write(pipe, $0.baseAddress, $0.count) }
                if count < 0, errno == EINTR { continue }
                guard count > 0 else {
                    throw ProcessError("its input can't be written: \(String(cString: strerror(errno)))")
                }
                written += count
            }
        }
    }

    /// Ends the program's input.
    func closeInput() {
        let pipe = state.withLock { state in
            defer { state.input = -1 }
            return state.input
        }
        if pipe >= 0 { close(pipe) }
    }

    /// Ends the program's input and waits until it has ended.
    ///
    /// - Returns: its exit status.
    func finish() async throws -> Int32 {
        closeInput()
        let (process, known) = state.withLock { ($0.process, $0.status) }
        if let known { return known }
        let status: Int32 = try await blocking(on: reading) {
            var status: Int32 = 0
            while waitpid(process, &status, 0) < 0, errno == EINTR {}
            return status & 0x7F == 0 ? status >> 8 & 0xFF : 128 + status & 0x7F
        }
        state.withLock { $0.status = status }
        return status
    }

    /// The first lines that the program has written to its standard error.
    var errorMessages: String? {
        var buffer = [UInt8](repeating: 0, count: 2_048)
        let count = Glibc.read(errors, &buffer, buffer.count)
        guard count > 0 else { return nil }
        return String(decoding: buffer[..<count], as: UTF8.self).split(separator: "\n").prefix(3).joined(
            separator: "; ")
    }

    /// Runs a blocking call outside the threads of Swift's tasks.
    private func blocking<T: Sendable>(
        on queue: DispatchQueue, _ body: @escaping @Sendable () throws -> T
    ) async throws -> T {
        try Task.checkCancellation()
        return try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { continuation in
                queue.async { continuation.resume(with: Result { try body() }) }
            }
        } onCancel: {
            kill()
        }
    }
}

struct ProcessError: Error, CustomStringConvertible {
    var description: String
    init(_ description: String) { self.description = description }
}
