/// A browser or program that may see the site: its page, its metrics, and the descriptions of its devices and apps.
public struct Viewer: FieldCodable, Codable, Hashable {
    /// In a site at most.
    public static let limit = 64
    /// Milliseconds until it must be let in again, at most. That is more than a year, because clocks differ.
    public static let longestTime: Int64 = 400 * 86_400_000

    /// The digest of the secret that it shows.
    public var id: Digest
    /// For people: `phone`.
    public var name: String
    /// Block time in milliseconds. One that is over removes the viewer.
    public var expires: Int64

    public init(id: Digest, name: String, expires: Int64) {
        self.id = id
        self.name = name
        self.expires = expires
    }

    public static let fields = ByteFields(
        Self.init, .value(\.id), .text(\.name, "a viewer's name", limit: 63), .value(\.expires))

    public func validate() throws {
        guard Self.isValid(name: name) else {
            throw ByteCodingError.invalid(what: "a viewer's name", value: name.debugDescription)
        }
    }

    /// Whether it is a line of text.
    public static func isValid(name: String) -> Bool {
        (1...63).contains(name.utf8.count)
            && name.unicodeScalars.allSatisfy { $0.properties.generalCategory != .control }
    }
}

/// Lets the holder of a key, such as a browser, sign some kinds of orders. Only the operator can give it.
public struct Delegation: FieldCodable, Hashable {
    public static let limit = 64
    /// The name of the one for home automation (`poise programs`). All devices have its key.
    public static let automation = "(programs)"

    /// What may be ordered. Each case has its own bit.
    public struct Actions: OptionSet, ByteCodable, Hashable {
        public let rawValue: UInt8
        public init(rawValue: UInt8) { self.rawValue = rawValue }

        public static let move = Actions(rawValue: 1)
        public static let drain = Actions(rawValue: 2)
        public static let restart = Actions(rawValue: 4)
        public static let update = Actions(rawValue: 8)
        /// Also to start them again.
        public static let stop = Actions(rawValue: 16)
        /// By the names that people write.
        public static let named: [(name: String, action: Actions)] = [
            ("move", .move), ("drain", .drain), ("restart", .restart), ("update", .update), ("stop", .stop),
        ]

        public var names: [String] { Self.named.filter { contains($0.action) }.map(\.name) }

        public func encode(to writer: inout ByteWriter) { writer.integer(rawValue) }
        public init(from reader: inout ByteReader) throws { rawValue = try reader.integer() }
    }

    public var key: PublicKey
    /// For people.
    public var name: String
    public var actions: Actions
    /// Block time in milliseconds. One that is over takes the rights away.
    public var expires: Int64

    public init(key: PublicKey, name: String, actions: Actions, expires: Int64) {
        self.key = key
        self.name = name
        self.actions = actions
        self.expires = expires
    }

    /// A key that may act for the operator: an entry of `GET /delegations`.
    public struct Holder: Codable, Sendable {
        public var key: PublicKey
        public var name: String
        public var actions: [String]

        public init(_ delegation: Delegation) {
            (key, name, actions) = (delegation.key, delegation.name, delegation.actions.names)
        }
    }

    public static let fields = ByteFields(
        Self.init, .value(\.key), .text(\.name, "a delegation's name", limit: 63), .value(\.actions), .value(\.expires))
}

/// A message about something wrong that a device has sent to the operator, so that no other device sends it.
public struct Notice: FieldCodable, Codable, Hashable {
    public static let limit = 256

    /// What is wrong, and where: `silent/attic`.
    public var id: String
    /// Whether the message said that it is over.
    public var isOver: Bool

    public init(id: String, isOver: Bool) {
        self.id = id
        self.isOver = isOver
    }

    public static let fields = ByteFields(Self.init, .text(\.id, "a notice's name", limit: 255), .value(\.isOver))
}

/// One or more notices, as one transaction has them.
public struct Notices: FieldCodable, Hashable {
    public var all: [Notice]

    public init(all: [Notice]) { self.all = all }

    public static let fields = ByteFields(Self.init, .list(\.all, "the notices", limit: Notice.limit))
}
