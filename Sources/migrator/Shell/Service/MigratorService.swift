import Contracts
import Glibc
import Identity
import Logging
import Machine
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization
import Transport

/// Runs the machine and performs its effects. Only ``RunCommand`` knows it, and gives each part what that needs.
final class MigratorService: Sendable {
    private enum TimerKey { case machine }

    let metrics = MigratorMetrics()
    let transfers = TransferProgress()
    let storage: StorageWatch
    let engagements: Engagements
    let docker: DockerClient
    let target: HandoffTarget
    let settings: MigratorSettings
    let identity: MigratorIdentity
    private let client: HTTPClient
    private let runDirectory: String
    /// The path of this service's own socket.
    private let socket: String
    let containers: ContainerOperations
    let pulledImages: PulledImages
    let source: HandoffSource
    let standbys: StandbyStore
    let replicaKeeper: ReplicaKeeper
    private let standbySender: StandbySender
    let replicators: GroupReplicators
    private let rollbackSnapshots: RollbackSnapshots
    private let writers: WriterWatch
    let dependencySnapshots: DependencySnapshots
    let mirrors: MirrorStore
    let snapshots: SnapshotEngine
    /// The newest chores.
    let chores = NewestValue<DeviceChores?>()
    let stateDirectory: String
    let planner: PlannerClient
    let placements: PlacementReader
    let receipts: ReceiptSender
    private let handoffSteps: HandoffSteps
    private let placementFeed: FeedReader<Placement>
    private let commits: FeedReader<Commit>
    private let store: JournalStore
    private let isFirstStart: Bool
    private let imageCheck: ImageCheck
    let network: SiteNetworkController
    private let nameFiles: NameFiles
    let operatorGate: OperatorGate
    let operatorKey: OperatorKeyKeeper
    let loop: MachineLoop<MigratorMachine>
    private let requests = PendingReplies<HandoffReply>()
    private let timers = Timers<TimerKey>()
    private let running = Mutex<[OperationID: Task<Void, Never>]>([:])
    private let dockerCheck = Mutex(HealthCheck(.warn, "Docker has not answered yet"))
    let trial: CheckpointTrial
    private let certificates = CertificateWatch()
    private let log = Logger(label: "migrator")

