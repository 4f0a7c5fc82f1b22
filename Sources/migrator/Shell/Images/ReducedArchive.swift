import Contracts

/// An archive of `docker save` without the layers that the receiver has.
///
/// `docker load` opens the file of a layer only if it doesn't have this layer on top of the same lower ones. Since
/// version 25, Docker names a layer's file by its digest. Archives of older versions are sent complete.
struct ReducedArchive<Base: AsyncSequence & Sendable>: AsyncSequence, Sendable where Base.Element == [UInt8] {
    let base: Base
    /// Digests (`sha256:…`) of the layers to leave out.
    let known: Set<String>

    func makeAsyncIterator() -> Iterator {
        Iterator(base: base.makeAsyncIterator(), filter: ArchiveFilter(known: known))
    }

    struct Iterator: AsyncIteratorProtocol {
        var base: Base.AsyncIterator
        var filter: ArchiveFilter

        mutating func next() async throws -> [UInt8]? {
            while let chunk = try await base.next() {
                let kept = filter.filter(chunk)
                if !kept.isEmpty { return kept }
            }
            return nil
        }
    }
}

/// Removes entries from a tar stream (POSIX.1-2017 pax, "ustar Interchange Format").
struct ArchiveFilter {
    private static let block = 512
    private let known: Set<String>
    /// The bytes of the current header so far.
    private var header: [UInt8] = []
    /// Extended headers of the next entry, for example with its long name.
    private var prefix: [UInt8] = []
    /// Bytes that are left of the current entry.
    private var remaining = 0
    private var isKept = true
    /// Whether the current entry is an extended header.
    private var isPrefix = false

    init(known: Set<String>) {
        self.known = Set(known.map { "blobs/sha256/" + $0.split(separator: ":").last! })
    }

    /// Returns the part of the next bytes that is kept.
    mutating func filter(_ chunk: [UInt8]) -> [UInt8] {
        var kept: [UInt8] = []
        var rest = chunk[...]
        while !rest.isEmpty {
            if remaining > 0 {
                let part = rest.prefix(remaining)
                if isPrefix { prefix += part } else if isKept { kept += part }
                remaining -= part.count
                rest = rest.dropFirst(part.count)
                continue
            }
            let part = rest.prefix(Self.block - header.count)
            header += part
            rest = rest.dropFirst(part.count)
            if header.count == Self.block {
                kept += readHeader()
                header = []
            }
        }
        return kept
    }

    private mutating func readHeader() -> [UInt8] {
        // At most 2^60, so that it can be rounded up.
        let size = Self.octal(header[124..<136]) & (1 << 60 - 1)
        remaining = (size + Self.block - 1) / Self.block * Self.block
        let kind = header[156]
        // Extended headers of pax and GNU.
        isPrefix = [0x78, 0x4C, 0x4B].contains(kind) && size <= 1 << 20
        if isPrefix {
            prefix += header
            return []
        }
        let name = String(decoding: header[0..<100].prefix { $0 != 0 }, as: UTF8.self)
        isKept = !known.contains(name)
        defer { prefix = [] }
        return isKept ? prefix + header : []
    }

    private static func octal(_ field: ArraySlice<UInt8>) -> Int {
        var value = 0
        for byte in field where (0x30...0x37).contains(byte) { value = value << 3 | Int(byte - 0x30) }
        // Sizes above 8 GiB are in base 256, marked in the first byte.
        if let first = field.first, first & 0x80 != 0 {
            value = field.dropFirst().reduce(Int(first & 0x7F)) { $0 << 8 | Int($1) }
        }
        return value
    }
}

enum ImageLayers {
    /// How many of `layers`, from the lowest, one of the `others` begins with.
    static func shared(_ layers: [String], with others: [[String]]) -> Int {
        others.map { other in zip(layers, other).prefix { $0 == $1 }.count }.max() ?? 0
    }

    /// The layers whose files can be left out: those among the first `count` that are not also above them.
    static func removable(_ layers: [String], first count: Int) -> Set<String> {
        Set(layers.prefix(count)).subtracting(layers.dropFirst(count))
    }
}
