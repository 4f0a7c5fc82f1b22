/// Writes an encoding.
public struct ByteWriter: Sendable {
    public private(set) var bytes: [UInt8] = []
    let format: UInt32
    /// The newest format that may be used.
    private var limit = UInt32.max
    /// The oldest format that can hold what was written, without the fields of formats above ``limit``.
    private var needed = SiteFormat.first

    public init() { format = SiteFormat.first }

    private init(format: UInt32, limit: UInt32, _ write: (inout ByteWriter) -> Void) {
        (self.format, self.limit) = (format, limit)
        if format > SiteFormat.first { text(SiteFormat.tag + "\(format)") }
        write(&self)
    }

    /// What `write` writes, in the oldest format that can hold it.
    public static func bytes(_ write: (inout ByteWriter) -> Void) -> [UInt8] { writing(upTo: .max, write).bytes }

    /// - Parameter limit: the newest format that may be used. Fields of later ones are left out.
    static func writing(upTo limit: UInt32, _ write: (inout ByteWriter) -> Void) -> ByteWriter {
        let plain = ByteWriter(format: SiteFormat.first, limit: limit, write)
        guard plain.needed > plain.format else { return plain }
        let outer = ByteWriter(format: plain.needed, limit: limit, write)
        // A field within a field of a later format is seen only when that is written.
        var whole = outer
        while whole.needed > whole.format { whole = ByteWriter(format: whole.needed, limit: limit, write) }
        return whole.supports(.nestedFields) ? whole : outer
    }

    func supports(_ feature: SiteFormat.Feature) -> Bool { SiteFormat.supports(feature, in: format) }

    /// Notes that the value needs this format.
    mutating func require(_ format: UInt32) { if format <= limit { needed = max(needed, format) } }

    mutating func require(_ feature: SiteFormat.Feature) { require(feature.format) }

    public mutating func raw(_ value: some Sequence<UInt8>) { bytes.append(contentsOf: value) }

    public mutating func integer<T: FixedWidthInteger>(_ value: T) {
        withUnsafeBytes(of: value.bigEndian) { bytes.append(contentsOf: $0) }
    }

    public mutating func bool(_ value: Bool) { bytes.append(value ? 1 : 0) }

    public mutating func byteString(_ value: [UInt8]) {
        integer(UInt32(value.count))
        raw(value)
    }

    public mutating func text(_ value: String) {
        integer(UInt32(value.utf8.count))
        raw(value.utf8)
    }

    public mutating func value(_ value: some ByteCodable) { value.encode(to: &self) }

    public mutating func optional<T: ByteCodable>(_ value: T?) {
        bool(value != nil)
        if let value { self.value(value) }
    }

    public mutating func values<each Value: ByteCodable>(_ value: repeat each Value) {
        repeat (each value).encode(to: &self)
    }

    public mutating func optional(text value: String?) {
        bool(value != nil)
        if let value { text(value) }
    }

    public mutating func list<T: ByteCodable>(_ values: [T]) {
        integer(UInt32(values.count))
        for entry in values { value(entry) }
    }

    public mutating func texts(_ values: [String]) {
        integer(UInt32(values.count))
        for entry in values { text(entry) }
    }

    /// Pairs sorted by the UTF-8 bytes of their keys. Swift's own order of strings depends on the Unicode version.
    public mutating func pairs(_ values: [String: String]) {
        integer(UInt32(values.count))
        for (key, value) in values.sorted(by: { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }) {
            text(key)
            text(value)
        }
    }
}
