public import Contracts

/// Where an app stands.
public enum AppPhase: String, Codable, Sendable, CaseIterable {
    /// In the queue: no node yet, or none any more.
    case pending
    /// Assigned to a node that has not confirmed the start yet.
    case placed
    case running
    /// On its way to another node; it counts at both ends.
    case moving
    /// It ended by itself with success and is not to be started again.
    case completed
    /// It could be started nowhere, or ended by itself with an error.
    case failed

    /// Whether a node should hold a copy.
    public var isPlaced: Bool { self == .placed || self == .running || self == .moving }
}

/// An app's status, as the API and the commands show it.
public struct AppStatus: Codable, Hashable, Sendable {
    public var name: String
    /// Its Compose project, if it belongs to one.
    public var project: String?
    public var image: String
    public var phase: AppPhase
    /// The word for people: ``AppRecord/stateName``, or `missing`.
    public var state: String?
    public var condition: AppCondition?
    /// Whether the operator has stopped it. Its phase is then `pending`.
    public var isStopped: Bool?
    /// Whether its container may still run.
    public var isStopping: Bool?
    /// The node that runs it; while it moves, the source; while it waits for a node with its volumes, or is stopped,
    /// that with its data or container.
    public var node: String?
    /// Where it moves to.
    public var target: String?
    public var incarnation: UInt64
    /// The app whose network it uses, and which it follows.
    public var networkOwner: String?
    /// Its own address; nil if it uses the network of its node or of another app.
    public var address: IPv4Address?
    public var ports: [PortMapping]
    /// Where the ports are published.
    public var publishing: PortPublishing
    /// What happens to it on a device without a lease.
    public var isolated: IsolationPolicy
    /// Thousandths of a core by its newest score.
    public var cpuMillicores: Int64?
    /// By its newest score.
    public var memoryBytes: Int64?
    /// On other nodes, the newest first.
    public var copies: [CopyStatus]
    /// Why it is in this phase.
    public var reason: String
    /// Whether it waits for an app that has failed, is unhealthy or is stopped.
    public var isBlocked: Bool?
    /// Why this version can't move with its memory, and what helps; nil if no attempt has shown that.
    public var liveMoveRefusal: String?
    public var memoryLoss: MemoryLoss?
    /// That the interval of `poise.protect` is not kept, and why: a sentence that follows the app's name.
    public var lateCopies: String?
    /// Whether it would go on from a copy with its memory; nil unless it is protected.
    public var copiesHaveMemory: Bool?
    /// The folders of its device that it writes to and that can't move, so that it stays there.
    public var ties: [String]?
    /// The other apps that move with it, because they share data or a network.
    public var group: [String]?
    /// Whether a new version waits until the app has moved with its data.
    public var isUpdateWaiting: Bool?
    /// Whether every device that may run it has failed to start it. The site tries again from time to time.
    public var isRetrying: Bool?
    /// `SERVICE.PROJECT`, if that was too long for its name.
    public var fullName: String?
    /// Where browsers find it, by its label `poise.web`.
    public var link: String?
    /// Its own address in the local network.
    public var localAddress: IPv4Address?
    /// Its newest backup and the newest trial of one; nil if it gets no backups.
    public var backup: BackupAges?

    package init(
        name: String, project: String? = nil, image: String, phase: AppPhase, state: String? = nil,
        condition: AppCondition? = nil, isStopped: Bool? = nil, isStopping: Bool? = nil, node: String? = nil,
        target: String? = nil, incarnation: UInt64, networkOwner: String? = nil, address: IPv4Address? = nil,
        ports: [PortMapping], publishing: PortPublishing, isolated: IsolationPolicy, cpuMillicores: Int64? = nil,
        memoryBytes: Int64? = nil, copies: [CopyStatus], reason: String, isBlocked: Bool? = nil,
        liveMoveRefusal: String? = nil, memoryLoss: MemoryLoss? = nil, lateCopies: String? = nil,
        copiesHaveMemory: Bool? = nil, ties: [String]? = nil, group: [String]? = nil, isUpdateWaiting: Bool? = nil,
        isRetrying: Bool? = nil, fullName: String? = nil, link: String? = nil, localAddress: IPv4Address? = nil,
        backup: BackupAges? = nil
    ) {
        self.name = name
        self.project = project
        self.image = image
        self.phase = phase
        self.state = state
        self.condition = condition
        self.isStopped = isStopped
        self.isStopping = isStopping
        self.node = node
        self.target = target
        self.incarnation = incarnation
        self.networkOwner = networkOwner
        self.address = address
        self.ports = ports
        self.publishing = publishing
        self.isolated = isolated
        self.cpuMillicores = cpuMillicores
        self.memoryBytes = memoryBytes
        self.copies = copies
        self.reason = reason
        self.isBlocked = isBlocked
        self.liveMoveRefusal = liveMoveRefusal
        self.memoryLoss = memoryLoss
        self.lateCopies = lateCopies
        self.copiesHaveMemory = copiesHaveMemory
        self.ties = ties
        self.group = group
        self.isUpdateWaiting = isUpdateWaiting
        self.isRetrying = isRetrying
        self.fullName = fullName
        self.link = link
        self.localAddress = localAddress
        self.backup = backup
    }

    /// Whether it is on its way to the app whose network it uses, which is one of these.
    public func isFollowing(_ apps: [AppStatus]) -> Bool {
        guard let owner = apps.first(where: { $0.name == networkOwner }) else { return false }
        return phase == .moving || phase == .running && node != owner.node
    }
}

/// A copy of a protected app.
public struct CopyStatus: Codable, Hashable, Sendable {
    public var node: String
    /// Milliseconds since the node had it.
    public var age: Int64
    /// True if it has every write that the app has confirmed: see ``SynchronousStandby``. Its age is 0 then.
    public var isCurrent: Bool?
    /// A current one may still lack what the app has confirmed through this Unix socket of the host.
    public var unheldSocket: String?
    /// True if it was taken after the app had stopped or ended.
    public var isOfRest: Bool?

    package init(node: String, age: Int64, isCurrent: Bool? = nil, unheldSocket: String? = nil, isOfRest: Bool? = nil) {
        self.node = node
        self.age = age
        self.isCurrent = isCurrent
        self.unheldSocket = unheldSocket
        self.isOfRest = isOfRest
    }
}

/// Milliseconds since an app was last saved, and since a backup of it has last worked in a trial; nil for never.
public struct BackupAges: Codable, Hashable, Sendable {
    public var saved: Int64?
    public var tried: Int64?

    package init(saved: Int64? = nil, tried: Int64? = nil) {
        self.saved = saved
        self.tried = tried
    }
}

/// An app and the name of the node that should get its first placement: what an operator's order is made of.
public struct Submission: Codable, Hashable, Sendable {
    public var specification: AppSpecification
    public var on: String?
    /// See ``SubmittedApp/hasImageVolumes``.
    public var hasImageVolumes: Bool?

    public init(specification: AppSpecification, on: String? = nil, hasImageVolumes: Bool? = nil) {
        self.hasImageVolumes = hasImageVolumes
        self.specification = specification
        self.on = on
    }
}

extension AppCondition {
    /// Whether the container that somebody else has made is still there.
    public var isBeingUndone: Bool { kind == .replaced && count == 0 }
}

extension AppStatus {
    /// How ``reason`` begins while a new version is tried.
    public static let reasonOfUpdate = "is being updated"
}
