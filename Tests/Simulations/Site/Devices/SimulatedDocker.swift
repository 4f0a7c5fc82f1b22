import Contracts
import MigratorCore
import MonitorCore
import SimulationKernel

/// What an app has in memory.
struct ProgramMemory: Hashable {
    /// Differs for each start of a program. A checkpoint and its restore keep it.
    var startNumber: Int
    /// Milliseconds for which the program has run, on all devices.
    var runtime: Int64 = 0
}

/// A device's Docker engine with CRIU: containers, checkpoints and what other devices have sent.
///
/// It outlives migrator. A power cut ends its containers and keeps its disk.
final class SimulatedDocker {
    /// What may fail for a while.
    enum Failure: String, CaseIterable, Sendable {
        /// A restore is refused and leaves a created container.
        case restore
        case checkpoint
        case start
        /// Half of all requests are refused for now.
        case busy
        /// Checkpoints arrive damaged.
        case transfer
        /// Operations are done, but half of their replies are lost.
        case reply
    }

    struct Checkpoint {
        var specification: AppSpecification
        var memory: ProgramMemory
        var volumes: [String: VolumeContent]
    }

    private struct Container {
        var container: AppContainer
        var specification: AppSpecification
        var memory: ProgramMemory
        var runningSince: Int64?
        /// Milliseconds for which the container ran before ``runningSince``.
        var earlierRuntime: Int64 = 0
        var created: Int64
        var checkpoint: ProgramMemory?
    }

    let millicores: Int
    private let time: SimulatedTime
    private var containers: [String: Container] = [:]
    /// By name.
    var volumes: [String: VolumeContent] = [:]
    /// By the ID of a transfer: the volumes that have arrived, and are not in their place yet.
    var transferred: [UInt64: [String: VolumeContent]] = [:]
    /// Whether a rollback has exchanged only a part of the data.
    var isExchangingData = false
    /// The names of the volumes that each app had last.
    private var volumeNames: [String: [String]] = [:]
    private var received: [AppIncarnation: (checkpoint: Checkpoint, isIntact: Bool)] = [:]
    private var count = 0
    /// How many faults cause each failure now.
    private var failures: [Failure: Int] = [:]
    private var wasBusyAt: Int64 = -100_000
    var mutant: SimulatedSite.Mutant?
    /// Called when an app's containers have changed.
    var containersChanged: (_ app: String) -> Void = { _ in }
    /// Called when a program starts with empty memory. Returns its start number.
    var programStarted: (_ app: String, _ incarnation: UInt64) -> Int = { _, _ in 0 }
    /// Called before a program runs on its volumes, after a start or a restore.
    var volumesOpened: (AppSpecification, AppIncarnation) -> Void = { _, _ in }

    init(time: SimulatedTime, millicores: Int) {
        self.time = time
        self.millicores = millicores
    }

    // MARK: - State

    /// In ascending order of their ids.
    func containers(of app: String? = nil) -> [AppContainer] {
        containers.values.map(\.container).filter { app == nil || $0.app == app }.sorted { $0.id < $1.id }
    }

    /// What the running program of an app has in memory.
    func memory(of app: String) -> ProgramMemory? {
        containers.values.first { $0.container.app == app && $0.container.state == .running }?.memory
    }

    /// What monitor reads.
    func readings(now: Int64) -> [ContainerReading] {
        containers.values.sorted { $0.container.id < $1.container.id }.map { entry in
            let container = entry.container
            let runtime = entry.earlierRuntime + (entry.runningSince.map { time.now - $0 } ?? 0)
            let cpu = UInt64(runtime) * UInt64(entry.specification.cpuMillicores ?? 0) * 1_000
            let state =
                switch container.state {
                case .created: "created"
                case .running: "running"
                case .paused: "paused"
                case .exited: "exited"
                }
            let readAt = ReadingTime(
                engineNanoseconds: nil, askedNanoseconds: now * 1_000_000 - 1, answeredNanoseconds: now * 1_000_000)
            return ContainerReading(
                id: container.id, name: container.id, created: entry.created, state: state,
                labels: ["poise.app": container.app, "poise.incarnation": String(container.incarnation)],
                counters: ContainerCounters(time: readAt, cpuNanoseconds: cpu, memoryBytes: 64 << 20))
        }
    }

    /// What the source of a handoff sends; nil if there is no checkpoint.
    func checkpoint(of id: String) -> Checkpoint? {
        guard let container = containers[id], let memory = container.checkpoint else { return nil }
        let names = container.specification.data.map(\.name)
        return Checkpoint(
            specification: container.specification, memory: memory, volumes: volumes.filter { names.contains($0.key) })
    }

    /// A container that was set aside is stopped for a transfer.
    func isInUse(_ volume: String) -> Bool {
        containers.values.contains {
            $0.container.isAlive && !$0.container.isSetAside && $0.specification.data.contains { $0.name == volume }
        }
    }

