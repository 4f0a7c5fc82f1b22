import Contracts

/// Why CRIU could not make or restore a checkpoint, in words for the app's owner.
public struct CheckpointFailure: Hashable, Sendable {
    public var reason: String
    /// Whether another try may succeed, because the app only did something at that moment that can't be saved.
    public var isTemporary: Bool
    /// What to do on the device, if the device is the cause and not the app.
    public var advice: String?

    private struct Cause {
        /// In CRIU's message.
        var text: String
        var reason: String
        var isTemporary = false
        var advice: String?
    }

    private static let installer = "sudo sh /var/lib/poise-install/poise-\(poiseVersion).run"

    /// The first that matches is the cause: CRIU reports the consequences after it.
    private static let causes = [
        Cause(text: "In-flight connection", reason: "one of its connections is being opened", isTemporary: true),
        Cause(text: "already traced", reason: "a debugger is attached to it", isTemporary: true),
        Cause(text: "Unable to freeze", reason: "its processes could not be stopped in time", isTemporary: true),
        Cause(
            text: "socket modules are missing",
            reason:
                "the device's kernel can't say which sockets a program has open, because its modules unix_diag, udp_diag "
                + "and af_packet_diag are missing",
            advice: "run the installer again, which builds them: \(installer)"),
        Cause(
            text: "CRIU version", reason: "CRIU is missing on the device, or doesn't start",
            advice: "run the installer again, which brings CRIU: \(installer)"),
        Cause(
            text: "has made a network",
            reason: "it has made network interfaces or firewall rules, for example for a VPN, which would be lost"),
        Cause(text: "Unsupported proto 262", reason: "it uses Multipath TCP, which CRIU can't save"),
        Cause(text: "io_uring", reason: "it uses io_uring, which CRIU can't save"),
        Cause(text: "External socket is used", reason: "it is connected to a Unix socket outside its container"),
        Cause(text: "Can't dump nested", reason: "it has containers or namespaces of its own"),
        Cause(text: "Nested", reason: "it has containers or namespaces of its own"),
        Cause(
            text: "Can't get rlimit",
            reason: "CRIU may not read the limits of other users' processes here: set Docker's userns-remap"),
        Cause(text: "ghost file", reason: "it has a deleted file open that is too large"),
        Cause(text: "No space left", reason: "there is not enough space for its checkpoint"),
        Cause(text: "Cannot allocate memory", reason: "there is not enough memory for its checkpoint"),
        Cause(text: "bad build-ID", reason: "one of its files differs from the file on the other device"),
        Cause(text: "has bad size", reason: "one of its files differs from the file on the other device"),
        Cause(text: "has bad mode", reason: "one of its files differs from the file on the other device"),
        Cause(text: "Can't bind inet socket", reason: "its network address is missing"),
        Cause(text: "Address already in use", reason: "its port is in use"),
    ]

    /// CRIU reports this as an error, but goes on.
    private static let harmless = "Can't setup RLIMIT_NOFILE for self"

    /// - Parameters:
    ///   - errors: the lines of CRIU's log that have errors, oldest first.
    ///   - message: of Docker, for a failure without such lines.
    public init(errors: [String], message: String) {
        let errors = errors.filter { !$0.contains(Self.harmless) }
        let known = errors.lazy.compactMap { line in Self.causes.first { line.contains($0.text) } }.first
        isTemporary = known?.isTemporary ?? false
        advice = known?.advice
        reason = known?.reason ?? errors.first.map { "CRIU: \(Self.withoutPosition($0))" } ?? Self.shortened(message)
    }

    /// "(00.012) Error (criu/files.c:12): text" without everything before the text.
    private static func withoutPosition(_ line: String) -> String {
        let parts = line.split(separator: "): ", maxSplits: 1)
        return shortened(String(parts.last ?? ""))
    }

    private static func shortened(_ text: String) -> String {
        let line = text.split(whereSeparator: \.isNewline).first ?? ""
        return line.count > 160 ? "\(line.prefix(160))…" : String(line)
    }
}
