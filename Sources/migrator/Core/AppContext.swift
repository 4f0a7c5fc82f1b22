import Contracts

/// Everything known about one app in the current step. The parts of the machine decide from it what to do next.
struct AppContext {
    let now: Int64
    let wallTime: Int64
    let placement: Placement
    let lease: Lease
    let app: String
    /// Where the app should run; nil if it should run nowhere.
    let placed: PlacedApp?
    /// Of the app's move, if it has one.
    let moveDeadline: MoveDeadline?
    /// The app's containers on this device, without those that were set aside.
    let containers: [AppContainer]
    /// Containers that were set aside.
    let setAside: [AppContainer]
    /// Whether the containers may have changed since Docker listed them.
    let isOutdated: Bool
    /// Containers that the device's last boot ended.
    let interrupted: [AppIncarnation]
    /// See ``Journal/endedByBoot``.
    let endedByBoot: [AppIncarnation]
    /// Why the app could not be started here.
    let startFailure: String?
    /// Why the app's last operation has to be tried again.
    let retryReason: String?
    /// Whether a new version of another app is on trial here.
    let hasOtherTrial: Bool
    /// Of the incarnation that is placed here.
    var own: OwnContainer?
    /// What somebody else has done to its container, until it runs again.
    var disturbance: AppCondition.Kind?
    /// Since when its container is gone.
    var vanishedAt: Int64?
    /// Whether it must not stop for its move yet.
    var awaitsOtherMoves = false
    /// The ended moves of all apps.
    var history: [MoveRecord] = []
    /// See ``Placement/resting``.
    var resting: PlacedApp?

    /// The app as its standbys know it.
    var replicated: PlacedApp? { resting ?? placed }

    var here: NodeID { placement.here }
    var hasLease: Bool { lease.isValid(at: now) }
    /// Whether the site probably hears this device. That is enough for what does no harm if it is wrong.
    var isInTouch: Bool { hasLease || lease.isQuiet }

    func container(_ incarnation: UInt64) -> AppContainer? { containers.first { $0.incarnation == incarnation } }
    func node(_ id: NodeID) -> PlacedNode? { placement.nodes.first { $0.id == id } }

    /// Set if its container must not run, and stays here.
    var kept: KeptContainer? { placement.kept?.first { $0.app == app && $0.node == here } }

    /// Whether the operator has ordered a start that is not done yet.
    var owesStart: Bool { placed?.startOrder != nil && placed?.startOrder != own?.startOrder }

    /// Containers that have the labels of the app's own one, and were made by somebody else.
    var foreign: [AppContainer] {
        guard let own, let id = own.id else { return [] }
        return containers.filter { $0.incarnation == own.incarnation && $0.id != id }
    }

    func isPlacedHere(_ incarnation: UInt64) -> Bool { placed?.node == here && placed?.incarnation == incarnation }

    /// Whether an app with this policy may be started, unpaused or restored now.
    func mayRun(_ policy: IsolationPolicy) -> Bool { policy == .run || hasLease }

    /// An app that has not run here yet starts only with a lease, because the placement may be out of date.
    func mayStart(_ placed: PlacedApp) -> Bool {
        hasLease || placed.running && placed.specification.isolated == .run
    }

    /// Whether the chain has given the app to another node, or this node a newer incarnation of it. The version before an update runs until
    /// the new one can be started.
    func isSuperseded(_ container: AppContainer) -> Bool {
        if placed == nil || isPlacedHere(container.incarnation) || isEarlierVersion(container) { return false }
        return move(of: container.appIncarnation, to: here) != .pending
    }

    /// Whether it is an earlier version, which runs until the new one can replace it. If another update follows at once, this can be a
    /// version that the site has not seen running yet.
    func isEarlierVersion(_ container: AppContainer) -> Bool {
        guard let placed, placed.node == here, let first = placed.replaces, !container.isOnTrial else { return false }
        return container.incarnation >= first && container.incarnation < placed.incarnation
    }

    private var staysDown: Bool { placed?.specification.runsOnce == true || placed?.staysDown == true }

    /// Whether a container that exited with this code is started again.
    func isRestarted(_ container: AppContainer, exitCode: Int) -> Bool {
        switch placed?.specification.restart {
        case .always, .unlessStopped: true
        case .onFailure where exitCode != 0: true
        case .never where staysDown && endedByBoot.contains(container.appIncarnation): false
        case .onFailure, .never: interrupted.contains(container.appIncarnation)
        case nil: false
        }
    }

    /// What the newest placement says about a move.
    enum MoveProgress {
        case pending
        /// The app belongs to the move's target.
        case confirmed
        /// The app stays at its source, or has been placed anew.
        case ended
    }

    /// - Parameter group: the apps of the move. They arrive in one block, so one that has changed since can't hide that.
    func move(of id: AppIncarnation, to target: NodeID, with group: [AppIncarnation]? = nil) -> MoveProgress {
        if placed?.hasArrived(as: id.incarnation, at: target) == true { return .confirmed }
        for member in group ?? [] {
            let other = placement.apps.first { $0.specification.name == member.app }
            if other?.hasArrived(as: member.incarnation, at: target) == true { return .confirmed }
        }
        return placed?.move?.to == target && placed?.move?.incarnation == id.incarnation ? .pending : .ended
    }
}
