/// The vDSO of a process in a checkpoint: a small shared library with the functions that the kernel gives each process.
///
/// So that these functions are those of this device's kernel, CRIU writes a jump to the start of each one that it finds
/// by its name.
public struct CheckpointVDSO {
    private enum Tag {
        static let hash: UInt64 = 4
        static let names: UInt64 = 5
        static let symbols: UInt64 = 6
        static let gnuHash: UInt64 = 0x6FFF_FEF5
    }

    private static let symbolSize = 24
    /// What CRIU writes to the start of a function.
    private static let jumpSize: UInt64 = 16

    private let bytes: [UInt8]

    public init(_ bytes: [UInt8]) { self.bytes = bytes }

    /// Whether CRIU would change only the vDSO itself.
    public var isHarmless: Bool {
        guard number(4, 1) == 2, let tables, let names = tables[Tag.names], let symbols = tables[Tag.symbols],
            tables[Tag.hash] != nil || tables[Tag.gnuHash] != nil
        else { return false }
        // The table's length is not known, and what follows it may look like symbols, too.
        let places = stride(from: symbols, to: UInt64(bytes.count), by: Self.symbolSize)
        return zip(UInt64(0)..., places).allSatisfy { index, symbol in
            guard let name = number(symbol, 4), let start = number(symbol + 8, 8), number(names + name, 2) == 0x5F5F,
                canBeFound(index, name: names + name, tables)
            else { return true }
            return start <= UInt64(bytes.count) - Self.jumpSize
        }
    }

    /// Whether CRIU can come to a symbol by its name. It prefers the older one of two hash tables.
    private func canBeFound(_ index: UInt64, name: UInt64, _ tables: [UInt64: UInt64]) -> Bool {
        if let table = tables[Tag.hash] { return index < number(table + 4, 4) ?? .max }
        guard let table = tables[Tag.gnuHash], let buckets = number(table, 4), let first = number(table + 4, 4),
            let filters = number(table + 8, 4), index >= first,
            let hash = number(table + 16 + 8 * filters + 4 * (buckets + index - first), 4)
        else { return true }
        let text = bytes[Int(name)...].prefix { $0 != 0 }
        return hash | 1 == UInt64(text.reduce(5_381 as UInt32) { $0 &* 33 &+ UInt32($1) } | 1)
    }

    /// Where the library's tables are; nil if CRIU would count from another place, or could find two of a kind.
    private var tables: [UInt64: UInt64]? {
        guard let headers = number(32, 8), let headerCount = number(56, 2) else { return nil }
        var dynamic: UInt64?
        for index in 0..<headerCount {
            guard headers < bytes.count, let kind = number(headers + index * 56, 4),
                let offset = number(headers + index * 56 + 8, 8), let address = number(headers + index * 56 + 16, 8)
            else { return nil }
            if kind == 1, address != 0 { return nil }
            if kind == 2 { dynamic = offset }
        }
        guard var place = dynamic else { return nil }
        var tables: [UInt64: UInt64] = [:]
        while let tag = number(place, 8), tag != 0, let value = number(place + 8, 8) {
            if [Tag.hash, Tag.names, Tag.symbols, Tag.gnuHash].contains(tag) {
                guard value < bytes.count, tables.updateValue(value, forKey: tag) == nil else { return nil }
            }
            place += 16
        }
        return tables
    }

    private func number(_ place: UInt64, _ size: UInt64) -> UInt64? {
        guard place < bytes.count, size <= UInt64(bytes.count) - place else { return nil }
        return bytes[Int(place)..<Int(place + size)].reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }
}
