public import Contracts

/// One step from a copy of a folder to the next.
///
/// Contents belong to numbered files, and not to paths. So a file can be renamed or have several names, and all steps
/// can be made again from the beginning, wherever they were interrupted.
public enum FileChange: Framed, Hashable {
    /// Bytes of a file, and of all files of a folder together.
    public static let sizeLimit: Int64 = 1 << 42

    /// Gives a number to a file of the earlier copy, or to a new and empty one.
    case open(file: UInt32, earlier: TreePath?)
    case write(file: UInt32, offset: Int64, [UInt8])
    case resize(file: UInt32, Int64)
    /// With everything in it.
    case remove(TreePath)
    // These four replace what is at their place. A folder that is there stays as it is.
    case folder(TreePath)
    case file(TreePath, file: UInt32)
    case link(TreePath, target: [UInt8])
    /// A pipe or a device node.
    case node(TreePath, mode: UInt32, device: UInt64)
    case attributes(TreePath, FileAttributes)
    /// The number is not used again. Only for a replica that makes each change at once.
    case close(file: UInt32)

    public func encode(to writer: inout ByteWriter) {
        switch self {
        case .open(let file, let earlier):
            writer.values(UInt8(1), file)
            writer.optional(earlier)
        case .write(let file, let offset, let bytes):
            writer.values(UInt8(2), file, offset)
            writer.byteString(bytes)
        case .resize(let file, let size): writer.values(UInt8(3), file, size)
        case .remove(let path): writer.values(UInt8(4), path)
        case .folder(let path): writer.values(UInt8(5), path)
        case .file(let path, let file): writer.values(UInt8(6), path, file)
        case .link(let path, let target):
            writer.values(UInt8(7), path)
            writer.byteString(target)
        case .node(let path, let mode, let device): writer.values(UInt8(8), path, mode, device)
        case .attributes(let path, let attributes): writer.values(UInt8(9), path, attributes)
        case .close(let file): writer.values(UInt8(10), file)
        }
    }

    public init(from reader: inout ByteReader) throws {
        func position(_ reader: inout ByteReader) throws -> Int64 {
            let position: Int64 = try reader.integer()
            guard (0...Self.sizeLimit).contains(position) else {
                throw ByteCodingError.invalid(what: "a position in a file", value: "\(position)")
            }
            return position
        }
        switch try reader.integer(UInt8.self) {
        case 1: self = .open(file: try reader.integer(), earlier: try reader.optional())
        case 2:
            self = .write(
                file: try reader.integer(), offset: try position(&reader),
                try reader.byteString("blocks", limit: BlockHasher.chunkSize))
        case 3: self = .resize(file: try reader.integer(), try position(&reader))
        case 4: self = .remove(try reader.value())
        case 5: self = .folder(try reader.value())
        case 6: self = .file(try reader.value(), file: try reader.integer())
        case 7: self = .link(try reader.value(), target: try reader.byteString("a link's target", limit: 4_095))
        case 8: self = .node(try reader.value(), mode: try reader.integer(), device: try reader.integer())
        case 9: self = .attributes(try reader.value(), try reader.value())
        case 10: self = .close(file: try reader.integer())
        case let other: throw ByteCodingError.invalid(what: "the kind of a file's change", value: "\(other)")
        }
    }
}

/// A value that travels in a stream with others of its kind.
public protocol Framed: ByteCodable {}

extension Framed {
    /// The length in four bytes, and the value.
    public var framed: [UInt8] {
        var writer = ByteWriter()
        writer.byteString(encoded)
        return writer.bytes
    }
}

/// Reads a stream that arrives in pieces of any size.
public struct FrameReader<Value: Framed>: Sendable {
    private static var frameLimit: Int { 2 * BlockHasher.chunkSize }
    private var rest: [UInt8] = []

    public init() {}

    /// - Returns: the values that are complete now.
    public mutating func read(_ bytes: [UInt8]) throws -> [Value] {
        rest += bytes
        var values: [Value] = []
        var start = 0
        while rest.count - start >= 4 {
            let length = rest[start..<start + 4].reduce(0) { $0 << 8 | Int($1) }
            guard length <= Self.frameLimit else {
                throw ByteCodingError.invalid(what: "the length of a frame", value: "\(length)")
            }
            guard rest.count - start - 4 >= length else { break }
            values.append(try Value(encoded: Array(rest[start + 4..<start + 4 + length])))
            start += 4 + length
        }
        rest = Array(rest[start...])
        return values
    }

    /// - Throws: if the stream has ended within a value.
    public func finish() throws {
        guard rest.isEmpty else { throw ByteCodingError.invalid(what: "the last frame", value: "\(rest.count) bytes") }
    }
}
