/// A value with exactly one binary encoding. Only such encodings are signed and hashed, never JSON.
///
/// Integers are big-endian and of fixed width. Byte strings, text and lists begin with a 32-bit count.
public protocol ByteCodable: Sendable {
    /// Appends this value's encoding.
    func encode(to writer: inout ByteWriter)

    /// Reads one value.
    /// - Throws: ``ByteCodingError`` if the bytes are not an encoding of this type.
    init(from reader: inout ByteReader) throws
}

extension ByteCodable {
    /// This value's encoding.
    public var encoded: [UInt8] { ByteWriter.bytes { encode(to: &$0) } }

    /// The format of ``encoded``: the oldest that can hold this value.
    public var encodedFormat: UInt32 { ByteWriter.writing(upTo: .max) { encode(to: &$0) }.format }

    /// This value without the fields that formats after `limit` have added.
    ///
    /// - Throws: ``ByteCodingError`` if no value of that format is left.
    public func limited(to limit: UInt32) throws -> Self {
        guard limit < SiteFormat.newest else { return self }
        return try Self(encoded: ByteWriter.writing(upTo: limit) { encode(to: &$0) }.bytes, upTo: limit)
    }

    /// Reads a value from `bytes`.
    ///
    /// - Parameter limit: the newest format that is allowed. What a site agrees on has no later one than the site.
    /// - Throws: ``ByteCodingError``, also if bytes are left over.
    public init(encoded bytes: [UInt8], upTo limit: UInt32 = SiteFormat.newest) throws {
        var reader = try ByteReader(bytes, upTo: limit)
        self = try Self(from: &reader)
        try reader.finish()
    }
}

extension ByteCodable where Self: FixedWidthInteger {
    public func encode(to writer: inout ByteWriter) { writer.integer(self) }

    public init(from reader: inout ByteReader) throws { self = try reader.integer() }
}

extension UInt8: ByteCodable {}
extension UInt16: ByteCodable {}
extension UInt32: ByteCodable {}
extension UInt64: ByteCodable {}
extension Int32: ByteCodable {}
extension Int64: ByteCodable {}

extension Bool: ByteCodable {
    public func encode(to writer: inout ByteWriter) { writer.bool(self) }

    public init(from reader: inout ByteReader) throws { self = try reader.bool() }
}

/// An enumeration with numbers.
extension ByteCodable where Self: RawRepresentable, RawValue: FixedWidthInteger {
    public func encode(to writer: inout ByteWriter) { writer.integer(rawValue) }

    public init(from reader: inout ByteReader) throws {
        let number: RawValue = try reader.integer()
        guard let value = Self(rawValue: number) else {
            throw ByteCodingError.invalid(what: "\(Self.self)", value: "\(number)")
        }
        self = value
    }
}

/// The bytes are not a valid encoding.
public enum ByteCodingError: Error, Equatable, CustomStringConvertible {
    case truncated(at: Int)
    case trailing(count: Int)
    case tooLong(what: String, count: Int, limit: Int)
    case invalid(what: String, value: String)
    case newerFormat(UInt32, limit: UInt32)

    public var description: String {
        switch self {
        case .truncated(let offset): "the message ends early, at byte \(offset)"
        case .trailing(let count): "\(count) bytes are left over after the message"
        case .tooLong(let what, let count, let limit):
            "\(what) has \(count) entries or bytes; at most \(limit) are allowed"
        case .invalid(let what, let value): "\(what) is \(value), which is not allowed"
        case .newerFormat(let format, SiteFormat.newest):
            "it has the format \(format) of a newer version of Poise, and this one (\(poiseVersion)) reads up to "
                + "\(SiteFormat.newest): install the newer version"
        case .newerFormat(let format, let limit): "it has the format \(format), and the cluster has \(limit)"
        }
    }
}
