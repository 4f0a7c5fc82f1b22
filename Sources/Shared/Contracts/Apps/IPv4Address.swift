/// An IPv4 address. Its text form, also in JSON, is the usual one: `10.99.0.5`.
public struct IPv4Address: ByteCodable, Hashable, Comparable, LosslessStringConvertible {
    /// The four bytes, the first one highest.
    public var number: UInt32

    public init(_ number: UInt32) { self.number = number }

    public init?(_ text: String) {
        let parts = text.utf8.split(separator: 0x2E, omittingEmptySubsequences: false)
        let bytes = parts.compactMap { part in
            part.allSatisfy { (0x30...0x39).contains($0) } && (part.count == 1 || part.first != 0x30)
                ? UInt8(String(decoding: part, as: UTF8.self)) : nil
        }
        guard parts.count == 4, bytes.count == 4 else { return nil }
        number = bytes.reduce(0) { $0 << 8 | UInt32($1) }
    }

    public var description: String {
        [24, 16, 8, 0].map { "\(number >> $0 & 255)" }.joined(separator: ".")
    }

    public var bytes: [UInt8] { [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: number >> $0) } }

    /// False for those with a special meaning everywhere, such as localhost and multicast.
    public var isOfHost: Bool { (1..<224).contains(number >> 24) && !isLoopback }
    public var isLoopback: Bool { number >> 24 == 127 }

    public static func < (a: Self, b: Self) -> Bool { a.number < b.number }

    public func encode(to writer: inout ByteWriter) { writer.integer(number) }

    public init(from reader: inout ByteReader) throws { number = try reader.integer() }
}

/// A range of IPv4 addresses: `10.99.0.0/16`.
public struct IPv4Network: ByteCodable, Hashable, LosslessStringConvertible {
    /// Its first address.
    public let base: IPv4Address
    /// The number of leading bits that all its addresses share, 8 to 29.
    public let prefix: UInt8

    /// The default of a new site: 10.99.0.0/16.
    public static let standard = IPv4Network(base: IPv4Address(0x0A63_0000), prefix: 16)!

    /// Nil unless the prefix is valid and all other bits of `base` are zero.
    public init?(base: IPv4Address, prefix: UInt8) {
        guard (8...29).contains(prefix), base.number & (UInt32.max >> prefix) == 0 else { return nil }
        self.base = base
        self.prefix = prefix
    }

    public init?(_ text: String) {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, let base = IPv4Address(String(parts[0])), let prefix = UInt8(parts[1]) else {
            return nil
        }
        self.init(base: base, prefix: prefix)
    }

    public init?(around address: IPv4Address, prefix: UInt8) {
        self.init(base: IPv4Address(address.number & ~(UInt32.max >> prefix)), prefix: prefix)
    }

    public var description: String { "\(base)/\(prefix)" }

    /// The first and the last address are no host's.
    public func hasHost(_ address: IPv4Address) -> Bool {
        contains(address) && address != base && address.number != base.number + (count - 1)
    }

    /// The number of addresses.
    public var count: UInt32 { 1 << (32 - UInt32(prefix)) }

    /// The address of the bridge on every device.
    public var gateway: IPv4Address { IPv4Address(base.number + 1) }

    public func contains(_ address: IPv4Address) -> Bool { address.number & ~(UInt32.max >> prefix) == base.number }

    public func encode(to writer: inout ByteWriter) {
        writer.values(base, prefix)
    }

    public init(from reader: inout ByteReader) throws {
        let base: IPv4Address = try reader.value()
        let prefix: UInt8 = try reader.integer()
        guard let value = Self(base: base, prefix: prefix) else {
            throw ByteCodingError.invalid(what: "a network", value: "\(base)/\(prefix)")
        }
        self = value
    }
}

extension IPv4Address: Codable {
    public init(from decoder: any Decoder) throws { self = try decoder.value("an IPv4 address such as 10.99.0.5") }
    public func encode(to encoder: any Encoder) throws { try encoder.text(self) }
}

extension IPv4Network: Codable {
    public init(from decoder: any Decoder) throws { self = try decoder.value("a network such as 10.99.0.0/16") }
    public func encode(to encoder: any Encoder) throws { try encoder.text(self) }
}

extension Decoder {
    fileprivate func value<T: LosslessStringConvertible>(_ expected: String) throws -> T {
        let container = try singleValueContainer()
        let text = try container.decode(String.self)
        guard let value = T(text) else {
            throw DecodingError.dataCorruptedError(
                in: container, debugDescription: "expected \(expected), found \"\(text.prefix(80))\"")
        }
        return value
    }
}

extension Encoder {
    fileprivate func text(_ value: some CustomStringConvertible) throws {
        var container = singleValueContainer()
        try container.encode(value.description)
    }
}
