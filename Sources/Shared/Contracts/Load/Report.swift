/// A node's addresses and load: the payload of a `report` message. The chain plans with the newest report of each node.
public struct Report: FieldCodable, Codable, Hashable {
    public var name: String
    /// `host:port` of this node's gossip, as seen by other devices.
    public var gossipAddress: String
    /// `host:port` of this node's migrator, as seen by other devices.
    public var migratorAddress: String
    /// Verifies this node's VRF proofs.
    public var vrf: VRFKey
    /// The key of this node's migrator in TLS connections; zero until it is known.
    public var migratorKey: PublicKey
    public var load: LoadMatrix
    /// Since format 3.
    public var run: DeviceRun?

    public init(
        name: String, gossipAddress: String, migratorAddress: String, vrf: VRFKey, migratorKey: PublicKey = .zero,
        load: LoadMatrix, run: DeviceRun? = nil
    ) {
        self.name = name
        self.gossipAddress = gossipAddress
        self.migratorAddress = migratorAddress
        self.vrf = vrf
        self.migratorKey = migratorKey
        self.load = load
        self.run = run
    }

    public static let fields = ByteFields(
        Self.init, .text(\.name, "a node's name", limit: 63), .text(\.gossipAddress, "gossip's address", limit: 255),
        .text(\.migratorAddress, "migrator's address", limit: 255), .value(\.vrf), .value(\.migratorKey),
        .value(\.load),
        ByteField<Self, DeviceRun?>.since(3, .optional(\.run), default: nil))
}
