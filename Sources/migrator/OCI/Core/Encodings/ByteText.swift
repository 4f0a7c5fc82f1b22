/// Why the runtime can't do its work, for people.
package struct RuntimeError: Error, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// Paths may have any bytes. So every text in the runtime has one character for each byte, as in Latin-1, and is cut
/// only at ASCII.
extension String {
    package init(rawBytes bytes: some Collection<UInt8>) {
        self =
            bytes.allSatisfy { $0 < 128 }
            ? String(decoding: bytes, as: UTF8.self) : String(String.UnicodeScalarView(bytes.map(Unicode.Scalar.init)))
    }

    package var rawBytes: [UInt8] {
        utf8.allSatisfy { $0 < 128 } ? Array(utf8) : unicodeScalars.map { UInt8(truncatingIfNeeded: $0.value) }
    }

    /// Without empty ones.
    package func parts(_ separator: Unicode.Scalar, limit: Int = .max) -> [String] {
        utf8.split(separator: UInt8(ascii: separator), maxSplits: limit).map { String(Substring($0)) }
    }

    package var lines: [String] { parts("\n") }
    package var words: [String] { utf8.split { $0 == 32 || $0 == 9 || $0 == 10 }.map { String(Substring($0)) } }

    /// - Returns: nil if it begins otherwise.
    package func after(_ start: String) -> String? {
        utf8.starts(with: start.utf8) ? String(Substring(utf8.dropFirst(start.utf8.count))) : nil
    }

    /// - Returns: nil if it ends otherwise.
    package func before(_ end: String) -> String? {
        utf8.reversed().starts(with: end.utf8.reversed()) ? String(Substring(utf8.dropLast(end.utf8.count))) : nil
    }

    /// What is before and after the first place of `middle`; nil if it has none.
    package func cut(at middle: String) -> (before: String, after: String)? {
        var rest = self[...].utf8
        while let found = rest.firstIndex(of: middle.utf8.first ?? 0) {
            if rest[found...].starts(with: middle.utf8) {
                return (String(self[..<found]), String(Substring(rest[found...].dropFirst(middle.utf8.count))))
            }
            rest = rest[found...].dropFirst()
        }
        return nil
    }

    /// Whether this path is the folder, or in it.
    package func isWithin(_ folder: String) -> Bool {
        self == folder || after(folder == "/" ? "/" : folder + "/") != nil
    }

    package var parentFolder: String { "/" + parts("/").dropLast().joined(separator: "/") }

    /// For a message: only what a terminal shows as it is.
    package var printable: String { String(rawBytes: rawBytes.map { (32..<127).contains($0) ? $0 : 63 }) }
}

extension FixedWidthInteger {
    /// The lowest first, as both kinds of processors keep numbers.
    package var nativeBytes: [UInt8] { (0..<Self.bitWidth / 8).map { UInt8(truncatingIfNeeded: self >> (8 * $0)) } }
    package var networkBytes: [UInt8] { nativeBytes.reversed() }
}

extension Collection<UInt8> {
    /// Missing bytes count as zero.
    package func native<Number: FixedWidthInteger>(at offset: Int, as _: Number.Type = Number.self) -> Number {
        dropFirst(offset).prefix(Number.bitWidth / 8).reversed().reduce(0) { $0 &<< 8 | Number(truncatingIfNeeded: $1) }
    }

    package var hexDigits: String { map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }

    package func padded(to size: Int) -> [UInt8] {
        Array(self) + Array(repeating: 0, count: Swift.max(0, size - count))
    }
}

extension [UInt8] {
    package init?(hexDigits text: String) {
        let digits = Array(text.utf8)
        self = stride(from: 0, to: digits.count - 1, by: 2).compactMap {
            UInt8(String(decoding: digits[$0...$0 + 1], as: UTF8.self), radix: 16)
        }
        guard count * 2 == digits.count else { return nil }
    }
}
