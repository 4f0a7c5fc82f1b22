/// A struct whose encoding is its fields, one after the other.
///
///     public static let fields = ByteFields(Self.init, .value(\.id), .text(\.name, "a node's name", limit: 63))
public protocol FieldCodable: ByteCodable {
    static var fields: ByteFields<Self> { get }

    /// Called after decoding.
    /// - Throws: ``ByteCodingError`` if the fields have values that are not allowed.
    func validate() throws
}

extension FieldCodable {
    public func validate() throws {}

    public func encode(to writer: inout ByteWriter) { Self.fields.write(self, &writer) }

    public init(from reader: inout ByteReader) throws {
        self = try Self.fields.read(&reader)
        try validate()
    }
}

/// The fields of `Root` in the order of the encoding.
public struct ByteFields<Root>: Sendable {
    let write: @Sendable (Root, inout ByteWriter) -> Void
    let read: @Sendable (inout ByteReader) throws -> Root

    /// - Parameters:
    ///   - domain: a tag in front of the fields, which identifies the type of the bytes.
    ///   - make: creates the value from all fields, unchanged. An initialiser that sorts or clamps would accept several
    ///     encodings of one value.
    public init<each Value>(
        domain: String? = nil, _ make: @escaping @Sendable (repeat each Value) throws -> Root,
        _ field: repeat ByteField<Root, each Value>
    ) {
        // A loop over the pack would look up the type of each field at every call.
        var writers: [@Sendable (Root, inout ByteWriter) -> Void] = []
        repeat writers.append((each field).writeOfRoot)
        write = { [writers] root, writer in
            if let domain { writer.text(domain) }
            for write in writers { write(root, &writer) }
        }
        read = { reader in
            if let domain { try reader.domain(domain) }
            return try make(repeat try (each field).read(&reader))
        }
    }
}

/// How one field is written and read. Each value of variable length has a limit.
public struct ByteField<Root, Value>: Sendable {
    let path: FieldPath<Root, Value>
    let write: @Sendable (Value, inout ByteWriter) -> Void
    let read: @Sendable (inout ByteReader) throws -> Value

    init(
        _ path: FieldPath<Root, Value>, write: @escaping @Sendable (Value, inout ByteWriter) -> Void,
        read: @escaping @Sendable (inout ByteReader) throws -> Value
    ) {
        (self.path, self.write, self.read) = (path, write, read)
    }

    /// Writes this field of a whole value.
    var writeOfRoot: @Sendable (Root, inout ByteWriter) -> Void { { [write, path] in write($0[keyPath: path], &$1) } }
}

public typealias FieldPath<Root, Value> = any KeyPath<Root, Value> & Sendable

extension ByteField where Value: Equatable & Sendable {
    /// A field that a later format has added: see ``SiteFormat``.
    ///
    /// - Parameter missing: what it is in values of earlier formats.
    public static func since(_ format: UInt32, _ field: Self, default missing: Value) -> Self {
        Self(
            field.path,
            write: { value, writer in
                if value != missing { writer.require(format) }
                if writer.format >= format { field.write(value, &writer) }
            },
            read: { reader in
                guard reader.format >= format else { return missing }
                let value = try field.read(&reader)
                if value != missing { reader.require(format) }
                return value
            })
    }
}

extension ByteField where Value: ByteCodable {
    public static func value(_ path: FieldPath<Root, Value>) -> Self {
        Self(path, write: { $1.value($0) }, read: { try $0.value() })
    }
}

extension ByteField {
    public static func optional<Wrapped: ByteCodable>(_ path: FieldPath<Root, Wrapped?>) -> Self
    where Value == Wrapped? {
        Self(path, write: { $1.optional($0) }, read: { try $0.optional() })
    }

    public static func list<Entry: ByteCodable>(
        _ path: FieldPath<Root, [Entry]>, _ what: String, limit: Int
    ) -> Self where Value == [Entry] {
        Self(path, write: { $1.list($0) }, read: { try $0.list(what, limit: limit) })
    }

