// What CRIU saves without complaint, and what would harm a program after its restore.

/// How to recognise a program that remembers something which no restore can give back, such as a file's inode. It would
/// run on after a move, and misbehave. So it moves by a restart, and a failover starts it with its files.
package struct IdentityMark: Sendable {
    /// What the kernel shows of one process.
    package struct Process: Sendable {
        package var program = ""
        package var arguments: [String] = []
        /// The paths of the files that it has mapped, and of those that it has locked.
        package var libraries: [String] = []
        package var lockedFiles: [String] = []
        package var hasChildren = false

        package init() {}
    }

    /// The runtime's error begins with it, and goes on with the ``reason``.
    package static let refusal = "it remembers an identity: "

    /// What the program remembers.
    package let subject: String
    /// What it would do after a move.
    package let harm: String
    private let matches: @Sendable (Process) -> Bool

    private init(_ subject: String, harm: String, _ matches: @escaping @Sendable (Process) -> Bool) {
        self.subject = subject
        self.harm = harm
        self.matches = matches
    }

    package var reason: String { "\(subject) would change, and \(harm)" }

    private static let all = [
        Self("the creation time of Lucene's lock file", harm: "Lucene would refuse all writes") {
            $0.lockedFiles.contains { $0.hasSuffix("/write.lock") }
        },
        Self("the inodes of Dovecot's index files", harm: "its clients would get errors") {
            $0.program.hasSuffix("/dovecot")
        },
        Self("the inodes of the files that rsyslog follows", harm: "it would send their lines again") {
            $0.libraries.contains { $0.hasSuffix("/imfile.so") }
        },
        Self("the start time of Java's child processes", harm: "Java could no longer end them") {
            $0.hasChildren && $0.libraries.contains { $0.hasSuffix("/libjvm.so") }
        },
        // Home Assistant uses psutil only for the device's figures.
        Self("the start time of the child processes that psutil knows", harm: "psutil would take them for ended") {
            $0.hasChildren && $0.libraries.contains { $0.cut(at: "/_psutil_linux.") != nil }
                && !$0.arguments.contains { $0 == "homeassistant" || $0.hasSuffix("/hass") }
        },
    ]

    package static func first(in processes: [Process]) -> Self? {
        all.first { processes.contains(where: $0.matches) }
    }
}

/// How far a process has read a folder. The kernel's number for that means something else on each file system.
package enum FolderPosition: String, Sendable {
    case end = "at its end"
    /// It can't be restored, because the other file system has the names in another order.
    case middle = "in its middle"

    package static let detail = "position in the folder"
}

/// A thread that waits in `poll` without a time limit, by the registers of x86-64.
///
/// CRIU ends such a wait with `EINTR`, also in the original, and some programs take that for fatal. It repeats the
/// calls that the kernel would repeat from their start. Without a time limit, `poll` can be one of them.
package enum EndlessPoll {
    package static let call = 7
    /// The kernel's results for a call that it goes on with, and for one that it repeats.
    package static let continued = -516
    package static let repeated = -514

    /// Takes the place of the call after the thread was stopped once.
    private static let continuation = 219
    /// A wait for a futex is continued, too, and has one of these where `poll` has the number of its files.
    private static let futexWaits: [UInt] = [0, 9, 128, 137, 265, 393]
    private static let lowestAddress: UInt = 0x10000

    /// - Parameter line: a thread's file `syscall`: the number of the call, and then its arguments.
    package static func isWaiting(_ line: String) -> Bool {
        let words = line.words
        let arguments = words.dropFirst().prefix(3).compactMap { $0.after("0x").flatMap { UInt($0, radix: 16) } }
        guard let number = words.first.flatMap({ Int($0) }), arguments.count == 3,
            Int32(truncatingIfNeeded: arguments[2]) < 0
        else { return false }
        guard number == continuation else { return number == call }
        return arguments[0] >= lowestAddress && arguments[1] < lowestAddress && !futexWaits.contains(arguments[1])
    }
}
