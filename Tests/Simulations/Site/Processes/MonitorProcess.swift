import Contracts
import MonitorCore

/// The monitor service. It reads the simulated engine.
final class MonitorProcess: SimulatedProcess {
    private enum Timer { case sample }

    private var machine: MonitorMachine?
    private lazy var timers = ProcessTimers<Timer>(of: self)

    init(on device: SimulatedDevice) { super.init(.monitor, on: device) }

    override func didStart() {
        var configuration = MonitorConfiguration(networkBytesPerSecond: 12_500_000)
        if device.isWitness { configuration.labels[Facts.witnessLabel] = "yes" }
        machine = MonitorMachine(configuration)
        step(.sampleDue(now: device.now))
    }

    override func didEnd() { machine = nil }

    /// The newest load matrix, with which `GET /load` begins.
    var newest: LoadMatrix? { machine?.newest }

    private func step(_ event: MonitorEvent) {
        perform(machine?.step(event) ?? []) { effect in
            switch effect {
            case .takeSample(let request): after(time.draw(2...40)) { [self] in sample(request) }
            case .publish(let matrix): device.gossip.receive(matrix, from: self)
            case .setTimer(let delay):
                timers.set(.sample, after: delay) { [self] in step(.sampleDue(now: device.now)) }
            case .withdraw, .countSampleFailure, .countLabelRefusal, .countMissingValues, .log: break
            }
        }
    }

    private func sample(_ request: SampleRequest) {
        let description = EngineDescription(
            processors: device.docker.millicores / 1_000, memoryBytes: 4 << 30, architecture: "aarch64", kernel: "6.12",
            version: "29", storageDriver: "overlay2", hasRuntime: true, pageSize: 4_096)
        var sample = Sample(
            now: device.now, timestamp: device.wallTime, engine: nil,
            containers: device.docker.readings(now: device.now))
        switch request {
        case .all(let describingEngine, _): if describingEngine { sample.engine = description }
        case .only(let known):
            sample.containers.removeAll { found in !known.contains { $0.id == found.id } }
            sample.isComplete = false
        }
        step(.sampled(sample))
    }
}
