public import SimulationKernel

/// The faults of a simulated election. Rates are out of 1,000.
public struct ElectionFaults: Sendable {
    public var network = NetworkConditions()
    /// These happen every quarter of a second, to each node or to the network.
    public var crash = 0
    public var partition = 0
    /// Of the partitions so many let messages pass in one direction.
    public var oneWay = 0
    /// A node gets no processor time for up to four seconds.
    public var pause = 0
    /// A planner reports the leader as failed.
    public var blame = 0
    /// A member sends a false message, or a false certificate.
    public var falseMessage = 0
    /// etcd is down for some seconds.
    public var etcdOutage = 0
    /// Somebody writes nonsense into etcd's key.
    public var etcdNonsense = 0
    /// With each block a node joins or leaves.
    public var membership = 0
    /// A request to gossip or etcd gets no answer, or a late one.
    public var lostAnswer = 0
    public var lateAnswer = 0
    /// Clocks are at most so much too fast or too slow, in parts per million.
    public var drift = 0

    public init(network: NetworkConditions = NetworkConditions(), drift: Int = 0) {
        self.network = network
        self.drift = drift
    }

    /// Only messages take time.
    public static let none = ElectionFaults()

    public static let all: ElectionFaults = {
        var faults = ElectionFaults(
            network: NetworkConditions(loss: 80, duplication: 50, delay: 1...400), drift: 100_000)
        faults.crash = 60
        faults.partition = 60
        faults.oneWay = 300
        faults.pause = 30
        faults.blame = 20
        faults.falseMessage = 100
        faults.etcdOutage = 20
        faults.etcdNonsense = 10
        faults.membership = 60
        faults.lostAnswer = 100
        faults.lateAnswer = 50
        return faults
    }()
}
