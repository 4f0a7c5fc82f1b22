public import Machine

extension SplitMix64 {
    public mutating func chance(perMille: Int) -> Bool { perMille > 0 && next(below: 1_000) < UInt64(perMille) }

    public mutating func milliseconds(in range: ClosedRange<Int>) -> Int64 { Int64(next(in: range)) }
}
