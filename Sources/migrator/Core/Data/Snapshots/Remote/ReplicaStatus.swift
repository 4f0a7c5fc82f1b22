public import Contracts
import Identity

/// What a device says about its replica of one of an app's folders, before changes are sent to it.
public struct ReplicaStatus: Codable, Hashable, Sendable {
    /// Stands for the replica's listing and for all batches since; nil if no source knows its content.
    public var state: Digest?
    /// Whether the replica is a part of a complete standby, so that changes wait for a commit.
    public var isStaged: Bool
    /// Whether batches have arrived since the last commit.
    public var isUnderWay: Bool
    /// Whether its listing may leave resting files out: see ``StandbyRounds/isTrusted(_:)``.
    public var isTrusted = false

    public init(state: Digest?, isStaged: Bool, isUnderWay: Bool) {
        self.state = state
        self.isStaged = isStaged
        self.isUnderWay = isUnderWay
    }

    public enum Resumption: Sendable {
        case resume
        /// The commit whose answer was lost has happened.
        case resumeAfterCommit
        /// The source must learn from a listing what the replica has.
        case compare
    }

    /// How a source goes on with this replica.
    ///
    /// - Parameter confirmed: the last state that the source has seen confirmed.
    public func resumption(after confirmed: Digest, _ stream: StreamProgress, wasStaged: Bool) -> Resumption {
        guard state == confirmed else { return .compare }
        if stream == .ended, isStaged, !isUnderWay { return .resumeAfterCommit }
        return isStaged == wasStaged && isUnderWay == (stream != .committed) ? .resume : .compare
    }
}

/// How far a source has got with the changes of one snapshot.
public enum StreamProgress: Sendable {
    case committed
    case underWay
    /// All changes have arrived, and the commit may have been requested.
    case ended
}

extension Digest {
    /// The state of a replica after one more batch.
    public func following(_ batch: [UInt8]) -> Digest {
        let digest = StreamingDigest()
        digest.update(bytes)
        digest.update(batch)
        return digest.finish()
    }
}

/// Why a device keeps files of an app that doesn't run there.
public enum ReplicaRole: Equatable, Sendable {
    /// A move, a transfer or a failover is using them.
    case inUse
    case standby
    /// A move has left them, and another one would have less to send.
    case spare

    /// Milliseconds for which a spare is kept.
    public static let spareLifetime = SetAsideData.lifetime

    /// - Parameters:
    ///   - isInHandoff: whether this device's journal has a handoff of the app.
    ///   - age: milliseconds since a move has left the files, if one has. The wall clock may have jumped either way.
    /// - Returns: nil if the files are to be removed.
    public init?(of app: String, _ placement: Placement, isInHandoff: Bool, age: Int64?) {
        let here = placement.here
        let placed = placement.appsWithResting.first { $0.specification.name == app }
        // An app without a node may still be started from its standby.
        let isStarting = placed?.node == .zero || placed?.node == here && placed?.running == false
        let transfers = placement.chores?.transfers ?? []
        let isTransfer = transfers.contains { $0.order.replicaOwner == app || $0.standby == app }
        if isInHandoff || isTransfer || isStarting || placed?.move?.to == here {
            self = .inUse
        } else if let placed, (placed.copyTargets + placed.copyNodes).contains(here) {
            self = .standby
        } else if let placed, placed.node != here, let age, abs(age) < Self.spareLifetime {
            self = .spare
        } else {
            return nil
        }
    }
}

extension DataTransfer {
    /// Takes the place of an app's name in the routes of replicas. No app can have it.
    public static let replicaApp = "~transfer"

    /// The name under which the target keeps its replicas.
    public var replicaOwner: String { "\(Self.replicaApp)-\(id)" }
}
