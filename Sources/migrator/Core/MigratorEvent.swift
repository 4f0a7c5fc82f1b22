import Contracts
import Machine

/// One event with the time at which it reached the migrator.
public struct MigratorEvent: Sendable {
    public enum Kind: Sendable {
        /// The first event. `boot` changes when the device or Docker has restarted.
        case started(boot: String)
        case placement(Placement)
        /// By app, the host names in its settings, which only the shell can decrypt: see `NetworkPolicy`.
        case mentions([String: Set<String>])
        case blockCommitted(Commit)
        /// The result of ``MigratorEffect/listContainers(_:)``: all app containers on this device; nil if Docker didn't answer.
        case containersListed(UInt64, [AppContainer]?)
        /// Docker reported an event of some container.
        case containersChanged
        /// Somebody else has had Docker stop the container with this ID.
        case containerStopped(String)
        /// With the containers of its apps after the operation; nil if Docker didn't answer. `cause` is the app of a group that it has
        /// failed for.
        case operationFinished(OperationID, OperationOutcome, [AppContainer]?, cause: String? = nil)
        case handoffOffered(RequestID, HandoffOffer)
        /// The source has shipped all parts and asks for the restore, for which so many milliseconds remain. It may wait for the result.
        /// The app has stood still for `paused` milliseconds. `others` has the parts of each app that moves with it.
        case restoreRequested(
            RequestID, AppIncarnation, from: NodeID, [PartDigest], remaining: Int64, waits: Bool, paused: Int64? = nil,
            others: [String: [PartDigest]] = [:])
        /// All is ready for the checkpoint of an app that moves away. From now on its packets must wait.
        case freezing(AppIncarnation)
        /// The target of a move restores the app, and keeps packets for it.
        case restoreAccepted(AppIncarnation)
        /// A copy of the app is ending.
        case copyMeasured(app: String, SnapshotCost)
        /// The app will be started without its memory, for this reason.
        case memoryLost(AppIncarnation, String)
        case snapshot(SnapshotID, SnapshotEvent)
        /// For the session of the app's synchronous standby.
        case rounds(app: String, session: UInt64, RoundStatus)
        /// The operator lets the apps go on without a quorum.
        case unfence
        case timer
    }

    /// Milliseconds of this device's monotonic clock.
    public var now: Int64
    /// Milliseconds since 1970 by this device's wall clock: for people.
    public var wallTime: Int64
    public var kind: Kind

    public init(now: Int64, wallTime: Int64, _ kind: Kind) {
        self.now = now
        self.wallTime = wallTime
        self.kind = kind
    }
}
