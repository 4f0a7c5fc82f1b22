import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// Tests a backup: restores its app beside the cluster, and waits until the app works.
///
/// The apps that it depends on are restored and started before it. They share one network that has only `localhost`,
/// and get nothing of the device: so they can't touch the site's data, and can't send anything.
struct RestoreTest {
    private static let label = "poise.backup-trial"
    /// Milliseconds that an app may take to pass its check, and that one without a check must run.
    private static let timeout: Int64 = 900_000
    private static let watchTime: Int64 = 10_000
    /// For a Docker that is too busy to answer, or restarts.
    private static let attempts = 4
    private static let retryDelay = Duration.seconds(15)
    /// Long enough for the chain to learn of a full disk, and to choose another device.
    private static let timeToFindRoom = Duration.seconds(120)

    /// An app, and its restored files by their path in the container.
    private typealias Restored = (app: AppSpecification, mounts: [String: String])

    private struct State: Decodable {
        struct Health: Decodable { var Status: String }
        struct Inner: Decodable {
            var Running: Bool
            var ExitCode: Int
            var Health: Health?
        }
        var State: Inner
    }

    let containers: ContainerOperations
    let planner: PlannerClient
    let repositories: BackupRepositories

    private var docker: DockerClient { containers.docker }

    /// - Returns: what has been shown, for people.
    func run(_ chore: Chore, from target: BackupTarget) async throws -> String {
        let scratch = try await containers.data.scratchFolder(for: .volume(""))
        // With Docker's setting userns-remap, another user mounts what is in it.
        chmod(scratch, 0o711)
        let result: Result<String, any Error>
        do { result = .success(try await run(chore, try await repositories.open(target), in: scratch)) } catch {
            result = .failure(error)
        }
        try await Task { [self] in
            try await removeContainers()
            try await runBlocking { try FileTree.remove(scratch) }
        }.value
        return try result.get()
    }

    /// A full disk says nothing about the backup. After such a failure, this waits until the disk has more room or
    /// another device has got the test.
    ///
    /// - Returns: whether one of the two has happened.
    func findsRoom(after failure: any Error, while isDue: () -> Bool) async throws -> Bool {
        let disk = containers.data.dockerRoot
        let free = Folder.free(disk)
        guard (failure as? Problem)?.code == "disk-full" || free <= Restic.reserve else { return false }
        Logger(label: "care").info("a restore test waits for room on a disk: \(failure)")
        let end = ContinuousClock.now + Self.timeToFindRoom
        while isDue(), Folder.free(disk) <= free + Restic.reserve {
            guard .now < end else { return false }
            try await Task.sleep(for: .seconds(1))
        }
        return true
    }

    func removeContainers() async throws {
        for container in try await docker.containers(labels: [Self.label]) { try await docker.remove(container.Id) }
    }

    private func run(_ chore: Chore, _ restic: Restic, in scratch: String) async throws -> String {
        let site = try await planner.site()
        let history = BackupHistory(try await restic.entries(), chainTag: BackupEntry.tag(ofChain: site.genesis))
        let chosen = history.choice(for: chore.apps, until: nil, at: site.time)
        var manifests: [String: BackupManifest] = [:]
        for entry in Set(chosen.values) {
            var json: [UInt8] = []
            for try await chunk in try restic.dump(entry.id, BackupManifest.name) { json += chunk }
            manifests[entry.id] = try JSON.decode(BackupManifest.self, from: json)
        }
        let own = chosen[chore.subject].flatMap { manifests[$0.id] }
        let hasFiles = own?.apps.contains { $0.name == chore.subject && $0.files.contains(where: \.isChangeable) }
        guard hasFiles == true || own?.parts.contains(where: { $0.apps.contains(chore.subject) }) == true else {
            return "it has no data"
        }
        var apps: [Restored] = []
        for app in chore.apps.compactMap({ name in site.apps.first { $0.name == name } }) {
            guard let entry = chosen[app.name], let manifest = manifests[entry.id] else {
                apps.append((app, [:]))
                continue
            }
            let folder = "\(scratch)/\(entry.id)"
            // The backup also has the rest of the project.
            for part in manifest.parts where part.apps.contains(app.name) {
                let place = "\(folder)/\(part.folder)"
                guard DataFolders.kind(at: place) == nil, TreePath(below: part.folder) != nil else { continue }
                try await restic.restore(entry.id, folder: part.folder, to: place)
                for path in [folder, DataFolders.parent(place), place] { chmod(path, 0o711) }
            }
            let mounts = manifest.mounts(of: app).mapValues { "\(folder)/\($0)" }
            // An app may have put a link in the place of a folder that is mounted, too.
            apps.append((app, mounts.filter { Self.isInside($0.value, folder) }))
        }
        if let marked = apps.first(where: { $0.app.labels[AppSpecification.trialLabel] != nil }) {
            return "its files are whole. The label of \(marked.app.name) says not to start it"
        }
        for (app, _) in apps where app.name != chore.subject {
            guard let reason = containers.refusal(app) else { continue }
            return "its files are whole. It was not started, because it needs \(app.name), and \(reason)"
        }
        for _ in 1..<Self.attempts {
            do { return try await test(chore.subject, among: apps, site) } catch let error as HTTPClientError {
                // That says nothing about the backup, and the next test would be hours away.
                Logger(label: "care").info("starting the restore test of \(chore.subject) again: \(error)")
                try await Task.sleep(for: Self.retryDelay)
            }
        }
        return try await test(chore.subject, among: apps, site)
    }

