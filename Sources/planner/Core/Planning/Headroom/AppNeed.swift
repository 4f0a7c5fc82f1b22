import Contracts

/// The peaks of an app's load, which decay: slowly for memory, quickly for CPU. Since format 5.
struct AppNeed: FieldCodable, Hashable {
    /// Milliseconds in which each figure loses one part in so many. The half-lives are about 2, 30 and 4 hours.
    private static let period: Int64 = 300_000
    private static let cpuParts: Int64 = 32
    private static let memoryParts: Int64 = 512
    private static let deniedParts: Int64 = 64
    private static let periodsPerBlock: Int64 = 16

    /// Thousandths of a core with ``cpuSpeed``.
    private(set) var cpu: Int64 = 0
    /// See ``HostFigures/cpuSpeed``; 0 if it is unknown.
    private(set) var cpuSpeed: Int64 = 0
    /// Bytes.
    private(set) var memory: Int64 = 0
    /// Bytes that it would have needed at least when it was last killed for memory.
    private(set) var deniedMemory: Int64 = 0
    private(set) var growth: MemoryGrowth?
    /// Block time, milliseconds.
    private(set) var decayedAt: Int64

    static let fields = ByteFields(
        Self.init(cpu:cpuSpeed:memory:deniedMemory:growth:decayedAt:), .value(\.cpu), .value(\.cpuSpeed),
        .value(\.memory), .value(\.deniedMemory), .optional(\.growth), .value(\.decayedAt))

    /// Thousandths of a core with another speed.
    func cpu(atSpeed speed: Int64) -> Int64 { converted(cpu, toSpeed: speed) }

    func converted(_ millicores: Int64, toSpeed speed: Int64) -> Int64 {
        speed == 0 || cpuSpeed == 0 ? millicores : min(EffectiveLoad.millicoreLimit, millicores * cpuSpeed / speed)
    }

    /// The peaks of an app that doesn't run stay as they are, so a weekly job is as large as it was a week ago.
    mutating func decay(until time: Int64, isRunning: Bool) {
        let periods = (time - decayedAt) / Self.period
        guard periods > 0 else { return }
        decayedAt += periods * Self.period
        for _ in 0..<min(periods, Self.periodsPerBlock) {
            deniedMemory -= deniedMemory / Self.deniedParts
            guard isRunning else { continue }
            cpu -= (cpu + Self.cpuParts - 1) / Self.cpuParts
            memory -= memory / Self.memoryParts
        }
    }

    /// - Parameter unreported: bytes by which its memory may have risen without a report.
    mutating func record(_ load: Resources, cpuSpeed speed: Int64, unreported: Int64, at time: Int64) {
        cpu = max(load.cpu, cpu(atSpeed: speed))
        cpuSpeed = speed
        memory = max(memory, load.ram)
        growth =
            growth?.continued(with: load.ram, unreported: unreported, at: time)
            ?? MemoryGrowth(from: load.ram, at: time)
    }

    mutating func recordKill(needing bytes: Int64) {
        deniedMemory = bytes
        memory = max(memory, bytes)
    }
}

/// How an app's memory has risen since it last fell, in steps of at least a sixteenth.
struct MemoryGrowth: FieldCodable, Hashable {
    /// Bytes and milliseconds of a step at least. What a program allocates at its start is one step.
    private static let leastStep: Int64 = 16 << 20
    private static let shortestStep: Int64 = 10_000
    /// Milliseconds for which plans look ahead: enough to decide on a move, and to make it.
    private static let horizon: Int64 = 90_000
    private static let persistentSteps: Int64 = 5

    /// Bytes at the beginning, and after the last step.
    private(set) var first: Int64
    private(set) var last: Int64
    private(set) var steps: Int64 = 0
    /// Block time of the last step, and its length, in milliseconds.
    private(set) var time: Int64
    private(set) var duration: Int64 = 0
    /// Bytes a millisecond in the last step.
    private(set) var rate: Int64 = 0
    /// The lowest rate of the last two steps and the time since. So a single rise predicts nothing, and neither does
    /// the start of a program once that has reached its size.
    private(set) var steadyRate: Int64 = 0

    static let fields = ByteFields(
        Self.init(first:last:steps:time:duration:rate:steadyRate:), .value(\.first), .value(\.last), .value(\.steps),
        .value(\.time), .value(\.duration), .value(\.rate), .value(\.steadyRate))

    /// Bytes that it will probably add soon.
    var expected: Int64 { min(last, steadyRate * Self.horizon) }

