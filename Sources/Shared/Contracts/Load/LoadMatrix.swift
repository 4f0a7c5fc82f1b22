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
    /// Since format 5.
    public var host: HostFigures?

    public init(
        timestamp: Int64, device: Score, apps: [AppScore], services: [AppScore], capacity: Capacity, facts: Facts,
        condition: DeviceCondition? = nil, storage: DeviceStorage? = nil, slowness: Slowness? = nil,
        host: HostFigures? = nil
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
        self.host = host
    }

    public static let fields = ByteFields(
        Self.init, .value(\.timestamp), .value(\.device), .list(\.apps, "the load matrix", limit: Self.appLimit),
        .list(\.services, "the services' scores", limit: 16), .value(\.capacity), .value(\.facts),
        ByteField<Self, DeviceCondition?>.since(2, .optional(\.condition), default: nil),
        ByteField<Self, DeviceStorage?>.since(4, .optional(\.storage), default: nil),
        ByteField<Self, Slowness?>.since(4, .optional(\.slowness), default: nil),
        ByteField<Self, HostFigures?>.since(5, .optional(\.host), default: nil))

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

/// What Docker's statistics don't tell about a device. Unknown values are nil.
public struct HostFigures: FieldCodable, Codable, Hashable {
    /// How fast one core is: the megabytes that it hashes with SHA-256 in a second, without special instructions.
    public var cpuSpeed: UInt16?
    /// The part of the time in which some task has waited for a CPU, in parts per million.
    public var cpuPressure: Int32?
    /// The memory in use outside of containers: by the kernel, Docker and other programs.
    public var memoryMebibytes: UInt32?
    /// The size of the disk with Docker's data.
    public var diskMegabytes: UInt32?

    public init(
        cpuSpeed: UInt16? = nil, cpuPressure: Int32? = nil, memoryMebibytes: UInt32? = nil, diskMegabytes: UInt32? = nil
    ) {
        self.cpuSpeed = cpuSpeed
        self.cpuPressure = cpuPressure
        self.memoryMebibytes = memoryMebibytes
        self.diskMegabytes = diskMegabytes
    }

    public static let fields = ByteFields(
        Self.init, .optional(\.cpuSpeed), .optional(\.cpuPressure), .optional(\.memoryMebibytes),
        .optional(\.diskMegabytes))
}