    init(_ settings: MigratorSettings, runDirectory: String, stateDirectory: String) throws {
        self.settings = settings
        (self.runDirectory, self.stateDirectory) = (runDirectory, stateDirectory)
        socket = LocalClient("migrator", runDirectory: runDirectory).socket
        store = JournalStore(stateDirectory: stateDirectory)
        let journal = try store.read()
        isFirstStart = journal.boot.isEmpty
        loop = MachineLoop(MigratorMachine(journal: journal))
        identity = try MigratorIdentity(stateDirectory: stateDirectory)
        client = HTTPClient(certificate: identity.certificate)
        docker = DockerClient(
            socket: settings.device.dockerSocket, client: client, keptLogs: KeptLogs(folder: "\(stateDirectory)/logs"))
        trial = CheckpointTrial(docker: docker, settings: settings, stateDirectory: stateDirectory)
        network = SiteNetworkController(
            servicePorts: settings.servicePorts, pagePort: settings.pagePort, tunnelKeys: identity.tunnelKeys)
        nameFiles = NameFiles(dockerRoot: settings.dockerRoot)
        let checkpoints = CheckpointFiles(dockerRoot: settings.dockerRoot)
        let data = try DeviceData(
            docker: docker,
            folders: DataFolders(
                roots: settings.device.dataFolders + [ProjectTree.root], allowed: settings.device.paths),
            dockerRoot: settings.dockerRoot, site: settings.site, stateDirectory: stateDirectory)
        let imageCleaner = try ImageCleaner(docker: docker, stateDirectory: stateDirectory)
        let archives = ImageArchives(stateDirectory: stateDirectory, minimumFree: settings.minimumFree)
        let secrets = try SiteSecretStore(client: client, stateDirectory: stateDirectory)
        planner = PlannerClient(client, runDirectory: runDirectory)
        var images = ImageProvider(docker: docker, client: client, cleaner: imageCleaner, archives: archives)
        images.login = { [planner] in try? await secrets.login(to: $0, try await planner.site().settings) }
        containers = ContainerOperations(
            docker: docker, runtime: ContainerRuntime(docker: docker), checkpoints: checkpoints,
            images: images,
            site: settings.site,
            paths: settings.device.paths, hostNetwork: settings.device.hostNetwork, siteNetwork: network,
            secrets: secrets,
            health: HealthChecks(docker: docker, gossip: GossipClient(client, runDirectory: runDirectory)), data: data,
            restoredFiles: RestoredFiles(dockerRoot: settings.dockerRoot))
        pulledImages = PulledImages(containers.images, stateDirectory: stateDirectory)
        writers = WriterWatch(data)
        imageCheck = ImageCheck(images: containers.images, data: data)
        placementFeed = planner.placements()
        commits = planner.commits()
        placements = PlacementReader(loop)
        receipts = ReceiptSender(planner: planner, data: data, metrics: metrics)
        snapshots = SnapshotEngine(loop, containers)
        engagements = Engagements(docker: docker, placements: placements)
        storage = StorageWatch(engagements)
        source = HandoffSource(
            docker: docker, client: client, runtime: containers.runtime, checkpoints: checkpoints, data: data,
            snapshots: snapshots, transfers: transfers, placements: placements, versions: PeerVersions(planner),
            engagements: engagements)
        replicators = GroupReplicators(source) { [loop] in loop.send(MigratorEvent($0)) }
        target = HandoffTarget(
            docker: docker, containers: containers, minimumFree: settings.minimumFree, stateDirectory: stateDirectory)
        standbys = StandbyStore(containers: containers, target: target)
        standbySender = StandbySender(source: source, health: containers.health, images: containers.images)
        replicaKeeper = ReplicaKeeper(store: target.replicas, loop: loop, receipts: receipts)
        let departure = Departure(
            source: source, containers: containers, replicas: target.replicas, placements: placements,
            receipts: receipts)
        handoffSteps = HandoffSteps(
            source: source, target: target, standbySender: standbySender, departure: departure, containers: containers,
            network: network, replicators: replicators, loop: loop)
        mirrors = MirrorStore(data)
        rollbackSnapshots = RollbackSnapshots(mirrors: mirrors, engine: snapshots, placements: placements)
        dependencySnapshots = DependencySnapshots(rollbackSnapshots, placements: placements, client: client)
        operatorGate = OperatorGate(
            client: client, operatorKeys: { [planner] in try await planner.operatorKeys() },
            placement: { [loop] in await loop.read { $0.placement } })
        operatorKey = OperatorKeyKeeper(gate: operatorGate, docker: docker, planner: planner)
    }

    var peers: PeerAccess {
        PeerAccess(loop: loop, versions: source.versions, acceptsMoves: settings.device.acceptsMoves)
    }
    var images: SiteImages { SiteImages(images: containers.images, pulled: pulledImages, loop: loop) }
    var handoffRequests: HandoffRequests {
        HandoffRequests(target: target, peers: peers, loop: loop, replies: requests)
    }

    var repositories: BackupRepositories {
        BackupRepositories(
            secrets: containers.secrets, folders: containers.data.folders, placements: placements, socket: socket,
            key: identity.key, dockerRoot: settings.dockerRoot, stateDirectory: stateDirectory)
    }

    var health: MigratorHealth {
        MigratorHealth(loop: loop, docker: docker, network: network, trial: trial, images: images, settings: settings) {
            [self] in
            let feeds = placementFeed.check.status == .pass ? commits.check : placementFeed.check
            var checks = ["planner": feeds, "docker": dockerCheck.withLock { $0 }]
            checks["rollbacks"] = rollbackSnapshots.check
            checks["writers"] = writers.check
            checks["tunnel"] = network.tunnelCheck
            checks["fence"] = network.fence.check
            return checks
        }
    }

    private func send(_ kind: MigratorEvent.Kind) { loop.send(MigratorEvent(kind)) }

