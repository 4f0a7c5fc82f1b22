/// The body of migrator's `POST /sessions`: what a user does in an app's container.
public struct ContainerSession: Codable, Hashable, Sendable {
    public enum Action: String, Codable, Sendable {
        /// Runs ``command`` in the app's container.
        case exec
        /// Runs it in a new container with the app's image, settings and data.
        case run
        /// The same for ``specification``, which the chain need not have. The operator must sign it for every device.
        case runService = "run-service"
        /// Connects to the input and output of the container's own process.
        case attach
        /// Sends ``signal`` to the container's first process.
        case signal
        /// Answers with the ``PathStatus`` of ``path`` as JSON, or with nothing if it doesn't exist.
        case stat
        /// Answers with ``path`` as a tar archive.
        case read
        /// Unpacks the input, a tar archive, in the folder ``path``.
        case write
    }

    /// The action that the operator signs. Its only argument is the digest of the body.
    public static let signedAction = "session"
    public static let digestDomain = "poise/session/1"

    /// The numbers of Linux, and the names of those from 1 on.
    public static let signals = 1...64
    private static let signalNames = """
        HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP TTIN TTOU URG \
        XCPU XFSZ VTALRM PROF WINCH IO PWR SYS
        """

    /// - Parameter word: such as `SIGHUP`, `hup` or `1`.
    public static func signal(named word: String) -> Int? {
        let name = word.uppercased().dropFirst(word.uppercased().hasPrefix("SIG") ? "SIG".count : 0)
        let number = Int(word) ?? signalNames.split(separator: " ").firstIndex(of: name).map { $0 + 1 }
        return number.flatMap { signals.contains($0) ? $0 : nil }
    }

    public var action: Action
    public var app: String
    public var command: [String]?
    public var entrypoint: [String]?
    /// Each is `NAME=value`.
    public var environment: [String]?
    public var user: String?
    public var workingDirectory: String?
    /// Rows and columns; nil without a terminal.
    public var terminal: [UInt16]?
    /// Whether the command goes on by itself, without input and output.
    public var isDetached: Bool?
    public var path: String?
    /// Whether written files belong to the container's user.
    public var takesOwner: Bool?
    public var specification: AppSpecification?
    /// For a new container.
    public var labels: [String: String]?
    /// Whether an attachment leaves the container's input alone.
    public var hasNoInput: Bool?
    /// The keys that end an attachment, such as `ctrl-p,ctrl-q`.
    public var detachKeys: String?
    public var signal: Int?

    public init(_ action: Action, app: String, path: String? = nil) {
        (self.action, self.app, self.path) = (action, app, path)
    }
}

/// A path in a container, as Docker describes it.
public struct PathStatus: Codable, Hashable, Sendable {
    /// With the bits of Go's `FileMode`.
    public var mode: UInt32
    /// The absolute path that a link leads to; empty for anything else.
    public var linkTarget: String

    public var isFolder: Bool { mode >> 31 == 1 }
}

/// The container of an app, in the response of migrator's `GET /containers`.
public struct ContainerUsage: Codable, Hashable, Sendable {
    public var app: String
    public var imageID: String
    public var imageBytes: Int64?
    /// Nil unless it has ended.
    public var exitCode: Int?
    /// The other figures are nil unless the container runs and they were asked for.
    public var cpuMillicores: Int64?
    public var memoryBytes: Int64?
    public var memoryLimit: Int64?
    /// Bytes since the container's start on this device.
    public var received: Int64?
    public var sent: Int64?
    public var read: Int64?
    public var written: Int64?
    public var processes: Int64?

    public init(app: String, imageID: String) { (self.app, self.imageID) = (app, imageID) }
}

/// An image that `poise pull` has fetched. The next submission gives it to the apps that still have one of the earlier images.
public struct PulledImage: Codable, Hashable, Sendable {
    public var newest: ImageDigests
    public var earlier: [ImageDigests]

    public init(newest: ImageDigests, earlier: [ImageDigests]) { (self.newest, self.earlier) = (newest, earlier) }
}
