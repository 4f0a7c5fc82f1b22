import Contracts
import Glibc
import Identity
import Logging
import Machine
import MigratorCore
import Runtime
import Synchronization
import Transport

/// Runs the machine and performs its effects.
final class MigratorService: Sendable {
    private enum TimerKey { case machine }

    let metrics = MigratorMetrics()
    let docker: DockerClient
    let target: HandoffTarget
    private let settings: MigratorSettings
    let identity: MigratorIdentity
    private let client: HTTPClient
    private let runDirectory: String
    let containers: ContainerOperations
    let source: HandoffSource
    let copies: CopyStore
    private let copier: AppCopier
    private let planner: PlannerClient
    private let placements: FeedReader<Placement>
    private let commits: FeedReader<Commit>
    private let store: JournalStore
    private let network = SiteNetworkController()
    private let hostsFiles: HostsFiles
    let loop: MachineLoop<MigratorMachine>
    private let requests = PendingReplies<HandoffReply>()
    private let timers = Timers<TimerKey>()
    private let running = Mutex<[OperationID: Task<Void, Never>]>([:])
    private let dockerCheck = Mutex(HealthCheck(.warn, "Docker has not answered yet"))
    private let trial: CheckpointTrial
    private let certificates = CertificateWatch()
    private let log = Logger(label: "migrator")

    init(_ settings: MigratorSettings, runDirectory: String, stateDirectory: String) throws {
        self.settings = settings
        self.runDirectory = runDirectory
        identity = try MigratorIdentity(stateDirectory: stateDirectory)
        client = HTTPClient(certificate: identity.certificate)
        docker = DockerClient(socket: settings.device.dockerSocket, client: client)
        trial = CheckpointTrial(docker: docker, settings: settings, stateDirectory: stateDirectory)
        hostsFiles = HostsFiles(dockerRoot: settings.dockerRoot)
        let checkpoints = CheckpointFiles(dockerRoot: settings.dockerRoot)
        let data = try DeviceData(
            docker: docker, folders: DataFolders(roots: settings.device.dataFolders, allowed: settings.device.paths),
            dockerRoot: settings.dockerRoot, site: settings.site, stateDirectory: stateDirectory)
        let imageCleaner = try ImageCleaner(docker: docker, stateDirectory: stateDirectory)
        let archives = ImageArchives(stateDirectory: stateDirectory, minimumFree: settings.minimumFree)
        containers = ContainerOperations(
            docker: docker, runtime: ContainerRuntime(docker: docker), checkpoints: checkpoints,
            images: ImageProvider(docker: docker, client: client, cleaner: imageCleaner, archives: archives),
            site: settings.site,
            paths: settings.device.paths, hostNetwork: settings.device.hostNetwork, siteNetwork: network,
            secrets: try SiteSecretStore(client: client, stateDirectory: stateDirectory),
            health: HealthChecks(docker: docker), data: data)
        source = HandoffSource(
            docker: docker, client: client, runtime: containers.runtime, checkpoints: checkpoints, data: data)
        target = HandoffTarget(
            docker: docker, containers: containers, minimumFree: settings.minimumFree, stateDirectory: stateDirectory)
        copies = CopyStore(containers: containers, target: target)
        copier = AppCopier(source: source, health: containers.health)
        planner = PlannerClient(client, runDirectory: runDirectory)
        (placements, commits) = (planner.placements(), planner.commits())
        store = JournalStore(stateDirectory: stateDirectory)
        loop = MachineLoop(MigratorMachine(journal: try store.read()))
    }

    func send(_ kind: MigratorEvent.Kind) {
        loop.send(
            MigratorEvent(now: MonotonicClock.nowMilliseconds(), wallTime: WallClock.nowMilliseconds(), kind))
    }

    func reserve(_ apps: Set<String>) { send(.reserved(apps: apps)) }

    /// The machine repeats each receipt until a block contains it, so a lost one is only late.
    func send(_ receipt: Receipt) {
        var receipt = receipt
        if receipt.outcome == .running, !containers.data.imageVolumes(of: receipt.app).isEmpty {
            receipt.hasImageVolumes = true
        }
        Task { [receipt] in
            do { try await planner.send(receipt) } catch {
                metrics.receiptFailed()
                log.debug("planner did not accept a receipt of \(receipt.app): \(error)")
            }
        }
    }

