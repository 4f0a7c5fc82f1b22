public import Contracts

/// A question to the name server of apps, as RFC 1035 describes it.
public struct NameQuery: Hashable, Sendable {
    private static let addressType: [UInt8] = [0, 1]
    private static let serviceType: [UInt8] = [0, 33]
    /// NS and SOA.
    private static let zoneTypes: [[UInt8]] = [[0, 2], [0, 6]]
    private static let internetClass: [UInt8] = [0, 1]
    /// An app keeps its address, but may be removed.
    private static let seconds: [UInt8] = [0, 0, 0, 5]

    /// In small letters, without the dot at its end.
    public let name: String
    private let type: [UInt8]
    /// The header and the question, without what may follow.
    private let head: [UInt8]

    /// - Returns: nil for anything but one ordinary question.
    public init?(_ bytes: [UInt8]) {
        // These bits say that it is an answer, or a question of another kind.
        guard bytes.count > 12, bytes[2] & 0xF8 == 0, bytes[4] == 0, bytes[5] == 1 else { return nil }
        var labels: [String] = []
        var position = 12
        while bytes[position] != 0 {
            let end = position + 1 + Int(bytes[position])
            guard bytes[position] < 64, end < bytes.count else { return nil }
            labels.append(String(decoding: bytes[position + 1..<end], as: UTF8.self).lowercased())
            position = end
        }
        guard bytes.count >= position + 5, Array(bytes[position + 3..<position + 5]) == Self.internetClass else {
            return nil
        }
        name = labels.joined(separator: ".")
        type = Array(bytes[position + 1..<position + 3])
        head = Array(bytes[..<(position + 5)])
    }

    var isAboutZone: Bool { Self.zoneTypes.contains(type) }

    /// The answer if the site knows the name. It has no addresses of other types.
    public func answer(_ address: IPv4Address) -> [UInt8] {
        guard type == Self.addressType else { return response(code: 0, answers: 0) }
        return response(code: 0, answers: 1) + record(address.bytes)
    }

    /// The same for a name that stands for ports of other names (RFC 2782).
    func answer(services: [(name: String, port: UInt16)]) -> [UInt8] {
        guard type == Self.serviceType else { return response(code: 0, answers: 0) }
        return response(code: 0, answers: UInt8(services.count))
            + services.flatMap {
                record([0, 0, 0, 0, UInt8($0.port >> 8), UInt8($0.port & 255)] + Self.bytes(of: $0.name))
            }
    }

    /// The name is the question's, which begins at byte 12.
    private func record(_ content: [UInt8]) -> [UInt8] {
        [[0xC0, 12], type, Self.internetClass, Self.seconds, [0, UInt8(content.count)], content].flatMap(\.self)
    }

    static func bytes(of name: String) -> [UInt8] {
        name.split(separator: ".").flatMap { [UInt8($0.utf8.count)] + $0.utf8 } + [0]
    }

    var unknown: [UInt8] { response(code: 3, answers: 0) }
    /// For a host that may ask only for the site's own names.
    public var refusal: [UInt8] { response(code: 5, answers: 0) }

    /// The answer if no name server of the device answers.
    public var failure: [UInt8] { response(code: 2, answers: 0) }

    /// Whether a name server says that it can't or won't answer, so that the next one must be asked: the codes for a failure of the
    /// server, for not implemented, and for refused.
    public static func isRefusal(_ answer: [UInt8]) -> Bool { answer.count < 12 || [2, 4, 5].contains(answer[3] & 15) }

    private func response(code: UInt8, answers: UInt8) -> [UInt8] {
        // The first bits say that this is a response, and that other names are looked up, too.
        [head[0], head[1], head[2] | 0x80, 0x80 | code, 0, 1, 0, answers, 0, 0, 0, 0] + head[12...]
    }
}
