import SimulationKernel

/// The network between devices. It carries requests and their replies.
final class SimulatedNetwork {
    /// Milliseconds after which a request without a reply has failed.
    static let timeout: Int64 = 2_000

    private let time: SimulatedTime
    /// By each of their addresses.
    private var devices: [String: SimulatedDevice] = [:]
    /// How many faults keep messages of one device from another, by their numbers.
    private var cuts: [[Int]] = []
    var conditions: NetworkConditions
    /// Worse conditions for a while. The last ones count.
    private var faults: [(number: Int, conditions: NetworkConditions)] = []
    private var faultCount = 0
    var plannedFaults: PlannedFaults?
    private(set) var requests = 0

    init(time: SimulatedTime, conditions: NetworkConditions) {
        self.time = time
        self.conditions = conditions
    }

    /// - Precondition: devices are added in the order of their numbers.
    func add(_ device: SimulatedDevice) {
        devices[device.gossipAddress] = device
        devices[device.migratorAddress] = device
        for index in cuts.indices { cuts[index].append(0) }
        cuts.append(Array(repeating: 0, count: cuts.count + 1))
    }

    /// Sends a request to an address such as `pi1:7700`.
    ///
    /// - Parameters:
    ///   - handle: runs on the other device once for each copy that arrives. A reply of nil is a broken connection.
    ///   - receive: runs once, with the reply or nil if none came in time.
    func request<Reply>(
        from source: SimulatedDevice, to address: String,
        handle: @escaping (SimulatedDevice, _ reply: @escaping (Reply?) -> Void) -> Void,
        receive: @escaping (Reply?) -> Void
    ) {
        requests += 1
        var isFinished = false
        func finish(_ reply: Reply?) {
            guard !isFinished else { return }
            isFinished = true
            receive(reply)
        }
        // A link outlasts the delay of a slow device.
        let slowness = source.packetDelay + (devices[address]?.packetDelay ?? 0)
        time.after(Self.timeout + 2 * slowness) { finish(nil) }
        guard let target = devices[address] else { return }
        let planned = plannedFaults?.fault(at: .request)
        let isDoubled = time.chance(perMille: currentConditions.duplication) || planned == .duplication
        for _ in 0..<(planned == .loss ? 0 : isDoubled ? 2 : 1) where carries(from: source, to: target) {
            time.after(delay + slowness) { [self] in
                guard target.isOn else { return }
                handle(target) { [self] reply in
                    let isLost = plannedFaults?.fault(at: .reply) == .loss
                    if carries(from: target, to: source), !isLost { time.after(delay + slowness) { finish(reply) } }
                }
            }
        }
    }

    private var currentConditions: NetworkConditions { faults.last?.conditions ?? conditions }
    private var delay: Int64 {
        time.draw(time.chance(perMille: currentConditions.late) ? 3_000...15_000 : currentConditions.delay)
    }

    private func carries(from source: SimulatedDevice, to target: SimulatedDevice) -> Bool {
        cuts[source.number][target.number] == 0 && !time.chance(perMille: currentConditions.loss)
    }

    // MARK: - Faults

    func cut(from source: Int, to target: Int) { cuts[source][target] += 1 }
    func restore(from source: Int, to target: Int) { cuts[source][target] -= 1 }

    /// - Returns: a number by which ``endFault(_:)`` ends these conditions.
    func beginFault(_ conditions: NetworkConditions) -> Int {
        faultCount += 1
        faults.append((faultCount, conditions))
        return faultCount
    }

    func endFault(_ number: Int) { faults.removeAll { $0.number == number } }
}
