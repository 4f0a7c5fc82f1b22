import Contracts
import MigratorCore
import Runtime
import Transport

/// Tells which images the apps of a device run, and what they use of it.
struct UsageRoutes: Sendable {
    private static let endTime = Duration.seconds(2)

    let containers: ContainerOperations
    let placements: PlacementReader

    func add(to router: ServiceRouter, _ remoteRouter: ServiceRouter) {
        router.get("containers") { request, _ in
            guard let other = try await placements.otherMigrator(request) else { return try await list(request) }
            let query =
                "usage=\(try request.flag("usage"))&ending=\(ClientRequest.escaped(request.text("ending") ?? ""))"
            let forwarded = ClientRequest("GET", other, "/containers?\(query)", timeout: .seconds(25))
            return try Response.json(
                try await containers.docker.client.send(forwarded).successful().decode([ContainerUsage].self))
        }
        remoteRouter.get("containers") { request, _ in try await list(request) }
    }

    /// Returns when the containers of these apps have ended, and at the latest after ``endTime``.
    private func awaitEnd(of apps: [String]) async throws {
        guard !apps.isEmpty else { return }
        let deadline = ContinuousClock.now + Self.endTime
        for container in try await containers.list()
        where container.isAlive && !container.isSetAside && apps.contains(container.app) && .now < deadline {
            let path = "/containers/\(container.id)/wait"
            _ = try? await containers.docker.call("POST", path, timeout: max(deadline - .now, .milliseconds(1)))
        }
    }

    private func list(_ request: Request) async throws -> Response {
        let isMeasured = try request.flag("usage")
        try await awaitEnd(of: (request.text("ending") ?? "").split(separator: ",").map(String.init))
        let containers = try await self.containers.list().filter {
            !$0.isSetAside && !$0.isOnTrial && $0.state != .created
        }
        // Docker needs a second or two for each measurement.
        let all = try await withThrowingTaskGroup(of: ContainerUsage?.self) { group in
            for container in containers { group.addTask { try await usage(of: container, isMeasured) } }
            return try await group.reduce(into: [ContainerUsage]()) { if let usage = $1 { $0.append(usage) } }
        }
        return try Response.json(all.sorted { $0.app < $1.app })
    }

    private func usage(of container: AppContainer, _ isMeasured: Bool) async throws -> ContainerUsage? {
        let docker = containers.docker
        guard let details = try await docker.container(container.id) else { return nil }
        var usage = ContainerUsage(app: container.app, imageID: details.Image)
        if !details.State.Running { usage.exitCode = details.State.ExitCode }
        if !isMeasured { usage.imageBytes = try await docker.image(details.Image)?.Size }
        guard isMeasured, container.isAlive, let stats = try? await docker.statistics(of: container.id) else {
            return usage
        }
        let (now, before) = (stats.cpu_stats, stats.precpu_stats)
        if let end = now.system_cpu_usage, let start = before.system_cpu_usage, end > start {
            let used = max(0, now.cpu_usage.total_usage - before.cpu_usage.total_usage)
            usage.cpuMillicores = used * (now.online_cpus ?? 1) * 1_000 / (end - start)
        }
        // As `docker stats`: without cached files that the kernel can drop at once.
        let cached = stats.memory_stats.stats.flatMap { $0["total_inactive_file"] ?? $0["inactive_file"] } ?? 0
        usage.memoryBytes = stats.memory_stats.usage.map { max(0, $0 - Int64(clamping: cached)) }
        usage.memoryLimit = stats.memory_stats.limit
        func transferred(_ operation: String) -> Int64 {
            (stats.blkio_stats.io_service_bytes_recursive ?? []).filter { $0.op.lowercased() == operation }.reduce(0) {
                $0 + $1.value
            }
        }
        (usage.read, usage.written, usage.processes) = (
            transferred("read"), transferred("write"), stats.pids_stats.current
        )
        let link = stats.networks?[DockerStatistics.link]
        (usage.received, usage.sent) = (link?.rx_bytes, link?.tx_bytes)
        return usage
    }
}
