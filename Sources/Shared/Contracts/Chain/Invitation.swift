/// An invitation for one device to join the site. The operator signs it.
///
/// Each invitation has its own key pair. Only the invited device gets the private key, so nobody else can use the invitation.
public struct Invitation: FieldCodable, Codable, Hashable {
    /// The domain tag of its signature.
    public static let domain = "poise/invitation/1"
    /// Milliseconds of block time: 30 days.
    public static let maximumLifetime: Int64 = 30 * 86_400_000

    public var genesis: Digest
    public var site: String
    /// The newest block when the invitation was made, and the hash of the members at that block. The invited device accepts only a
    /// chain that contains them. This protects it from a chain made by former members.
    public var height: UInt64
    public var head: Digest
    public var members: Digest
    /// The required name of the new node.
    public var name: String
    /// Block time at which the invitation expires, in milliseconds since 1970.
    public var expires: Int64
    /// The invitation's public key. Each key can be used once.
    public var key: PublicKey

    public init(
        genesis: Digest, site: String, height: UInt64, head: Digest, members: Digest, name: String, expires: Int64,
        key: PublicKey
    ) {
        self.genesis = genesis
        self.site = site
        self.height = height
        self.head = head
        self.members = members
        self.name = name
        self.expires = expires
        self.key = key
    }

    /// The bytes that the operator signs.
    public var signedBytes: [UInt8] { encoded }

    public static let fields = ByteFields(
        domain: Self.domain, Self.init, .value(\.genesis), .text(\.site, "the cluster's name", limit: 63),
        .value(\.height), .value(\.head), .value(\.members), .text(\.name, "a node's name", limit: 63),
        .value(\.expires), .value(\.key))
}
