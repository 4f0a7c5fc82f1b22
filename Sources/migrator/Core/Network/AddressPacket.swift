public import Contracts

/// The address of an interface in the local network.
public struct HardwareAddress: Hashable, Sendable, CustomStringConvertible {
    public static let broadcast = HardwareAddress(Array(repeating: 255, count: 6))

    /// Six.
    public let bytes: [UInt8]

    public init(_ bytes: [UInt8]) { self.bytes = bytes }

    public var description: String { bytes.map { Hex.encode([$0]) }.joined(separator: ":") }
}

/// A packet of ARP, by which hosts of a local network ask who has an address (RFC 826 and 5227).
public struct AddressPacket: Hashable, Sendable {
    /// What a device of the site says of itself. It stands in the field for the hardware address that is asked for, which other hosts ignore.
    public struct Note: Hashable, Sendable {
        /// As the first byte of a hardware address, each says that no maker has assigned it.
        public enum Role: UInt8, Sendable {
            case holder = 2
            case willing = 6
            case unwilling = 10
        }

        public var role: Role
        /// Of a holder: how many devices watch it.
        public var followers: UInt8 = 0
        public var device: IPv4Address
    }

    /// For Ethernet and IPv4.
    private static let header: [UInt8] = [0, 1, 8, 0, 6, 4, 0]

    public var sender: HardwareAddress
    /// The address that the sender has; nil in a probe, which changes nothing in the tables of other hosts.
    public var claim: IPv4Address?
    public var target: IPv4Address
    public var note: Note?

    public init(sender: HardwareAddress, claim: IPv4Address? = nil, target: IPv4Address, note: Note? = nil) {
        (self.sender, self.claim, self.target, self.note) = (sender, claim, target, note)
    }

    /// - Returns: nil for anything but a request or a reply.
    public init?(_ bytes: [UInt8]) {
        guard bytes.count >= 28, bytes.starts(with: Self.header), bytes[7] == 1 || bytes[7] == 2 else { return nil }
        sender = HardwareAddress(Array(bytes[8..<14]))
        claim = bytes[14..<18].contains { $0 != 0 } ? IPv4Address(bytes: bytes[14..<18]) : nil
        target = IPv4Address(bytes: bytes[24..<28])
        if bytes[7] == 1, let role = Note.Role(rawValue: bytes[18]) {
            note = Note(role: role, followers: bytes[19], device: IPv4Address(bytes: bytes[20..<24]))
        }
    }

    /// As a request.
    public var bytes: [UInt8] {
        let none = [UInt8](repeating: 0, count: 6)
        let told: [UInt8] = note.map { [$0.role.rawValue, $0.followers] + $0.device.bytes } ?? none
        let parts: [[UInt8]] = [Self.header, [1], sender.bytes, claim?.bytes ?? [0, 0, 0, 0], told, target.bytes]
        return Array(parts.joined())
    }
}

extension IPv4Address {
    init(bytes: ArraySlice<UInt8>) { self.init(bytes.reduce(0) { $0 << 8 | UInt32($1) }) }
}
