public import Contracts

/// Decides whether this device has the site's address. It needs no quorum, because two holders for a moment do no harm.
///
/// The other devices keep asking who has the address, and the holder's kernel answers. If nobody does, they take it in turns. The holder
/// announces it, and of two holders the one gives up that fewer devices watch. All times are monotonic milliseconds.
public struct AddressElection: Sendable {
    /// This device.
    public struct Setup: Hashable, Sendable {
        /// The site's.
        public var address: IPv4Address
        public var device: IPv4Address
        public var hardware: HardwareAddress
        /// The addresses of all devices.
        public var members: [IPv4Address]
        /// If not, it has the address only while no other device wants it.
        public var isWilling: Bool
        public var isWireless: Bool

        public init(
            address: IPv4Address, device: IPv4Address, hardware: HardwareAddress, members: [IPv4Address],
            isWilling: Bool = true, isWireless: Bool = false
        ) {
            (self.address, self.device, self.hardware) = (address, device, hardware)
            (self.members, self.isWilling, self.isWireless) = (members, isWilling, isWireless)
        }
    }

    /// They are performed in their order.
    public enum Effect: Hashable, Sendable {
        case send(AddressPacket, to: HardwareAddress)
        /// Gives the interface the address for ``lifetime``.
        case take
        case release
    }

    /// A device whose migrator has ended loses the address after so long.
    public static let lifetime: Int64 = 30_000
    /// Between two probes, if the first was answered and if not. With ``misses``, a loss is noticed within 0.9 s. So a client's TCP finds
    /// the next holder with its third repetition, after 1.4 s. The fourth would come after 3 s.
    private static let probeInterval: (answered: Int64, open: Int64) = (300, 150)
    private static let misses = 4
    private static let announceInterval: Int64 = 2_000
    /// So often the holder renews the address, and asks whether another host has it, too.
    private static let renewInterval: Int64 = 10_000
    /// A device counts as a follower for so long after its probe.
    private static let followTime: Int64 = 1_000

    /// Only its members and its will may change.
    public var setup: Setup
    public private(set) var isHolder: Bool
    /// When ``tick(at:)`` is due.
    public private(set) var wakeTime: Int64

    /// Who has claimed the address last, and when a member has announced it.
    private var holder: HardwareAddress?
    private var announcedAt: Int64?
    private var unanswered = 0
    private var probedAt: Int64
    private var takeAt: Int64?
    private var renewAt: Int64
    /// Announcements that follow quickly, because one may be lost.
    private var repetitions = 0
    /// The number in this device's last announcement. Both holders compare the same two numbers.
    private var toldFollowers: UInt8 = 0
    private var notes: [IPv4Address: (hardware: HardwareAddress, role: AddressPacket.Note.Role, at: Int64)] = [:]
    private var stranger: (hardware: HardwareAddress, since: Int64, last: Int64)?

    /// - Parameter isHolder: whether the interface has the address already, from an earlier process.
    public init(_ setup: Setup, isHolder: Bool = false, at now: Int64) {
        (self.setup, self.isHolder) = (setup, isHolder)
        (wakeTime, probedAt, renewAt) = (now, now, now)
    }

    /// Another host that has the address.
    public func conflict(at now: Int64) -> HardwareAddress? {
        guard let stranger, now - stranger.last < 3 * Self.renewInterval else { return nil }
        // Otherwise it may be a member whose migrator has ended.
        let isSure = isHolder || announcedAt ?? .min > stranger.last - 2 * Self.announceInterval
        return isSure || stranger.last - stranger.since > Self.lifetime ? stranger.hardware : nil
    }

    /// Whether this device may be switched off: another one has announced the address, or none wants it.
    public func isDispensable(at now: Int64) -> Bool { isHolder ? !hasSuccessor(at: now) : holder != nil }

    public mutating func tick(at now: Int64) -> [Effect] {
        if isHolder, !setup.isWilling, hasSuccessor(at: now) { return release(at: now) }
        guard now >= wakeTime else { return [] }
        if isHolder { return hold(at: now) }
        if unanswered >= Self.misses, takeAt == nil { takeAt = now + turn }
        guard let takeAt, takeAt <= now else { return [probe(at: now)] }
        (isHolder, holder, self.takeAt, repetitions, renewAt) = (true, nil, nil, 2, now)
        return hold(at: now)
    }

