import Contracts
import OCICore

/// Why CRIU could not make or restore a checkpoint, in words for the app's owner.
public struct CheckpointFailure: Hashable, Sendable {
    public enum Cause: Sendable {
        /// The app did something at that moment that can't be saved. Another try may succeed.
        case moment
        /// The app is made in a way that can't be saved, on any device.
        case app
        /// Something that this device lacks, or that has happened to it.
        case device
        /// An error of CRIU that Poise doesn't know. If it comes again and again, it is the app.
        case unknown
    }

    /// If the app is the cause, it also says what helps.
    public var reason: String
    public var cause: Cause
    /// What to do on the device, if the device is the cause and not the app.
    public var advice: String?

    public var isTemporary: Bool { cause == .moment }
    /// Whether it would happen in each move of the app. For a restore that is only a suspicion, until a second target
    /// has failed.
    public var isLasting: Bool { cause == .app || cause == .unknown }

    /// The same for an app that moves with others. It may be connected to one of their Unix sockets for just one
    /// request. That can't end within this move if it waits for the network, so only the third move in a row tells.
    ///
    /// - Parameter earlier: why the last moves of the group have ended, the newest first.
    public func inGroup(after earlier: [String]) -> Self {
        guard [Self.outsideSocket, Self.outsideClient].contains(where: { $0.reason == reason }) else { return self }
        let brief = "it is connected to another container through a Unix socket at this moment"
        var failure = self
        if earlier.prefix(2).count(where: { $0.contains(brief) }) < 2 {
            (failure.cause, failure.reason) = (.moment, brief)
        } else {
            failure.cause = .unknown
            failure.reason =
                "it stays connected through a Unix socket with a program outside its container: let them "
                + "use a TCP port instead"
        }
        return failure
    }

    private struct Known {
        /// One of them is in the message of CRIU or of the runtime.
        var texts: [String]
        var cause: Cause
        var reason: String
        var advice: String?

        init(_ texts: String..., cause: Cause, _ reason: String, advice: String? = nil) {
            self.texts = texts
            self.cause = cause
            self.reason = reason
            self.advice = advice
        }

        func matches(_ line: String) -> Bool { texts.contains { line.contains($0) } }
    }

    private static let installer = "sudo sh /var/lib/poise-install/poise-\(poiseVersion).run"

    private static let outsideSocket = Known(
        "External socket is used", "Can't dump half of stream unix", cause: .app,
        "it is connected to a Unix socket outside its container, such as Docker's: let it use a TCP port instead")

    /// The kernel counts the server's end of a connection to the network of the client, where CRIU doesn't look.
    private static let outsideClient = Known(
        "unix: Unix socket ", cause: .unknown,
        "a program outside its container is connected to its Unix socket: let them use a TCP port instead")

