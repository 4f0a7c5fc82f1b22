import Contracts
import PlannerCore

/// An operator who turns on backups, and has two devices restarted or updated. The site may have a witness.
final class SiteCare {
    /// Milliseconds after which the operator ends a rollout that waits: no device may have room for an app.
    private static let patience: Int64 = 30_000
    /// Milliseconds that the chores may add to the site's recovery.
    static let duration: Int64 = 180_000

    private unowned let site: SimulatedSite
    private let kind: Chore.Kind
    private var hasRolloutBegun = false
    private var stepBeganAt: Int64 = 0
    /// How often a device has completed its part of a rollout.
    private(set) var completedDevices = 0

    init(site: SimulatedSite) {
        self.site = site
        kind = [Chore.Kind.restart, .upgrade, .system][Int(site.time.draw(0...2))]
        // The changes of data pin apps to any device.
        guard site.setup.founders >= 3, site.dataChanges == nil, site.time.chance(perMille: 700) else { return }
        site.devices.last { $0.isFounder && $0.liar == nil }?.isWitness = true
    }

    /// Gives the next order, and again until a block has it.
    func start() {
        site.time.after(2_000) { [self] in start() }
        guard let state = site.checker.chain?.state, SiteFormat.supports(.chores, in: state.format),
            let order = nextOrder(state)
        else { return }
        site.randomDevice().planner.order(.care(order), site.nextOrder()) { _ in }
    }

    private func nextOrder(_ state: SiteState) -> CareOrder? {
        let status = CareStatus(state)
        guard status.settings.target != nil else {
            return .settings(CareSettings(target: BackupTarget(name: "nas", device: nil, access: "")))
        }
        if let step = status.rollout?.step {
            let waits = step == .waiting || step == .draining
            return waits && site.time.now - stepBeganAt > Self.patience ? .rollout(nil) : nil
        }
        // A site that can't spare a device refuses it for good.
        guard !hasRolloutBegun, site.time.now < Self.patience else { return nil }
        let able = site.devices.filter { $0.liar == nil && !$0.isWitness && state.nodes[$0.id] != nil }
        let nodes = able.prefix(2).map(\.id)
        return .rollout(Rollout(kind: kind, nodes: nodes, installers: kind == .upgrade ? nodes.map { _ in .zero } : []))
    }

    /// A witness gets no work, and a device is told to restart only when it is drained and no other one is absent.
    func check(from parent: SiteState, to state: SiteState) {
        for witness in site.devices where witness.isWitness {
            let hasApp = state.apps.ascending.contains { $0.node == witness.id || $0.move?.to == witness.id }
            let hasChore = state.placement(for: witness.id).chores?.due.isEmpty == false
            if hasApp || hasChore { site.checker.report("the witness \(witness.name) has got an app or a chore") }
        }
        let before = CareStatus(parent).rollout
        let rollout = CareStatus(state).rollout
        guard rollout?.step != before?.step || rollout?.plan != before?.plan else { return }
        hasRolloutBegun = true
        stepBeganAt = site.time.now
        if rollout?.plan != before?.plan, [.installing, .restarting].contains(before?.step) { completedDevices += 1 }
        guard let rollout, let node = rollout.plan.nodes.first else { return }
        site.log(nil, "the rollout is \(rollout.step) at \(site.name(node))")
        guard rollout.step == .restarting else { return }
        let isMoving = state.apps.ascending.contains { $0.move != nil && ($0.node == node || $0.move?.to == node) }
        if isMoving || state.nodes[node]?.isDrained != true {
            site.checker.report("\(site.name(node)) is told to restart before it is drained")
        }
        for member in state.members where state.nodes[member.id]?.absent == true {
            site.checker.report("\(site.name(node)) is told to restart while \(member.name) is absent")
        }
    }

    /// In the end the rollout is over, and no running app waits for its backup. A liar need not do its chores.
    func remainingProblems(_ state: SiteState) -> [String] {
        let status = CareStatus(state)
        guard status.settings.target != nil else { return ["the site makes no backups"] }
        let honest = site.devices.filter { $0.liar == nil }.map(\.id)
        let due = status.chores.filter { chore in
            guard chore.kind == .backup, let app = state.apps[chore.subject], let node = app.node else { return false }
            return chore.doneAt == 0 && app.phase == .running && honest.contains(node)
        }
        let rollout = status.rollout.map { ["the rollout is still \($0.step): \($0.failure ?? "it has not failed")"] }
        return due.map { "\($0.subject) has no backup" } + (rollout ?? [])
    }
}
