public import Contracts

/// Questions that a host asks all others in the local network, for names that end in `.local` (mDNS, RFC 6762).
public struct MulticastQuery: Hashable, Sendable {
    public static let group = IPv4Address(0xE000_00FB)
    public static let port: UInt16 = 5_353

    private struct Question: Hashable, Sendable {
        var name: String
        var type: UInt16
    }

    private let id: [UInt8]
    private var questions: [Question] = []

    /// - Returns: nil for an answer, and for what is damaged.
    public init?(_ bytes: [UInt8]) {
        guard bytes.count > 12, bytes[2] & 0xF8 == 0 else { return nil }
        id = Array(bytes[..<2])
        var position = 12
        for _ in 0..<min(64, Int(bytes[4]) << 8 | Int(bytes[5])) {
            guard let name = Self.name(in: bytes, at: &position), position + 4 <= bytes.count else { return nil }
            questions.append(Question(name: name, type: UInt16(bytes[position]) << 8 | UInt16(bytes[position + 1])))
            position += 4
        }
    }

    /// A name may go on at an earlier place of the packet.
    private static func name(in bytes: [UInt8], at position: inout Int) -> String? {
        var (labels, place, end) = ([String](), position, Int?.none)
        for _ in 0..<128 where place < bytes.count {
            let length = Int(bytes[place])
            if length == 0 {
                position = end ?? place + 1
                return labels.joined(separator: ".")
            } else if length >= 0xC0, place + 1 < bytes.count {
                (end, place) = (end ?? place + 2, (length & 0x3F) << 8 | Int(bytes[place + 1]))
            } else if length < 64, place + length < bytes.count {
                labels.append(String(decoding: bytes[place + 1...place + length], as: UTF8.self).lowercased())
                place += length + 1
            } else {
                return nil
            }
        }
        return nil
    }

    /// Says that these names have the address, and none of IPv6. Without that, some clients wait for one.
    ///
    /// - Parameter isSimple: whether a program of plain DNS has asked, from another port. It wants to see its question again.
    /// - Returns: nil if no question is for one of the names.
    public func answer(for names: some Collection<String>, at address: IPv4Address, isSimple: Bool) -> [UInt8]? {
        let known = questions.filter { names.contains($0.name) && $0.name.hasSuffix(".local") }.prefix(4)
        guard let first = known.first else { return nil }
        if isSimple {
            let question = NameQuery.bytes(of: first.name) + [UInt8(first.type >> 8), UInt8(first.type & 255), 0, 1]
            return NameQuery(id + [0, 0, 0, 1, 0, 0, 0, 0, 0, 0] + question)?.answer(address)
        }
        let asked = Set(known.map(\.name)).sorted().map(NameQuery.bytes)
        // The class says that no other host has the name. The records hold for two minutes.
        let rest: [UInt8] = [0x80, 1, 0, 0, 0, 120]
        let addresses = asked.flatMap { name -> [UInt8] in
            [name, [0, 1], rest, [0, 4], address.bytes].flatMap(\.self)
        }
        let onlyThose = asked.flatMap { name -> [UInt8] in
            [name, [0, 47], rest, [0, UInt8(name.count + 3)], name, [0, 1, 0x40]].flatMap(\.self)
        }
        let header: [UInt8] = [0, 0, 0x84, 0, 0, 0, 0, UInt8(asked.count), 0, 0, 0, UInt8(asked.count)]
        return header + addresses + onlyThose
    }
}
