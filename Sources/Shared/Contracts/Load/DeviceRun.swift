/// The time from a start of a device's gossip to its end. It tells a restart from a loss.
public struct DeviceRun: FieldCodable, Codable, Hashable {
    /// Random. It is another one after each start.
    public var id: UInt64
    public var phase: RunPhase
    /// The devices that this one knows to have a key which is, or was, in use elsewhere.
    public var conflicts: [KeyConflict]

    public init(id: UInt64, phase: RunPhase = .running, conflicts: [KeyConflict] = []) {
        self.id = id
        self.phase = phase
        self.conflicts = conflicts
    }

    public static let fields = ByteFields(
        Self.init, .value(\.id), .name(\.phase, "the phase of a run"),
        .list(\.conflicts, "the conflicts of keys", limit: KeyConflict.limit))
}

/// Whether a device is about to stop. In each phase but ``running`` the site expects it back.
public enum RunPhase: String, Codable, Sendable, CaseIterable {
    case running
    /// Its gossip was told to end. That is also so in an update of Poise, so its apps stay.
    case ending
    /// It shuts down: it takes no apps, and brings the copies of its apps up to date.
    case copying
    /// The same, and its apps move away.
    case moving

    public var isShuttingDown: Bool { self == .copying || self == .moving }
}

/// The body of gossip's `PUT /phase`.
public struct PhaseRequest: Codable, Hashable, Sendable {
    public var phase: RunPhase

    public init(phase: RunPhase) { self.phase = phase }
}

/// A device whose disk is an older copy of a member's disk.
public struct KeyConflict: FieldCodable, Codable, Hashable {
    /// In one report.
    public static let limit = 8

    public enum Kind: String, Codable, Sendable, CaseIterable {
        /// Another device has used the key since. Nobody knows whether that one still exists, so this one waits for it.
        case older
        /// It was seen beside another device with the key, and runs nothing.
        case clone
        /// No other device has appeared, so it is the member now, with its older data.
        case restored
    }

    public var kind: Kind
    /// The member whose key it has.
    public var name: String
    /// `host:port` of its gossip.
    public var address: String

    public init(kind: Kind, name: String, address: String) {
        self.kind = kind
        self.name = name
        self.address = address
    }

    public static let fields = ByteFields(
        Self.init, .name(\.kind, "the kind of a conflict"), .text(\.name, "a node's name", limit: 63),
        .text(\.address, "gossip's address", limit: 255))

    /// Whether the device signs nothing and runs no apps.
    public var isHeld: Bool { kind != .restored }

    private var host: String { address.lastIndex(of: ":").map { String(address[..<$0]) } ?? "an unknown address" }

    /// What is wrong, for people.
    public var text: String {
        switch kind {
        case .clone:
            "two devices have the key of \(name), as after an SD card was cloned. The one at \(host) has the older state and runs nothing"
        case .older:
            "the device at \(host) has the key of \(name) and an older image of its disk. It runs nothing for some minutes, in case the other device still exists"
        case .restored:
            "\(name) has started from an older image of its disk: its apps lack what they have written since that image was made"
        }
    }

    /// What helps, for people.
    public var remedy: String {
        let own =
            "to make it a device of its own, run `sudo poise invite NEW-NAME` on the device with the operator's key, and the printed join command at \(host)"
        return switch kind {
        case .clone, .older: "\(own). If the other device is gone for good, run there instead: sudo poise claim-key"
        case .restored:
            "check the data of these apps (sudo poise volumes). Then end this warning, on \(name): sudo poise claim-key"
        }
    }
}