    private func test(_ subject: String, among apps: [Restored], _ site: SiteDescription) async throws -> String {
        try await removeContainers()
        let network = try await startNetwork(for: apps.map(\.app))
        var shown = ""
        for (app, mounts) in apps where app.schedule == nil || app.name == subject {
            do {
                shown = try await wait(for: try await start(app, mounts, in: network, site), of: app.name)
            } catch let problem as Problem {
                guard let lack = Self.lack(of: app) else { throw problem }
                return "its files are whole. Without \(lack), \(problem.detail)"
            }
        }
        return shown
    }

    private static func isInside(_ path: String, _ folder: String) -> Bool {
        guard let real = realpath(path, nil), let root = realpath(folder, nil) else { return false }
        defer { for each in [real, root] { free(each) } }
        return DataName.isBelow(String(cString: real), String(cString: root))
    }

    /// What an app may need, and doesn't get in a trial. Its failure then says nothing about its data.
    private static func lack(of app: AppSpecification) -> String? {
        if !app.devices.isEmpty || app.options.isPowerful { return "its hardware and its rights" }
        return app.schedule.map { _ in "a network" }
    }

    /// A container that only holds the network, and the names of the apps.
    private func startNetwork(for apps: [AppSpecification]) async throws -> String {
        struct Host: Encodable, Sendable {
            var NetworkMode = "none"
            var ExtraHosts: [String]
        }
        struct Container: Encodable, Sendable {
            var Image: String
            var Entrypoint = ["sleep", "86400"]
            var Labels = [RestoreTest.label: "network", ContainerNames.serviceLabel: "backup-trial"]
            var HostConfig: Host
        }
        let names = Set(apps.flatMap { [$0.name, $0.service] + $0.aliases })
        let image = try await docker.container(DockerClient.ownContainer)?.Image ?? ""
        let container = Container(Image: image, HostConfig: Host(ExtraHosts: names.sorted().map { "\($0):127.0.0.1" }))
        let id = try await docker.create(container)
        try await docker.start(id)
        return id
    }

    /// - Parameter mounts: by the path in the container, the restored files.
    private func start(_ app: AppSpecification, _ mounts: [String: String], in network: String, _ site: SiteDescription)
        async throws -> String
    {
        let image = try await containers.image(of: app, peers: containers.images.peers)
        var placed = try await containers.secrets.decrypt(
            PlacedApp(specification: app, address: site.network.gateway, node: .zero, incarnation: 0, running: true))
        // What the backup lacks is empty.
        let empty = app.volumes.filter { mounts[$0.target] == nil && ($0.kind == .remote || DataName($0) != nil) }
        placed.specification.volumes.removeAll { $0.kind != .tmpfs }
        placed.specification.labels = [:]
        (placed.specification.ports, placed.specification.devices) = ([], [])
        placed.specification.options.dropPower()
        (placed.specification.networkOwner, placed.specification.options.kernelSettings) = (app.name, [:])
        var request = ContainerCreateRequest(
            placed, incarnation: 0, site: containers.site, network: site.network, image: image)
        request.Labels = [Self.label: app.name]
        request.HostConfig.Mounts += mounts.map { .init(Type: "bind", Source: $1, Target: $0, ReadOnly: false) }
        request.HostConfig.Mounts += try await MountedFiles(containers: containers).mounts(of: placed.specification)
        request.HostConfig.Mounts += empty.map { mount in
            mount.kind == .bind && mount.readOnly
                ? .init(Type: "bind", Source: mount.source, Target: mount.target, ReadOnly: true)
                : .init(Type: "volume", Target: mount.target, ReadOnly: false)
        }
        (request.HostConfig.NetworkMode, request.HostConfig.Runtime) = ("container:\(network)", nil)
        (request.HostConfig.Annotations, request.HostConfig.LogConfig) = (
            [:], .init(AppLogging(driver: "none"), usual: nil)
        )
        let id = try await docker.create(request)
        try await containers.writeFiles(of: placed, into: id, 0)
        try await containers.copySingleFiles(of: placed.specification, from: mounts[DataPart.singleFiles], into: id)
        try await docker.start(id)
        return id
    }

    private func wait(for id: String, of app: String) async throws -> String {
        let began = MonotonicClock.nowMilliseconds()
        while true {
            let state = try await docker.get("/containers/\(id)/json", as: State.self).State
            let time = MonotonicClock.nowMilliseconds() - began
            guard state.Running else {
                if state.ExitCode == 0 { return "it has started, and has ended well" }
                throw Problem(409, "failed", "\(app) has ended with exit code \(state.ExitCode) on its restored data")
            }
            switch state.Health?.Status {
            case "healthy": return "it has passed its health check"
            case nil where time >= Self.watchTime: return "it has started, and has no health check"
            // A database may need some time to read its log.
            case "unhealthy" where time >= 6 * Self.watchTime, _ where time >= Self.timeout:
                throw Problem(409, "failed", "\(app) doesn't pass its health check on its restored data")
            default: try await Task.sleep(for: .seconds(1))
            }
        }
    }
}
