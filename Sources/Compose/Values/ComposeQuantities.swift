import Runtime

/// Reads sizes and numbers of cores. Integers only: all nodes must compute the same.
package enum ComposeQuantities {
    /// Docker accepts no less than 6 MiB.
    private static let memoryRange = 6 << 20...1 << 50
    private static let millicoreRange = 1...1_024_000

    /// Thousandths of a core from a decimal number of cores: `0.5`, `2`, `1.25`.
    package static func millicores(_ text: String) throws(InputError) -> Int {
        guard let number = Decimal(text), number.digits <= 3 else {
            throw InputError(
                "`\(text)` is not a number of cores",
                "write a number with at most three digits after the point, such as 0.5")
        }
        guard let millicores = number.times(1_000), millicoreRange.contains(millicores) else {
            throw InputError("`\(text)` cores are out of range", "allowed are 0.001 to 1024")
        }
        return millicores
    }

    /// Bytes from a number with a unit of 1024: `512m`, `1.5g`, `64MB`, `1GiB`, `1073741824`.
    package static func bytes(_ text: String) throws(InputError) -> Int {
        let bytes = try size(text)
        guard memoryRange.contains(bytes) else {
            throw InputError("size `\(text)` is out of range", "allowed are 6m to 1024t")
        }
        return bytes
    }

    /// It may be small.
    static func sharedMemory(_ text: String) throws(InputError) -> Int64 { Int64(try size(text)) }

    /// A file's mode. People write `0440`, and `docker compose config` writes that or 288.
    static func mode(_ text: String) -> Int? {
        if text.hasPrefix("0o") { return Int(text.dropFirst(2), radix: 8) }
        return Int(text, radix: text.hasPrefix("0") ? 8 : 10)
    }

    private static func size(_ text: String) throws(InputError) -> Int {
        let lower = text.lowercased()
        let digits = lower.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
        let units = ["": 0, "b": 0, "k": 10, "m": 20, "g": 30, "t": 40]
        var unit = lower.dropFirst(digits.count)
        for suffix in ["ib", "b"] where unit.count > suffix.count && unit.hasSuffix(suffix) {
            unit = unit.dropLast(suffix.count)
            break
        }
        guard let number = Decimal(String(digits)), let shift = units[String(unit)] else {
            throw InputError("`\(text)` is not a size", "write a number of bytes, or one with k, m or g, such as 512m")
        }
        guard let bytes = number.times(1 << shift), bytes <= memoryRange.upperBound else {
            throw InputError("size `\(text)` is out of range", "allowed are 6m to 1024t")
        }
        return bytes
    }

    /// Milliseconds from `10s`, `1m30s` or `500ms`.
    static func milliseconds(_ text: String) throws(InputError) -> Int64 {
        let units: [String: Int64] = ["h": 3_600_000, "m": 60_000, "s": 1_000, "ms": 1]
        var total: Int64 = 0
        var rest = text[...]
        while !rest.isEmpty {
            let number = rest.prefix { ("0"..."9").contains($0) || $0 == "." }
            let unit = rest.dropFirst(number.count).prefix { $0.isLetter }
            rest = rest.dropFirst(number.count + unit.count)
            // Docker writes `1m30s` as `1m30s`, and 0 as `0s`.
            guard let factor = units[String(unit)], let value = Decimal(String(number))?.times(Int(factor)) else {
                throw InputError("`\(text.prefix(40))` is not a time", "write it as 30s, 1m30s or 500ms")
            }
            total += Int64(clamping: min(value, 1 << 40))
        }
        guard !text.isEmpty, total <= 86_400_000 else {
            throw InputError("the time `\(text.prefix(40))` is out of range", "allowed are 1ms to 24h")
        }
        return total
    }

    static func count(_ text: String) throws(InputError) -> Int64 {
        guard let number = Int64(text), (0...1_000).contains(number) else {
            throw InputError("`\(text.prefix(40))` is not a number from 0 to 1000", "write such a number")
        }
        return number
    }

    /// A decimal number as integers: `value` × 10^−`digits`.
    private struct Decimal {
        var value: Int
        var digits: Int

        /// - Returns: nil unless the text is 1 to 18 digits with at most one point.
        init?(_ text: String) {
            let parts = text.split(separator: ".", omittingEmptySubsequences: false)
            guard (1...2).contains(parts.count) else { return nil }
            let all = parts.joined()
            guard (1...18).contains(all.utf8.count), all.utf8.allSatisfy({ (0x30...0x39).contains($0) }),
                let value = Int(all)
            else { return nil }
            self.value = value
            digits = parts.count == 2 ? parts[1].utf8.count : 0
        }

        /// The product with `factor`, rounded down; nil if it is too large.
        func times(_ factor: Int) -> Int? {
            var divisor = 1
            for _ in 0..<digits { divisor *= 10 }
            let product = value.multipliedFullWidth(by: factor)
            guard product.high < divisor else { return nil }
            let (quotient, _) = divisor.dividingFullWidth(product)
            return quotient
        }
    }
}
