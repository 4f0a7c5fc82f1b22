import Contracts
import MigratorCore
import Runtime
import Synchronization

/// One-off containers: an app's image, settings and data, with another command.
///
/// The chain doesn't know them. So their data must not leave while they run: such a container is created before the placement is checked
/// for moves, and a move looks for such containers after the placement has ordered it. One of the two sees the other.
extension Session {
    /// The names of those that have a session.
    private static let running = Mutex<Set<String>>([])

    func runOnce() async throws -> Int {
        let name = "poise-run-\(asked.app)-\(Hex.encode(Entropy.bytes(4)))"
        Self.running.withLock { _ = $0.insert(name) }
        defer { Self.running.withLock { _ = $0.remove(name) } }
        let result: Result<Int, any Error>
        do { result = .success(try await runOnce(as: name)) } catch { result = .failure(error) }
        // Also if the user has left.
        try await Task {
            try await docker.stop(name)
            try await docker.remove(name)
        }.value
        return try result.get()
    }

    private func runOnce(as name: String) async throws -> Int {
        let placement = try await placements.current()
        let specification =
            if let given = asked.specification { given } else { try await planner.specification(of: asked.app) }
        let placed = try await containers.secrets.decrypt(
            PlacedApp(
                specification: specification, address: placement.network.gateway, node: placement.here,
                incarnation: 0, running: true))
        let app = placed.specification
        try await checkData(of: app)
        let image = try await containers.image(of: app, peers: containers.images.peers)
        var request = request(for: placed, image: image, placement.network)
        request.HostConfig.Mounts += try await MountedFiles(containers: containers).mounts(of: app)
        let id = try await docker.create(request, name: name)
        try await checkData(of: app)
        try await containers.writeFiles(of: placed, into: id, placed.incarnation)
        return try await containers.withCopiesOfSingleFiles(of: app, in: id) { try await runAttached(id) }
    }

    /// - Returns: the container's exit status.
    private func runAttached(_ id: String) async throws -> Int {
        struct Exit: Decodable { var StatusCode: Int }
        let path = "/containers/\(id)"
        let stream = try await UnixStream(docker, path + "/attach?stream=1&stdin=1&stdout=1&stderr=1")
        do { try await docker.start(id) } catch let problem as Problem {
            throw Problem(problem.status, problem.code, problem.runtimeReason)
        }
        try await connect(stream, path)
        return try await docker.call("POST", path + "/wait", timeout: .seconds(86_400)).decode(Exit.self).StatusCode
    }

    /// Checks that the app's data is here, and not on its way.
    private func checkData(of app: AppSpecification) async throws {
        let (data, placement) = (containers.data, try await placements.current())
        for other in placement.apps
        where other.specification.data.contains(where: { app.data.contains(where: $0.overlaps) }) {
            let isOwn = other.specification.name == app.name
            guard other.move != nil && (isOwn || other.node == placement.here) || isOwn && other.node != placement.here
            else { continue }
            throw Problem(409, "moved", "the data of \(app.name) is being moved: try again when it has arrived")
        }
        try await data.checkSoleWriter(app)
        for name in app.data {
            try await data.checkPresence(of: name)
            guard await data.isStale(name) else { continue }
            throw Problem(409, "moved", "\(name) has moved to another device: `poise volumes` shows where it is")
        }
    }

    private func request(for placed: PlacedApp, image: String, _ network: IPv4Network) -> ContainerCreateRequest {
        let app = placed.specification
        let hosts = containers.siteNetwork.names?.entries(forOneOff: app) ?? []
        var request = ContainerCreateRequest(
            placed, incarnation: 0, site: containers.site, network: network,
            hosts: hosts.flatMap { host in host.names.map { "\($0):\(host.address)" } }, image: image)
        // Without the labels of an app, so that migrator and monitor leave it alone.
        request.Labels = (asked.labels ?? [:]).filter { !$0.key.hasPrefix("poise.") }
        request.Labels[ContainerNames.oneOffLabel] = containers.site
        if let entrypoint = asked.entrypoint {
            (request.Entrypoint, request.Cmd) = (entrypoint.isEmpty ? [""] : entrypoint, nil)
        }
        request.Cmd = asked.command ?? request.Cmd
        let added = asked.environment ?? []
        request.Env =
            request.Env.filter { old in !added.contains { $0.hasPrefix(old.prefix { $0 != "=" } + "=") } } + added
        (request.User, request.WorkingDir) = (asked.user ?? app.user, asked.workingDirectory ?? app.workingDirectory)
        (request.Tty, request.OpenStdin, request.StdinOnce) = (asked.terminal != nil, true, true)
        request.Healthcheck = .init(
            Test: ["NONE"], Interval: 0, Timeout: 0, StartPeriod: 0, StartInterval: 0, Retries: 0)
        request.HostConfig.ConsoleSize = asked.terminal
        request.HostConfig.LogConfig = .init(AppLogging(driver: "none"), usual: nil)
        // The app keeps its address. From Docker's own network all apps can be reached, too.
        if request.HostConfig.NetworkMode == "none" {
            (request.HostConfig.NetworkMode, request.HostConfig.Dns) = ("bridge", app.options.nameServers)
        }
        request.HostConfig.Annotations = [:]
        request.HostConfig.Runtime = nil
        if app.volumes.contains(where: { $0.target == "/etc/localtime" }),
            !request.HostConfig.Mounts.contains(where: { $0.Target == "/etc/localtime" })
        {
            request.HostConfig.Mounts.append(
                .init(Type: "bind", Source: "/etc/localtime", Target: "/etc/localtime", ReadOnly: true))
        }
        return request
    }

    /// Removes those whose session has ended with an earlier process of migrator, or while Docker did not answer.
    static func removeLeftovers(_ docker: DockerClient, site: String) async throws {
        for container in try await docker.containers(labels: ["\(ContainerNames.oneOffLabel)=\(site)"])
        where !running.withLock({ names in container.Names.contains { names.contains(String($0.dropFirst())) } }) {
            try await docker.stop(container.Id)
            try await docker.remove(container.Id)
        }
    }
}

extension DockerClient {
    /// - Throws: `Problem` if a one-off container uses data of this one, which must not move then.
    func checkNoOneOff(beside container: DockerContainer) async throws {
        let data = container.Mounts.compactMap(\.data)
        for other in try await containers(labels: [ContainerNames.oneOffLabel]) {
            let shared = (other.Mounts ?? []).filter { $0.RW != false }.compactMap(\.data).first {
                data.contains(where: $0.overlaps)
            }
            if let shared {
                throw Problem(409, "refused", "a command of `poise run` uses \(shared): try again when it has ended")
            }
        }
    }
}
