import Glibc

/// Runs a program of the system that ends soon, such as nft.
public enum SystemProgram {
    /// Seconds until a program that hangs is ended.
    private static let timeout = "10"

    /// Blocks until the program has ended: don't call it in a task.
    ///
    /// - Returns: what it printed.
    /// - Throws: ``SystemProgramError`` with its first error, also if it isn't installed.
    @discardableResult
    public static func run(_ arguments: String..., input: String = "") throws -> String {
        try run(arguments, input: input)
    }

    @discardableResult
    public static func run(_ arguments: [String], input: String = "") throws -> String {
        // Files instead of pipes: neither side ever waits for the other.
        let (stdin, stdout, stderr) = (try temporaryFile(), try temporaryFile(), try temporaryFile())
        defer { [stdin, stdout, stderr].forEach { close($0) } }
        let bytes = Array(input.utf8)
        guard pwrite(stdin, bytes, bytes.count, 0) == bytes.count else {
            throw SystemProgramError("\(arguments[0]): its input can't be written to /tmp")
        }
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        for (file, number) in [(stdin, STDIN_FILENO), (stdout, STDOUT_FILENO), (stderr, STDERR_FILENO)] {
            posix_spawn_file_actions_adddup2(&actions, file, number)
        }
        var words = (["timeout", timeout] + arguments).map { strdup($0) } + [nil]
        defer { words.forEach { free($0) } }
        var environment = [strdup("LC_ALL=C"), strdup("PATH=/usr/sbin:/usr/bin:/sbin:/bin"), nil]
        defer { environment.forEach { free($0) } }
        var process: pid_t = 0
        guard posix_spawn(&process, "/usr/bin/timeout", &actions, nil, &words, &environment) == 0 else {
            throw SystemProgramError("/usr/bin/timeout can't be started")
        }
        var status: Int32 = 0
        while waitpid(process, &status, 0) < 0, errno == EINTR {}
        guard status == 0 else {
            let errors = read(stderr).split(separator: "\n").prefix(2).joined(separator: "; ")
            let reason = errors.isEmpty ? "it ended with status \(status >> 8 & 255)" : errors
            throw SystemProgramError("\(arguments[0]): \(reason)")
        }
        return read(stdout)
    }

    private static func temporaryFile() throws -> Int32 {
        let path = strdup("/tmp/poise-XXXXXX")!
        defer { free(path) }
        let file = mkstemp(path)
        guard file >= 0 else { throw SystemProgramError("no file can be made in /tmp") }
        _ = fcntl(file, F_SETFD, FD_CLOEXEC)
        unlink(path)
        return file
    }

    private static func read(_ file: Int32) -> String {
        var text: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 65_536)
        while true {
            let count = pread(file, &buffer, buffer.count, off_t(text.count))
            guard count > 0 else { return String(decoding: text, as: UTF8.self) }
            text += buffer[..<count]
        }
    }
}

public struct SystemProgramError: Error, CustomStringConvertible {
    public var description: String
    public init(_ description: String) { self.description = description }
}
