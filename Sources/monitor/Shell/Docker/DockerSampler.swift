import Contracts
import Glibc
import MonitorCore
import Runtime
import Transport

/// Reads containers and their counters from Docker. It sends only GET requests.
struct DockerSampler: Sendable {
    /// Containers that are read at the same time.
    static let concurrency = 4
    /// Bytes of a response.
    static let listLimit = 16 << 20
    static let statsLimit = 1 << 20

    struct Timeouts: Sendable {
        /// Short, because a container does not answer while its checkpoint is written.
        var container = Duration.seconds(1)
        var engine = Duration.seconds(5)
    }

    /// Those of POISE_DATA.
    var dataFolders: [String] = []
    private let client: HTTPClient
    private let api: DockerAPI
    private let timeouts: Timeouts

    init(socket: String, client: HTTPClient, timeouts: Timeouts = Timeouts()) {
        self.client = client
        api = DockerAPI(socket: socket, client: client)
        self.timeouts = timeouts
    }

    /// Reads each of the containers once.
    ///
    /// - Throws: ``DockerError``, if Docker itself can't be read. A single container that doesn't answer is in the sample without
    ///   counters.
    func sample(_ request: SampleRequest) async throws -> Sample {
        var engine: EngineDescription?
        var containers: [ContainerReading]
        var unread: [ContainerReading] = []
        var isComplete = true
        switch request {
        case .all(let describing, let resting):
            if describing { engine = try await description() }
            let listed: [ContainerResponse] = try await get(
                "/containers/json", timeouts.engine, limit: Self.listLimit)
            containers = listed.map(\.reading).filter { ["running", "paused"].contains($0.state) }
            unread = containers.filter { resting.contains($0.id) }
            containers.removeAll { resting.contains($0.id) }
        case .only(let known): (containers, isComplete) = (known, false)
        }
        containers = try await readings(of: containers) + unread
        if containers.contains(where: { $0.counters != nil }), DeviceMemory()?.swapped ?? 0 > 0 {
            for (index, container) in containers.enumerated() {
                containers[index].counters?.swappedBytes = DeviceSensors.groups.swappedBytes(of: container.id)
            }
        }
        return Sample(
            now: MonotonicClock.nowMilliseconds(), timestamp: WallClock.nowMilliseconds(), engine: engine,
            containers: containers, isComplete: isComplete)
    }

    private static let addressBits = EngineDescription.addressBits(
        inMaps: String(decoding: (try? DurableFile(path: "/proc/self/maps").read()) ?? [], as: UTF8.self))

    private func description() async throws -> EngineDescription {
        let info: InfoResponse = try await get("/info", timeouts.engine, limit: 1 << 20)
        let cpuinfo = try? DurableFile(path: "/proc/cpuinfo").read(limit: 4 << 20)
        var description = info.description(
            pageSize: Int(sysconf(Int32(_SC_PAGESIZE))), cpuinfo: String(decoding: cpuinfo ?? [], as: UTF8.self))
        description.addressBits = Self.addressBits
        description.condition = DeviceSensors().read()
        description.host = DeviceSensors().hostFigures
        description.networkFolders = DeviceSensors().networkFolders
        description.fileSystems = DeviceSensors().fileSystems(
            dockerFolder: info.DockerRootDir, dataFolders: dataFolders)
        return description
    }

    private func readings(of listed: [ContainerReading]) async throws -> [ContainerReading] {
        var waiting = listed.makeIterator()
        return try await withThrowingTaskGroup(of: ContainerReading?.self) { group in
            func begin() {
                guard let container = waiting.next() else { return }
                group.addTask { try await reading(of: container) }
            }
            for _ in 0..<Self.concurrency { begin() }
            var readings: [ContainerReading] = []
            while let reading = try await group.next() {
                if let reading { readings.append(reading) }
                begin()
            }
            return readings
        }
    }

