import Runtime

/// What a container uses, with the names of Docker's API.
struct DockerStatistics: Codable, Sendable {
    struct Processor: Codable {
        struct Usage: Codable { var total_usage: Int64 = 0 }
        var cpu_usage = Usage()
        var system_cpu_usage, online_cpus: Int64?
    }
    struct Memory: Codable {
        var usage, limit: Int64?
        var stats: [String: UInt64]?
    }
    struct Disks: Codable {
        struct Entry: Codable {
            var op: String
            var value: Int64
        }
        var io_service_bytes_recursive: [Entry]?
    }
    struct Processes: Codable { var current: Int64? }
    struct Link: Codable { var rx_bytes, tx_bytes: Int64 }

    static let link = "eth0"

    var id, name, read, preread: String?
    var cpu_stats = Processor()
    var precpu_stats = Processor()
    var memory_stats = Memory()
    var blkio_stats = Disks()
    var pids_stats = Processes()
    var networks: [String: Link]?
}

extension DockerClient {
    /// Docker needs a second or two for it.
    func statistics(of container: String) async throws -> DockerStatistics {
        var measured: DockerStatistics = try await get("/containers/\(container)/stats?stream=false")
        // Docker doesn't know the link that the runtime has made. What its outer end sends, the app receives.
        func counter(_ name: String) -> Int64? {
            let file = DurableFile(path: "/sys/class/net/po\(measured.id?.prefix(12) ?? "")/statistics/\(name)")
            return (try? file.read()).flatMap { Int64(String(decoding: $0.dropLast(), as: UTF8.self)) }
        }
        let link = counter("tx_bytes").flatMap { received in
            counter("rx_bytes").map { DockerStatistics.Link(rx_bytes: received, tx_bytes: $0) }
        }
        measured.networks = link.map { [DockerStatistics.link: $0] }
        return measured
    }
}