    /// An enumeration with names.
    public static func name(_ path: FieldPath<Root, Value>, _ what: String) -> Self
    where Value: RawRepresentable<String>, Value: Sendable {
        Self(path, write: { $1.text($0.rawValue) }, read: { try $0.named(what) })
    }
}

extension ByteField where Value == Int {
    /// An i64.
    static func number(_ path: FieldPath<Root, Int>, _ what: String, in range: ClosedRange<Int64>) -> Self {
        Self(path, write: { $1.integer(Int64($0)) }, read: { Int(try $0.number(what, in: range)) })
    }
}

extension ByteField where Value == [String: String] {
    public static func pairs(_ path: FieldPath<Root, Value>, _ what: String, limit: Int, each: Int) -> Self {
        Self(path, write: { $1.pairs($0) }, read: { try $0.pairs(what, limit: limit, each: each) })
    }
}

extension ByteField where Value == [String] {
    public static func texts(
        _ path: FieldPath<Root, Value>, _ what: String, limit: Int = AppSpecification.listLimit,
        each: Int = AppSpecification.textLimit
    ) -> Self {
        Self(path, write: { $1.texts($0) }, read: { try $0.texts(what, limit: limit, each: each) })
    }
}

extension ByteField where Value == [String]? {
    /// A list that is `nil` instead of empty.
    public static func someTexts(_ path: FieldPath<Root, Value>, _ what: String, limit: Int, each: Int) -> Self {
        Self(
            path, write: { $1.texts($0 ?? []) },
            read: { reader in
                let texts = try reader.texts(what, limit: limit, each: each)
                return texts.isEmpty ? nil : texts
            })
    }
}

extension ByteField where Value == [UInt8] {
    public static func bytes(_ path: FieldPath<Root, [UInt8]>, _ what: String, limit: Int) -> Self {
        Self(path, write: { $1.byteString($0) }, read: { try $0.byteString(what, limit: limit) })
    }
}

extension ByteField where Value == String {
    public static func text(_ path: FieldPath<Root, String>, _ what: String, limit: Int) -> Self {
        Self(path, write: { $1.text($0) }, read: { try $0.text(what, limit: limit) })
    }

    static func appName(_ path: FieldPath<Root, String>) -> Self {
        Self(path, write: { $1.text($0) }, read: { try $0.appName() })
    }
}

/// A field of a value that is changed in place, such as the state of a site. ``ByteFields`` is for values that are made at once.
public struct RecordField<Root>: Sendable {
    public let write: @Sendable (Root, inout ByteWriter) -> Void
    public let read: @Sendable (inout Root, inout ByteReader) throws -> Void

    public init(
        write: @escaping @Sendable (Root, inout ByteWriter) -> Void,
        read: @escaping @Sendable (inout Root, inout ByteReader) throws -> Void
    ) {
        (self.write, self.read) = (write, read)
    }

    /// - Precondition: the field is a variable.
    private init<Value>(_ field: ByteField<Root, Value>) {
        guard let writable = field.path as? WritableKeyPath<Root, Value> else {
            preconditionFailure("\(field.path) can't be changed")
        }
        // `field.path` can be shared, too.
        nonisolated(unsafe) let path = writable
        write = field.writeOfRoot
        read = { $0[keyPath: path] = try field.read(&$1) }
    }

    public static func list<each Value>(_ field: repeat ByteField<Root, each Value>) -> [RecordField] {
        var all: [RecordField] = []
        repeat all.append(RecordField(each field))
        return all
    }
}

extension ByteWriter {
    public mutating func fields<Root>(_ fields: [RecordField<Root>], of root: Root) {
        for field in fields { field.write(root, &self) }
    }
}

extension ByteReader {
    public mutating func fields<Root>(_ fields: [RecordField<Root>], of root: inout Root) throws {
        for field in fields { try field.read(&root, &self) }
    }
}
