import Contracts
import Machine

/// What the shell does for the core, in the order given. Data to persist is durable before the next effect starts.
public enum MigratorEffect: Sendable {
    /// The journal outlasts migrator, and `lasting` a power cut. That is nil if the disk has it already.
    case persist(Journal, lasting: Journal?)
    /// Runs beside the event loop and ends with ``MigratorEvent/Kind/operationFinished(_:_:_:)``.
    case perform(OperationID, MigratorOperation)
    /// As ``perform(_:_:)``: the same step for each app of a group that moves, in one operation. It succeeds for all or for none.
    case performTogether(OperationID, [MigratorOperation])
    /// The operation is no longer needed. It still ends with its event, as soon as it can.
    case cancel(OperationID)
    /// Lists the app containers on this device and ends with ``MigratorEvent/Kind/containersListed(_:_:)``.
    case listContainers(UInt64)
    /// The next step of a snapshot that the shell has requested.
    case snapshot(SnapshotID, SnapshotStep)
    /// To planner, which may receive it several times.
    case sendReceipt(Receipt)
    /// Sets up the network. It is done before a later ``reply(_:_:)`` is sent.
    case configureNetwork(SiteNetwork)
    /// Replaces the groups whose packets and changes the shell handles.
    case replicate([SynchronousGroup])
    case reply(RequestID, HandoffReply)
    /// Milliseconds of the monotonic clock. There is one timer: a later one replaces it.
    case setTimer(at: Int64)

    var beginsOperation: Bool {
        switch self {
        case .perform, .performTogether: true
        default: false
        }
    }
}

/// What a part of the machine wants to be done for an app. The machine carries it out.
enum MigratorAction: Equatable {
    case perform(MigratorOperation)
    case sendReceipt(
        AppIncarnation, Receipt.Outcome, reason: String = "", transfer: TransferMeasurement? = nil, pause: Int64? = nil,
        isLasting: Bool = false, memoryLoss: String? = nil, condition: AppCondition? = nil, cause: Receipt.Cause? = nil)
    /// Answers the source that waits for the restore.
    case replyToSource(HandoffReply)
    /// Waits so many milliseconds before the next operation.
    case retry(after: Int64, reason: String)
    case startMove(PlacedApp, MoveOrder)
    /// Sees to it that the app runs here though a move of it is not over.
    case keepRunning(PlacedApp)
    case endHandoff(MoveRecord.Outcome)
}
