/// Notices that the device is short of memory: too little is left to cache the code of the programs that run, so they
/// read it from the disk again and again.
///
/// The kernel's own figure, pressure stall information, is switched off in Raspberry Pi OS.
struct MemoryPressure: Sendable {
    /// Bytes of available memory. What programs need for their code doesn't depend on the size of the device.
    static let limit = 64 << 20
    /// Milliseconds that a shortage lasts at least, because each process that ends frees memory for a moment.
    static let duration: Int64 = 15_000

    private var shortAt: Int64?

    var isHigh: Bool { shortAt != nil }

    mutating func add(_ sample: Sample) {
        if let available = sample.availableMemory, available < Self.limit { shortAt = sample.now }
        if let since = shortAt, sample.now - since >= Self.duration { shortAt = nil }
    }
}
