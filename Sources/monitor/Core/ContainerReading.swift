/// One container as Docker listed it, with its counters.
public struct ContainerReading: Hashable, Sendable {
    /// Docker's ID.
    public var id: String
    /// Without the leading slash.
    public var name: String
    /// Seconds since 1970. With ``id`` it distinguishes a container from a later one with the same ID.
    public var created: Int64
    /// Docker's state: `running`, `paused`, …
    public var state: String
    /// As somebody wrote them: they may be wrong.
    public var labels: [String: String]
    /// Nil if they could not be read this time.
    public var counters: ContainerCounters?

    public init(
        id: String, name: String, created: Int64, state: String, labels: [String: String], counters: ContainerCounters?
    ) {
        self.id = id
        self.name = name
        self.created = created
        self.state = state
        self.labels = labels
        self.counters = counters
    }
}

/// What Docker has counted for one container since its start. A value is nil if Docker doesn't have it.
public struct ContainerCounters: Hashable, Sendable {
    public var time: ReadingTime
    /// CPU time on all cores together.
    public var cpuNanoseconds: UInt64?
    /// Memory in use now, page cache included.
    public var memoryBytes: UInt64?
    /// The part of it that the kernel can drop.
    public var cacheBytes: UInt64?
    /// In swap or zram. It is from the kernel, because Docker leaves it out.
    public var swappedBytes: UInt64?
    /// Read and written on block devices.
    public var diskBytes: UInt64?
    /// Received and sent on all the container's interfaces.
    public var networkBytes: UInt64?

    public init(
        time: ReadingTime, cpuNanoseconds: UInt64? = nil, memoryBytes: UInt64? = nil,
        cacheBytes: UInt64? = nil, diskBytes: UInt64? = nil, networkBytes: UInt64? = nil
    ) {
        self.time = time
        self.cpuNanoseconds = cpuNanoseconds
        self.memoryBytes = memoryBytes
        self.cacheBytes = cacheBytes
        self.diskBytes = diskBytes
        self.networkBytes = networkBytes
    }

    /// The working set, as far as it is in RAM.
    var memoryInUse: UInt64? {
        guard let memoryBytes else { return nil }
        guard let cacheBytes, cacheBytes < memoryBytes else { return memoryBytes }
        return memoryBytes - cacheBytes
    }
}