    public mutating func receive(_ packet: AddressPacket, at now: Int64) -> [Effect] {
        guard packet.sender != setup.hardware else { return [] }
        let note = packet.note.flatMap {
            packet.target == setup.address && setup.members.contains($0.device) ? $0 : nil
        }
        if let note {
            notes[note.device] = (packet.sender, note.role, now)
            if stranger?.hardware == packet.sender { stranger = nil }
        }
        guard packet.claim == setup.address else {
            if !isHolder, packet.sender == holder, let note, note.role != .holder {
                // It has given the address up.
                (holder, unanswered, takeAt) = (nil, Self.misses, now + turn)
                wakeTime = min(wakeTime, takeAt ?? now)
            }
            return tick(at: now)
        }
        if !notes.values.contains(where: { $0.hardware == packet.sender }) {
            let since = stranger.flatMap {
                $0.hardware == packet.sender && now - $0.last < Self.lifetime ? $0.since : nil
            }
            stranger = (packet.sender, since ?? now, now)
        }
        var effects: [Effect] = []
        if isHolder {
            guard let note, note.role == .holder else { return [] }
            guard (note.followers, setup.device) > (toldFollowers, note.device) else {
                // Clients may have heard the other one last.
                (repetitions, wakeTime) = (2, min(wakeTime, now + Self.probeInterval.open))
                return []
            }
            (isHolder, probedAt, effects) = (false, now, [.release])
        }
        if note?.role == .holder { announcedAt = now }
        (holder, unanswered, takeAt, wakeTime) = (packet.sender, 0, nil, probedAt + Self.probeInterval.answered)
        return effects
    }

    /// How long this device leaves the address to others.
    private var turn: Int64 {
        let before = setup.members.count { $0 < setup.device && (holder == nil || notes[$0]?.hardware != holder) }
        return Int64(min(before, 5)) * 100 + (setup.isWireless ? 600 : 0) + (setup.isWilling ? 0 : 1_200)
    }

    private func hasSuccessor(at now: Int64) -> Bool {
        notes.values.contains { $0.role == .willing && now - $0.at < Self.followTime }
    }

    private func packet(claims: Bool) -> AddressPacket {
        let role: AddressPacket.Note.Role = isHolder ? .holder : setup.isWilling ? .willing : .unwilling
        return AddressPacket(
            sender: setup.hardware, claim: claims ? setup.address : nil, target: setup.address,
            note: AddressPacket.Note(role: role, followers: isHolder ? toldFollowers : 0, device: setup.device))
    }

    /// Only the holder gets it, as long as that answers. Every host would have to wake up for a broadcast.
    private mutating func probe(at now: Int64) -> Effect {
        let receiver = unanswered == 0 ? holder ?? .broadcast : .broadcast
        (unanswered, probedAt) = (unanswered + 1, now)
        wakeTime = min(now + Self.probeInterval.open, takeAt ?? .max)
        return .send(packet(claims: false), to: receiver)
    }

    private mutating func hold(at now: Int64) -> [Effect] {
        notes = notes.filter { setup.members.contains($0.key) }
        toldFollowers = UInt8(clamping: notes.values.count { $0.role != .holder && now - $0.at < Self.followTime })
        wakeTime = now + (repetitions > 0 ? Self.probeInterval.open : Self.announceInterval)
        repetitions = max(0, repetitions - 1)
        // Every device passes packets for the address on to the apps. So clients need not wait for the interface.
        let announcement = Effect.send(packet(claims: true), to: .broadcast)
        guard now >= renewAt else { return [announcement] }
        renewAt = now + Self.renewInterval
        return [announcement, .take, .send(packet(claims: false), to: .broadcast)]
    }

    /// Its probe tells the others.
    private mutating func release(at now: Int64) -> [Effect] {
        (isHolder, unanswered) = (false, 0)
        return [.release, probe(at: now)]
    }
}
