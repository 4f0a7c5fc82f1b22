/// The load of a device and its apps (monitor → gossip): one line of `GET /load`.
///
/// It is the state matrix S(APP, CPU, RAM, DISK, NETWORK, TIMESTAMP) of the paper, section 5, with the device's totals.
public struct LoadMatrix: FieldCodable, Codable, Hashable {
    public static let appLimit = 1_000

    /// Milliseconds since 1970-01-01 UTC by the device's own clock. Don't compare it with another device's.
    public var timestamp: Int64
    /// The load of the whole device.
    public var device: Score
    /// Apps that Poise manages, sorted by name, at most ``appLimit``.
    public var apps: [AppScore]
    /// Poise's own services. They are never moved.
    public var services: [AppScore]
    public var capacity: Capacity
    public var facts: Facts
    /// Nil in sites of the first format.
    public var condition: DeviceCondition?
    /// Gossip adds it from migrator. Since format 4.
    public var storage: DeviceStorage?
    /// Monitor knows of memory, and gossip adds the other causes. Since format 4.
    public var slowness: Slowness?

    public init(
        timestamp: Int64, device: Score, apps: [AppScore], services: [AppScore], capacity: Capacity, facts: Facts,
        condition: DeviceCondition? = nil, storage: DeviceStorage? = nil, slowness: Slowness? = nil
    ) {
        self.timestamp = timestamp
        self.device = device
        self.apps = apps
        self.services = services
        self.capacity = capacity
        self.facts = facts
        self.condition = condition
        self.storage = storage
        self.slowness = slowness
    }

    public static let fields = ByteFields(
        Self.init, .value(\.timestamp), .value(\.device), .list(\.apps, "the load matrix", limit: Self.appLimit),
        .list(\.services, "the services' scores", limit: 16), .value(\.capacity), .value(\.facts),
        ByteField<Self, DeviceCondition?>.since(2, .optional(\.condition), default: nil),
        ByteField<Self, DeviceStorage?>.since(4, .optional(\.storage), default: nil),
        ByteField<Self, Slowness?>.since(4, .optional(\.slowness), default: nil))

    public func validate() throws {
        for (a, b) in zip(apps, apps.dropFirst()) where a.app >= b.app {
            throw ByteCodingError.invalid(what: "the load matrix", value: "out of order at \(b.app)")
        }
    }
}

/// A device's total resources.
public struct Capacity: FieldCodable, Codable, Hashable {
    /// Thousandths of a processor core.
    public var cpuMillicores: Int
    public var ramBytes: Int
    /// Bytes per second, reads and writes together.
    public var diskBytesPerSecond: Int
    /// Bytes per second, both directions together.
    public var networkBytesPerSecond: Int

    public init(cpuMillicores: Int, ramBytes: Int, diskBytesPerSecond: Int, networkBytesPerSecond: Int) {
        self.cpuMillicores = cpuMillicores
        self.ramBytes = ramBytes
        self.diskBytesPerSecond = diskBytesPerSecond
        self.networkBytesPerSecond = networkBytesPerSecond
    }

    private static let range: ClosedRange<Int64> = 1...1 << 50

    public static let fields = ByteFields(
        Self.init, .number(\.cpuMillicores, "the CPU capacity", in: range),
        .number(\.ramBytes, "the RAM capacity", in: range),
        .number(\.diskBytesPerSecond, "the disk capacity", in: range),
        .number(\.networkBytesPerSecond, "the network capacity", in: range))
}
