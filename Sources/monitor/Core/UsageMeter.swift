import Contracts

/// Computes one container's score from its counters. It remembers the counters before, because rates need two readings.
struct UsageMeter: Sendable {
    private struct Reading: Sendable {
        var value: UInt64
        var time: ReadingTime
    }

    /// Parts per million. A higher rate comes from a broken counter, not from a fast device.
    static let rateLimit: Int64 = 1_000_000_000

    /// When the container was created, in seconds since 1970.
    let created: Int64
    private var cpu: Reading?
    private var disk: Reading?
    private var network: Reading?

    init(created: Int64) { self.created = created }

    /// The score since the last counters. The new ones replace them.
    ///
    /// - Parameter maximumAge: nanoseconds. There is no rate since counters that are older.
    mutating func measure(
        _ counters: ContainerCounters, on device: DeviceTotals, maximumAge: Int64
    ) -> (score: Score, missing: [MissingValue]) {
        var missing: [MissingValue] = []
        let next = [counters.cpuNanoseconds, counters.diskBytes, counters.networkBytes].map { value in
            value.map { Reading(value: $0, time: counters.time) }
        }
        let last = [cpu, disk, network]
        let isReset = zip(last, next).contains { last, next in
            guard let last, let next else { return false }
            return next.value < last.value
        }
        // The container was restarted. No rate is right then, also if the counter happens to be higher.
        if isReset { missing.append(.reset) }
        func change(_ index: Int) -> (amount: UInt64, nanoseconds: Int64)? {
            guard !isReset, let last = last[index], let next = next[index],
                let elapsed = next.time.elapsed(since: last.time), elapsed <= maximumAge
            else { return nil }
            return (next.value - last.value, elapsed)
        }
        func checked(_ value: Int64?, limit: Int64) -> Int? {
            guard let value else { return nil }
            guard value <= limit else {
                missing.append(.implausible)
                return nil
            }
            return Int(value)
        }
        var score = Score()
        score.cpu = checked(
            change(0).map { device.cpuPartsPerMillion($0.amount, nanoseconds: $0.nanoseconds) },
            // The kernel updates each core's counter by itself, so a short interval may show up to twice the CPU time.
            limit: 2 * device.cpuLimit)
        score.cpu = score.cpu.map { min($0, Int(device.cpuLimit)) }
        score.ram = checked(counters.memoryInUse.map(device.ramPartsPerMillion), limit: device.ramLimit)
        if let resident = score.ram, let swapped = counters.swappedBytes {
            score.ram = resident + Int(min(Self.rateLimit, device.ramPartsPerMillion(swapped)))
        }
        score.disk = checked(
            change(1).map { device.diskPartsPerMillion($0.amount, nanoseconds: $0.nanoseconds) },
            limit: Self.rateLimit)
        score.network = checked(
            change(2).map { device.networkPartsPerMillion($0.amount, nanoseconds: $0.nanoseconds) },
            limit: Self.rateLimit)
        // If a counter is missing once, the next rate is measured from the older reading.
        cpu = next[0] ?? (isReset ? nil : cpu)
        disk = next[1] ?? (isReset ? nil : disk)
        network = next[2] ?? (isReset ? nil : network)
        return (score, missing)
    }
}
