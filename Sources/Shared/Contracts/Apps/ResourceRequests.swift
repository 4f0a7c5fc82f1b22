/// What an app asks for when resources are short. Zero means that its file says nothing. Since format 5.
public struct ResourceRequests: FieldCodable, Codable, Hashable {
    public static let cpuShareRange: ClosedRange<Int64> = 0...262_144
    public static let oomScoreRange: ClosedRange<Int64> = -1_000...1_000
    private static let reservationRange: ClosedRange<Int64> = 0...1 << 50
    private static let millicoreRange: ClosedRange<Int64> = 0...1 << 20

    /// `mem_reservation`, or `deploy.resources.reservations.memory`
    public var memoryBytes: Int
    /// `deploy.resources.reservations.cpus`
    public var cpuMillicores: Int
    /// `cpu_shares`
    public var cpuShares: Int
    /// `oom_score_adj`
    public var oomScore: Int

    public init(memoryBytes: Int = 0, cpuMillicores: Int = 0, cpuShares: Int = 0, oomScore: Int = 0) {
        self.memoryBytes = memoryBytes
        self.cpuMillicores = cpuMillicores
        self.cpuShares = cpuShares
        self.oomScore = oomScore
    }

    public static let fields = ByteFields(
        Self.init, .number(\.memoryBytes, "a memory reservation", in: reservationRange),
        .number(\.cpuMillicores, "a CPU reservation", in: millicoreRange),
        .number(\.cpuShares, "the CPU shares", in: cpuShareRange),
        .number(\.oomScore, "an OOM score adjustment", in: oomScoreRange))
}

/// Which app gives way when memory runs out: the label `poise.priority`.
public enum AppPriority: String, Sendable, CaseIterable, Comparable {
    public static let label = "poise.priority"

    case low, normal, high

    /// The `oom_score_adj` that it stands for.
    fileprivate var oomScore: Int {
        switch self {
        case .low: 1_000
        case .normal: 0
        case .high: -1_000
        }
    }

    public static func < (a: Self, b: Self) -> Bool { a.oomScore > b.oomScore }
}

extension AppSpecification {
    /// The kernel's values for an `oom_score_adj` of -1000, 0 and 1000.
    private static let kernelOOMScores = (lowest: 100, usual: 400, highest: 1_000)

    public var priority: AppPriority { labels[AppPriority.label].flatMap(AppPriority.init) ?? .normal }

    /// The container's `oom_score_adj`. Apps keep their order, and all are above zero, so the kernel kills them before
    /// Docker and Poise's services. To lower the score of those instead would need a capability that LXC withholds.
    public var kernelOOMScore: Int {
        let wanted = options.requests.oomScore == 0 ? priority.oomScore : options.requests.oomScore
        let (lowest, usual, highest) = Self.kernelOOMScores
        return usual + wanted * (wanted < 0 ? usual - lowest : highest - usual) / 1_000
    }
}
