/// How an app is on its device, if it doesn't simply run. It has no text of the app, whose output may contain secrets.
public struct AppCondition: FieldCodable, Codable, Hashable {
    public enum Kind: String, Codable, Sendable, CaseIterable {
        /// It runs, and has not passed its health check yet.
        case starting
        /// It has ended by itself, and its restart policy starts it again.
        case restarting
        /// The same, because the kernel has killed it for its memory.
        case outOfMemory = "out-of-memory"
        case unhealthy
        // What somebody else has lately done to its container. migrator undoes it.
        case stopped, removed, replaced
    }

    /// From so many crashes on, an app is unlikely to recover by itself.
    public static let crashLoop: UInt32 = 3

    public var kind: Kind
    /// Crashes in a row, or how often somebody else has interfered. It grows in steps, so that an app which crashes all the time causes few transactions.
    public var count: UInt32
    /// Of the last crash.
    public var exitCode: Int32?

    public init(kind: Kind, count: UInt32 = 0, exitCode: Int32? = nil) {
        self.kind = kind
        self.count = count
        self.exitCode = exitCode
    }

    public var isCrash: Bool { kind == .restarting || kind == .outOfMemory }
    public var isCrashLoop: Bool { isCrash && count >= Self.crashLoop }
    /// Whether the app doesn't work, and waiting is unlikely to help.
    public var isFailure: Bool { isCrashLoop || kind == .unhealthy }
    /// Whether the app doesn't work now.
    public var isUnready: Bool { isCrash || kind == .unhealthy || kind == .starting }

    public static let fields = ByteFields(
        Self.init, .name(\.kind, "an app's condition"), .value(\.count), .optional(\.exitCode))
}

/// What happens to an app that was healthy, when its health check fails: its label `poise.unhealthy`.
public enum UnhealthyPolicy: String, Sendable, CaseIterable {
    public static let label = "poise.unhealthy"

    case restart
    /// It runs on, as with Docker Compose.
    case keep
}

extension AppSpecification {
    /// The check of an image may not fit the app. One that the specification has does.
    public var restartsWhenUnhealthy: Bool {
        healthCheck?.test.isEmpty == false && restart != .never
            && labels[UnhealthyPolicy.label] != UnhealthyPolicy.keep.rawValue
    }
}
