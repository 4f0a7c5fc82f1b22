public enum MonitorEvent: Sendable {
    /// The service starts, or its timer fired. Milliseconds of the monotonic clock.
    case sampleDue(now: Int64)
    case sampled(Sample)
    /// No container could be read. The reason is for people.
    case sampleFailed(SampleFailure, reason: String)
}

/// One reading of containers.
public struct Sample: Hashable, Sendable {
    /// Milliseconds of the monotonic clock when it was complete.
    public var now: Int64
    /// Milliseconds since 1970 by the device's clock.
    public var timestamp: Int64
    /// Nil if it was not requested this time.
    public var engine: EngineDescription?
    /// In any order.
    public var containers: [ContainerReading]
    /// Whether they are all that run, and not only those that were asked for.
    public var isComplete: Bool
    /// The device's `MemAvailable` in bytes; nil if it was not read this time.
    public var availableMemory: Int?
    /// See ``HostFigures/cpuPressure``. It is read with the memory.
    public var cpuPressure: Int32?
    /// Nil if they were not read this time.
    public var attachments: AttachmentReading?

    public init(
        now: Int64, timestamp: Int64, engine: EngineDescription?, containers: [ContainerReading],
        isComplete: Bool = true
    ) {
        self.now = now
        self.timestamp = timestamp
        self.engine = engine
        self.containers = containers
        self.isComplete = isComplete
    }
}
