import Contracts

/// The replicas of a service get a new version in turn, so that some always serve its clients. Since format 5.
extension SiteState {
    /// Milliseconds for which a replica without a node holds up the others.
    private static let placementTime: Int64 = 60_000

    private func otherReplicas(of app: AppRecord) -> [AppRecord] {
        guard supports(.rollingUpdates) else { return [] }
        return apps.values.filter { $0.shared.service == app.shared.service && $0.name != app.name }
    }

    /// Whether a replica keeps its present version for now. One that doesn't run has no clients to lose.
    func awaitsTurn(_ app: AppRecord, for new: AppSpecification) -> Bool {
        let rules = new.options.replicaRules
        guard app.phase == .running, rules.parallelism > 0 else { return false }
        let busy = otherReplicas(of: app).count { other in
            switch other.phase {
            case .placed: true
            case .pending: !other.isStopped && time - other.since < Self.placementTime
            case .running: other.next == nil && time - other.since < rules.delay
            case .moving, .completed, .failed: false
            }
        }
        return busy >= rules.parallelism
    }

    /// The replicas that have not had their turn keep their version.
    mutating func cancelRollingUpdate(after app: AppRecord, _ cause: String) {
        for other in otherReplicas(of: app) where other.next != nil {
            apps[other.name]?.next = nil
            apps[other.name]?.why = AppReason(.notUpdated, app.name, cause)
        }
    }
}