    /// The first line that matches is the cause: CRIU reports the consequences after it.
    private static let known = [
        Known("In-flight connection", cause: .moment, "one of its connections is being opened"),
        Known("already traced", cause: .moment, "a debugger is attached to it"),
        Known("Unable to freeze", "took too long", cause: .moment, "its processes could not be stopped in time"),
        Known(
            "shares a deleted file or a pipe", cause: .app,
            "it and another app have the same deleted file or named pipe open, and each would get its own"),
        Known("is starting a program", cause: .moment, "one of its processes is starting a program"),
        Known(
            "is reading a folder", cause: .moment,
            "it is in the middle of reading a folder, whose files have another order on the other device"),
        Known("is reading the clock", cause: .moment, "one of its threads is in the middle of reading the clock"),
        Known("has not read the events", cause: .moment, "it has not read yet which of its files have changed"),
        Known("on its way between processes", cause: .moment, "one of its processes is passing a file to another"),
        Known(
            "socket modules are missing", cause: .device,
            "the device's kernel can't say which sockets a program has open, because its modules unix_diag, udp_diag "
                + "and af_packet_diag are missing", advice: "run the installer again, which builds them: \(installer)"),
        Known(
            "CRIU version", cause: .device, "CRIU is missing on the device, or doesn't start",
            advice: "run the installer again, which brings CRIU: \(installer)"),
        Known(
            "has made a network", cause: .app,
            "it has made network interfaces or firewall rules, for example for a VPN, which would be lost"),
        Known(
            "Unsupported proto 262", cause: .app,
            "it uses Multipath TCP, which CRIU can't checkpoint: remove net.mptcp.enabled from its sysctls"),
        Known(
            "io_uring", cause: .app,
            "it uses io_uring, which CRIU can't checkpoint: switch that off in the program, or remove "
                + "seccomp:unconfined"
        ),
        outsideSocket, outsideClient,
        Known(
            "a client of Samba", cause: .app,
            "a client has a file open, and Samba would no longer keep others from changing it: move it "
                + "when no file is open"
        ),
        Known(
            "runit would", cause: .app,
            "its runsvdir would restart all services on another device: use that of runit, not that of BusyBox"),
        Known("ctty inheritance", cause: .app, "a program in it waits for its terminal: end that session first"),
        Known("Can't dump nested", "Nested", cause: .app, "it has containers or namespaces of its own"),
        Known(
            "Can't get rlimit", cause: .app,
            "CRIU may not read the limits of other users' processes here: set Docker's userns-remap"),
        Known("ghost file", cause: .app, "it has a deleted file open that is larger than 256 MB"),
        Known("No space left", cause: .device, "there is not enough space for its checkpoint"),
        Known("Cannot allocate memory", cause: .device, "there is not enough memory for its checkpoint"),
        Known("killed by signal 9", "signal: killed", cause: .device, "CRIU or the app was killed meanwhile"),
        Known(
            "bad build-ID", "has bad size", "has bad mode", cause: .device,
            "one of its files differs from the file on the other device"),
        // It says nothing about later moves, when that client has gone.
        Known(
            "Can't bind inet socket back: Invalid argument", cause: .device,
            "it has a TCP connection at its link-local IPv6 address, which CRIU can't restore: let clients use "
                + "another address"),
        Known("Can't bind inet socket", cause: .device, "its network address is missing"),
        Known("Address already in use", cause: .device, "its port is in use"),
    ]

    /// CRIU reports this as an error, but goes on.
    private static let harmless = "Can't setup RLIMIT_NOFILE for self"
    /// The runtime's words.
    private static let visitor = "another program runs in the container"
    private static let identity = "it remembers an identity: "
    private static let difference = "the app is not as before: "

    /// - Parameters:
    ///   - errors: the lines of CRIU's log that have errors, oldest first.
    ///   - message: of Docker, for a failure without such lines.
    public init(errors: [String], message: String, isRestore: Bool = false) {
        let errors = errors.filter { !$0.contains(Self.harmless) }
        let known = errors.lazy.compactMap { line in Self.known.first { $0.matches(line) } }.first
        let first = errors.first.map(Self.withoutPosition)
        if known?.texts == Self.outsideSocket.texts, errors.contains(where: { $0.contains(Self.visitor) }) {
            (cause, reason) = (.moment, "a health check or a command of docker exec is connected to it")
        } else if first == Self.difference + VectorRegisters.refusal {
            cause = .app
            reason =
                "it uses glibc, which could crash on a CPU with wider vector registers (AVX): "
                + "add LD_BIND_NOW=1 to its environment"
        } else if let first, first.hasPrefix(Self.difference), known?.cause != .moment {
            let detail = Self.shortened(String(first.dropFirst(Self.difference.count)))
            (cause, reason) = (.app, "it would lose something that the kernel holds for it (\(detail))")
        } else if let first, first.hasPrefix(Self.identity) {
            (cause, reason) = (.app, String(first.dropFirst(Self.identity.count)))
        } else if let known {
            (cause, reason, advice) = (known.cause, known.reason, known.advice)
        } else if let first, first.hasPrefix("Can't open file") {
            (cause, reason) = (.device, "one of its files is missing on the device (CRIU: \(Self.shortened(first)))")
        } else if let first, errors[0].contains("Error (runc)") {
            (cause, reason) = (.device, Self.shortened(first))
        } else if let first {
            let what = isRestore ? "CRIU can't restore it there" : "it does something that CRIU can't take along"
            (cause, reason) = (.unknown, "\(what) (\(Self.shortened(first)))")
        } else {
            (cause, reason) = (.device, Self.shortened(message))
        }
    }

    /// "(00.012) Error (criu/files.c:12): text" without everything before the text.
    private static func withoutPosition(_ line: String) -> String {
        String(line.split(separator: "): ", maxSplits: 1).last ?? "")
    }

    private static func shortened(_ text: String) -> String {
        let line = text.split(whereSeparator: \.isNewline).first ?? ""
        // The cause stands at the end.
        return line.count > 160 ? "\(line.prefix(100))…\(line.suffix(60))" : String(line)
    }
}