    private func perform(_ effect: MigratorEffect) throws {
        switch effect {
        case .persist(let journal, let lasting):
            try store.write(journal, lasting: lasting)
            metrics.record(journal)
            target.prune(keeping: Set(journal.incoming.map(\.id)))
            source.copies.prune(keeping: Set(journal.outgoing.map(\.id)))
            source.pauses.prune(keeping: Set(journal.outgoing.map(\.id)))
        case .perform(let id, let operation): start(id, [operation])
        case .performTogether(let id, let operations): start(id, operations)
        case .cancel(let id): running.withLock { $0[id] }?.cancel()
        case .listContainers(let number): listContainers(number)
        case .snapshot(let id, let step): snapshots.deliver(step, to: id)
        case .sendReceipt(let receipt):
            imageCheck.note(receipt)
            receipts.send(receipt)
        case .configureNetwork(let wanted): network.configure(wanted)
        case .replicate(let groups): try replicators.replace(by: groups)
        case .reply(let request, let reply):
            // The source sends the app's packets here as soon as it has the reply.
            network.afterChanges { [requests] in requests.resolve(request, reply) }
        case .setTimer(let at):
            let delay = max(1, at - MonotonicClock.nowMilliseconds())
            timers.arm(.machine, after: .milliseconds(delay)) { [self] in send(.timer) }
        }
    }

    private func listContainers(_ number: UInt64) {
        Task {
            do {
                let found = try await containers.list()
                if let names = network.names {
                    nameFiles.update(found, names)
                    try await runBlocking { IsolationTables.label(found, names) }
                }
                dockerCheck.withLock { $0 = HealthCheck(.pass) }
                send(.containersListed(number, found))
            } catch {
                dockerCheck.withLock { $0 = HealthCheck(.fail, "Docker: \(error)") }
                send(.containersListed(number, nil))
            }
        }
    }

    /// - Parameter operations: one, or the same step for each app of a group.
    private func start(_ id: OperationID, _ operations: [MigratorOperation]) {
        for operation in operations where operation.outdatesHeldPackets { replicators.dropPackets(of: operation.app) }
        let task = Task {
            let began = MonotonicClock.nowMilliseconds()
            let (outcome, cause) = await outcome(of: operations)
            let names = operations.map(\.description).joined(separator: ", ")
            log.info("\(names): \(outcome)", metadata: ["ms": "\(MonotonicClock.nowMilliseconds() - began)"])
            for operation in operations { metrics.record(operation, outcome) }
            running.withLock { $0[id] = nil }
            // A task of its own, because this one may have been cancelled.
            let found = await Task { try? await containers.list(of: operations.count > 1 ? nil : operations[0].app) }
                .value
            send(.operationFinished(id, outcome, found, cause: cause))
        }
        running.withLock { $0[id] = task }
    }

    private func outcome(of operations: [MigratorOperation]) async -> (OperationOutcome, cause: String?) {
        do {
            return (
                operations.count > 1 ? try await handoffSteps.perform(operations) : try await perform(operations[0]),
                nil
            )
        } catch let failure as OperationFailure {
            return (failure.outcome, failure.app)
        } catch { return (OperationOutcome(error), nil) }
    }

    private func perform(_ operation: MigratorOperation) async throws -> OperationOutcome {
        switch operation {
        case .start(let placed, let peers): try await start(placed, peers, try await placements.current())
        case .fetchImage(let placed, let peers): try await prepareUpdate(placed, peers)
        case .startNewVersion(let placed): try await startOnTrial(placed)
        case .switchVersion(let new, let earlier):
            try await containers.switchVersion(to: new, from: earlier, try await placed(new))
        case .findWrites(let placed): try await rollbackSnapshots.findWrites(of: placed)
        case .startFromCopy(let placed):
            try await standbys.start(placed, try await placements.current(), rollbackSnapshots) { id, reason in
                send(.memoryLost(id, reason))
                // It returns when the journal is on the disk.
                await loop.read { _ in }
            }
        case .copy(let placed, let container, let peer):
            try await standbySender.copy(placed, container, try await placements.current(), to: peer) {
                send(.copyMeasured(app: operation.app, $0))
            }
        case .restart(let container): try await containers.restart(container, in: try await placements.current())
        case .stop(let container):
            try await containers.stop(container, timeout: try await placements.current().stopTimeouts?[container.app])
        case .pause(let container): try await containers.pause(container.id)
        case .unpause(let container): try await containers.unpause(container.id)
        case .takeBack(let container): try await takeBack(container)
        case .setAside(let container, let stopping):
            try await WaitingClients().hold(of: container, stopping ? try? placements.current() : nil) {
                try await containers.setAside(container, stopping: stopping)
            }
        case .remove, .prepare, .checkpoint, .ship, .requestRestore, .restore, .writeToDisk, .discard:
            try await handoffSteps.perform([operation])
        case .resume(let handoff, let fromCheckpoint):
            try await containers.resume(handoff, fromCheckpoint: fromCheckpoint)
        case .removeReplacedVolumes(let id): try await target.removeReplacedVolumes(id)
        }
    }

