import Contracts

/// An app that the cluster has started elsewhere may still run here. Until it is paused, nobody hears it.
extension MigratorMachine {
    /// The apps whose packets stay on this device because they were replaced. That doesn't depend on a fence or a
    /// standby, since the block that tells of the replacement may end both.
    var addressesOfReplacedApps: [IPv4Address] {
        guard let placement else { return [] }
        let replaced = replacedApps(placement)
        return placement.apps.filter { app in
            guard app.node != placement.here else { return false }
            return containers.isKnown ? replaced.contains(app.specification.name) : app.move?.to != placement.here
        }.map(\.address)
    }

    /// The end of the lease from a block, once no container runs here that the cluster has gone on without.
    public func provenLease(at now: Int64) -> Int64? {
        guard let placement, containers.isKnown, lease.isValid(at: now), replacedApps(placement).isEmpty else {
            return nil
        }
        return lease.pauseAt
    }

    private func replacedApps(_ placement: Placement) -> Set<String> {
        // An operation from before the placement may be starting a container.
        let live = containers.all.filter { $0.state == .running || !$0.isSetAside && operations.isStarting($0.app) }
        return Set(live.filter { context($0.app, placement).isSuperseded($0) }.map(\.app))
    }
}
