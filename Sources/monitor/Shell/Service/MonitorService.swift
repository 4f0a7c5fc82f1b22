import Contracts
import Logging
import MonitorCore
import Runtime
import Transport

/// Runs the machine and performs its effects.
final class MonitorService: Sendable {
    private enum TimerKey { case sample }

    let matrices = NewestValue<LoadMatrix>()
    let metrics = MonitorMetrics()
    private let loop: MachineLoop<MonitorMachine>
    private let timers = Timers<TimerKey>()
    /// Nil on a witness.
    private let docker: DockerSampler?
    /// Those of POISE_PATHS.
    private let paths: [String]
    /// The samples that the machine requests.
    private let requests: AsyncStream<SampleRequest>
    private let request: AsyncStream<SampleRequest>.Continuation
    private let log = Logger(label: "monitor")

    init(_ settings: MonitorSettings, timeouts: DockerSampler.Timeouts = .init()) {
        loop = MachineLoop(MonitorMachine(settings.configuration))
        // The machine asks for one sample at a time.
        (requests, request) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
        var sampler =
            settings.isWitness
            ? nil : DockerSampler(socket: settings.device.dockerSocket, client: .onOneThread(), timeouts: timeouts)
        sampler?.dataFolders = settings.configuration.dataFolders
        docker = sampler
        paths = settings.configuration.paths
    }

    private func perform(_ effect: MonitorEffect) {
        switch effect {
        case .takeSample(let wanted): request.yield(wanted)
        case .publish(let matrix):
            matrices.publish(matrix)
            metrics.published(matrix, readers: matrices.readerCount)
        case .withdraw: matrices.clear()
        case .setTimer(let delay):
            timers.arm(.sample, after: .milliseconds(delay)) { [loop] in
                loop.send(.sampleDue(now: MonotonicClock.nowMilliseconds()))
            }
        case .countSampleFailure(let reason): metrics.sampleFailed(reason)
        case .countLabelRefusal(let reason): metrics.refusedLabels(reason)
        case .countMissingValues(let reason, let count): metrics.missingValues(reason, count)
        case .log(let level, let text): log.log(level, text)
        }
    }

    func checks() async -> [String: HealthCheck] {
        await loop.read { $0.checks(now: MonotonicClock.nowMilliseconds()) }
    }

    var tasks: [ServiceTask] {
        [
            ServiceTask("measuring") { try await self.measure() },
            ServiceTask("reading Docker") { try await self.read() },
        ]
    }

    /// Steps the machine until cancelled.
    func measure() async throws {
        loop.send(.sampleDue(now: MonotonicClock.nowMilliseconds()))
        try await loop.run { perform($0) }
    }

    /// Takes the samples that the machine requests, until cancelled. It is a task of its own, so that health checks work while
    /// Docker doesn't respond.
    func read() async throws {
        for await request in requests { try await sample(request) }
    }

    private func sample(_ request: SampleRequest) async throws {
        let began = MonotonicClock.nowMilliseconds()
        do {
            var sample = try await docker?.sample(request) ?? Sample(ofWitness: request)
            if sample.isComplete {
                sample.availableMemory = DeviceMemory()?.available
                sample.cpuPressure = DeviceSensors.groups.cpuPressure
                sample.attachments = DeviceSensors().attachments(allowed: paths)
            }
            metrics.sampled(milliseconds: sample.now - began)
            loop.send(.sampled(sample))
        } catch let error as DockerError {
            loop.send(.sampleFailed(error.failure, reason: "\(error)"))
        }
    }
}