    private func start(
        _ placed: PlacedApp, _ peers: [PlacedNode], _ placement: Placement
    ) async throws -> OperationOutcome {
        // An earlier app of this name may have left some.
        try await containers.removeDiscarded(placement)
        let due = try await containers.performDeletions(placement) { $0.concerns(placed.specification) }
        if let name = due.first?.name { return .retryLater("the earlier \(name) is not deleted yet") }
        if let app = try await containers.data.removedUser(ofDataOf: placed, placement) {
            return .retryLater("\(app), which has the same data, has not stopped yet")
        }
        try await dependencySnapshots.request(.keep, for: placed)
        try await rollbackSnapshots.prepareStart(of: placed)
        return try await containers.start(placed, peers: peers, network: placement.network) {
            rollbackSnapshots.writes.noteStart(of: placed.specification.name)
        }
    }

    private func startOnTrial(_ placed: PlacedApp) async throws -> OperationOutcome {
        let app = placed.specification
        let due = try await containers.performDeletions(try await placements.current()) { $0.concerns(app) }
        if let name = due.first?.name { return .retryLater("the earlier \(name) is not deleted yet") }
        try await dependencySnapshots.request(.keep, for: placed)
        let network = try await placements.current().network
        return try await containers.start(placed, peers: [], network: network, isOnTrial: true)
    }

    private func prepareUpdate(_ placed: PlacedApp, _ peers: [PlacedNode]) async throws -> OperationOutcome {
        let outcome = try await containers.fetchImage(of: placed, peers: peers)
        try await standbySender.awaitImagesOnStandby(of: placed)
        try await rollbackSnapshots.copyAhead(of: placed)
        try await dependencySnapshots.request(.copy, for: placed)
        return outcome
    }

    private func takeBack(_ container: AppContainer) async throws -> OperationOutcome {
        try await rollbackSnapshots.prepareReturn(of: container.appIncarnation)
        return try await containers.takeBack(container)
    }

    private func placed(_ container: AppContainer) async throws -> PlacedApp {
        let placed = try await placements.current().apps.first { $0.specification.name == container.app }
        guard let placed, placed.incarnation == container.incarnation else {
            throw Problem(503, "no-placement", "\(container.app) was removed or changed")
        }
        return placed
    }
}

// MARK: - Tasks

