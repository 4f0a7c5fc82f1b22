/// A change of the site that only the operator can order.
public struct Order: ByteCodable, Hashable {
    /// The domain tag of its signature.
    public static let domain = "poise/order/3"

    /// What each does is in planner's `OrderRule`.
    public enum Action: Hashable, Sendable {
        /// Adds these apps to the queue in this order. An app that exists gets a new version. If one is refused, nothing changes.
        case submit([SubmittedApp])
        /// Removes an app. Its named volumes stay, unless they are to be removed, too.
        case remove(app: String, volumes: Bool = false)
        /// Removes a member. Before format 6 that gives up its data, and its apps start elsewhere without.
        case dismiss(NodeID)
        /// Moves a running app. Without a node, to the least loaded one that can take it.
        /// With `restarts`, since format 3, it is started anew there with its files.
        case move(app: String, to: NodeID?, restarts: Bool = false)
        /// Moves all apps away from a member and gives it no others, until the order is revoked. It still votes.
        /// With `restarts`, since format 3, apps that can't move live are started anew elsewhere with their files.
        case drain(NodeID, restarts: Bool = false)
        case undrain(NodeID)
        /// Changes the parameters from the block of this height on.
        case configure(SiteParameters, from: UInt64)
        /// Starts an app anew on its node. Since format 2. Before format 3 it gets a new container.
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
        /// Stops, starts or restarts apps. They keep their containers. Since format 3.
        ///
        /// - Parameter timeout: seconds that each has to stop; nil for those of its specification.
        case run(RunVerb, apps: [String], timeout: UInt16? = nil)
        /// Gives the site an address of its own in the local network, or takes it away. Since format 3.
        case address(IPv4Address?)
        /// Since format 3.
        case care(CareOrder)
        /// Replaces the list of the operator's keys. Since format 4.
        case operators(OperatorKeys)
        /// Removes those of these apps that exist, or none if one can't be removed now. Their volumes stay. Since format 6.
        case removeTogether(apps: [String])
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
            writer.require(.orderSeries)
            writer.integer(series.rawValue)
        }
        writer.require(action.format)
        action.encode(to: &writer)
    }

    public init(from reader: inout ByteReader) throws {
        try reader.domain(Self.domain)
        genesis = try reader.value()
        sequence = try reader.integer()
        var kind: UInt8 = try reader.integer()
        series = reader.supports(.orderSeries) ? Series(rawValue: kind) ?? .shared : .shared
        if series != .shared {
            reader.require(.orderSeries)
            kind = try reader.integer()
        }
        guard let action = try Action(kind, &reader), action.format <= reader.format else {
            throw ByteCodingError.invalid(what: "an order's kind", value: "\(kind)")
        }
        reader.require(action.format)
        self.action = action
    }

    /// What a key that isn't the operator's must be allowed to do for this order; nil if only the operator may give it.
    public var delegable: Delegation.Actions? { series == .operator ? nil : action.delegable }
}

extension Order.Action {
    /// The oldest format that has it.
    fileprivate var format: UInt32 {
        switch self {
        case .submit, .remove, .dismiss, .configure, .undrain: 1
        case .move(_, _, let restarts), .drain(_, let restarts): restarts ? 3 : 1
        case .restart, .delegate, .alert, .update: 2
        case .replace, .run, .address: 3
        case .operators: 4
        case .removeTogether: SiteFormat.Feature.jointRemovals.format
        case .care(let order): order.format
        case .data(let order): order.format
        }
    }

    /// The rights that a browser or program needs for it; nil if only the operator may order it.
    public var delegable: Delegation.Actions? {
        switch self {
        case .move(_, _, let restarts): restarts ? [.move, .restart] : .move
        case .drain(_, let restarts): restarts ? [.drain, .restart] : .drain
        case .undrain: .drain
        case .restart, .run(.restart, _, _): .restart
        case .run(.stop, _, _), .run(.start, _, _): .stop
        case .update: .update
        case .submit, .remove, .dismiss, .configure, .delegate, .alert, .data, .replace, .address, .care, .operators,
            .removeTogether:
            nil
        }
    }

    fileprivate func encode(to writer: inout ByteWriter) {
        switch self {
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
            writer.integer(UInt8(restarts ? 12 : 5))
            writer.text(app)
            writer.optional(node)
        case .drain(let node, let restarts): writer.values(UInt8(restarts ? 13 : 6), node)
        case .undrain(let node): writer.values(UInt8(7), node)
        case .restart(let app):
            writer.integer(UInt8(8))
            writer.text(app)
        case .delegate(let delegation): writer.values(UInt8(9), delegation)
        case .alert(let addresses):
            writer.integer(UInt8(10))
            writer.texts(addresses)
        case .update(let app, let image):
            writer.integer(UInt8(11))
            writer.text(app)
            writer.value(image)
        case .data(let order): writer.values(UInt8(14), order)
        case .replace(let node): writer.values(UInt8(15), node)
        case .run(let verb, let apps, let timeout):
            writer.integer(UInt8(16))
            writer.text(verb.rawValue)
            writer.texts(apps)
            writer.optional(timeout)
        case .address(let address):
            writer.integer(UInt8(17))
            writer.optional(address)
        case .care(let order): writer.values(UInt8(18), order)
        case .operators(let keys): writer.values(UInt8(19), keys)
        case .removeTogether(let apps):
            writer.integer(UInt8(20))
            writer.texts(apps)
        }
    }

    /// Nil for an unknown kind.
    fileprivate init?(_ kind: UInt8, _ reader: inout ByteReader) throws {
        switch kind {
        case 1: self = .submit(try reader.list("a submission", limit: Transaction.submissionLimit))
        case 2: self = .remove(app: try reader.appName(), volumes: try reader.bool())
        case 3: self = .dismiss(try reader.value())
        case 4: self = .configure(try reader.value(), from: try reader.integer())
        case 5, 12: self = .move(app: try reader.appName(), to: try reader.optional(), restarts: kind == 12)
        case 6, 13: self = .drain(try reader.value(), restarts: kind == 13)
        case 7: self = .undrain(try reader.value())
        case 8: self = .restart(app: try reader.appName())
        case 9: self = .delegate(try reader.value())
        case 10:
            self = .alert(
                try reader.texts("the addresses for alerts", limit: Order.alertLimit, each: Order.alertAddressLimit))
        case 11: self = .update(app: try reader.appName(), image: try reader.value())
        case 14: self = .data(try reader.value())
        case 15: self = .replace(try reader.value())
        case 16:
            self = .run(
                try reader.named("what is done with apps"), apps: try reader.appsOfOrder(),
                timeout: try reader.optional())
        case 17: self = .address(try reader.optional())
        case 18: self = .care(try reader.value())
        case 19: self = .operators(try reader.value())
        case 20: self = .removeTogether(apps: try reader.appsOfOrder())
        default: return nil
        }
    }
}

extension ByteReader {
    fileprivate mutating func appsOfOrder() throws -> [String] {
        try texts("the apps of an order", limit: DataOrder.limit, each: AppSpecification.nameLimit)
    }
}

/// See ``Order/Action/run(_:apps:timeout:)``.
public enum RunVerb: String, Sendable, CaseIterable {
    case stop, start, restart

    /// Seconds.
    public static let timeoutLimit: UInt16 = 3_600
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
