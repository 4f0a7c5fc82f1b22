import Glibc
import Synchronization

/// Messages for people, on standard error: standard output has the command's result alone.
enum Console {
    private static let eraseLine = "\r\u{1B}[K"
    private static let wrapOff = "\u{1B}[?7l"
    private static let wrapOn = "\u{1B}[?7h"
    private static let hasStatus = Atomic(false)

    /// Whether a line can be replaced.
    static let canRedraw =
        (isatty(STDERR_FILENO) == 1 || DeviceOperation.current?.hasTerminal == true)
        && getenv("TERM").map { String(cString: $0) } != "dumb"

    static func show(_ text: String) {
        clearStatus()
        write(text + "\n")
    }

    /// On a terminal, the next message replaces this one.
    static func showStatus(_ text: String) {
        guard canRedraw else { return show(text) }
        hasStatus.store(true, ordering: .relaxed)
        write(eraseLine + wrapOff + text + wrapOn)
    }

    static func clearStatus() {
        if hasStatus.exchange(false, ordering: .relaxed) { write(eraseLine) }
    }

    private static func write(_ text: String) {
        // Both streams may lead to one file, as those of an operation do.
        fflush(nil)
        _ = text.withCString { Glibc.write(STDERR_FILENO, $0, strlen($0)) }
    }

    /// Whether somebody can be asked.
    static var isTerminal: Bool { isatty(STDIN_FILENO) == 1 && isatty(STDERR_FILENO) == 1 }

    /// Asks on the terminal without showing the answer, or reads a line.
    static func secret(_ question: String) -> String {
        guard isTerminal else { return readLine() ?? "" }
        return getpass("\(question): ").map { String(cString: $0) } ?? ""
    }

    /// - Parameter word: another answer that means yes.
    /// - Returns: whether the answer is yes. Without an answer it is no.
    static func confirms(_ question: String, orBy word: String = "yes") -> Bool {
        show("\(question) [yes/no]")
        return ["yes", word].contains(readLine()?.lowercased())
    }
}
