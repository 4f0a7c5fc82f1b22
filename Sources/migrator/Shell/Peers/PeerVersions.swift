import Contracts
import Runtime
import Synchronization

/// Refuses moves and snapshots between this device and one with Poise 0.3 or older, before anything is sent or paused.
final class PeerVersions: Sendable {
    private let planner: PlannerClient
    /// A cluster's format never falls, and all its members read it. So planner isn't asked again.
    private let isClusterUpgraded = Atomic(false)

    init(_ planner: PlannerClient) { self.planner = planner }

    /// - Throws: `Problem` `refused` if the device is too old.
    func check(_ peer: NodeID) async throws {
        if isClusterUpgraded.load(ordering: .relaxed) { return }
        let formats = try await planner.formats()
        if let format = formats.site, format >= SiteFormat.oldestPeer {
            isClusterUpgraded.store(true, ordering: .relaxed)
        }
        guard let format = formats.members[peer], format < SiteFormat.oldestPeer else { return }
        throw Problem(
            409, "refused", "one of the two devices has Poise 0.3 or older: run the new installer on each device")
    }
}
