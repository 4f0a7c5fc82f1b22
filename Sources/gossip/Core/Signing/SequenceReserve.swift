import Contracts

/// Assigns sequence numbers to messages. Each number is used once in the life of a key: a range is stored before its first number
/// is used, and a restart continues after the stored range.
struct SequenceReserve: Sendable {
    private static let domain = "poise/sequences/1"

    /// For each kind, the next number and the end of the stored range.
    private var nextNumbers: [MessageKind: UInt64] = [:]
    /// They are on the disk once ``stored`` has been written.
    private(set) var bounds: [MessageKind: UInt64] = [:]

    init() {}

    /// - Throws: ``ByteCodingError`` if `stored` is damaged.
    init(stored: [UInt8]) throws {
        var reader = ByteReader(stored)
        try reader.domain(Self.domain)
        for _ in 0..<(try reader.integer(UInt8.self)) {
            let raw = try reader.integer(UInt8.self)
            let bound = try reader.integer(UInt64.self)
            guard let kind = MessageKind(rawValue: raw) else {
                throw ByteCodingError.invalid(what: "a kind of message", value: "\(raw)")
            }
            bounds[kind] = bound
            nextNumbers[kind] = bound
        }
        try reader.finish()
    }

    /// The record to store.
    var stored: [UInt8] {
        var writer = ByteWriter()
        writer.text(Self.domain)
        writer.integer(UInt8(bounds.count))
        for (kind, bound) in bounds.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
            writer.values(kind, bound)
        }
        return writer.bytes
    }

    /// Assigns the next number of a kind.
    /// - Returns: the number, and whether ``stored`` must be written. That is so long before the range ends, so that
    ///   only the first number of a kind waits for the disk.
    mutating func next(_ kind: MessageKind) -> (sequence: UInt64, persist: Bool) {
        let sequence = upcoming(kind)
        let persist = sequence + GossipLimits.sequenceRun / 2 > bounds[kind, default: 0]
        if persist { reserve(kind) }
        nextNumbers[kind] = sequence + 1
        return (sequence, persist)
    }

    /// Extends the range of a kind. ``stored`` must be written then.
    mutating func reserve(_ kind: MessageKind) {
        bounds[kind] = max(upcoming(kind), bounds[kind, default: 0]) + GossipLimits.sequenceRun
    }

    /// Leaves out all numbers that the key can have used up to a block. ``stored`` must be written then.
    mutating func skip(pastHeight height: UInt64) {
        // No device sends a million messages for each block.
        let first = (min(height, 1 << 40) + 1) << 20
        for kind in MessageKind.allCases where bounds[kind, default: 0] < first {
            (nextNumbers[kind], bounds[kind]) = (first, first)
        }
    }

    /// The next number, which was never used.
    func upcoming(_ kind: MessageKind) -> UInt64 { nextNumbers[kind, default: 1] }
}
