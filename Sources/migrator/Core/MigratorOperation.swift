import Contracts

/// One piece of work with Docker or with another device's migrator.
///
/// Each can be repeated after a crash in its middle: work that is already done counts as done.
public enum MigratorOperation: Hashable, Sendable {
    /// Creates and starts the app. Its image comes from this device, a peer or a registry. Ends with `.refused` if the app
    /// can't run here.
    case start(PlacedApp, peers: [PlacedNode])
    /// Fetches the image of a new version while the earlier one runs. Ends with `.refused` if it can't run here.
    case fetchImage(PlacedApp, peers: [PlacedNode])
    /// Starts a new version while the earlier one runs, which has the same address. Clients still reach the earlier one.
    case startNewVersion(PlacedApp)
    /// Leads new connections to the new version, then stops the earlier one if it still runs, and sets it aside.
    case switchVersion(to: AppContainer, from: AppContainer?)
    /// Finds out whether the app's data was written to since its new version, which has exited, was started.
    case findWrites(PlacedApp)
    /// Starts the app from the copy that another device has made here.
    case startFromCopy(PlacedApp)
    /// Sends a snapshot of an app to its standby. An app that has ended or is stopped may have no container.
    case copy(PlacedApp, container: String?, peer: PlacedNode)
    /// Starts a container that has exited, or stops one that runs and starts it anew.
    case restart(AppContainer)
    /// Stops a container that stays, within the app's `stop_grace_period`.
    case stop(AppContainer)
    case pause(AppContainer)
    case unpause(AppContainer)
    /// Renames a superseded container to keep it. Stops it if `stopping`, as when it holds ports that its successor needs;
    /// otherwise it is paused and keeps its memory.
    case setAside(AppContainer, stopping: Bool)
    /// Gives a container that was set aside its name back, as the chain has the app here again.
    case takeBack(AppContainer)
    /// Removes the containers, `gracefully` after they had time to stop; with `volumes` also the volumes that Poise made for the app.
    case remove(app: String, containers: [String], gracefully: Bool, volumes: Bool)
    /// Removes the files that the app's volumes had before this move.
    case removeReplacedVolumes(AppIncarnation)

    /// Offers the app to its target, sends the image's layers that the target lacks, and copies the app's memory and files while it
    /// runs. `remaining` is in milliseconds.
    case prepare(OutgoingHandoff, peer: PlacedNode, remaining: Int64)
    /// Saves the app, and leaves its container paused.
    case checkpoint(OutgoingHandoff)
    /// Sends the checkpoint, the writable layer and the volumes.
    case ship(OutgoingHandoff, peer: PlacedNode, remaining: Int64)
    case requestRestore(OutgoingHandoff, peer: PlacedNode, remaining: Int64)
    /// Lets the paused app go on here. If its container has ended meanwhile, it is started from its checkpoint or, if that is lost or keeps
    /// failing, without its memory.
    case resume(OutgoingHandoff, fromCheckpoint: Bool)

    case restore(IncomingHandoff)
    /// Writes the files of a restored app to the disk, so that they survive a power cut.
    case writeToDisk(AppIncarnation)
    /// Removes the container of a handoff that failed, and everything received for it. The app's volumes are as before.
    case discard(AppIncarnation)
}

extension MigratorOperation: CustomStringConvertible {
    public var app: String { summary.app }
    /// The operation without its values, for metrics.
    public var name: String { summary.name }
    public var description: String { "\(name) \(app)\(summary.details)" }

    private var summary: (name: String, app: String, details: String) {
        switch self {
        case .start(let placed, _): ("start", placed.specification.name, "/\(placed.incarnation)")
        case .fetchImage(let placed, _): ("fetch-image", placed.specification.name, "/\(placed.incarnation)")
        case .startNewVersion(let placed):
            ("start-new-version", placed.specification.name, "/\(placed.incarnation)")
        case .switchVersion(let new, _): ("switch-version", new.app, "/\(new.incarnation)")
        case .findWrites(let placed): ("find-writes", placed.specification.name, "/\(placed.incarnation)")
        case .startFromCopy(let placed): ("start-from-copy", placed.specification.name, "/\(placed.incarnation)")
        case .copy(let placed, _, let peer):
            ("copy", placed.specification.name, "/\(placed.incarnation) to \(peer.name)")
        case .restart(let container): ("restart", container.app, "/\(container.incarnation)")
        case .stop(let container): ("stop", container.app, "/\(container.incarnation)")
        case .pause(let container): ("pause", container.app, "/\(container.incarnation)")
        case .unpause(let container): ("unpause", container.app, "/\(container.incarnation)")
        case .setAside(let container, let stopping):
            ("set-aside", container.app, "/\(container.incarnation)\(stopping ? " stopped" : " paused")")
        case .takeBack(let container): ("take-back", container.app, "/\(container.incarnation)")
        case .remove(let app, let containers, _, _): ("remove", app, " (\(containers.count) containers)")
        case .removeReplacedVolumes(let id): ("remove-replaced-volumes", id.app, "/\(id.incarnation)")
        case .prepare(let handoff, let peer, _): ("prepare", handoff.app, "/\(handoff.id.incarnation) at \(peer.name)")
        case .checkpoint(let handoff): ("checkpoint", handoff.app, "/\(handoff.id.incarnation)")
        case .ship(let handoff, let peer, _): ("ship", handoff.app, "/\(handoff.id.incarnation) to \(peer.name)")
        case .requestRestore(let handoff, let peer, _):
            ("request-restore", handoff.app, "/\(handoff.id.incarnation) at \(peer.name)")
        case .resume(let handoff, let fromCheckpoint):
            ("resume", handoff.app, fromCheckpoint ? " with its memory" : " without its memory")
        case .restore(let handoff): ("restore", handoff.id.app, "/\(handoff.id.incarnation)")
        case .writeToDisk(let id): ("write-to-disk", id.app, "/\(id.incarnation)")
        case .discard(let id): ("discard", id.app, "/\(id.incarnation)")
        }
    }
}