extension MigratorService {
    var tasks: [ServiceTask] {
        [
            ServiceTask("migrator") { [self] in
                GroupFreezer.thawLeftovers()
                ContainerRuntime.endOldStarts()
                CheckpointFiles.removeCopies()
                send(.started(boot: try JournalStore.currentBoot(dockerSocket: settings.device.dockerSocket)))
                defer { snapshots.close() }
                try await loop.run { [self] in try perform($0) }
            },
            ServiceTask("telling gossip the key") { [self] in
                try await identity.announce(
                    GossipClient(client, runDirectory: runDirectory), trial, certificates, operatorKey, network,
                    storage, allowsMaintenance: settings.maintenance == "yes")
            },
            ServiceTask("looking at certificates") { [self] in
                try await certificates.run { [self] in await loop.read { $0.placement } }
            },
            ServiceTask("looking for the operator's key") { [self] in try await operatorKey.run() },
            ServiceTask("trying a checkpoint") { [self] in try await trial.run() },
            ServiceTask("following planner") { [self] in
                try await placementFeed.follow { [self] placement in
                    metrics.record(placement)
                    containers.secrets.update(placement) { send(.mentions($0)) }
                    operatorKey.update(placement)
                    containers.restoredFiles.prune(placement)
                    // Without the mark, the data is only kept for longer.
                    if placement.apps.contains(where: { $0.takeover?.node == placement.here }) {
                        try? containers.data.change { $0.noteTakeovers(in: placement) }
                    }
                    imageCheck.note(placement)
                    target.replicas.noteGuests(in: placement)
                    send(.placement(placement))
                    chores.publish(placement.chores)
                }
            },
            ServiceTask("following the chain's blocks") { [self] in
                try await commits.follow { [self] in send(.blockCommitted($0)) }
            },
            ServiceTask("watching Docker") { [self] in try await watchDocker() },
            ServiceTask("restarting services") { [docker] in try await docker.keepServicesRunning() },
            .watchingDockerSocket(settings.device.dockerSocket),
            ServiceTask("site network") { [self] in try await network.run() },
            ServiceTask("following the name servers") { [self] in try await nameFiles.followNameServers(docker) },
            ServiceTask("getting the cluster's secret") { [self] in
                try await containers.secrets.run { [self] in send(.mentions($0)) }
            },
            ServiceTask("removing copies and volumes") { [self] in try await removeOldCopies() },
            ServiceTask("removing old logs and one-off containers") { [self] in
                while true {
                    docker.keptLogs?.prune()
                    try? await Session.removeLeftovers(docker, site: containers.site)
                    try? await MountedFiles(containers: containers).prune()
                    try await Task.sleep(for: .seconds(300))
                }
            },
            ServiceTask("keeping room on the disks") { [self] in
                let versions = OldVersions(containers: containers, placements: placements, planner: planner)
                try await DiskGuard(keepers: [mirrors, rollbackSnapshots, replicaKeeper, versions]).run()
            },
            ServiceTask("keeping track of data") { [self] in
                try await LedgerKeeper(containers: containers, placements: placements, receipts: receipts).run()
            },
            ServiceTask("looking for commands and connections") { [self] in try await engagements.run() },
            ServiceTask("looking for other writers") { [self] in try await writers.run() },
            ServiceTask("watching single files") { [self] in
                var watch = SingleFileWatch(containers, placements, receipts)
                try await watch.run()
            },
        ] + images.tasks(planner) + checkTasks
    }

    /// They look for what the disk has damaged.
    private var checkTasks: [ServiceTask] {
        [
            ServiceTask("checking standbys") { [self] in
                try await StandbyCheck(store: target.replicas).run(replicaKeeper)
            },
            ServiceTask("checking images") { [self] in
                try await imageCheck.run(isFirstStart: isFirstStart) { await loop.read { Array($0.retryReasons.keys) } }
            },
        ]
    }

    /// Removes copies of apps that this device has no part in any more, and volumes that the operator has removed.
    private func removeOldCopies() async throws {
        while true {
            try await Task.sleep(for: .seconds(20))
            guard let placement = await loop.read({ $0.placement }) else { continue }
            standbySender.prune(placement)
            do {
                try await replicaKeeper.prune(placement)
                try await containers.removeDiscarded(placement)
            } catch { log.warning("an old copy or volume can't be removed: \(error)") }
        }
    }

    private func watchDocker() async throws {
        while !Task.isCancelled {
            do {
                let events = try await docker.events()
                send(.containersChanged)
                try await docker.endOrphansInBackground()
                for try await event in events {
                    if let id = DockerClient.container(with: "die", in: event) { docker.endOrphanInBackground(id) }
                    send(docker.foreignStop(in: event).map { .containerStopped($0) } ?? .containersChanged)
                }
            } catch let error where !(error is CancellationError) {
                log.debug("the connection for Docker's events broke off: \(error)")
            }
            try await Task.sleep(for: .seconds(1))
        }
    }
}

extension MigratorEvent {
    /// One that happens now.
    init(_ kind: Kind) { self.init(now: MonotonicClock.nowMilliseconds(), wallTime: WallClock.nowMilliseconds(), kind) }
}
