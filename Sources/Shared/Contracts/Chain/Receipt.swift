/// The result of a placement or move on a device (migrator → planner).
public struct Receipt: FieldCodable, Codable, Hashable {
    public enum Outcome: String, Codable, Sendable, CaseIterable {
        /// The app runs here in this incarnation, after a start or a move.
        case running
        /// The move to this incarnation is not possible, as its target or source reports. The app continues at the source.
        case refused
        /// The app runs here and is still being copied to the target of its move. The move gets more time.
        case copying
        /// The app could not be started here.
        case failed
        /// The app has exited with status 0 and must not be started again, or it has stopped as ordered.
        case completed
        /// The chain has given the app to another node while this one was silent. Its copy here is paused and has its memory.
        case kept
        /// The app is paused here, so that it can go on at its former node.
        case released
        /// A complete copy of the app, which runs on another node in this incarnation, is on this device's disk.
        case copied
        /// The app runs here, and the interval of its copies can't be kept. Since format 3.
        case copyDelayed = "copy-delayed"
        /// The app's ``Receipt/condition`` has changed. Since format 3.
        case condition
        /// This device has given up its standby of the app, of whichever incarnation. Since format 4.
        case copyLost = "copy-lost"
        /// The app runs here, and its standby is close enough to become a ``SynchronousStandby``. Since format 4.
        case synchronizing
        /// The app's packets wait for that standby, which has caught up. Since format 4.
        case synchronized
        /// That standby doesn't answer or keep up, and the app is to go on without it. Since format 4.
        case unsynchronized
        /// The app answers programs of the host through the Unix socket in ``Receipt/reason``. Since format 5.
        case unheldSocket = "unheld-socket"
        /// The move to this incarnation has failed after its target may have run the app. Since format 5.
        case moveUndone = "move-undone"
        /// The app waits for clients at a port. Since format 6.
        case listening
        /// The app's container has a database outside its mounts, at the path in ``Receipt/reason``. Since format 6.
        case layerDatabase = "layer-database"

        /// The oldest format that has it.
        public var format: UInt32 {
            switch self {
            case .running, .refused, .copying, .failed, .completed, .kept, .released, .copied: 1
            case .copyDelayed, .condition: 3
            case .copyLost, .synchronizing, .synchronized, .unsynchronized: 4
            case .unheldSocket, .moveUndone: 5
            case .listening, .layerDatabase: 6
            }
        }
    }

    /// What rules must know of the ``Receipt/reason``.
    public enum Cause: String, Codable, Sendable, CaseIterable {
        case fullDisk = "full-disk"
        /// See ``SynchronousStandby/outdated``.
        case outdatedStandby = "outdated-standby"
        /// A restart of the device or somebody else has ended the app.
        case stoppedFromOutside = "stopped-from-outside"
    }

    public var app: String
    public var incarnation: UInt64
    public var outcome: Outcome
    /// The reason as text, or empty.
    public var reason: String
    /// Set by the target of a move when the app runs there.
    public var transfer: TransferMeasurement?
    /// Milliseconds for which the app stood still in a move, as its clients saw it.
    public var pause: Int64?
    /// With ``Outcome/refused``: the app itself is the cause, so each live move of this version would fail. ``reason`` says what helps.
    /// With ``Outcome/failed``: the start would fail again, whatever comes back.
    public var isLasting: Bool?
    /// With ``Outcome/running`` or ``Outcome/refused``: why the app was started anew where it should have kept its memory.
    public var memoryLoss: String?
    /// With ``Outcome/running``: the app has volumes without a name.
    public var hasImageVolumes: Bool?
    /// The other apps that have arrived with it, each with why it has lost its memory, or an empty text. planner adds them, for the history.
    public var companions: [String: String]?
    /// With ``Outcome/failed``: its program was started, so it may have written to its data.
    public var hasRun: Bool?
    /// With ``Outcome/running`` or ``Outcome/condition``: how the app is; nil if it is well. With ``Outcome/failed``: how it has ended, if it ran.
    public var condition: AppCondition?
    /// With ``Outcome/copied``: the standby has all writes up to then. Milliseconds since 1970, by the app's device.
    /// With ``Outcome/moveUndone``: the app still has all writes up to then.
    public var takenAt: Int64?
    /// With ``Outcome/synchronized`` and ``Outcome/unsynchronized``: see ``SynchronousStandby/session``.
    /// With ``Outcome/copied``: see ``RestingData/session``.
    public var session: UInt64?
    /// Since format 5.
    public var cause: Cause?

