/// All that a file has besides its name and content.
public struct FileAttributes: ByteCodable, Hashable {
    /// Access control lists, capabilities and the marks of an overlay are such attributes.
    public struct Extended: ByteCodable, Hashable {
        public var name: [UInt8]
        public var value: [UInt8]

        public init(name: [UInt8], value: [UInt8]) { (self.name, self.value) = (name, value) }

        public func encode(to writer: inout ByteWriter) {
            writer.byteString(name)
            writer.byteString(value)
        }

        public init(from reader: inout ByteReader) throws {
            name = try reader.byteString("an attribute's name", limit: 255)
            value = try reader.byteString("an attribute's value", limit: 1 << 16)
        }
    }

    public var mode: UInt32
    public var owner: UInt32
    public var group: UInt32
    /// Of the last change of the content, since 1970.
    public var seconds: Int64
    public var nanoseconds: UInt32
    public var extended: [Extended]

    public init(mode: UInt32, owner: UInt32, group: UInt32, seconds: Int64, nanoseconds: UInt32, extended: [Extended]) {
        (self.mode, self.owner, self.group) = (mode, owner, group)
        (self.seconds, self.nanoseconds, self.extended) = (seconds, nanoseconds, extended)
    }

    public func encode(to writer: inout ByteWriter) {
        writer.values(mode, owner, group, seconds, nanoseconds)
        writer.list(extended)
    }

    public init(from reader: inout ByteReader) throws {
        (mode, owner, group) = (try reader.integer(), try reader.integer(), try reader.integer())
        (seconds, nanoseconds) = (try reader.integer(), try reader.integer())
        extended = try reader.list("extended attributes", limit: 1 << 12)
    }
}
