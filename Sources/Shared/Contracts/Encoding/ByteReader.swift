/// Reads an encoding. Each variable-length value has a limit.
public struct ByteReader: Sendable {
    private let bytes: [UInt8]
    public private(set) var offset = 0
    private(set) var format = SiteFormat.first
    /// The oldest format that can hold what was read.
    private var needed = SiteFormat.first

    public init(_ bytes: [UInt8]) { self.bytes = bytes }

    /// Reads what ``ByteWriter/bytes(_:)`` has written.
    ///
    /// - Parameter limit: the newest format that is allowed.
    /// - Throws: ``ByteCodingError/newerFormat(_:limit:)``.
    public init(_ bytes: [UInt8], upTo limit: UInt32) throws {
        self.init(bytes)
        guard bytes.dropFirst(4).starts(with: SiteFormat.tag.utf8) else { return }
        let tag = try text("the format's tag", limit: 32)
        guard let format = UInt32(tag.dropFirst(SiteFormat.tag.utf8.count)), format > SiteFormat.first,
            tag == SiteFormat.tag + "\(format)"
        else { throw ByteCodingError.invalid(what: "the format's tag", value: tag.debugDescription) }
        guard format <= limit else { throw ByteCodingError.newerFormat(format, limit: limit) }
        self.format = format
    }

    func supports(_ feature: SiteFormat.Feature) -> Bool { SiteFormat.supports(feature, in: format) }

    /// Notes that the value needs this format.
    mutating func require(_ format: UInt32) { needed = max(needed, format) }

    mutating func require(_ feature: SiteFormat.Feature) { require(feature.format) }

    public var remaining: Int { bytes.count - offset }

    public mutating func raw(_ count: Int) throws -> [UInt8] {
        guard count >= 0, count <= remaining else { throw ByteCodingError.truncated(at: bytes.count) }
        defer { offset += count }
        return Array(bytes[offset..<offset + count])
    }

    public mutating func integer<T: FixedWidthInteger>(_ type: T.Type = T.self) throws -> T {
        let width = T.bitWidth / 8
        guard width <= remaining else { throw ByteCodingError.truncated(at: bytes.count) }
        defer { offset += width }
        return bytes.withUnsafeBytes { T(bigEndian: $0.loadUnaligned(fromByteOffset: offset, as: T.self)) }
    }

    mutating func number(_ what: String, in range: ClosedRange<Int64>) throws -> Int64 {
        let value = try integer(Int64.self)
        guard range.contains(value) else {
            throw ByteCodingError.invalid(what: what, value: "\(value), outside \(range)")
        }
        return value
    }

    public mutating func bool() throws -> Bool {
        let byte = try integer(UInt8.self)
        guard byte < 2 else { throw ByteCodingError.invalid(what: "a boolean", value: "\(byte)") }
        return byte == 1
    }

    public mutating func byteString(_ what: String, limit: Int) throws -> [UInt8] {
        try raw(count(what, limit: limit))
    }

    public mutating func text(_ what: String, limit: Int) throws -> String {
        let count = try count(what, limit: limit)
        guard count <= remaining else { throw ByteCodingError.truncated(at: bytes.count) }
        guard let text = String(validating: bytes[offset..<offset + count], as: UTF8.self) else {
            throw ByteCodingError.invalid(what: what, value: "not UTF-8")
        }
        offset += count
        return text
    }

    public mutating func value<T: ByteCodable>(_ type: T.Type = T.self) throws -> T { try T(from: &self) }

    public mutating func optional<T: ByteCodable>(_ type: T.Type = T.self) throws -> T? {
        try bool() ? try value(type) : nil
    }

    public mutating func optional(text what: String, limit: Int) throws -> String? {
        try bool() ? try text(what, limit: limit) : nil
    }

    public mutating func list<T: ByteCodable>(_ what: String, of type: T.Type = T.self, limit: Int) throws -> [T] {
        let count = try count(what, limit: limit)
        var values: [T] = []
        for _ in 0..<count { values.append(try value(type)) }
        return values
    }

    public mutating func texts(_ what: String, limit: Int, each: Int) throws -> [String] {
        let count = try count(what, limit: limit)
        var values: [String] = []
        for _ in 0..<count { values.append(try text(what, limit: each)) }
        return values
    }

    public mutating func pairs(_ what: String, limit: Int, each: Int) throws -> [String: String] {
        let count = try count(what, limit: limit)
        var values: [String: String] = [:]
        var last: String?
        for _ in 0..<count {
            let key = try text(what, limit: each)
            if let last, !last.utf8.lexicographicallyPrecedes(key.utf8) {
                throw ByteCodingError.invalid(what: what, value: "out of order at \"\(key)\"")
            }
            last = key
            // Keys with different bytes can be equal strings in Swift ("é" composed or not).
            guard values.updateValue(try text(what, limit: each), forKey: key) == nil else {
                throw ByteCodingError.invalid(what: what, value: "ambiguous: two keys are equal to \"\(key)\"")
            }
        }
        return values
    }

    /// - Throws: ``ByteCodingError`` if bytes are left over, or if an older format can hold the value.
    public func finish() throws {
        guard remaining == 0 else { throw ByteCodingError.trailing(count: remaining) }
        guard format == needed else {
            throw ByteCodingError.invalid(what: "the format", value: "\(format), though \(needed) can hold the value")
        }
    }

    private mutating func count(_ what: String, limit: Int) throws -> Int {
        let count = Int(try integer(UInt32.self))
        guard count <= limit else { throw ByteCodingError.tooLong(what: what, count: count, limit: limit) }
        return count
    }
}

extension ByteReader {
    /// Reads the domain tag, which identifies the type of the following bytes.
    public mutating func domain(_ tag: String) throws {
        let found = try text("the domain tag", limit: 64)
        guard found == tag else {
            throw ByteCodingError.invalid(what: "the domain tag", value: "\"\(found)\", not \"\(tag)\"")
        }
    }
}