    /// Bytes of ``reason`` and of ``memoryLoss`` at most.
    public static let textLimit = 1_024
    /// The ``reason`` of a crash or a failed health check ends with this if that is the likely cause.
    public static let fullDisk = "the disk of its device was full"

    public init(
        app: String, incarnation: UInt64, outcome: Outcome, reason: String = "", transfer: TransferMeasurement? = nil,
        pause: Int64? = nil, isLasting: Bool? = nil, memoryLoss: String? = nil, hasImageVolumes: Bool? = nil,
        companions: [String: String]? = nil, hasRun: Bool? = nil, condition: AppCondition? = nil,
        takenAt: Int64? = nil, session: UInt64? = nil, cause: Cause? = nil
    ) {
        self.app = app
        self.incarnation = incarnation
        self.outcome = outcome
        self.reason = reason
        self.transfer = transfer
        self.pause = pause
        self.isLasting = isLasting
        self.memoryLoss = memoryLoss
        self.hasImageVolumes = hasImageVolumes
        self.companions = companions
        self.hasRun = hasRun
        self.condition = condition
        self.takenAt = takenAt
        self.session = session
        self.cause = cause
    }

    public static let fields = ByteFields(
        Self.init, .appName(\.app), .value(\.incarnation), outcomeField,
        .text(\.reason, "a receipt's reason", limit: textLimit), .optional(\.transfer),
        ByteField<Self, Int64?>.since(2, .optional(\.pause), default: nil),
        ByteField<Self, Bool?>.since(3, .optional(\.isLasting), default: nil),
        ByteField<Self, String?>.since(
            3, .optional(\.memoryLoss, "the reason of a loss of memory", limit: textLimit), default: nil),
        ByteField<Self, Bool?>.since(3, .optional(\.hasImageVolumes), default: nil),
        ByteField<Self, [String: String]?>.since(3, companionsField, default: nil),
        ByteField<Self, Bool?>.since(3, .optional(\.hasRun), default: nil),
        ByteField<Self, AppCondition?>.since(3, .optional(\.condition), default: nil),
        ByteField<Self, Int64?>.since(4, .optional(\.takenAt), default: nil),
        ByteField<Self, UInt64?>.since(4, .optional(\.session), default: nil),
        ByteField<Self, Cause?>.since(5, .cause(\.cause), default: nil))

    private static var companionsField: ByteField<Self, [String: String]?> {
        ByteField(
            \.companions, write: { $1.pairs($0 ?? [:]) },
            read: { reader in
                let apps = try reader.pairs(
                    "the apps that have moved, too", limit: MoveOrder.groupLimit, each: textLimit)
                return apps.isEmpty ? nil : apps
            })
    }

    private static var outcomeField: ByteField<Receipt, Outcome> {
        ByteField<Receipt, Outcome>(
            \.outcome,
            write: { outcome, writer in
                writer.require(outcome.format)
                writer.text(outcome.rawValue)
            },
            read: { reader in
                let outcome: Outcome = try reader.named("a receipt's outcome")
                reader.require(outcome.format)
                return outcome
            })
    }
}

/// The size and duration of a move's transfer, measured by the target. Plans estimate a device's bandwidth from it.
public struct TransferMeasurement: ByteCodable, Codable, Hashable {
    /// Size of checkpoint, written files and volumes, 1 to 2^50.
    public var bytes: Int64
    /// Time from the accepted offer to the last received byte, with the writing of the checkpoint: 1 to 3,600,000.
    public var milliseconds: Int64

    public init(bytes: Int64, milliseconds: Int64) {
        self.bytes = min(1 << 50, max(1, bytes))
        self.milliseconds = min(3_600_000, max(1, milliseconds))
    }

    public func encode(to writer: inout ByteWriter) {
        writer.values(bytes, milliseconds)
    }

    public init(from reader: inout ByteReader) throws {
        bytes = try reader.integer()
        milliseconds = try reader.integer()
        guard (1...1 << 50).contains(bytes), (1...3_600_000).contains(milliseconds) else {
            throw ByteCodingError.invalid(what: "a transfer measurement", value: "\(bytes) bytes in \(milliseconds) ms")
        }
    }
}

extension ByteField where Value == Receipt.Cause? {
    static func cause(_ path: FieldPath<Root, Value>) -> Self {
        Self(
            path,
            write: { cause, writer in
                writer.values(cause != nil)
                if let cause { writer.text(cause.rawValue) }
            },
            read: { try $0.bool() ? try $0.named("the cause of a failure") as Receipt.Cause : nil })
    }
}