    private func perform(_ effect: MigratorEffect) throws {
        switch effect {
        case .persist(let journal):
            try store.write(journal)
            metrics.record(journal)
            target.prune(keeping: Set(journal.incoming.map(\.id)))
            source.copies.prune(keeping: Set(journal.outgoing.map(\.id)))
        case .perform(let id, let operation): start(id, [operation])
        case .performTogether(let id, let operations): start(id, operations)
        case .cancel(let id): running.withLock { $0[id] }?.cancel()
        case .listContainers(let number): listContainers(number)
        case .sendReceipt(let receipt): send(receipt)
        case .configureNetwork(let wanted): network.configure(wanted)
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
                if let names = network.names { hostsFiles.update(found, names) }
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
            return (operations.count > 1 ? try await performStep(operations) : try await perform(operations[0]), nil)
        } catch let failure as OperationFailure {
            return (failure.outcome, failure.app)
        } catch { return (OperationOutcome(error), nil) }
    }

    private func perform(_ operation: MigratorOperation) async throws -> OperationOutcome {
        switch operation {
        case .start(let placed, let peers): try await start(placed, peers, try await placement())
        case .fetchImage(let placed, let peers):
            try await containers.fetchImage(of: placed, peers: peers)
        case .startNewVersion(let placed):
            try await containers.start(placed, peers: [], network: try await placement().network, isOnTrial: true)
        case .switchVersion(let new, let earlier):
            try await containers.switchVersion(to: new, from: earlier, at: try await address(of: new.app))
        case .startFromCopy(let placed):
            try await copies.start(placed, try await placement()) { id, reason in
                send(.memoryLost(id, reason))
                // It returns when the journal is on the disk.
                await loop.read { _ in }
            }
        case .copy(let placed, let container, let peer):
            try await copier.copy(placed, container, try await placement(), to: peer) {
                send(.copyMeasured(app: operation.app, $0))
            }
        case .restart(let container): try await containers.restart(container)
        case .stop(let container): try await containers.stop(container)
        case .pause(let container): try await containers.pause(container.id)
        case .unpause(let container): try await containers.unpause(container.id)
        case .takeBack(let container): try await containers.takeBack(container)
        case .setAside(let container, let stopping): try await containers.setAside(container, stopping: stopping)
        case .remove, .prepare, .checkpoint, .ship, .requestRestore, .restore, .writeToDisk, .discard:
            try await performStep([operation])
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
        if let app = try await containers.data.removedUser(ofDataOf: placed, placement) {
            return .retryLater("\(app), which has the same data, has not stopped yet")
        }
        return try await containers.start(placed, peers: peers, network: placement.network)
    }

    private func address(of app: String) async throws -> IPv4Address {
        guard let placed = try await placement().apps.first(where: { $0.specification.name == app }) else {
            throw Problem(503, "no-placement", "\(app) was removed")
        }
        return placed.address
    }

    func placement() async throws -> Placement {
        guard let placement = await loop.read({ $0.placement }) else {
            throw Problem(503, "no-placement", "planner has not sent a placement yet")
        }
        return placement
    }
}

// MARK: - Requests of other migrators

extension MigratorService {
    func offer(_ offer: HandoffOffer) async throws {
        guard AppSpecification.isValid(name: offer.app), offer.image.layers.count <= 1_000 else {
            throw Problem(400, "invalid-json", "the offer names no app, or more than 1000 layers")
        }
        try await sendAndWait { .handoffOffered($0, offer) }
    }

    func sendAndWait(_ event: (RequestID) -> MigratorEvent.Kind) async throws {
        let reply = try await requests.reply { send(event($0)) }
        if case .problem(let problem) = reply { throw problem }
    }

