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
}