    /// Whether it looks like a leak.
    var isPersistent: Bool { steps >= Self.persistentSteps && last >= first + first / 2 }

    /// Nil if the memory has fallen, or has stopped rising.
    func continued(with bytes: Int64, unreported: Int64, at now: Int64) -> Self? {
        let step = max(Self.leastStep, last / 16)
        let elapsed = now - time
        guard bytes > last - step, steps == 0 || elapsed <= max(Self.horizon, 3 * duration) else { return nil }
        guard elapsed >= Self.shortestStep else { return self }
        guard bytes >= last + step else {
            var slowed = self
            slowed.steadyRate = min(steadyRate, max(0, bytes + unreported - last) / elapsed)
            return slowed
        }
        let newRate = (bytes - last) / elapsed
        return Self(
            first: first, last: bytes, steps: steps + 1, time: now, duration: elapsed, rate: newRate,
            steadyRate: min(rate, newRate))
    }
}

extension MemoryGrowth {
    init(from bytes: Int64, at time: Int64) { self.init(first: bytes, last: bytes, time: time) }
}

extension SiteState {
    /// From this use of its CPU on, the apps of a device get less than they ask for. Parts per million.
    private static let saturation = 950_000
    /// How much less, if the kernel doesn't tell.
    private static let assumedPressure: Int32 = 250_000

    /// At the end of each block, with every strategy: so the needs are known when the operator changes it.
    func trackNeed(of app: inout AppRecord) {
        guard supports(.needs) else { return }
        let isRunning = app.isRunning
        app.need?.decay(until: time, isRunning: isRunning)
        guard app.phase.isPlaced, app.measuredIncarnation == app.incarnation, var demand = app.demand,
            let mean = app.steadyDemand, let load = app.node.flatMap({ nodes[$0]?.report?.load })
        else { return }
        demand.cpu = mean.cpu - burst(of: app).cpu
        if load.device.cpu ?? 0 >= Self.saturation {
            let denied = EffectiveLoad.millicores(Int(load.host?.cpuPressure ?? Self.assumedPressure), of: demand.cpu)
            demand.cpu = min(demand.cpu + denied, app.specification.cpuMillicores.map(Int64.init) ?? .max)
        }
        var need = app.need ?? AppNeed(decayedAt: time)
        need.record(demand, cpuSpeed: load.cpuSpeed, unreported: unreportedMemory(by: load), at: time)
        app.need = need
    }

    /// Raises the need of an app that the kernel has killed.
    mutating func noteKill(of app: AppRecord, by receipt: Receipt) {
        guard supports(.needs), let condition = receipt.condition, condition.kind == .outOfMemory,
            let node = app.node, let record = nodes[node], let load = record.report?.load
        else { return }
        let others = apps.values.filter { $0.node == node && $0.isRunning && $0.name != app.name }
        let total = Int64(load.capacity.ramBytes)
        let room = others.reduce(total - systemMemory(of: record)) { max(0, $0 - ($1.demand?.ram ?? 0)) }
        let measured = app.demand?.ram ?? 0
        // One kill may be the fault of a neighbour that grew faster than reports come. A second one is not.
        let bytes = max(measured + measured / 4, condition.count > 1 ? room + room / 8 : 0)
        var need = app.need ?? AppNeed(decayedAt: time)
        need.recordKill(needing: min(bytes, app.specification.memoryBytes.map(Int64.init) ?? .max))
        apps[app.name]?.need = need
    }

    /// Bytes that a node uses beside the chain's apps. A frozen original or a container that starts is gone soon.
    func systemMemory(of record: NodeRecord) -> Int64 {
        let containers = min(record.steadyBase?.mean.ram ?? 0, newestBase(of: record).ram)
        return containers + Int64(record.report?.load.host?.memoryMebibytes ?? 0) << 20
    }

    /// An app without a limit that has grown to a quarter of its device, and goes on.
    func problem(ofGrowth app: AppRecord) -> SiteProblem? {
        guard app.isRunning, app.specification.memoryBytes == nil, let growth = app.need?.growth, growth.isPersistent,
            let total = app.node.flatMap({ nodes[$0]?.report?.load.capacity.ramBytes }), growth.last >= total / 4
        else { return nil }
        return SiteProblem(.growing, app.name, "from \(growth.first >> 20) to \(growth.last >> 20) MiB")
    }
}

extension LoadMatrix {
    /// 0 if it is unknown.
    var cpuSpeed: Int64 { Int64(host?.cpuSpeed ?? 0) }
}