    /// The devices that say that their migrator has this key. A device can name the key of another one, but can't use it.
    ///
    /// - Throws: `Problem` 403 if no member does.
    func devices(with key: PublicKey?) async throws -> Set<NodeID> {
        let nodes = await loop.read {
            $0.placement?.nodes.filter { $0.migratorKey == key && key != .zero }.map(\.id) ?? []
        }
        guard !nodes.isEmpty else {
            throw Problem(403, "not-a-member", "only migrators of the site's members may connect")
        }
        return Set(nodes)
    }

    /// Checks that the handoff receives data now.
    ///
    /// - Returns: the app and the site's network from this device's own placement.
    @discardableResult
    func checkReceiving(
        _ id: AppIncarnation, from senders: Set<NodeID>
    ) async throws -> (app: PlacedApp, network: IPv4Network) {
        let placement = await loop.read { machine -> Placement? in
            let isOpen = machine.journal.incoming.contains {
                $0.id == id && $0.phase == .receiving && senders.contains($0.from)
            }
            return isOpen ? machine.placement : nil
        }
        guard let placement, let app = placement.apps.first(where: { $0.specification.name == id.app }) else {
            throw Problem(404, "unknown-handoff", "no handoff of \(id) is open here: offer it first")
        }
        return (app, placement.network)
    }

    /// Checks that this device's owner accepts an app's memory. Nothing can verify what it contains.
    func checkAcceptance(of part: String) throws {
        guard part != PartSender.memory || settings.device.acceptsMoves else {
            throw Problem(409, "refused", "this device accepts no running apps: POISE_ACCEPT_MOVES is no")
        }
    }

    /// Checks that this device gets copies of the app from this other one.
    func checkCopying(_ id: AppIncarnation, from senders: Set<NodeID>) async throws -> PlacedApp {
        let placement = await loop.read { $0.placement }
        guard let placement, let app = placement.apps.first(where: { $0.specification.name == id.app }),
            app.copyTargets.contains(placement.here), app.incarnation == id.incarnation, senders.contains(app.node)
        else {
            throw Problem(409, "not-committed", "no block that this device knows has chosen it for copies of \(id)")
        }
        return app
    }

    /// Lets the site know of a complete copy.
    func reportCopy(_ id: AppIncarnation) {
        send(Receipt(app: id.app, incarnation: id.incarnation, outcome: .copied))
    }
}

// MARK: - Status and tasks

extension MigratorService {
    func moves() async -> [MoveStatus] {
        await loop.read { machine in
            let names = Dictionary(
                (machine.placement?.nodes ?? []).map { ($0.id, $0.name) }, uniquingKeysWith: { first, _ in first })
            return machine.moves.map { MoveStatus($0, names: names, waitsFor: machine.retryReasons[$0.app]) }
        }
    }

    func networkStatus() async throws -> NetworkStatus {
        guard let placement = await loop.read({ $0.placement }), let status = network.status(placement) else {
            throw Problem(503, "no-placement", "planner has not sent a placement yet")
        }
        return status
    }

    func preflight() async -> [PreflightCheck] {
        await Preflight(docker: docker, settings: settings, probe: nil).run()
    }

