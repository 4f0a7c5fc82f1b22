import Contracts
import Machine

/// Measures one device: requests a sample in regular intervals, computes a load matrix from the counters of two samples, and
/// checks whether the device is measured at all.
public struct MonitorMachine: StateMachine {
    /// Milliseconds until Docker is asked to describe itself again. The description changes only when Docker restarts.
    static let descriptionInterval: Int64 = 60_000
    /// Milliseconds until all containers are read again. Docker needs ten times as long for a list as for one container.
    static let completeInterval: Int64 = 2_000
    /// Milliseconds until Poise's own services are read again. Their load moves no app, and Docker needs more time for it than they do.
    static let serviceInterval: Int64 = 10_000
    /// Milliseconds between two attempts at most.
    static let longestRetryDelay: Int64 = 5_000
    /// Milliseconds without a sample after which the device counts as not measured.
    static let timeout: Int64 = 5_000

    private struct KnownContainer {
        var usage: UsageMeter
        /// What was logged about its labels already.
        var refusals: [LabelRefusal] = []
        var measured: MeasuredContainer?
        var readAt: Int64?
        /// Bytes in RAM at that time.
        var resident: UInt64 = 0
        /// Whether a sample has left it out since then.
        var hasRested = false

        var isService: Bool { measured?.reading.labels[ContainerRole.serviceLabel] != nil }

        /// Whether its last score still holds.
        func rests(at now: Int64) -> Bool {
            isService && !isReadOften && readAt.map { now - $0 < MonitorMachine.serviceInterval } == true
        }

        /// Apps are read each time. So are new containers, because their load is unknown until the second time.
        var isReadOften: Bool {
            guard let measured else { return true }
            return measured.reading.labels[ContainerRole.appLabel] != nil || measured.score.cpu == nil
        }
    }

    private struct Failure {
        var reason: String
        var attempts: Int64
    }

    private let configuration: MonitorConfiguration
    private var device: DeviceTotals?
    private var describedAt: Int64?
    private var containers: [String: KnownContainer] = [:]
    /// The IDs of those whose counters were not asked for.
    private var unread: Set<String> = []
    /// When all containers were read.
    private var completedAt: Int64?
    /// When the last sample was due.
    private var dueAt: Int64?
    private var sampledAt: Int64?
    /// Why there was no sample since then.
    private var failure: Failure?
    private var memoryPressure = MemoryPressure()
    private var host = HostMeter()
    private var plugged = AttachmentWatch()

    /// The load matrix of the last sample; nil if the last attempt failed.
    public private(set) var newest: LoadMatrix?
    /// What is wrong with containers' labels in the last sample.
    private var labelWarnings: [String] = []

    public init(_ configuration: MonitorConfiguration) { self.configuration = configuration }

    public mutating func step(_ event: MonitorEvent) -> [MonitorEffect] {
        switch event {
        case .sampleDue(let now):
            dueAt = now
            // It is unknown after a failure, because another Docker may have started.
            let isDescribed = describedAt.map { now - $0 < Self.descriptionInterval } ?? false
            guard isDescribed, let completedAt, now - completedAt < Self.completeInterval else {
                unread = Set(containers.filter { $0.value.rests(at: now) }.keys)
                return [.takeSample(.all(describingEngine: !isDescribed, unread: unread))]
            }
            let often = containers.values.filter(\.isReadOften).compactMap(\.measured?.reading)
            return [.takeSample(.only(often.sorted { $0.id < $1.id }))]
        case .sampled(let sample):
            do throws(Unmeasurable) { return try publish(sample) } catch { return fail(.unmeasurable, error.reason) }
        case .sampleFailed(let failure, let reason): return fail(failure, reason)
        }
    }

    private mutating func publish(_ sample: Sample) throws(Unmeasurable) -> [MonitorEffect] {
        if let engine = sample.engine {
            device = try DeviceTotals(engine, configuration)
            describedAt = sample.now
        }
        guard let device else { throw Unmeasurable(reason: "Docker's system information could not be read yet") }
        var effects: [MonitorEffect] = []
        if failure != nil { effects.append(.log(.info, "Docker can be read again")) }
        if sample.isComplete { completedAt = sample.now }
        let rows = LoadRows(measure(sample, on: device, &effects))
        effects += warn(rows.refusals)
        memoryPressure.add(sample)
        // Whoever sets the device's memory has left the rest to its other programs.
        let resident = containers.values.reduce(0) { $0 + Int($1.resident) }
        host.add(sample, containerMemory: configuration.ramBytes == nil ? resident : nil)
        if let reading = sample.attachments { plugged.add(reading, allowed: configuration.paths, at: sample.now) }
        var facts = device.facts
        facts.attachments = plugged.attachments
        let matrix = LoadMatrix(
            timestamp: sample.timestamp, device: rows.device, apps: rows.apps, services: rows.services,
            capacity: device.capacity, facts: facts, condition: device.condition,
            slowness: memoryPressure.isHigh ? Slowness(causes: [.memory]) : nil, host: host.figures)
        newest = matrix
        sampledAt = sample.now
        failure = nil
        return effects + [.publish(matrix), .setTimer(afterMilliseconds: untilNext(now: sample.now))]
    }

