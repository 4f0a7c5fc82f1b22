/// How an app is copied to another device while it runs, so that it survives its own: its label `poise.protect`.
public struct Protection: FieldCodable, Codable, Hashable {
    /// What ``interval`` can be.
    public static let intervals: ClosedRange<Int64> = 10...86_400
    /// What ``copies`` can be.
    public static let counts: ClosedRange<Int64> = 1...3
    /// Seconds.
    private static let restingInterval: Int64 = 300
    public static let label = "poise.protect"
    /// The label's value that declines a standby.
    public static let off = "off"
    /// How long a failover that loses writes waits for a silent device.
    public static let failoverLabel = "poise.failover"
    /// Milliseconds, without that label.
    public static let usualFailoverDelay: Int64 = 60_000

    /// From `30s`, `5m` or `2h`, up to a day; nil for any other text.
    public static func seconds(_ text: some StringProtocol) -> Int64? {
        let units: [Unicode.Scalar: Int64] = ["s": 1, "m": 60, "h": 3_600]
        guard let unit = text.unicodeScalars.last.flatMap({ units[$0] }), let count = UInt32(text.dropLast()) else {
            return nil
        }
        return Int64(count) * unit <= intervals.upperBound ? Int64(count) * unit : nil
    }

    public enum Content: String, Codable, Sendable, CaseIterable {
        /// Its files and, if it can be moved live, its memory. It then goes on where it was.
        case app
        /// Only its volumes. It is then started anew with them.
        case volumes
    }

    public var content: Content
    /// Seconds from the start of one copy to that of the next.
    public var interval: Int64
    /// How many other devices have a copy.
    public var copies: Int64
    /// True if the app's packets wait until its standby has what it has written; otherwise nil. Since format 4.
    public var isSynchronous: Bool?

    /// The label's value `always`. The interval is that of the snapshots with which a standby catches up.
    public static let always = Protection(.volumes, interval: intervals.lowerBound, isSynchronous: true)
    /// What an app without the label gets while its packets are not held.
    public static let following = Protection(.volumes, interval: 60)

    public init(_ content: Content = .app, interval: Int64 = 30, copies: Int64 = 1, isSynchronous: Bool? = nil) {
        self.content = content
        self.interval = interval
        self.copies = copies
        self.isSynchronous = isSynchronous
    }

    public static let fields = ByteFields(
        { Self($0, interval: $1, copies: $2, isSynchronous: $3) }, .name(\.content, "what is protected"),
        .value(\.interval), .value(\.copies),
        ByteField<Self, Bool?>.since(4, .optional(\.isSynchronous), default: nil))

    /// The same for ``RestingData``, to which only `poise run` or a program of the host may write.
    public var atRest: Protection { Protection(content, interval: max(interval, Self.restingInterval), copies: copies) }

    public func validate() throws {
        guard isSynchronous == nil || self == .always else {
            throw ByteCodingError.invalid(what: "a synchronous protection", value: "\(self)")
        }
        guard Self.intervals.contains(interval) else {
            throw ByteCodingError.invalid(what: "an interval of copies", value: "\(interval) s")
        }
        guard Self.counts.contains(copies) else {
            throw ByteCodingError.invalid(what: "a number of copies", value: "\(copies)")
        }
    }
}

/// The standby that the packets of an app with ``Protection/always`` wait for. Since format 4.
///
/// While the chain names one, the app's device lets no packet pass before the standby has the app's writes. Only that
/// device's receipt ends this while the app runs there: see docs/decisions/0074-synchronous-replication.md.
public struct SynchronousStandby: FieldCodable, Codable, Hashable {
    /// The reason with which a standby refuses a failover, because it has forgotten the newest writes.
    public static let outdated =
        "its standby lacks the newest writes, because that device or its migrator has restarted"
    /// Milliseconds for which an app's packets wait for a standby that doesn't answer or keep up.
    public static let holdLimit: Int64 = 5_000

    public var node: NodeID
    /// The height of the block that has named it. It tells the receipts for this standby from earlier ones.
    public var session: UInt64
    /// Whether it has all confirmed writes. Otherwise it is still catching up.
    public var isCurrent: Bool

    public init(node: NodeID, session: UInt64, isCurrent: Bool) {
        self.node = node
        self.session = session
        self.isCurrent = isCurrent
    }

    public static let fields = ByteFields(Self.init, .value(\.node), .value(\.session), .value(\.isCurrent))
}

/// The data of a protected app that has ended or is stopped, as long as its device sends snapshots of it.
public struct RestingData: FieldCodable, Codable, Hashable {
    public var node: NodeID
    /// The height of the block that has begun this. It tells the snapshots from those of an earlier rest or run.
    public var session: UInt64
    /// The time of that block, milliseconds.
    public var since: Int64
    /// What the snapshots leave out, because another app runs on it or another device has it.
    public var omitted: [DataName]

    public init(node: NodeID, session: UInt64, since: Int64, omitted: [DataName]) {
        self.node = node
        self.session = session
        self.since = since
        self.omitted = omitted
    }

    public static let fields = ByteFields(
        Self.init, .value(\.node), .value(\.session), .value(\.since),
        .list(\.omitted, "the data that a snapshot omits", limit: DataOrder.limit))
}

/// A failover that has lost no confirmed write, so the data that it has left behind is only an earlier state.
public struct Takeover: FieldCodable, Codable, Hashable {
    /// The device with that data.
    public var node: NodeID
    /// The last incarnation that has used it there.
    public var incarnation: UInt64

    public init(node: NodeID, incarnation: UInt64) {
        self.node = node
        self.incarnation = incarnation
    }

    public static let fields = ByteFields(Self.init, .value(\.node), .value(\.incarnation))
}

extension AppSpecification {
    /// Whether its labels leave it to the cluster how its data is protected.
    public var takesDefaultProtection: Bool {
        protection == nil && labels[Protection.label] == nil && recovery == .wait && options.global == nil
    }

    /// Whether all its packets pass through the cluster's network, where they can be held or dropped.
    public var isHoldable: Bool { network == .site && localAddress == nil }

    /// Whether it has ``Protection/always``.
    public var isSynchronous: Bool { protection?.isSynchronous == true }

    /// The data through which one of the two apps can see what the other has written.
    public func data(sharedWith other: AppSpecification) -> [DataName] {
        data.filter { own in other.data.contains { $0.overlaps(own) && !(onlyReads(own) && other.onlyReads($0)) } }
    }

    /// Whether both mount a path below the device's `/run`, where programs have their Unix sockets.
    public func sharesSockets(with other: AppSpecification) -> Bool {
        socketMounts.contains { own in
            other.socketMounts.contains { $0.path.overlaps(own.path) && ($0.isWritable || own.isWritable) }
        }
    }

    private var socketMounts: [(path: DataName, isWritable: Bool)] {
        volumes.filter { $0.kind == .bind && !$0.source.hasSuffix("/docker.sock") }.compactMap { mount in
            let path = mount.source.hasPrefix("/var/run") ? String(mount.source.dropFirst("/var".count)) : mount.source
            guard path == "/run" || DataName.isBelow(path, "/run") else { return nil }
            return (DataName(kind: .folder, name: path), !mount.readOnly)
        }
    }

    public func sharesNetwork(with other: AppSpecification) -> Bool {
        (networkOwner ?? name) == (other.networkOwner ?? other.name)
    }

    /// Milliseconds, by ``Protection/failoverLabel``. The chain reads it from format 4 on.
    public var failoverDelay: Int64? { labels[Protection.failoverLabel].flatMap(Protection.seconds).map { $0 * 1_000 } }
}
