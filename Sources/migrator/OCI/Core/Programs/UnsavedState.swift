// What CRIU saves without complaint, and what would harm a program after its restore.

/// How to recognise a program that remembers something which no restore can give back, such as a file's inode. It would
/// run on after a move, and misbehave. So it moves by a restart, and a failover starts it with its files.
package struct IdentityMark: Sendable {
    /// What the kernel shows of one process.
    package struct Process: Sendable {
        package var program = ""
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
        Self(
            "the inodes of the files that rsyslog follows",
            harm: "it would send their lines again. It also does so after a move by restart"
        ) {
            $0.libraries.contains { $0.hasSuffix("/imfile.so") }
        },
        Self("the start time of Java's child processes", harm: "Java could no longer end them") {
            $0.hasChildren && $0.libraries.contains { $0.hasSuffix("/libjvm.so") }
        },
        // ``PsutilSearch`` knows only the objects of CPython.
        Self("the start time of PyPy's child processes", harm: "psutil would take them for ended") {
            $0.hasChildren && $0.libraries.contains { $0.cut(at: "/_psutil_linux.pypy") != nil }
        },
    ]

    package static func first(in processes: [Process]) -> Self? {
        all.first { processes.contains(where: $0.matches) }
    }
}

/// The widest vector registers of an x86-64 CPU. All other CPUs count as ``basic``.
///
/// glibc's dynamic linker measures them once, when a program starts. Whenever it looks up a function later, it saves
/// them in that much room on the stack. On a CPU with wider ones it would overwrite the program's own data.
package enum VectorRegisters: Int, Sendable {
    case basic = 128
    case avx = 256
    case avx512 = 512

    /// In a checkpoint, with the bits of the source's registers. Checkpoints of version 0.3 and earlier have none.
    package static let fileName = "vector-registers"
    /// The runtime's error.
    package static let refusal = "this CPU has wider vector registers"

    package init(cpuinfo: String) {
        let flags = cpuinfo.lines.first { $0.hasPrefix("flags") }?.words ?? []
        self = flags.contains("avx512f") ? .avx512 : flags.contains("avx") ? .avx : .basic
    }

    /// Whether an app from a CPU with the registers of `source` could damage its own memory on one with these.
    ///
    /// - Parameters:
    ///   - libraries: the paths of the files that its processes have mapped.
    ///   - environment: that of its container. With `LD_BIND_NOW`, the linker looks up all functions at once.
    package func harm(appFrom source: Self, libraries: [String], environment: [String]) -> Bool {
        let bindsAtOnce = environment.contains { $0.after("LD_BIND_NOW=")?.isEmpty == false }
        let usesGlibc = libraries.contains { $0.hasSuffix("/ld-linux-x86-64.so.2") || $0.cut(at: "/ld-2.") != nil }
        return rawValue > source.rawValue && usesGlibc && !bindsAtOnce
    }
}

/// How far a process has read a folder. The kernel's number for that means something else on each file system.
package enum FolderPosition: String, Sendable {
    case end = "at its end"
    /// It can't be restored, because the other file system has the names in another order.
    case middle = "in its middle"

    package static let detail = "position in the folder"
}