    /// Computes the scores of running and paused containers, and forgets those that are gone.
    ///
    /// - Returns: all containers in the order of their IDs, also those that were not read this time.
    private mutating func measure(
        _ sample: Sample, on device: DeviceTotals, _ effects: inout [MonitorEffect]
    ) -> [MeasuredContainer] {
        var kept = sample.isComplete ? [:] : containers.filter { !$0.value.isReadOften }
        var missing: [MissingValue: Int] = [:]
        let maximumAge = max(Self.timeout, 4 * configuration.interval) * 1_000_000
        for reading in sample.containers.sorted(by: { $0.id < $1.id }) {
            guard ["running", "paused"].contains(reading.state), kept[reading.id] == nil else { continue }
            var container = containers[reading.id] ?? KnownContainer(usage: UsageMeter(created: reading.created))
            if container.usage.created != reading.created {
                container = KnownContainer(usage: UsageMeter(created: reading.created))
            }
            var score = Score()
            if let counters = reading.counters {
                let rest = container.hasRested ? Self.serviceInterval * 1_000_000 : 0
                let result = container.usage.measure(counters, on: device, maximumAge: maximumAge + rest)
                (score, container.readAt, container.hasRested) = (result.score, sample.now, false)
                container.resident = score.ram == nil ? 0 : counters.memoryInUse ?? 0
                for value in result.missing { missing[value, default: 0] += 1 }
            } else if unread.contains(reading.id), let last = container.measured {
                (score, container.hasRested) = (last.score, true)
            } else {
                missing[.unread, default: 0] += 1
            }
            container.measured = MeasuredContainer(reading: reading, score: score)
            kept[reading.id] = container
        }
        containers = kept
        effects += MissingValue.allCases.compactMap { value in missing[value].map { .countMissingValues(value, $0) } }
        return kept.values.compactMap(\.measured).sorted { $0.reading.id < $1.reading.id }
    }

    /// Counts and logs what was not logged before about the same container.
    private mutating func warn(_ refusals: [(container: ContainerReading, error: LabelError)]) -> [MonitorEffect] {
        labelWarnings = []
        var effects: [MonitorEffect] = []
        for (container, error) in refusals {
            let warning = "container \(quoted(container.name)) \(error.reason)"
            labelWarnings.append(warning)
            guard containers[container.id]?.refusals.contains(error.refusal) == false else { continue }
            containers[container.id]?.refusals.append(error.refusal)
            effects += [.countLabelRefusal(error.refusal), .log(.warning, warning)]
        }
        return effects
    }

    private mutating func fail(_ kind: SampleFailure, _ reason: String) -> [MonitorEffect] {
        var effects: [MonitorEffect] = [.countSampleFailure(kind)]
        if failure?.reason != reason { effects.append(.log(.warning, reason)) }
        let attempts = (failure?.attempts ?? 0) + 1
        failure = Failure(reason: reason, attempts: attempts)
        newest = nil
        labelWarnings = []
        describedAt = nil
        let doubled = configuration.interval << min(attempts - 1, 8)
        let delay = max(configuration.interval, min(doubled, Self.longestRetryDelay))
        return effects + [.withdraw, .setTimer(afterMilliseconds: delay)]
    }

    /// Milliseconds until the next sample of the regular series. Samples that were missed are skipped.
    private func untilNext(now: Int64) -> Int64 {
        guard let dueAt, now >= dueAt else { return configuration.interval }
        return configuration.interval - (now - dueAt) % configuration.interval
    }

    /// The health checks by name.
    ///
    /// - Parameter now: milliseconds of the monotonic clock.
    public func checks(now: Int64) -> [String: HealthCheck] {
        var checks = ["docker": dockerCheck(now: now), "labels": HealthCheck(.pass)]
        if !labelWarnings.isEmpty {
            let shown = labelWarnings.prefix(3).joined(separator: "; ")
            let more = labelWarnings.count > 3 ? "; and \(labelWarnings.count - 3) more" : ""
            checks["labels"] = HealthCheck(.warn, shown + more)
        }
        if let newest { checks["values"] = HealthCheck(.pass, Self.missingValues(newest.device)) }
        return checks
    }

    private func dockerCheck(now: Int64) -> HealthCheck {
        guard let sampledAt else {
            return HealthCheck(.fail, "no sample was taken yet" + (failure.map { ": \($0.reason)" } ?? ""))
        }
        let age = now - sampledAt
        if let failure {
            let text = "no sample for \(age / 1_000) s, trying again: \(failure.reason)"
            return HealthCheck(age < Self.timeout ? .warn : .fail, text)
        }
        guard age >= max(Self.timeout, 4 * configuration.interval) else { return HealthCheck(.pass) }
        return HealthCheck(.fail, "Docker has not answered for \(age / 1_000) s")
    }

    private static func missingValues(_ score: Score) -> String? {
        let values = [("CPU", score.cpu), ("RAM", score.ram), ("disk", score.disk), ("network", score.network)]
        let names = values.filter { $0.1 == nil }.map(\.0)
        return names.isEmpty ? nil : "Docker doesn't report: \(names.joined(separator: ", "))"
    }
}