    /// - Returns: nil if the container has stopped meanwhile.
    private func reading(of listed: ContainerReading) async throws -> ContainerReading? {
        var container = listed
        container.counters = nil
        guard container.hasValidID else { return container }
        let asked = Self.monotonicNanoseconds()
        do {
            let path = "/containers/\(container.id)/stats?stream=false&one-shot=true"
            let stats: StatsResponse = try await get(path, timeouts.container, limit: Self.statsLimit)
            guard var counters = stats.counters(asked: asked, answered: Self.monotonicNanoseconds()) else {
                return nil
            }
            if counters.networkBytes == nil { counters.networkBytes = AppLink.bytes(of: container.id) }
            container.counters = counters
            return container
        } catch let error as DockerError {
            if error.failure == .unreachable { throw error }
            return [404, 409].contains(error.status) ? nil : container
        }
    }

    private func get<T: Decodable>(_ path: String, _ timeout: Duration, limit: Int) async throws -> T {
        do {
            let path = try await api.path(path, timeout: timeouts.engine)
            let request = ClientRequest("GET", .unix(api.socket), path, timeout: timeout, responseLimit: limit)
            return try await client.send(request).successful().decode()
        } catch {
            if error is CancellationError { throw error }
            throw DockerError(error, socket: api.socket, path: path)
        }
    }

    private static func monotonicNanoseconds() -> Int64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}

extension Sample {
    /// A witness may not ask Docker, and has no apps.
    init(ofWitness request: SampleRequest) {
        self.init(
            now: MonotonicClock.nowMilliseconds(), timestamp: WallClock.nowMilliseconds(), engine: nil, containers: [])
        guard case .all(true, _) = request else { return }
        var system = utsname()
        uname(&system)
        func text(_ bytes: UnsafeRawBufferPointer) -> String {
            String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
        }
        let page = sysconf(Int32(_SC_PAGESIZE))
        engine = EngineDescription(
            processors: sysconf(Int32(_SC_NPROCESSORS_ONLN)), memoryBytes: DeviceMemory()?.total,
            architecture: withUnsafeBytes(of: system.machine, text), kernel: withUnsafeBytes(of: system.release, text),
            version: "", storageDriver: "", hasRuntime: false, pageSize: page, condition: DeviceSensors().read())
    }
}

/// Why Docker could not be read.
struct DockerError: Error, CustomStringConvertible {
    var failure: SampleFailure
    /// Of Docker's response, if it was an error.
    var status: Int?
    var description: String

    init(_ error: any Error, socket: String, path: String) {
        switch error {
        case let error as HTTPClientError:
            switch error {
            case .unreachable, .invalidRequest, .untrusted:
                failure = .unreachable
                description = "\(error); is Docker running, and is its socket \(socket) (POISE_DOCKER_SOCKET)?"
            case .broken:
                failure = .broken
                description = "Docker broke off its answer to GET \(path): \(error)"
            case .timedOut:
                failure = .timeout
                description = "Docker did not answer GET \(path) in time"
            case .responseTooLarge:
                failure = .malformed
                description = "Docker's answer to GET \(path) is too large"
            }
        case let problem as Problem:
            failure = .refused
            status = problem.status
            description = "Docker refused GET \(path) with status \(problem.status): \(problem.detail.prefix(500))"
        case let error as DecodingError:
            failure = .malformed
            description = "Docker's answer to GET \(path) is not as expected: \(error.place)"
        default:
            failure = .malformed
            description = "Docker's answer to GET \(path) is not as expected: \(error)"
        }
    }
}

/// An app's connection to the site network. Docker doesn't know it: the OCI runtime `poise` makes it.
enum AppLink {
    /// Bytes in both directions; nil if the container has no such connection.
    static func bytes(of container: String) -> UInt64? {
        let folder = "/sys/class/net/po\(container.prefix(12))/statistics"
        guard let received = read("\(folder)/rx_bytes"), let sent = read("\(folder)/tx_bytes") else { return nil }
        return received &+ sent
    }

    private static func read(_ path: String) -> UInt64? {
        guard let text = try? DurableFile(path: path).read(limit: 64) else { return nil }
        return UInt64(String(decoding: text, as: UTF8.self).filter(\.isNumber))
    }
}
