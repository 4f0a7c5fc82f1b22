/// Which other devices may connect to this one: the body of `PUT /access`. Planner derives it from the chain.
public struct SiteAccess: Codable, Hashable, Sendable {
    /// Whether all may. That is so only while several devices found a site.
    public var isOpen: Bool
    public var members: Set<NodeID>
    /// They may read the chain, and so learn that they are no members any more.
    public var formerMembers: Set<NodeID>
    /// The chain that an invitation must be for, and the operator that must have signed it; nil before the site is founded.
    public var genesis: Digest?
    public var operatorKey: PublicKey?
    /// If set, these take the place of ``operatorKey``.
    public var operatorKeys: [PublicKey]?
    public var usedInvitations: Set<PublicKey>
    /// Where the other members answered last, as `host:port`. After a power cut they find each other by them, also if those in the settings
    /// are gone.
    public var addresses: [String]?
    /// Where the others look for this device; nil if it is alone.
    public var ownAddress: String?
    /// The encoded ``Join`` of this device if it is invited. It shows it to the members.
    public var join: Base64Bytes?
    /// The newest format that planner reads, and the cluster's: see ``SiteFormat``.
    public var newestFormat: UInt32?
    public var format: UInt32?
    /// Set in a quiet site.
    public var quiet: QuietSite?
    /// Nil before the site is founded.
    public var electorate: Electorate?

    public init(
        isOpen: Bool = false, members: Set<NodeID> = [], formerMembers: Set<NodeID> = [], genesis: Digest? = nil,
        operatorKey: PublicKey? = nil, usedInvitations: Set<PublicKey> = [], addresses: [String]? = nil,
        ownAddress: String? = nil, join: Join? = nil, format: UInt32? = nil, quiet: QuietSite? = nil
    ) {
        self.isOpen = isOpen
        self.members = members
        self.formerMembers = formerMembers
        self.genesis = genesis
        self.operatorKey = operatorKey
        self.usedInvitations = usedInvitations
        self.addresses = addresses
        self.ownAddress = ownAddress
        self.join = join.map { Base64Bytes($0.encoded) }
        self.format = format
        self.quiet = quiet
        newestFormat = format == nil ? nil : SiteFormat.newest
    }
}

/// What reports tell the other devices of this device's migrator: the body of `PUT /migrator`.
public struct MigratorKey: Codable, Hashable, Sendable {
    public var key: PublicKey
    /// The newest format that migrator reads: see ``SiteFormat``.
    public var newestFormat: UInt32?
    /// Whether the device has saved and restored a running program.
    public var hasRestored: Bool?
    /// Of apps on the device, if nobody has renewed them in time.
    public var certificates: [AppCertificate]?
    /// Whether the device has the operator's key. Reports have the label ``operatorLabel`` then.
    public var hasOperatorKey: Bool?
    /// Whether the device has the site's address, and the hardware address of another host that has it. Reports have the labels
    /// ``addressLabel`` and ``conflictLabel`` then.
    public var hasAddress: Bool?
    public var addressConflict: String?
    /// Whether the site may update the device's system. Reports have the label ``Facts/maintenanceLabel`` then.
    public var allowsMaintenance: Bool?
    public var storage: DeviceStorage?
    /// Its public key for WireGuard in base 64, or ``noTunnel``. Reports have it as the label ``tunnelLabel``.
    public var tunnelKey: String?
    /// A ``HoldingStatus``. Reports have it as the label ``HoldingStatus/label``.
    public var holding: String?

    public static let tunnelLabel = "poise.wireguard"
    public static let noTunnel = "none"
    public static let operatorLabel = "poise.operator"
    public static let addressLabel = "poise.address"
    public static let conflictLabel = "poise.address-conflict"

    public var labels: [String: String?] {
        [
            Self.operatorLabel: hasOperatorKey == true ? "yes" : nil,
            Self.tunnelLabel: tunnelKey.map { String($0.prefix(Facts.labelValueLimit)) },
            HoldingStatus.label: holding.map { String($0.prefix(Facts.labelValueLimit)) },
            Self.addressLabel: hasAddress == true ? "yes" : nil,
            Facts.maintenanceLabel: allowsMaintenance == true ? "yes" : nil,
            Self.conflictLabel: addressConflict.map { String($0.prefix(17)) },
        ]
    }

    public init(key: PublicKey, hasRestored: Bool, certificates: [AppCertificate] = [], hasOperatorKey: Bool = false) {
        self.hasOperatorKey = hasOperatorKey
        self.key = key
        self.hasRestored = hasRestored
        self.certificates = certificates
        newestFormat = SiteFormat.newest
    }
}

/// An encoded ``KeyRotation``: gossip's answer to `POST /rotation`.
public struct NewKey: Codable, Hashable, Sendable {
    public var rotation: Base64Bytes

    public init(_ rotation: KeyRotation) { self.rotation = Base64Bytes(rotation.encoded) }
}
