import Contracts

/// An address at which a node may answer.
struct PeerAddress: Sendable {
    enum Owner: Sendable, Equatable {
        case unknown
        case peer(NodeID)
        /// This node itself.
        case own
        /// A node of another site.
        case foreign(site: String)
        /// A device with a member's key and an older state.
        case held(KeyConflict)

        var isHeld: Bool { if case .held = self { true } else { false } }
    }

    /// Whether the settings contain it. Then it is never removed.
    var configured: Bool
    var owner = Owner.unknown
    var failures = 0
    var lastFailure: String?
    var nextTry: Int64
    var trying = false
    /// Whether it is asked again though its node is connected elsewhere: it may turn out to be a clone.
    var isInDoubt = false
}

extension PeerAddress {
    /// Bytes of an address.
    static let limit = 255

    /// Milliseconds until the next attempt, 250 to 4,000.
    static func backOff(failures: Int) -> Int64 { 250 << Int64(min(max(failures - 1, 0), 4)) }

    /// Whether `text` is `host:port` (`[v6]:port` for IPv6) with nothing else in it.
    static func isValid(_ text: String) -> Bool {
        let utf8 = Array(text.utf8)
        guard utf8.count <= limit, let colon = utf8.lastIndex(of: 0x3A), colon > 0 else { return false }
        let digits = utf8[(colon + 1)...]
        guard (1...5).contains(digits.count), digits.allSatisfy({ (0x30...0x39).contains($0) }),
            let port = Int(String(decoding: digits, as: UTF8.self)), (1...65_535).contains(port)
        else { return false }
        let host = utf8[..<colon]
        if host.first == 0x5B {
            return host.count > 2 && host.last == 0x5D && host.dropFirst().dropLast().allSatisfy(isHexOrColon)
        }
        return host.allSatisfy(isHostname)
    }

    private static func isHexOrColon(_ byte: UInt8) -> Bool {
        byte == 0x3A || byte == 0x2E || (0x30...0x39).contains(byte) || (0x61...0x66).contains(byte)
            || (0x41...0x46).contains(byte)
    }

    private static func isHostname(_ byte: UInt8) -> Bool {
        byte == 0x2D || byte == 0x2E || byte == 0x5F || (0x30...0x39).contains(byte)
            || (0x61...0x7A).contains(byte) || (0x41...0x5A).contains(byte)
    }
}
