import Contracts

/// The record of a handoff, at its source or its target.
///
/// Apps that move together have one each. Every step that touches their data is one operation for all of them, and begins only when all
/// are ready for it. So none is ever ahead of the others.
protocol Handoff {
    var id: AppIncarnation { get }
    /// All apps that move together, this one too, with their incarnations at the target; nil for an app alone. An app comes after the one
    /// whose network it uses.
    var group: [AppIncarnation]? { get }
    var isCold: Bool { get }
    /// The other app of the group that the move has failed for. Only that one tells the chain, because the chain keeps the first reason.
    var failedApp: String? { get set }

    /// - Parameter others: the records of the group's other apps, as far as this device has them.
    mutating func next(_ context: AppContext, others: [Self]) -> [MigratorAction]
}

extension Handoff {
    /// Whether both are parts of the same move.
    func movesWith(_ other: Self) -> Bool { group != nil && group == other.group }

    /// The reason for the failure of an app's move, for the other apps of its group.
    static func reason(_ reason: String, of app: String) -> String { "it moves together with \(app): \(reason)" }
}

extension Array where Element: Handoff {
    /// The records of the other apps of its group.
    func others(of handoff: Element) -> Self { filter { $0.movesWith(handoff) && $0.id != handoff.id } }
}

extension MigratorOperation {
    /// The handoff that it is a step of, on the way to the target.
    public var outgoing: OutgoingHandoff? {
        switch self {
        case .prepare(let handoff, _, _), .checkpoint(let handoff), .ship(let handoff, _, _),
            .requestRestore(let handoff, _, _):
            handoff
        default: nil
        }
    }

    /// Whether the apps of a group do this in one operation.
    var isJoint: Bool {
        switch self {
        case .prepare, .ship, .requestRestore, .restore, .writeToDisk, .discard, .remove: true
        // Each is stopped by itself, while the live ones still run.
        case .checkpoint(let handoff): !handoff.isCold
        default: false
        }
    }

    /// Whether it only clears up, so that it need not wait for apps whose handoff has ended.
    var clearsUp: Bool {
        switch self {
        case .discard, .remove: true
        default: false
        }
    }
}

extension Placement {
    /// Whether a move to this device has certainly failed: one of its apps still has its earlier incarnation, or its
    /// standby here. An app that was removed, updated or submitted again since then doesn't tell.
    func showsFailure(of group: [AppIncarnation]) -> Bool {
        group.contains { member in
            guard let placed = apps.first(where: { $0.specification.name == member.app }) else { return false }
            return placed.incarnation < member.incarnation || placed.copyNodes.contains(here)
        }
    }

    /// See ``Handoff/group``.
    func group(of order: MoveOrder) -> [AppIncarnation]? {
        guard let names = order.group else { return nil }
        let members = apps.filter { names.contains($0.specification.name) }
        let isFollower = { (name: String) in
            members.contains { $0.specification.name == name && $0.specification.networkOwner != nil }
        }
        return (names.filter { !isFollower($0) } + names.filter(isFollower)).map { name in
            // No move has the number 0, so a group that the chain has not ordered in full never begins.
            AppIncarnation(
                app: name, incarnation: members.first { $0.specification.name == name }?.move?.incarnation ?? 0)
        }
    }
}

extension PlacedApp {
    /// Whether its move stops the app and starts it again. An app ends with the network that it uses.
    func restarts(in placement: Placement) -> Bool {
        if restartsByItself { return true }
        guard let name = specification.networkOwner else { return false }
        let owner = placement.apps.first { $0.specification.name == name }
        return move?.group?.contains(name) != true || owner?.restartsByItself != false
    }

    private var restartsByItself: Bool { specification.move == .cold || move?.restarts == true }

    /// Whether the app has arrived with this move, also if it has had an update since, or the target has fallen silent.
    func hasArrived(as incarnation: UInt64, at target: NodeID) -> Bool {
        node == target && (self.incarnation == incarnation || replaces == incarnation)
            || former == FormerCopy(node: target, incarnation: incarnation)
    }
}
