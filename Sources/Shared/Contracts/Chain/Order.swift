/// A change of the site that only the operator can order.
public struct Order: ByteCodable, Hashable {
    /// The domain tag of its signature.
    public static let domain = "poise/order/3"

    public enum Action: Hashable, Sendable {
        /// Adds these apps to the queue in this order. An app that exists gets a new version. If one is refused, nothing changes.
        case submit([SubmittedApp])
        /// Removes an app. Its named volumes stay, unless they are to be removed, too.
        case remove(app: String, volumes: Bool = false)
        /// Removes a member, and gives up its data: its apps start elsewhere without.
        case dismiss(NodeID)
        /// Moves a running app. Without a node, to the least loaded one that can take it.
        /// With `restarts`, since format 3, it is started anew there with its files.
        case move(app: String, to: NodeID?, restarts: Bool = false)
        /// Moves all apps away from a member and gives it no others, until the order is revoked. It still votes.
        /// With `restarts`, since format 3, apps that can't move live are started anew elsewhere with their files.
        case drain(NodeID, restarts: Bool = false)
        case undrain(NodeID)
        /// Changes the parameters from the block of this height on. The quorum rule can't change.
        case configure(SiteParameters, from: UInt64)
        /// Starts a running app anew on its node. Since format 2.
        case restart(app: String)
        /// Lets a key other than the operator's sign some kinds of orders. Since format 2.
        case delegate(Delegation)
        /// Replaces the addresses that learn what is wrong. They are encrypted. Since format 2.
        case alert([String])
        /// Gives an app another image of the same name, such as a newer one. Since format 2.
        case update(app: String, image: ImageDigests)
        /// Since format 3.
        case data(DataOrder)
        /// Removes a member whose device gets a new card. Unlike after ``dismiss(_:)``, its apps wait for their data. Since format 3.
        case replace(NodeID)
    }

    /// Whose numbers an order's sequence is one of. The chain remembers the used ones of each series.
    public enum Series: UInt8, Codable, Sendable {
        /// Of all keys. There is no other before format 3.
        case shared = 0
        /// Of browsers and programs.
        case delegates = 254
        /// No other key than the operator's can sign these.
        case `operator` = 255
    }

    /// Addresses for alerts at most, and bytes of each.
    public static let alertLimit = 8
    public static let alertAddressLimit = 4_096

    /// The hash of the chain's genesis.
    public var genesis: Digest
    public var series: Series
    /// Unique in its series, for example the time of signing in microseconds since 1970.
    public var sequence: UInt64
    public var action: Action

    public init(genesis: Digest, series: Series = .shared, sequence: UInt64, action: Action) {
        self.genesis = genesis
        self.series = series
        self.sequence = sequence
        self.action = action
    }

    /// The bytes that the operator signs.
    public var signedBytes: [UInt8] { encoded }

    public func encode(to writer: inout ByteWriter) {
        writer.text(Self.domain)
        writer.values(genesis, sequence)
        if series != .shared {
            writer.require(3)
            writer.integer(series.rawValue)
        }
        switch action {
        case .submit(let apps):
            writer.integer(UInt8(1))
            writer.list(apps)
        case .remove(let app, let volumes):
            writer.integer(UInt8(2))
            writer.text(app)
            writer.bool(volumes)
        case .dismiss(let node): writer.values(UInt8(3), node)
        case .configure(let parameters, let height): writer.values(UInt8(4), parameters, height)
        case .move(let app, let node, let restarts):
            if restarts { writer.require(3) }
            writer.integer(UInt8(restarts ? 12 : 5))
            writer.text(app)
            writer.optional(node)
        case .drain(let node, let restarts):
            if restarts { writer.require(3) }
            writer.values(UInt8(restarts ? 13 : 6), node)
        case .undrain(let node): writer.values(UInt8(7), node)
        case .restart(let app):
            writer.require(2)
            writer.integer(UInt8(8))
            writer.text(app)
        case .delegate(let delegation):
            writer.require(2)
            writer.values(UInt8(9), delegation)
        case .alert(let addresses):
            writer.require(2)
            writer.integer(UInt8(10))
            writer.texts(addresses)
        case .update(let app, let image):
            writer.require(2)
            writer.integer(UInt8(11))
            writer.text(app)
            image.encode(to: &writer)
        case .data(let order):
            writer.require(3)
            writer.values(UInt8(14), order)
        case .replace(let node):
            writer.require(3)
            writer.values(UInt8(15), node)
        }
    }

