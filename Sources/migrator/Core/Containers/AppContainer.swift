import Contracts

/// A Docker container of an app on this device.
public struct AppContainer: Hashable, Sendable {
    public enum State: Hashable, Sendable {
        /// Never started. A restore that failed leaves a container in this state.
        case created
        case running
        case paused
        /// With its exit code.
        case exited(Int)
    }

    /// The result of the container's health check.
    public enum Health: Hashable, Sendable { case starting, healthy, unhealthy }

    /// Docker's ID of the container.
    public var id: String
    public var app: String
    public var incarnation: UInt64
    /// Whether it was renamed and kept because the chain has a newer incarnation of the app.
    public var isSetAside: Bool
    /// Whether it is a new version that runs beside the earlier one, and no client reaches it yet.
    public var isOnTrial: Bool
    public var state: State
    /// Read from the container's labels, so that it is known before planner sends a placement.
    public var isolated: IsolationPolicy
    /// nil without a health check.
    public var health: Health?
    /// Whether it has exited after the kernel had killed one of its processes for memory.
    public var isOutOfMemory = false
    /// The volumes and folders that it has mounted, and those of them that it may write to.
    public var data: [DataName] = []
    public var writtenData: [DataName] = []

    public init(
        id: String, app: String, incarnation: UInt64, isSetAside: Bool = false, isOnTrial: Bool = false, state: State,
        isolated: IsolationPolicy = .run, health: Health? = nil
    ) {
        self.id = id
        self.app = app
        self.incarnation = incarnation
        self.isSetAside = isSetAside
        self.isOnTrial = isOnTrial
        self.state = state
        self.isolated = isolated
        self.health = health
    }

    public var isAlive: Bool { state == .running || state == .paused }
    public var appIncarnation: AppIncarnation { AppIncarnation(app: app, incarnation: incarnation) }
}

/// One placement of an app. It also identifies the handoff that brings the app there, because the chain never gives an
/// incarnation twice.
public struct AppIncarnation: Codable, Hashable, Sendable, Comparable, CustomStringConvertible {
    public var app: String
    public var incarnation: UInt64

    public init(app: String, incarnation: UInt64) {
        self.app = app
        self.incarnation = incarnation
    }

    public static func < (a: Self, b: Self) -> Bool { (a.app, a.incarnation) < (b.app, b.incarnation) }
    public var description: String { "\(app)/\(incarnation)" }
}
