/// FNV-1a with 64 bits (Fowler, Noll, Vo; RFC 9923).
struct FNV64 {
    private(set) var value: UInt64 = 0xCBF2_9CE4_8422_2325

    mutating func add(_ number: UInt32) {
        for shift in stride(from: UInt32(0), to: 32, by: 8) {
            value = (value ^ UInt64(UInt8(truncatingIfNeeded: number >> shift))) &* 0x0000_0100_0000_01B3
        }
    }

    var text: String {
        let digits = String(value, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }
}
