/// A document of Docker or runc. What the runtime doesn't change is written back as it was, also numbers of 64 bits.
///
/// Foundation would make the program five times as large, and Docker starts it for every signal.
package indirect enum JSONValue: Equatable, Sendable {
    /// A number, `true`, `false` or `null`.
    case word(String)
    case text(String)
    case list([JSONValue])
    case object([String: JSONValue])

    package init(_ bytes: [UInt8]) throws(RuntimeError) {
        var rest = bytes[...]
        self = try Self.read(&rest, depth: 0)
    }

    package subscript(key: String) -> JSONValue? {
        get { members[key] }
        set {
            var changed = members
            changed[key] = newValue
            self = .object(changed)
        }
    }

    /// Reads and writes below several keys. Missing objects on the way are made.
    package subscript(first: String, second: String) -> JSONValue? {
        get { self[first]?[second] }
        set {
            var inner = self[first] ?? .object([:])
            inner[second] = newValue
            self[first] = inner
        }
    }

    package var members: [String: JSONValue] { if case .object(let members) = self { members } else { [:] } }
    package var items: [JSONValue] { if case .list(let items) = self { items } else { [] } }
    package var text: String? { if case .text(let text) = self { text } else { nil } }
    package var texts: [String] { items.compactMap(\.text) }
    package var isTrue: Bool { self == .word("true") }

    /// A larger number counts as the largest.
    package var number: Int? {
        guard case .word(let word) = self else { return nil }
        return Int(word) ?? UInt64(word).map { _ in .max }
    }

    package var encoded: String {
        switch self {
        case .word(let word): word
        case .text(let text): Self.quoted(text)
        case .list(let items): "[" + items.map(\.encoded).joined(separator: ",") + "]"
        case .object(let members):
            "{"
                + members.sorted { $0.key < $1.key }.map { Self.quoted($0) + ":" + $1.encoded }.joined(separator: ",")
                + "}"
        }
    }

    private static func quoted(_ text: String) -> String {
        var bytes: [UInt8] = [34]
        for byte in text.rawBytes {
            if byte == 34 || byte == 92 { bytes.append(92) }
            if byte < 32 { bytes += ("\\u00" + [byte].hexDigits).utf8 } else { bytes.append(byte) }
        }
        return String(rawBytes: bytes + [34])
    }

    private static let damaged = RuntimeError("a file of Docker is not valid JSON")

    private static func take(_ mark: Unicode.Scalar, _ rest: inout ArraySlice<UInt8>) -> Bool {
        rest = rest.drop { $0 <= 32 }
        guard rest.first == UInt8(ascii: mark) else { return false }
        rest.removeFirst()
        return true
    }

    private static func read(_ rest: inout ArraySlice<UInt8>, depth: Int) throws(RuntimeError) -> JSONValue {
        guard depth < 64 else { throw damaged }
        if take("\"", &rest) { return .text(try readText(&rest)) }
        if take("[", &rest) {
            var items: [JSONValue] = []
            while !take("]", &rest) {
                guard items.isEmpty || take(",", &rest) else { throw damaged }
                items.append(try read(&rest, depth: depth + 1))
            }
            return .list(items)
        }
        if take("{", &rest) {
            var members: [String: JSONValue] = [:]
            while !take("}", &rest) {
                guard members.isEmpty || take(",", &rest), take("\"", &rest) else { throw damaged }
                let key = try readText(&rest)
                guard take(":", &rest) else { throw damaged }
                members[key] = try read(&rest, depth: depth + 1)
            }
            return .object(members)
        }
        let word = rest.prefix { $0 > 32 && $0 != 44 && $0 != 93 && $0 != 125 }
        guard !word.isEmpty else { throw damaged }
        rest.removeFirst(word.count)
        return .word(String(rawBytes: word))
    }

    /// After its opening quote.
    private static func readText(_ rest: inout ArraySlice<UInt8>) throws(RuntimeError) -> String {
        var bytes: [UInt8] = []
        while let byte = rest.popFirst() {
            if byte == 34 { return String(rawBytes: bytes) }
            guard byte == 92 else {
                bytes.append(byte)
                continue
            }
            var units: [UInt16] = []
            // A character may have two such escapes.
            while rest.first == 117, let unit = UInt16(String(rawBytes: rest.dropFirst().prefix(4)), radix: 16) {
                units.append(unit)
                rest = rest.dropFirst(5)
                guard UTF16.isLeadSurrogate(unit), rest.starts(with: [92, 117]) else { break }
                rest.removeFirst()
            }
            if !units.isEmpty {
                bytes += String(decoding: units, as: UTF16.self).utf8
            } else if let letter = rest.popFirst() {
                bytes.append([98: 8, 102: 12, 110: 10, 114: 13, 116: 9][letter] ?? letter)
            }
        }
        throw damaged
    }
}