    // MARK: - Failures

    func begin(_ failure: Failure) { failures[failure, default: 0] += 1 }

    func end(_ failure: Failure) {
        failures[failure, default: 0] -= 1
        if failure == .busy { wasBusyAt = time.now }
    }

    private func fails(_ failure: Failure) -> Bool { failures[failure, default: 0] > 0 }

    /// The last time at which it refused requests because it was busy.
    var lastBusy: Int64 { fails(.busy) ? time.now : wasBusyAt }

    /// Lets an app's program fail.
    func crash(_ app: String, exitCode: Int = 1) {
        for container in containers(of: app) where container.state == .running { set(container.id, .exited(exitCode)) }
    }

    func losePower() {
        for container in containers() where container.state == .running || container.state == .paused {
            set(container.id, .exited(255))
        }
    }

    // MARK: - Operations

    /// Repeating an operation changes nothing.
    func perform(_ operation: MigratorOperation) -> OperationOutcome {
        if fails(.busy), time.chance(perMille: 500) { return .retryLater("Docker is busy") }
        let outcome = outcome(of: operation)
        guard case .done = outcome, fails(.reply), time.chance(perMille: 500) else { return outcome }
        return .retryLater("Docker's reply was lost")
    }

    private func outcome(of operation: MigratorOperation) -> OperationOutcome {
        switch operation {
        case .start(let placed, _), .startNewVersion(let placed): return start(placed)
        case .switchVersion(_, let earlier): return earlier.map { setAside($0.id, stopping: true) } ?? .done()
        case .restart(let container): return restart(container.id)
        case .stop(let container):
            if containers[container.id]?.container.isAlive == true { set(container.id, .exited(137)) }
            return .done()
        case .pause(let container): return change(container.id, from: .running, to: .paused)
        case .unpause(let container): return change(container.id, from: .paused, to: .running)
        case .setAside(let container, let stopping): return setAside(container.id, stopping: stopping)
        case .takeBack(let container):
            containers[container.id]?.container.isSetAside = false
            return .done()
        case .remove(let app, let ids, _, let withVolumes):
            if withVolumes { removeVolumes(of: app) }
            return remove(app, ids)
        case .checkpoint(let handoff): return checkpoint(handoff)
        case .resume(let handoff, let fromCheckpoint): return resume(handoff, fromCheckpoint)
        case .restore(let handoff): return restore(handoff.id)
        case .writeToDisk, .removeReplacedVolumes, .fetchImage, .findWrites: return .done()
        case .discard(let id): return discard(id)
        case .prepare, .ship, .requestRestore, .copy, .startFromCopy:
            return .refused("this is not an operation of Docker")
        }
    }

    /// A checkpoint from another device. Its container is created now and started by the restore.
    func receive(_ checkpoint: Checkpoint, for id: AppIncarnation) {
        if active(id) == nil { add(checkpoint.specification, id.incarnation, checkpoint.memory, .created) }
        for name in checkpoint.specification.data.map(\.name) { volumes[name] = checkpoint.volumes[name] }
        received[id] = (checkpoint, !(fails(.transfer) && time.chance(perMille: 700)))
    }

    /// The id of the app's container that is not set aside.
    private func active(_ id: AppIncarnation) -> String? {
        containers.values.map(\.container)
            .filter { $0.app == id.app && $0.incarnation == id.incarnation && !$0.isSetAside }.map(\.id).min()
    }

    private func add(
        _ specification: AppSpecification, _ incarnation: UInt64, _ memory: ProgramMemory, _ state: AppContainer.State
    ) {
        count += 1
        volumeNames[specification.name] = specification.data.map(\.name)
        let id = "\(specification.name)-\(incarnation)-\(count)"
        var container = AppContainer(
            id: id, app: specification.name, incarnation: incarnation, state: .created, isolated: specification.isolated
        )
        container.data = specification.data
        container.writtenData = container.data.filter { !specification.onlyReads($0) }
        containers[id] = Container(
            container: container, specification: specification, memory: memory, created: Int64(count))
        set(id, state)
    }

    private func set(_ id: String, _ state: AppContainer.State) {
        guard var entry = containers[id] else { return }
        if let since = entry.runningSince {
            entry.memory.runtime += time.now - since
            entry.earlierRuntime += time.now - since
        }
        if state == .running, entry.container.state != .paused { write(entry) }
        entry.container.state = state
        entry.runningSince = state == .running ? time.now : nil
        if state == .running { entry.checkpoint = nil }
        containers[id] = entry
        if state == .running { scheduleExit(of: id, entry) }
        containersChanged(entry.container.app)
    }

    private func write(_ entry: Container) {
        let id = AppIncarnation(app: entry.container.app, incarnation: entry.container.incarnation)
        volumesOpened(entry.specification, id)
        for data in entry.specification.data { volumes[data.name, default: []].insert(id) }
    }

    private func removeVolumes(of app: String) {
        for name in volumeNames[app] ?? [] { volumes[name] = nil }
    }

