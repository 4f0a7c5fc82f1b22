/// Notices that the device is short of memory: the kernel then evicts even monitor's code, which runs twice a second.
///
/// The kernel's own figure, pressure stall information, is switched off in Raspberry Pi OS.
struct MemoryPressure: Sendable {
    /// So many major page faults within ``window`` are a shortage. Code that runs for the first time causes a few.
    static let faultLimit = 20
    /// Milliseconds.
    static let window: Int64 = 15_000

    /// The samples at which the count had grown, and by how much.
    private var increases: [(at: Int64, faults: Int)] = []
    private var total: Int?

    var isHigh: Bool { increases.reduce(0) { $0 + $1.faults } >= Self.faultLimit }

    mutating func add(_ sample: Sample) {
        increases.removeAll { sample.now - $0.at >= Self.window }
        // The faults before the first sample are those of the start.
        if let total, sample.majorFaults > total { increases.append((sample.now, sample.majorFaults - total)) }
        total = sample.majorFaults
    }
}
