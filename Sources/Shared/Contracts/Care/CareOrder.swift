/// What the operator has set for the work that the site does by itself. Since format 3.
public struct CareSettings: FieldCodable, Codable, Hashable {
    /// Nil while the site makes no backups.
    public var target: BackupTarget?
    public var clock: SiteClock
    /// Minutes after local midnight, between which images and systems are updated. The end may be on the next day.
    public var windowStart: UInt16
    public var windowEnd: UInt16
    /// Hours that an image must be old before an app updates itself to it.
    public var imageAge: UInt16
    /// Only beside ``target``. Since format 4.
    public var secondTarget: BackupTarget?
    /// One for each registry; nil for none. Since format 4.
    public var logins: [RegistryLogin]?
    /// Repositories whose password a stolen device knows. They are only read; nil for none. Since format 4.
    public var formerTargets: [BackupTarget]?

    public static let formerTargetLimit = 32

    /// A chore's `place` is an index of this.
    public var targets: [BackupTarget] {
        get { [target, secondTarget].compactMap(\.self) }
        set { (target, secondTarget) = (newValue.first, newValue.dropFirst().first) }
    }

    public init(
        target: BackupTarget? = nil, clock: SiteClock = SiteClock(), windowStart: UInt16 = 120, windowEnd: UInt16 = 300,
        imageAge: UInt16 = 72, secondTarget: BackupTarget? = nil, logins: [RegistryLogin]? = nil,
        formerTargets: [BackupTarget]? = nil
    ) {
        self.formerTargets = formerTargets
        self.secondTarget = secondTarget
        self.logins = logins
        (self.target, self.clock, self.imageAge) = (target, clock, imageAge)
        (self.windowStart, self.windowEnd) = (windowStart, windowEnd)
    }

    public static let fields = ByteFields(
        Self.init, .optional(\.target), .value(\.clock), .value(\.windowStart), .value(\.windowEnd), .value(\.imageAge),
        ByteField<Self, BackupTarget?>.since(4, .optional(\.secondTarget), default: nil),
        ByteField<Self, [RegistryLogin]?>.since(
            4, list(\.logins, "the logins of registries", limit: RegistryLogin.limit), default: nil),
        ByteField<Self, [BackupTarget]?>.since(
            4, list(\.formerTargets, "the former places for backups", limit: formerTargetLimit), default: nil))

    /// An empty list is nil.
    private static func list<Entry: ByteCodable>(_ path: FieldPath<Self, [Entry]?>, _ what: String, limit: Int)
        -> ByteField<Self, [Entry]?>
    {
        ByteField(
            path, write: { $1.list($0 ?? []) },
            read: { reader in
                let entries: [Entry] = try reader.list(what, limit: limit)
                return entries.isEmpty ? nil : entries
            })
    }

    public func validate() throws {
        guard secondTarget == nil || target != nil && target?.name != secondTarget?.name else {
            throw ByteCodingError.invalid(what: "the second place for backups", value: secondTarget?.name ?? "")
        }
    }

    /// - Parameter time: milliseconds since 1970.
    public func isInWindow(_ time: Int64) -> Bool {
        let (minute, start, end) = (clock.local(time).minutes, Int64(windowStart), Int64(windowEnd))
        return start < end ? minute >= start && minute < end : minute >= start || minute < end
    }
}

/// Where backups go: a repository of restic.
public struct BackupTarget: FieldCodable, Codable, Hashable {
    /// The place of ``access`` for the site's secret.
    public static let context = "site/backups"

    /// For people, without a password.
    public var name: String
    /// The device that has it in a folder; nil for a server.
    public var device: String?
    /// A ``BackupAccess`` as JSON. In the chain it is encrypted.
    public var access: String

    public init(name: String, device: String?, access: String) {
        (self.name, self.device, self.access) = (name, device, access)
    }

    public static let fields = ByteFields(
        Self.init, .text(\.name, "a target of backups", limit: 1_024), .optional(\.device, "a node's name", limit: 63),
        .text(\.access, "the access to backups", limit: 8_192))
}

/// The operator's `docker login`, with which all devices pull images from a registry.
public struct RegistryLogin: FieldCodable, Codable, Hashable {
    public static let limit = 16

    /// See ``ImageReference/registry``.
    public var registry: String
    /// JSON, as Docker's header `X-Registry-Auth` has it. It is encrypted with the site's secret.
    public var credentials: String

    public init(registry: String, credentials: String) {
        self.registry = registry
        self.credentials = credentials
    }

    /// The place of ``credentials`` for the site's secret.
    public var context: String { "site/registry/\(registry)" }

    public static let fields = ByteFields(
        Self.init, .text(\.registry, "a registry", limit: 512), .text(\.credentials, "a login", limit: 8_192))
}