    /// A job exits after its runtime, on whichever device it runs then.
    private func scheduleExit(of id: String, _ entry: Container) {
        guard let text = entry.specification.labels[Workload.runtimeLabel], let runtime = Int64(text) else { return }
        time.after(runtime - entry.memory.runtime) { [weak self] in
            if let self, containers[id]?.runningSince == entry.runningSince { set(id, .exited(0)) }
        }
    }

    private func emptyMemory(of app: String, _ incarnation: UInt64) -> ProgramMemory {
        ProgramMemory(startNumber: programStarted(app, incarnation))
    }

    private func start(_ placed: PlacedApp) -> OperationOutcome {
        if fails(.start) { return .refused("the image can't be pulled") }
        let name = placed.specification.name
        if let id = active(AppIncarnation(app: name, incarnation: placed.incarnation)) {
            return containers[id]?.container.state == .created ? restart(id) : .done()
        }
        let memory = emptyMemory(of: name, placed.incarnation)
        add(placed.specification, placed.incarnation, memory, .running)
        return .done()
    }

    private func restart(_ id: String) -> OperationOutcome {
        guard let container = containers[id]?.container else { return Self.missing(id) }
        guard container.state != .running else { return .done() }
        containers[id]?.memory = emptyMemory(of: container.app, container.incarnation)
        set(id, .running)
        return .done()
    }

    private static func missing(_ id: String) -> OperationOutcome { .refused("there is no container \(id)") }

    private func change(_ id: String, from old: AppContainer.State, to new: AppContainer.State) -> OperationOutcome {
        guard let container = containers[id]?.container else { return Self.missing(id) }
        if container.state == old { set(id, new) }
        return .done()
    }

    private func setAside(_ id: String, stopping: Bool) -> OperationOutcome {
        guard let container = containers[id]?.container else { return Self.missing(id) }
        containers[id]?.container.isSetAside = true
        if stopping { set(id, .exited(137)) } else if container.state == .running { set(id, .paused) }
        return .done()
    }

    private func remove(_ app: String, _ ids: [String]) -> OperationOutcome {
        for id in ids { containers[id] = nil }
        containersChanged(app)
        return .done()
    }

    private func checkpoint(_ handoff: OutgoingHandoff) -> OperationOutcome {
        let id = handoff.containerID
        guard let entry = containers[id] else { return .lost("there is no container \(id)") }
        guard entry.container.state == .running else {
            if entry.checkpoint != nil { return .done() }
            return entry.container.state == .paused ? .refused("it is paused") : .lost("it has exited")
        }
        if fails(.checkpoint) { return .refused("CRIU can't dump a resource that the app holds") }
        set(id, .paused)
        let memory = containers[id]?.memory
        containers[id]?.checkpoint = memory
        return .done()
    }

    private func resume(_ handoff: OutgoingHandoff, _ fromCheckpoint: Bool) -> OperationOutcome {
        let id = handoff.containerID
        guard let entry = containers[id] else { return Self.missing(id) }
        guard !entry.container.isAlive else { return change(id, from: .paused, to: .running) }
        guard fromCheckpoint else { return restart(id) }
        guard let memory = entry.checkpoint else { return .lost("there is no checkpoint") }
        containers[id]?.memory = memory
        set(id, .running)
        return .done()
    }

    private func restore(_ id: AppIncarnation) -> OperationOutcome {
        guard let containerID = active(id), let container = containers[containerID]?.container else {
            return .incomplete("the container of \(id) is gone")
        }
        guard container.state == .created else {
            return container.isAlive ? .done() : .refused("it has exited")
        }
        guard let part = received[id], part.isIntact else { return .incomplete("the checkpoint is damaged") }
        let refusal = OperationOutcome.refused("CRIU can't restore it here")
        if fails(.restore), mutant != .failedRestoreRuns { return refusal }
        containers[containerID]?.memory =
            mutant == .memoryNotRestored ? emptyMemory(of: id.app, id.incarnation) : part.checkpoint.memory
        set(containerID, .running)
        return mutant == .failedRestoreRuns ? refusal : .done()
    }

    /// How a restore would fail; nil if it would not.
    func restoreFailure(of id: AppIncarnation) -> OperationOutcome? {
        guard let container = active(id).flatMap({ containers[$0] }) else {
            return .incomplete("its container is gone")
        }
        guard container.container.state == .created else { return nil }
        guard received[id]?.isIntact == true else { return .incomplete("the checkpoint is damaged") }
        return fails(.restore) ? .refused("CRIU can't restore it here") : nil
    }

    private func discard(_ id: AppIncarnation) -> OperationOutcome {
        guard mutant != .failedRestoreRuns else { return .done() }
        if let containerID = active(id) { containers[containerID] = nil }
        received[id] = nil
        removeVolumes(of: id.app)
        containersChanged(id.app)
        return .done()
    }
}
