import Contracts
import MonitorCore
import Transport

// Docker's responses, with the fields that monitor reads. The names are those of Docker's API.

/// `GET /info`
struct InfoResponse: Decodable {
    var NCPU: Int?
    var MemTotal: Int?
    var Architecture: String?
    var KernelVersion: String?
    var ServerVersion: String?
    var Driver: String?
    var DockerRootDir: String?
    /// OCI runtimes by name.
    var Runtimes: [String: Runtime]?

    struct Runtime: Decodable {}

    /// - Parameters:
    ///   - pageSize: bytes. Docker's is the same as this process', because both use one kernel.
    ///   - cpuinfo: /proc/cpuinfo.
    func description(pageSize: Int, cpuinfo: String) -> EngineDescription {
        EngineDescription(
            processors: NCPU, memoryBytes: MemTotal, architecture: Architecture ?? "", kernel: KernelVersion ?? "",
            version: ServerVersion ?? "", storageDriver: Driver ?? "", hasRuntime: Runtimes?["poise"] != nil,
            pageSize: pageSize, features: ProcessorFeatures(cpuinfo: cpuinfo))
    }
}

/// One entry of `GET /containers/json`
struct ContainerResponse: Decodable {
    var Id: String
    var Names: [String]?
    var Created: Int64?
    var State: String?
    var Labels: [String: String]?

    /// The first of its names, without the slash that Docker puts before it.
    var name: String {
        guard let name = Names?.first else { return String(Id.prefix(12)) }
        return name.hasPrefix("/") ? String(name.dropFirst()) : name
    }

    /// Without counters.
    var reading: ContainerReading {
        ContainerReading(
            id: Id, name: name, created: Created ?? 0, state: State ?? "", labels: Labels ?? [:], counters: nil)
    }
}

extension ContainerReading {
    /// Whether the ID can be part of a path.
    var hasValidID: Bool {
        (1...128).contains(id.utf8.count)
            && id.utf8.allSatisfy { (0x30...0x39).contains($0) || (0x61...0x7A).contains($0) }
    }
}

/// `GET /containers/{id}/stats`. Which fields exist depends on the kernel's control groups (cgroups: their version and enabled
/// controllers) and on the container's network.
struct StatsResponse: Decodable {
    struct CPU: Decodable {
        struct Usage: Decodable {
            /// Nanoseconds.
            var total_usage: UInt64?
        }
        var cpu_usage: Usage?
    }

    struct Memory: Decodable {
        struct Details: Decodable {
            /// cgroups version 1.
            var total_inactive_file: UInt64?
            var total_active_file: UInt64?
            /// cgroups version 2. In version 1 it does not include nested groups.
            var inactive_file: UInt64?
            var active_file: UInt64?
            var slab_reclaimable: UInt64?
        }
        var usage: UInt64?
        var stats: Details?
    }

    struct BlockIO: Decodable {
        struct Entry: Decodable {
            /// `read`, `write` and others, in either case.
            var op: String?
            /// Bytes.
            var value: UInt64?
        }
        var io_service_bytes_recursive: [Entry]?
    }

    struct Network: Decodable {
        var rx_bytes: UInt64?
        var tx_bytes: UInt64?
    }

    var read: String?
    var cpu_stats: CPU?
    var memory_stats: Memory?
    var blkio_stats: BlockIO?
    var networks: [String: Network]?

    /// Nil if the container doesn't run.
    func counters(asked: Int64, answered: Int64) -> ContainerCounters? {
        guard let read, let time = RFC3339.nanoseconds(read) else { return nil }
        // Docker writes 0 if it has no value. A running container has used some CPU time.
        let cpu = cpu_stats?.cpu_usage?.total_usage.flatMap { $0 > 0 ? $0 : nil }
        return ContainerCounters(
            time: ReadingTime(engineNanoseconds: time, askedNanoseconds: asked, answeredNanoseconds: answered),
            cpuNanoseconds: cpu, memoryBytes: memory_stats?.usage,
            cacheBytes: cacheBytes, diskBytes: diskBytes, networkBytes: networkBytes)
    }

    /// A file that was read twice is active, and can be dropped all the same. Files of a tmpfs are in neither list.
    private var cacheBytes: UInt64? {
        guard let stats = memory_stats?.stats else { return nil }
        let parts =
            stats.total_inactive_file == nil
            ? [stats.inactive_file, stats.active_file, stats.slab_reclaimable]
            : [stats.total_inactive_file, stats.total_active_file]
        return total(parts.filter { $0 != nil })
    }

    /// Nil if the list is empty. Either the controller is missing (cgroups version 1), or nothing was read or written yet
    /// (version 2).
    private var diskBytes: UInt64? {
        let entries = blkio_stats?.io_service_bytes_recursive ?? []
        return total(entries.filter { ["read", "write"].contains($0.op?.lowercased()) }.map(\.value))
    }

    /// Nil for a container without own interfaces: with the network modes `none` and `host`.
    private var networkBytes: UInt64? {
        total((networks ?? [:]).values.flatMap { [$0.rx_bytes, $0.tx_bytes] })
    }

    /// The sum; nil if there is nothing to add, if a part is missing, or if the sum overflows.
    private func total(_ parts: [UInt64?]) -> UInt64? {
        guard !parts.isEmpty else { return nil }
        return parts.reduce(0) { sum, part in
            guard let sum, let part else { return nil }
            let (total, overflow) = sum.addingReportingOverflow(part)
            return overflow ? nil : total
        }
    }
}
