import Contracts

/// The device's totals. It converts amounts into parts per million of them.
struct DeviceTotals: Hashable, Sendable {
    /// What ``Capacity`` can encode.
    static let range: ClosedRange<Int> = 1...1 << 50

    let capacity: Capacity
    let facts: Facts
    let condition: DeviceCondition?
    /// The most CPU time that the device has, in parts per million of the capacity. It is more than 1,000,000 if less was
    /// configured than Docker reports.
    let cpuLimit: Int64
    /// The same for memory.
    let ramLimit: Int64

    /// - Throws: ``Unmeasurable``, if a total is unknown or out of range.
    init(_ engine: EngineDescription, _ configuration: MonitorConfiguration) throws(Unmeasurable) {
        let physicalMillicores = engine.processors.flatMap { (1...1 << 20).contains($0) ? $0 * 1_000 : nil }
        capacity = Capacity(
            cpuMillicores: try Self.total(
                configuration.cpuMillicores ?? physicalMillicores, "number of CPUs", setting: "cpu-millicores"),
            ramBytes: try Self.total(configuration.ramBytes ?? engine.memoryBytes, "memory", setting: "ram-bytes"),
            diskBytesPerSecond: configuration.diskBytesPerSecond,
            networkBytesPerSecond: configuration.networkBytesPerSecond)
        var labels = configuration.labels.merging([SiteFormat.label: "\(SiteFormat.newest)"]) { $1 }
        labels[DataFileSystems.label] = labels.count < Facts.labelLimit ? engine.fileSystems.labelValue : nil
        var facts = Facts(
            architecture: Self.bounded(engine.architecture, bytes: 32),
            kernel: Self.bounded(engine.kernel, bytes: 128),
            engineVersion: Self.bounded(engine.version, bytes: 64),
            storageDriver: Self.bounded(engine.storageDriver, bytes: 32),
            checkpoints: engine.hasRuntime && configuration.acceptsMoves, pageSize: engine.pageSize,
            labels: labels, paths: configuration.paths, hostNetwork: configuration.hostNetwork,
            features: engine.features,
            dataFolders: configuration.dataFolders.isEmpty ? nil : configuration.dataFolders,
            networkFolders: Self.bounded(engine.networkFolders))
        let unusualBits = engine.addressBits.flatMap { $0 < facts.usualAddressBits ? "\($0)" : nil }
        facts.labels[Facts.addressBitsLabel] = labels.count < Facts.labelLimit ? unusualBits : nil
        self.facts = facts
        condition = engine.condition
        cpuLimit = Self.limit(physical: physicalMillicores, capacity: capacity.cpuMillicores)
        ramLimit = Self.limit(physical: engine.memoryBytes, capacity: capacity.ramBytes)
    }

    func cpuPartsPerMillion(_ nanosecondsUsed: UInt64, nanoseconds: Int64) -> Int64 {
        Self.rate(nanosecondsUsed, times: 1_000_000_000, over: nanoseconds, capacity: capacity.cpuMillicores)
    }

    func ramPartsPerMillion(_ bytes: UInt64) -> Int64 {
        Self.rate(bytes, times: 1_000_000, over: 1, capacity: capacity.ramBytes)
    }

    func diskPartsPerMillion(_ bytes: UInt64, nanoseconds: Int64) -> Int64 {
        Self.rate(bytes, times: 1_000_000_000_000_000, over: nanoseconds, capacity: capacity.diskBytesPerSecond)
    }

    func networkPartsPerMillion(_ bytes: UInt64, nanoseconds: Int64) -> Int64 {
        Self.rate(bytes, times: 1_000_000_000_000_000, over: nanoseconds, capacity: capacity.networkBytesPerSecond)
    }

    /// `amount * times / (nanoseconds * capacity)`, rounded down; the largest number if it is larger.
    /// The products fit: 64 bits times 50 bits.
    private static func rate(_ amount: UInt64, times: UInt64, over nanoseconds: Int64, capacity: Int) -> Int64 {
        Int64(clamping: UInt128(amount) * UInt128(times) / (UInt128(max(1, nanoseconds)) * UInt128(capacity)))
    }

    private static func limit(physical: Int?, capacity: Int) -> Int64 {
        let parts = Int64(clamping: UInt128(max(physical ?? 0, 0)) * 1_000_000 / UInt128(capacity))
        return min(max(1_000_000, parts), UsageMeter.rateLimit)
    }

    private static func total(_ value: Int?, _ name: String, setting: String) throws(Unmeasurable) -> Int {
        guard let value, value > 0 else {
            throw Unmeasurable(reason: "Docker doesn't report the device's \(name); configure \(setting)")
        }
        guard range.contains(value) else {
            throw Unmeasurable(reason: "\(value) can't be the device's \(name); configure \(setting)")
        }
        return value
    }

    /// Those that ``Facts`` has room for; nil for none. The site takes the others for folders of this device.
    private static func bounded(_ folders: [String: String]) -> [String: String]? {
        let fitting = folders.filter { max($0.key.utf8.count, $0.value.utf8.count) <= DeviceMapping.pathLimit }
        let kept = fitting.sorted { $0.key < $1.key }.prefix(Facts.pathLimit).map { ($0.key, $0.value) }
        return kept.isEmpty ? nil : Dictionary(kept, uniquingKeysWith: { $1 })
    }

    /// At most `bytes` of UTF-8, cut between characters.
    private static func bounded(_ text: String, bytes: Int) -> String {
        var kept = String.UnicodeScalarView()
        var count = 0
        for scalar in text.unicodeScalars {
            count += UTF8.width(scalar)
            guard count <= bytes else { break }
            kept.append(scalar)
        }
        return String(kept)
    }
}

/// Why the device can't be measured: one of its totals is unknown.
struct Unmeasurable: Error, Hashable {
    var reason: String
}
