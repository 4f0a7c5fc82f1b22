/// The first document of a chain. Its hash identifies the chain and is part of every vote.
public struct Genesis: FieldCodable, Codable, Hashable {
    public static let memberLimit = 1_000
    /// The domain tag of its signatures.
    public static let domain = "poise/genesis/4"

    public var site: String
    /// Only the operator can invite and dismiss nodes, submit and remove apps, and change the parameters.
    public var operatorKey: PublicKey
    public var parameters: SiteParameters
    /// The addresses of the site's apps. They never change, also not after a recovery.
    public var network: IPv4Network
    /// The chain that this one continues after a recovery; nil for a new site.
    public var predecessor: Predecessor?
    /// In ascending order of key. Keys and names are unique.
    public var members: [Member]
    /// The format in which a new cluster begins. Nil in a recovery, which changes no format, and in a genesis of
    /// version 0.4 or older: such a cluster begins in the oldest format that can hold its parameters.
    public var format: UInt32?

    /// The bytes that each founding member signs.
    public var signedBytes: [UInt8] {
        ByteWriter.bytes { writer in
            writer.text(Self.domain)
            writer.value(self)
        }
    }

    public static let fields = ByteFields(
        Self.init(site:operatorKey:parameters:network:predecessor:members:format:),
        .text(\.site, "the cluster's name", limit: 63), .value(\.operatorKey), .value(\.parameters), .value(\.network),
        .optional(\.predecessor), .list(\.members, "the members", limit: Self.memberLimit), formatField)

    /// The encoding has the format that the field names, so a version that doesn't know it refuses the genesis.
    private static var formatField: ByteField<Self, UInt32?> {
        ByteField(
            \.format,
            write: { format, writer in
                if let format { writer.require(format) }
                if writer.supports(.formatInGenesis) { writer.optional(format) }
            },
            read: { reader in
                guard reader.supports(.formatInGenesis), let format = try reader.optional(UInt32.self) else {
                    return nil
                }
                guard SiteFormat.supports(.formatInGenesis, in: format) else {
                    throw ByteCodingError.invalid(what: "a genesis' format", value: "\(format)")
                }
                reader.require(format)
                return format
            })
    }

    public func validate() throws {
        for (a, b) in zip(members, members.dropFirst()) where a.id >= b.id {
            throw ByteCodingError.invalid(what: "the members", value: "out of order at \(b.id.short)")
        }
        guard Set(members.map(\.name)).count == members.count else {
            throw ByteCodingError.invalid(what: "the members", value: "two of one name")
        }
    }
}

extension Genesis {
    /// The genesis of a new cluster in the newest format or, with a predecessor, that of a recovery.
    ///
    /// - Parameter members: in any order.
    public init(
        site: String, operatorKey: PublicKey, parameters: SiteParameters, network: IPv4Network = .standard,
        members: [Member], predecessor: Predecessor? = nil
    ) {
        self.init(
            site: site, operatorKey: operatorKey, parameters: parameters, network: network, predecessor: predecessor,
            members: members.sorted { $0.id < $1.id }, format: predecessor == nil ? SiteFormat.newest : nil)
    }
}

/// A genesis signed by one member: the payload of a `genesis` message.
public struct SignedGenesis: FieldCodable, Hashable {
    public var genesis: Genesis
    public var signature: Signature

    public init(genesis: Genesis, signature: Signature) {
        self.genesis = genesis
        self.signature = signature
    }

    public static let fields = ByteFields(Self.init, .value(\.genesis), .value(\.signature))
}
