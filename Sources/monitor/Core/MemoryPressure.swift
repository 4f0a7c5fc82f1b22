import Contracts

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

/// Collects the ``HostFigures``.
struct HostMeter: Sendable {
    /// Of so many readings the median counts: containers and the device are not read at the same moment, and a
    /// checkpoint is gone soon.
    private static let window = 15

    private(set) var figures: HostFigures?
    private var totalMemory: Int?
    /// MiB outside of containers.
    private var readings: [UInt32] = []

    /// - Parameter containerMemory: bytes in RAM of all containers; nil if the rest shall not count.
    mutating func add(_ sample: Sample, containerMemory: Int?) {
        if let engine = sample.engine {
            let best = [figures?.cpuSpeed, engine.host?.cpuSpeed].compactMap(\.self).max()
            figures = engine.host
            figures?.cpuSpeed = best
            totalMemory = engine.memoryBytes
        }
        guard let available = sample.availableMemory, let totalMemory else { return }
        figures?.cpuPressure = sample.cpuPressure
        guard let containerMemory else { return }
        let outside = UInt32(clamping: (totalMemory - available - containerMemory) >> 20)
        readings = readings.suffix(Self.window - 1) + [outside]
        figures?.memoryMebibytes = readings.sorted()[readings.count / 2]
    }
}
