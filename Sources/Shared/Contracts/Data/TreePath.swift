/// The place of a file below a folder. It can't lead out of it, unless a link is followed. Names need not be UTF-8.
public struct TreePath: ByteCodable, Hashable, Comparable, CustomStringConvertible {
    /// The folder itself.
    public static let root = TreePath(bytes: [])
    private static let separator = UInt8(ascii: "/")
    public static let depthLimit = 200

    /// Its names, with a slash between them.
    public let bytes: [UInt8]

    private init(bytes: [UInt8]) { self.bytes = bytes }

    /// - Returns: nil if the path could lead out of its folder.
    public init?(below path: String) {
        let names = path.utf8.split(separator: Self.separator).map { Array($0) }
        guard !names.contains(where: { "..".utf8.starts(with: $0) }) else { return nil }
        self = names.reduce(TreePath.root) { $0.appending($1) }
    }

    public var names: [ArraySlice<UInt8>] { bytes.split(separator: Self.separator) }
    /// The last of its names. That of the root is empty.
    public var name: ArraySlice<UInt8> { bytes[(bytes.lastIndex(of: Self.separator).map { $0 + 1 } ?? 0)...] }
    public var parent: TreePath { TreePath(bytes: Array(bytes[..<(bytes.lastIndex(of: Self.separator) ?? 0)])) }
    /// The folders above it, the nearest first and the root last.
    public var ancestors: [TreePath] { self == .root ? [] : [parent] + parent.ancestors }
    public var description: String { "/" + String(decoding: bytes, as: UTF8.self) }

    /// - Parameter name: from the listing of this folder.
    public func appending(_ name: [UInt8]) -> TreePath {
        guard !bytes.isEmpty else { return TreePath(bytes: name) }
        var joined: [UInt8] = []
        joined.reserveCapacity(bytes.count + 1 + name.count)
        joined += bytes
        joined.append(Self.separator)
        joined += name
        return TreePath(bytes: joined)
    }

    public func appending(_ path: TreePath) -> TreePath { path == .root ? self : appending(path.bytes) }

    /// The same file as seen from a folder; nil if it is neither that folder nor in it.
    public func relative(to folder: TreePath) -> TreePath? {
        if folder == .root { return self }
        guard bytes.starts(with: folder.bytes) else { return nil }
        if bytes.count == folder.bytes.count { return .root }
        guard bytes[folder.bytes.count] == Self.separator else { return nil }
        return TreePath(bytes: Array(bytes[(folder.bytes.count + 1)...]))
    }

    /// A folder comes before what is in it.
    public static func < (a: TreePath, b: TreePath) -> Bool { a.bytes.lexicographicallyPrecedes(b.bytes) }

    public func encode(to writer: inout ByteWriter) { writer.byteString(bytes) }

    public init(from reader: inout ByteReader) throws {
        bytes = try reader.byteString("a path", limit: Self.depthLimit * 256)
        guard bytes.isEmpty || Self.isValid(bytes) else {
            throw ByteCodingError.invalid(what: "a path", value: String(description.prefix(80)))
        }
    }

    /// Whether no name is empty, too long, `.` or `..`.
    private static func isValid(_ bytes: [UInt8]) -> Bool {
        var (depth, length, dots) = (0, 0, 0)
        for index in 0...bytes.count {
            guard index == bytes.count || bytes[index] == separator else {
                guard bytes[index] != 0 else { return false }
                (length, dots) = (length + 1, dots + (bytes[index] == UInt8(ascii: ".") ? 1 : 0))
                continue
            }
            guard length <= 255, length > 2 || length > dots else { return false }
            (depth, length, dots) = (depth + 1, 0, 0)
        }
        return depth <= depthLimit
    }
}
