public import Contracts

/// The settings of a planner.
public struct PlannerConfiguration: Sendable {
    public var here: NodeID
    public var name: String
    /// The key that verifies this node's draws.
    public var vrf: VRFKey
    public var site: String
    /// The operator's key, for the genesis.
    public var operatorKey: PublicKey
    /// For the genesis, if this node takes part in a founding.
    public var parameters: SiteParameters
    /// The addresses of the apps, for the genesis.
    public var network: IPv4Network
    /// How many nodes found the site, at least 1.
    public var expect: Int
    /// The minimum number of blocks between two snapshots.
    public var snapshotInterval: UInt64
    /// The invitation to an existing site; nil for a node that founds one.
    public var invitation: InvitationToken?

    /// What gossip knew at the start; nil if it doesn't tell.
    public var history: VotingHistory?

    /// This node as the site knows it.
    var member: Member { Member(id: here, name: name, vrf: vrf) }

    public init(
        here: NodeID, name: String, vrf: VRFKey, site: String, operatorKey: PublicKey, parameters: SiteParameters,
        network: IPv4Network = .standard, expect: Int, snapshotInterval: UInt64 = SnapshotSchedule.interval,
        invitation: InvitationToken? = nil
    ) {
        self.here = here
        self.name = name
        self.vrf = vrf
        self.site = site
        self.operatorKey = operatorKey
        self.parameters = parameters
        self.network = network
        self.expect = expect
        self.snapshotInterval = snapshotInterval
        self.invitation = invitation
    }
}
