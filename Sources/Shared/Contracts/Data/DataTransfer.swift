/// Takes data that no running app uses to another device, or gives it another name. Since format 5.
public struct DataTransfer: FieldCodable, Codable, Hashable {
    /// IDs lie below it, so that every reader of JSON gets them right.
    public static let idLimit: UInt64 = 1 << 53

    public static func id(from digest: Digest) -> UInt64 {
        digest.bytes.prefix(MemoryLayout<UInt64>.size).reduce(UInt64(0)) { $0 << 8 | UInt64($1) } % idLimit
    }

    /// The target puts the data in place by a ``DataExchange`` with this ID.
    public var id: UInt64
    /// None of them lies in another one.
    public var data: [DataName]
    public var source: NodeID
    public var target: NodeID
    /// For a single volume that stays on its device.
    public var newName: DataName?

    public init(id: UInt64, data: [DataName], source: NodeID, target: NodeID, newName: DataName? = nil) {
        self.id = id
        self.data = data
        self.source = source
        self.target = target
        self.newName = newName
    }

    public static let fields = ByteFields(
        Self.init(id:data:source:target:newName:), .value(\.id),
        .list(\.data, "the data of a transfer", limit: DataOrder.limit), .value(\.source), .value(\.target),
        .optional(\.newName))

    /// The names that the data has at the target.
    public var arriving: [DataName] { newName.map { [$0] } ?? data }
    /// Its ``TransferStatus/app``.
    public var title: String { data.first?.name ?? "" }

    public func overlaps(_ names: [DataName]) -> Bool {
        (data + arriving).contains { names.contains(where: $0.overlaps) }
    }
}

/// How far the chain has got with a transfer. It stays for a while after its end, for the commands that watch it.
public struct TransferRecord: FieldCodable, Codable, Hashable {
    /// Each step but the last is a ``Chore``.
    public enum Step: String, Codable, Sendable, CaseIterable {
        /// The source sends replicas to the target.
        case copying
        /// The target puts them in place. When it has reported that, the records of the data name the target.
        case placing
        /// The source sets its state aside.
        case clearing
        case ended
    }

    public var order: DataTransfer
    /// False if the cluster has begun it by itself.
    public var isOrdered: Bool
    /// Later than each incarnation that has used the data, and earlier than each that will.
    public var incarnation: UInt64
    /// The data that the source may lack, because no app is known to have run on it.
    public var unconfirmed: [DataName]
    /// Folders within the data whose newest state is on the target already.
    public var staying: [DataName]
    public var step: Step
    /// See ``Chore/number``.
    public var number: UInt64
    /// Block time at which the step has begun, milliseconds.
    public var since: Int64
    public var failure: String?
    /// How many transfers of this data to this target have failed in a row.
    public var failures: UInt32
    /// Set for a promotion: the source is away, and the target takes the files from its standby of this app. That has
    /// only the step ``Step/placing``.
    public var standby: String?

    public init(
        order: DataTransfer, isOrdered: Bool, incarnation: UInt64, unconfirmed: [DataName], staying: [DataName],
        step: Step = .copying, number: UInt64, since: Int64, failure: String? = nil, failures: UInt32,
        standby: String? = nil
    ) {
        self.order = order
        self.isOrdered = isOrdered
        self.incarnation = incarnation
        self.unconfirmed = unconfirmed
        self.staying = staying
        self.step = step
        self.number = number
        self.since = since
        self.failure = failure
        self.failures = failures
        self.standby = standby
    }

    public static let fields = ByteFields(
        Self.init(order:isOrdered:incarnation:unconfirmed:staying:step:number:since:failure:failures:standby:),
        .value(\.order), .value(\.isOrdered), .value(\.incarnation),
        .list(\.unconfirmed, "unconfirmed data", limit: DataOrder.limit),
        .list(\.staying, "the folders that stay", limit: DataOrder.limit), .name(\.step, "a transfer's step"),
        .value(\.number), .value(\.since), .optional(\.failure, "a transfer's failure", limit: Receipt.textLimit),
        .value(\.failures), .optional(\.standby, "an app's name", limit: AppSpecification.nameLimit))

    public var isOpen: Bool { step != .ended }
    /// The device whose chore the step is.
    public var worker: NodeID { step == .placing ? order.target : order.source }
}
