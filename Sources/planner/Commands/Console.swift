import Glibc

/// Messages for people, on standard error: standard output has the command's result alone.
enum Console {
    static func show(_ text: String) {
        let line = text + "\n"
        _ = line.withCString { Glibc.write(STDERR_FILENO, $0, strlen($0)) }
    }

    /// Whether somebody can be asked.
    static var isTerminal: Bool { isatty(STDIN_FILENO) == 1 && isatty(STDERR_FILENO) == 1 }

    /// Asks on the terminal without showing the answer, or reads a line.
    static func secret(_ question: String) -> String {
        guard isTerminal else { return readLine() ?? "" }
        return getpass("\(question): ").map { String(cString: $0) } ?? ""
    }

    /// - Returns: whether the answer is yes. Without a terminal it is no.
    static func confirms(_ question: String) -> Bool {
        show("\(question) [yes/no]")
        return readLine()?.lowercased() == "yes"
    }
}