public struct OperationID: Hashable, Sendable {
    public var number: UInt64
    public init(_ number: UInt64) { self.number = number }
}

/// How an operation ended.
public enum OperationOutcome: Hashable, Sendable {
    case done(OperationResult = OperationResult())
    /// A peer or Docker is away or busy. Another try may succeed.
    case retryLater(String)
    /// As ``retryLater(_:)``, and the device has answered that it is still at work. A move gets more time for that.
    case slow(String)
    /// It is impossible, and nothing was changed: an app that was to be paused still runs.
    case refused(String)
    /// As ``refused(_:)``, and the app itself is the cause: it can't move while it runs, to any device.
    case unmovable(String)
    /// The app has ended, and there is no complete checkpoint.
    case lost(String)
    /// ``MigratorOperation/requestRestore(_:peer:remaining:)``: the target lacks parts, or has damaged ones.
    case incomplete(String)
}

extension OperationOutcome {
    /// Codes of problems that mean that the other device lacks a part of a handoff.
    private static let gaps: Set<String> = ["unknown-handoff", "digest-mismatch"]

    /// Codes of problems that mean ``slow(_:)``.
    private static let delays: Set<String> = ["being-made", "slow"]

    /// Nil unless the operation is to be tried again.
    var retryReason: String? {
        switch self {
        case .retryLater(let reason), .slow(let reason): reason
        default: nil
        }
    }

    /// The code of a problem that means ``unmovable(_:)``.
    public static let unmovableCode = "unmovable"

    /// - Parameter error: of Docker, another device's migrator, or this device.
    public init(_ error: any Error) {
        guard let problem = error as? Problem else {
            self = .retryLater(error is CancellationError ? "it was cancelled" : "\(error)")
            return
        }
        self =
            if Self.gaps.contains(problem.code) {
                .incomplete(problem.detail)
            } else if Self.delays.contains(problem.code) {
                .slow(problem.detail)
            } else if problem.code == Self.unmovableCode {
                .unmovable(problem.detail)
            } else if problem.isTemporary { .retryLater(problem.detail) } else { .refused(problem.detail) }
    }
}

extension OperationOutcome: CustomStringConvertible {
    /// The outcome without its reason, for metrics.
    public var name: String {
        switch self {
        case .done: "done"
        case .retryLater, .slow: "retry-later"
        case .refused, .unmovable: "refused"
        case .lost: "lost"
        case .incomplete: "incomplete"
        }
    }

    public var description: String {
        switch self {
        case .done(let result): result.remark.isEmpty ? name : "\(name), but \(result.remark)"
        case .retryLater(let reason), .refused(let reason), .unmovable(let reason), .lost(let reason),
            .incomplete(let reason), .slow(let reason):
            "\(name): \(reason)"
        }
    }
}

/// What an operation sent or received.
public struct OperationResult: Hashable, Sendable {
    public var imageBytes: Int64 = 0
    /// Bytes of memory and files that were sent while the app ran.
    public var copiedBytes: Int64 = 0
    /// Bytes of the archives with the files that had changed since an earlier copy.
    public var changedFileBytes: Int64 = 0
    public var parts: [PartDigest] = []
    /// ``MigratorOperation/fetchImage(_:peers:)``: whether the device can run both versions at once.
    public var fitsBeside = false
    /// The answer of ``MigratorOperation/findWrites(_:)``.
    public var hasWrites = false
    /// For the log: what was not as planned, though the operation succeeded.
    public var remark = ""

    /// Of a checkpoint: the milliseconds for which the app has stood still so far.
    public var pause: Int64?
    /// Of a request for a restore: where the pause has gone.
    public var steps: [PauseStep] = []
    /// What arrived here, and in which time; nil if that isn't known.
    public var received: TransferMeasurement?
    /// Why an app that uses the network of another one goes on without its memory, though it was to move live.
    public var memoryLoss: String?
    /// ``MigratorEffect/performTogether(_:_:)``: the result of each app.
    public var byApp: [String: OperationResult] = [:]

    public init(
        imageBytes: Int64 = 0, copiedBytes: Int64 = 0, changedFileBytes: Int64 = 0, parts: [PartDigest] = [],
        remark: String = "",
        received: TransferMeasurement? = nil
    ) {
        self.imageBytes = imageBytes
        self.copiedBytes = copiedBytes
        self.changedFileBytes = changedFileBytes
        self.received = received
        self.parts = parts
        self.remark = remark
    }
}