/// Devices that do the same, one after the other.
public struct Rollout: FieldCodable, Codable, Hashable {
    /// ``Chore/Kind/restart``, ``Chore/Kind/upgrade`` or ``Chore/Kind/system``.
    public var kind: Chore.Kind
    /// Those that are not done yet, in their order.
    public var nodes: [NodeID]
    /// Of an upgrade: for each node the digest of the file for its processor. The last of the nodes has all files.
    public var installers: [Digest]

    public init(kind: Chore.Kind, nodes: [NodeID], installers: [Digest] = []) {
        (self.kind, self.nodes, self.installers) = (kind, nodes, installers)
    }

    public static let fields = ByteFields(
        Self.init, .name(\.kind, "a chore"), .list(\.nodes, "the nodes of a rollout", limit: Genesis.memberLimit),
        .list(\.installers, "the files of an upgrade", limit: Genesis.memberLimit))
}

/// What the operator says about the work that the site does by itself. Since format 3.
public enum CareOrder: ByteCodable, Hashable {
    case settings(CareSettings)
    /// Makes chores due at once.
    case ask(Chore.Kind, subjects: [String])
    /// Lets an app go on with the version before its last update.
    case rollBack(app: String, withData: Bool)
    /// Begins a rollout. Nil ends the one that runs or has failed.
    case rollout(Rollout?)
    /// Lets apps go back to earlier versions together. Since format 4.
    case revert(Reversion)

    /// The oldest format that has it.
    var format: UInt32 { if case .revert = self { 4 } else { 3 } }

    public func encode(to writer: inout ByteWriter) {
        switch self {
        case .settings(let settings): writer.values(UInt8(1), settings)
        case .ask(let kind, let subjects):
            writer.integer(UInt8(2))
            writer.text(kind.rawValue)
            writer.texts(subjects)
        case .rollBack(let app, let withData):
            writer.integer(UInt8(3))
            writer.text(app)
            writer.bool(withData)
        case .rollout(let rollout):
            writer.integer(UInt8(4))
            writer.optional(rollout)
        case .revert(let reversion): writer.values(UInt8(5), reversion)
        }
    }

    public init(from reader: inout ByteReader) throws {
        switch try reader.integer(UInt8.self) {
        case 1: self = .settings(try reader.value())
        case 2:
            self = .ask(
                try reader.named("a chore"),
                subjects: try reader.texts("the apps of an order", limit: 10_001, each: AppSpecification.nameLimit))
        case 3: self = .rollBack(app: try reader.appName(), withData: try reader.bool())
        case 4: self = .rollout(try reader.optional())
        case 5: self = .revert(try reader.value())
        case let other: throw ByteCodingError.invalid(what: "an order about care", value: "\(other)")
        }
    }
}

/// The labels of an app for the work that the site does by itself. The chain reads them from format 3 on.
extension AppSpecification {
    /// `off`, or the time from one backup to the next.
    public static let backupLabel = "poise.backup"
    /// Paths in the container, with commas between them.
    public static let excludeLabel = "poise.backup.exclude"
    /// `files`: a trial of its backup doesn't start it.
    public static let trialLabel = "poise.backup.trial"
    /// `nightly`. In a Compose file it is a word of the label `poise.update`.
    public static let imageLabel = "poise.update.image"
    /// `version`: no copy of its data is made before an update.
    public static let rollbackLabel = "poise.rollback"
    public static let scheduleLabel = "poise.schedule"
    /// Those that its container doesn't depend on.
    public static let careLabels = [backupLabel, excludeLabel, trialLabel, imageLabel, rollbackLabel]

    /// Milliseconds from one backup to the next; nil for none.
    public var backupInterval: Int64? { Self.backupInterval(labels[Self.backupLabel] ?? "1h") }

    /// From `15m`, `6h` or `7d`; nil for any other text.
    public static func backupInterval(_ text: String) -> Int64? {
        let units: [UInt8: Int64] = [0x6D: 60_000, 0x68: 3_600_000, 0x64: 86_400_000]
        guard let unit = text.utf8.last.flatMap({ units[$0] }), let count = UInt16(text.dropLast()) else { return nil }
        return (60_000...31 * 86_400_000).contains(Int64(count) * unit) ? Int64(count) * unit : nil
    }

    public var excludedPaths: [String] { labels[Self.excludeLabel]?.split(separator: ",").map(String.init) ?? [] }
    public var keepsEarlierData: Bool { labels[Self.rollbackLabel] == nil }
    public var updatesItself: Bool { labels[Self.imageLabel] == "nightly" }
    public var schedule: CronSchedule? { labels[Self.scheduleLabel].flatMap(CronSchedule.init) }
}

extension Facts {
    /// Of a device that votes and runs no apps.
    public static let witnessLabel = "poise.witness"
    /// Of a device whose owner lets the site update its system.
    public static let maintenanceLabel = "poise.maintenance"
}
