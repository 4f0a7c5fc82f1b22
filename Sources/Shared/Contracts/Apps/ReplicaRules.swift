/// How the replicas of a service are placed and updated. Since format 5.
public struct ReplicaRules: FieldCodable, Codable, Hashable {
    public static let countRange: ClosedRange<Int64> = 0...1_000_000
    public static let delayRange: ClosedRange<Int64> = 0...86_400_000

    /// `deploy.placement.max_replicas_per_node`; 0 for no limit.
    public var perNode: Int
    /// `deploy.update_config.parallelism`; 0 for all at once.
    public var parallelism: Int
    /// `deploy.update_config.delay` in milliseconds.
    public var delay: Int

    public init(perNode: Int = 0, parallelism: Int = 1, delay: Int = 0) {
        self.perNode = perNode
        self.parallelism = parallelism
        self.delay = delay
    }

    public static let fields = ByteFields(
        Self.init, .number(\.perNode, "the replicas on a node", in: countRange),
        .number(\.parallelism, "the replicas that are updated at once", in: countRange),
        .number(\.delay, "the delay between updates", in: delayRange))
}
