/// The keys that may manage a site, once these are others than the one of its genesis. Since format 4.
public struct OperatorKeys: FieldCodable, Codable, Hashable {
    public static let limit = 32

    /// Counts the changes. An order with a list is valid only as the next one, so of two at once the second is refused.
    public var generation: UInt64
    public var valid: [OperatorKey]
    /// The name of a stolen device, until all that it knew is replaced.
    public var theft: String?

    public init(generation: UInt64, valid: [OperatorKey], theft: String? = nil) {
        self.generation = generation
        self.valid = valid
        self.theft = theft
    }

    public static let fields = ByteFields(
        Self.init, .value(\.generation), .list(\.valid, "the operator's keys", limit: limit),
        .optional(\.theft, "a node's name", limit: 63))
}

public struct OperatorKey: FieldCodable, Codable, Hashable {
    /// The name of the key of the genesis. Several devices and backups may have that one.
    public static let foundingName = "(founding)"

    public var key: PublicKey
    /// That of the device for which it was made.
    public var name: String
    /// The site's `OperatorSecrets`, encrypted for this key.
    public var secrets: Base64Bytes
    /// From the key of the genesis to this one.
    public var endorsements: [KeyEndorsement]

    public init(
        key: PublicKey, name: String, secrets: Base64Bytes = Base64Bytes([]), endorsements: [KeyEndorsement] = []
    ) {
        self.key = key
        self.name = name
        self.secrets = secrets
        self.endorsements = endorsements
    }

    public static let fields = ByteFields(
        Self.init, .value(\.key), .text(\.name, "a key's name", limit: 63),
        ByteField(
            \.secrets, write: { $1.byteString($0.bytes) },
            read: { Base64Bytes(try $0.byteString("a key's secrets", limit: 4_096)) }),
        .list(\.endorsements, "a key's endorsements", limit: KeyEndorsement.limit))
}

/// One operator key has added another. By these, a device that knows only the genesis verifies a recovery.
public struct KeyEndorsement: FieldCodable, Codable, Hashable {
    /// In a row.
    public static let limit = 64

    public var key: PublicKey
    public var signature: Signature

    public init(key: PublicKey, signature: Signature) {
        self.key = key
        self.signature = signature
    }

    public static let fields = ByteFields(Self.init, .value(\.key), .value(\.signature))

    public static func signedBytes(_ key: PublicKey, founding: PublicKey) -> [UInt8] {
        ByteWriter.bytes { writer in
            writer.text("poise/operator-key/1")
            writer.values(founding, key)
        }
    }
}
