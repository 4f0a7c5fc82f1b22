import Contracts
import MigratorCore
import Runtime
import Transport

/// Tells which images the apps of a device run, and what they use of it.
struct UsageRoutes: Sendable {
    let containers: ContainerOperations
    let placements: PlacementReader

    func add(to router: ServiceRouter, _ remoteRouter: ServiceRouter) {
        router.get("containers") { request, _ in
            let isMeasured = try request.flag("usage")
            guard let other = try await placements.otherMigrator(request) else { return try await list(isMeasured) }
            let forwarded = ClientRequest("GET", other, "/containers?usage=\(isMeasured)", timeout: .seconds(25))
            return try Response.json(
                try await containers.docker.client.send(forwarded).successful().decode([ContainerUsage].self))
        }
        remoteRouter.get("containers") { request, _ in try await list(try request.flag("usage")) }
    }

    private func list(_ isMeasured: Bool) async throws -> Response {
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
        guard isMeasured, container.isAlive,
            let stats: Measurement = try? await docker.get("/containers/\(container.id)/stats?stream=false")
        else { return usage }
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
        // Docker doesn't know the link that the runtime has made. What its outer end sends, the app receives.
        func counter(_ name: String) -> Int64? {
            let file = DurableFile(path: "/sys/class/net/po\(container.id.prefix(12))/statistics/\(name)")
            return (try? file.read()).flatMap { Int64(String(decoding: $0.dropLast(), as: UTF8.self)) }
        }
        (usage.received, usage.sent) = (counter("tx_bytes"), counter("rx_bytes"))
        return usage
    }

    /// With the names of Docker's API.
    private struct Measurement: Decodable {
        struct Processor: Decodable {
            struct Usage: Decodable { var total_usage: Int64 }
            var cpu_usage: Usage
            var system_cpu_usage, online_cpus: Int64?
        }
        struct Memory: Decodable {
            var usage, limit: Int64?
            var stats: [String: UInt64]?
        }
        struct Disks: Decodable {
            struct Entry: Decodable {
                var op: String
                var value: Int64
            }
            var io_service_bytes_recursive: [Entry]?
        }
        struct Processes: Decodable { var current: Int64? }
        var cpu_stats, precpu_stats: Processor
        var memory_stats: Memory
        var blkio_stats: Disks
        var pids_stats: Processes
    }
}
