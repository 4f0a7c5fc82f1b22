/// A piece of work that the chain gives one device, until a ``ChoreResult`` ends it (planner → migrator).
public struct Chore: Codable, Hashable, Sendable {
    public enum Kind: String, Codable, Sendable, CaseIterable {
        /// Saves an app's data and images, or what is needed to found the site anew.
        case backup
        /// Restores an app beside the site, and starts it.
        case trial
        /// Checks a part of the repository, and removes old backups.
        case check
        /// Looks for a newer image of an app.
        case image
        /// Installs the updates of the device's system that disturb no app.
        case system
        /// Restarts the device.
        case restart
        /// Installs another version of Poise.
        case upgrade
        /// Puts the data of a ``DataExchange`` in place. The subject is its ID. Since format 4.
        case exchange
        /// Does the present step of a ``TransferRecord``. The subject is its ID. Since format 5.
        case transfer

        public var isOfHost: Bool { [.system, .restart, .upgrade].contains(self) }
    }

    /// The subject of chores that concern no single app or device. No app can have this name.
    public static let site = "(site)"

    public var kind: Kind
    /// The name of an app, or ``site``.
    public var subject: String
    /// No two chores have the same, but for the backups of one project on several devices.
    public var number: UInt64
    /// Of a backup: this device's apps of the subject's project, and all that share data with them, in ascending order.
    /// Of a trial: what it needs, and then the subject. Of an image: the apps whose data would go back with it.
    public var apps: [String] = []
    /// An image that has failed, and is not tried again.
    public var rejectedImage: ImageDigests?
    /// The rollout that it is a step of.
    public var rollout: Rollout?
    /// Of a backup: all devices that save the project at the same moment, in ascending order; nil if this one is alone.
    public var devices: [NodeID]?
    /// Of a backup: when the subject was last saved, in milliseconds since 1970.
    public var savedAt: Int64?
    /// Of a backup, by app: when it has started without the data of its earlier backups.
    public var emptyStarts: [String: Int64]?
    /// 1 if it concerns the second place for backups; otherwise nil.
    public var place: UInt8?
    /// Of an exchange that no command has prepared.
    public var rollback: DataRollback?

    public init(_ kind: Kind, _ subject: String, number: UInt64) {
        (self.kind, self.subject, self.number) = (kind, subject, number)
    }
}

/// How a ``Chore`` has ended: a transaction. Since format 3.
public struct ChoreResult: FieldCodable, Codable, Hashable {
    public var kind: Chore.Kind
    public var subject: String
    public var number: UInt64
    /// Why it has failed; nil if it is done.
    public var failure: String?
    /// What people should know of one that is done.
    public var note: String
    /// The other apps that a backup has saved. With an image: apps of other projects that use the chore's apps.
    public var companions: [String]
    /// A newer image that is old enough.
    public var image: ImageDigests?
    /// Whether the device's system has updates that need a restart.
    public var needsRestart: Bool
    /// Of the failure, if a rule depends on it. Since format 5.
    public var cause: Receipt.Cause?

    public init(
        kind: Chore.Kind, subject: String, number: UInt64, failure: String? = nil, note: String = "",
        companions: [String] = [], image: ImageDigests? = nil, needsRestart: Bool = false, cause: Receipt.Cause? = nil
    ) {
        (self.kind, self.subject, self.number, self.failure) = (kind, subject, number, failure)
        self.cause = cause
        (self.note, self.companions, self.image, self.needsRestart) = (note, companions, image, needsRestart)
    }

    public static let fields = ByteFields(
        Self.init, .name(\.kind, "a chore"), .text(\.subject, "a chore's subject", limit: AppSpecification.nameLimit),
        .value(\.number), .optional(\.failure, "a chore's failure", limit: Receipt.textLimit),
        .text(\.note, "a chore's note", limit: Receipt.textLimit),
        .texts(\.companions, "the apps of a backup", each: AppSpecification.nameLimit), .optional(\.image),
        .value(\.needsRestart), ByteField<Self, Receipt.Cause?>.since(5, .cause(\.cause), default: nil))
}

/// What a device needs to know for its chores, as a part of its placement.
public struct DeviceChores: Codable, Hashable, Sendable {
    public var target: BackupTarget?
    public var secondTarget: BackupTarget?
    /// See ``CareSettings/imageAge``.
    public var imageAge: UInt16
    /// The most urgent first.
    public var due: [Chore]
    /// The open ones from or to this device; nil if there are none.
    public var transfers: [TransferRecord]?

    public init(target: BackupTarget?, secondTarget: BackupTarget? = nil, imageAge: UInt16, due: [Chore]) {
        (self.target, self.secondTarget, self.imageAge, self.due) = (target, secondTarget, imageAge, due)
    }

    /// - Parameter place: see ``Chore/place``.
    public func target(at place: UInt8?) -> BackupTarget? { place == nil ? target : secondTarget }

    public func transfer(of chore: Chore) -> TransferRecord? { transfers?.first { $0.number == chore.number } }
}