    func checks() async -> [String: HealthCheck] {
        let (stale, newest, retries) = await loop.read { ($0.staleHeight, $0.journal.height, $0.retryReasons) }
        var checks = [
            "planner": placements.check.status == .pass ? commits.check : placements.check,
            "docker": dockerCheck.withLock { $0 }, "network": network.check,
        ]
        if let stale {
            checks["placement"] = HealthCheck(
                .warn,
                "planner is at block \(stale), but this device has already applied block \(newest): waiting for planner to "
                    + "catch up. If this is a new site, delete migrator's state directory and restart it")
        }
        // Somebody may have replaced Docker's settings.
        if let info = try? await docker.info(), info.Runtimes?[ContainerRuntime.name] == nil {
            checks["runtime"] = HealthCheck(
                .warn,
                "this device gets no apps, because Docker doesn't know the runtime poise: \(RuntimeInstaller.advice)")
        }
        if let found = trial.check, !found.ok {
            checks["checkpoints"] = HealthCheck(
                .warn, "running apps can't move from or to this device: \(found.found). What to do: \(found.advice)")
        } else {
            checks["checkpoints"] = HealthCheck(.pass, trial.check == nil ? "not tried yet" : nil)
        }
        if let advice = await DeviceFirewall.advice(migratorPort: settings.port) {
            checks["firewall"] = HealthCheck(.warn, "this device's firewall keeps others out: \(advice)")
        }
        let taken = (try? await networkStatus())?.apps.flatMap { app in
            app.ports.filter { !$0.isOpenHere }.map { "\($0.published)/\($0.protocol) of \(app.app)" }
        }
        if let taken, !taken.isEmpty {
            checks["ports"] = HealthCheck(
                .warn,
                "another program on this device uses the port \(taken.joined(separator: ", ")): stop it, or publish another port"
            )
        }
        checks["images"] = imageCheck
        let copyFailures = await loop.read { $0.copyFailures }
        if let first = copyFailures.min(by: { $0.key < $1.key }) {
            checks["copies"] = HealthCheck(.warn, "\(first.key) has no new copy on another device: \(first.value)")
        }
        if let first = retries.min(by: { $0.key < $1.key }) {
            let more = retries.count > 1 ? " (and \(retries.count - 1) more)" : ""
            checks["apps"] = HealthCheck(.warn, "retrying \(first.key): \(first.value)\(more)")
        }
        return checks
    }

    var tasks: [ServiceTask] {
        [
            ServiceTask("migrator") { [self] in
                ContainerRuntime.endOldStarts()
                CheckpointFiles.removeCopies()
                send(.started(boot: try JournalStore.currentBoot(dockerSocket: settings.device.dockerSocket)))
                try await loop.run { [self] in try perform($0) }
            },
            ServiceTask("telling gossip the key") { [self] in
                try await identity.announce(GossipClient(client, runDirectory: runDirectory), trial, certificates)
            },
            ServiceTask("looking at certificates") { [self] in
                try await certificates.run { [self] in await loop.read { $0.placement } }
            },
            ServiceTask("trying a checkpoint") { [self] in try await trial.run() },
            ServiceTask("following planner") { [self] in
                try await placements.follow { [self] placement in
                    metrics.record(placement)
                    containers.secrets.update(placement)
                    send(.placement(placement))
                }
            },
            ServiceTask("following the chain's blocks") { [self] in
                try await commits.follow { [self] in send(.blockCommitted($0)) }
            },
            ServiceTask("watching Docker") { [self] in try await watchDocker() },
            .watchingDockerSocket(settings.device.dockerSocket),
            ServiceTask("site network") { [self] in try await network.run() },
            ServiceTask("getting the site's secret") { [self] in
                try await containers.secrets.run { [self] in await loop.read { $0.placement } }
            },
            ServiceTask("removing copies and volumes") { [self] in try await removeOldCopies() },
            ServiceTask("keeping track of data") { [self] in try await trackData() },
        ] + imageTasks(planner)
    }

    /// Removes copies of apps that this device has no part in any more, and volumes that the operator has removed.
    private func removeOldCopies() async throws {
        while true {
            try await Task.sleep(for: .seconds(20))
            guard let placement = await loop.read({ $0.placement }) else { continue }
            let here = placement.here
            // An app without a node may still be started from its copy.
            let kept = placement.apps.filter {
                $0.copyTargets.contains(here) || $0.copyNodes.contains(here) || $0.node == .zero
                    || ($0.node == here && !$0.running)
            }
            copier.prune(keeping: placement.apps.filter { $0.node == here })
            do {
                try copies.removeOthers(than: Set(kept.map(\.specification.name)))
                try await containers.removeDiscarded(placement)
            } catch { log.warning("an old copy or volume can't be removed: \(error)") }
        }
    }

    private func watchDocker() async throws {
        while !Task.isCancelled {
            do {
                let events = try await docker.events()
                send(.containersChanged)
                for try await event in events {
                    send(docker.foreignStop(in: event).map { .containerStopped($0) } ?? .containersChanged)
                }
            } catch let error where !(error is CancellationError) {
                log.debug("the connection for Docker's events broke off: \(error)")
            }
            try await Task.sleep(for: .seconds(1))
        }
    }
}
