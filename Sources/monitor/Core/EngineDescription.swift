public import Contracts

/// What Docker and the kernel report about the device.
public struct EngineDescription: Hashable, Sendable {
    /// Logical processors.
    public var processors: Int?
    public var memoryBytes: Int?
    public var architecture: String
    public var kernel: String
    public var version: String
    public var storageDriver: String
    /// Whether Docker knows the runtime that makes checkpoints.
    public var hasRuntime: Bool
    /// Bytes.
    public var pageSize: Int
    /// See `Facts.addressBits`; nil if it is unknown.
    public var addressBits: Int?
    public var features: ProcessorFeatures
    public var condition: DeviceCondition?
    /// The sources of network file systems, by their mount points.
    public var networkFolders: [String: String] = [:]
    /// Those that change slowly.
    public var host: HostFigures?
    public var fileSystems = DataFileSystems([:])

    public init(
        processors: Int?, memoryBytes: Int?, architecture: String, kernel: String, version: String,
        storageDriver: String, hasRuntime: Bool, pageSize: Int,
        features: ProcessorFeatures = ProcessorFeatures(), condition: DeviceCondition? = nil
    ) {
        self.processors = processors
        self.memoryBytes = memoryBytes
        self.architecture = architecture
        self.kernel = kernel
        self.version = version
        self.storageDriver = storageDriver
        self.hasRuntime = hasRuntime
        self.pageSize = pageSize
        self.features = features
        self.condition = condition
    }

    /// The kernel puts the stack of each process just below the end of its address space.
    ///
    /// - Parameter maps: /proc/self/maps.
    public static func addressBits(inMaps maps: String) -> Int? {
        let start = maps.split(separator: "\n").first { $0.hasSuffix(" [stack]") }?.prefix { $0 != "-" }
        return start.flatMap { UInt64($0, radix: 16) }.map { $0.bitWidth - $0.leadingZeroBitCount }
    }
}