    public init(from reader: inout ByteReader) throws {
        try reader.domain(Self.domain)
        genesis = try reader.value()
        sequence = try reader.integer()
        var kind: UInt8 = try reader.integer()
        series = reader.format >= 3 ? Series(rawValue: kind) ?? .shared : .shared
        if series != .shared {
            reader.require(3)
            kind = try reader.integer()
        }
        switch kind {
        case 1: action = .submit(try reader.list("a submission", limit: Transaction.submissionLimit))
        case 2: action = .remove(app: try reader.appName(), volumes: try reader.bool())
        case 3: action = .dismiss(try reader.value())
        case 4: action = .configure(try reader.value(), from: try reader.integer())
        case 5: action = .move(app: try reader.appName(), to: try reader.optional())
        case 6: action = .drain(try reader.value())
        case 7: action = .undrain(try reader.value())
        case let kind where (8...11).contains(kind) && reader.format >= 2:
            reader.require(2)
            action = try Self.newerAction(kind, &reader)
        case let kind where (12...15).contains(kind) && reader.format >= 3:
            reader.require(3)
            action = try Self.newerAction(kind, &reader)
        case let other: throw ByteCodingError.invalid(what: "an order's kind", value: "\(other)")
        }
    }
}

extension Order {
    private static func newerAction(_ kind: UInt8, _ reader: inout ByteReader) throws -> Action {
        switch kind {
        case 8: .restart(app: try reader.appName())
        case 9: .delegate(try reader.value())
        case 11: .update(app: try reader.appName(), image: try reader.value())
        case 12: .move(app: try reader.appName(), to: try reader.optional(), restarts: true)
        case 13: .drain(try reader.value(), restarts: true)
        case 14: .data(try reader.value())
        case 15: .replace(try reader.value())
        default: .alert(try reader.texts("the addresses for alerts", limit: alertLimit, each: alertAddressLimit))
        }
    }

    /// What a key that isn't the operator's must be allowed to do for this order; nil if only the operator may give it.
    public var delegable: Delegation.Actions? {
        guard series != .operator else { return nil }
        return switch action {
        case .move(_, _, let restarts): restarts ? [.move, .restart] : .move
        case .drain(_, let restarts): restarts ? [.drain, .restart] : .drain
        case .undrain: .drain
        case .restart: .restart
        case .update: .update
        case .submit, .remove, .dismiss, .configure, .delegate, .alert, .data, .replace: nil
        }
    }
}

/// An order with the operator's signature: the body of `POST /orders`, in base 64. Any member may submit it to the chain.
public struct SignedOrder: FieldCodable, Hashable {
    public var order: Order
    public var signature: Signature

    public init(order: Order, signature: Signature) {
        self.order = order
        self.signature = signature
    }

    public static let fields = ByteFields(Self.init, .value(\.order), .value(\.signature))
}

/// An app in an order to submit apps.
public struct SubmittedApp: FieldCodable, Hashable {
    public var specification: AppSpecification
    /// The node for the first placement; nil if the strategy chooses.
    public var preferredNode: NodeID?
    /// Whether its image declares volumes that it has no mount for. It may write to them before the chain hears that it runs.
    public var hasImageVolumes: Bool

    public init(specification: AppSpecification, preferredNode: NodeID? = nil, hasImageVolumes: Bool = false) {
        self.specification = specification
        self.preferredNode = preferredNode
        self.hasImageVolumes = hasImageVolumes
    }

    public static let fields = ByteFields(
        Self.init, .value(\.specification), .optional(\.preferredNode),
        ByteField<Self, Bool>.since(3, .value(\.hasImageVolumes), default: false))
}
