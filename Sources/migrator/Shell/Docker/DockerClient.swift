import Contracts
import MigratorCore
import Runtime
import Synchronization
import Transport

/// Calls Docker's API on its Unix socket.
struct DockerClient: Sendable {
    let client: HTTPClient
    let api: DockerAPI
    let layers = WritableLayers()
    private let stops = OwnStops()

    /// Containers that this process has asked Docker to stop, until Docker's event for that.
    private final class OwnStops: Sendable { let ids = Mutex<Set<String>>([]) }
    /// Gets the log of each app's container that is removed.
    let keptLogs: KeptLogs?

    init(socket: String, client: HTTPClient, keptLogs: KeptLogs? = nil) {
        (self.client, self.keptLogs) = (client, keptLogs)
        api = DockerAPI(socket: socket, client: client)
    }

    var socket: String { api.socket }

    /// - Parameter accepting: status codes that are no error, besides 2xx.
    /// - Throws: `Problem` for any other status; `HTTPClientError`.
    @discardableResult
    func call(
        _ method: String, _ path: String, body: (any Encodable & Sendable)? = nil, accepting: Set<Int> = [],
        login: String? = nil, timeout: Duration = .seconds(30)
    ) async throws -> ClientResponse {
        var request = ClientRequest(method, .unix(socket), try await api.path(path), timeout: timeout)
        if let login { request.headers.append((name: "X-Registry-Auth", value: login)) }
        let response =
            if let body { try await client.send(request, json: body) } else { try await client.send(request) }
        if accepting.contains(response.status) { return response }
        do { return try response.successful() } catch let problem as Problem {
            guard let failure = MountFailure(problem.detail) else { throw problem }
            throw Problem(problem.status, problem.code, failure.description)
        }
    }

    func get<T: Decodable>(_ path: String, as type: T.Type = T.self) async throws -> T {
        let response = try await call("GET", path)
        do { return try response.decode(type) } catch {
            throw DockerResponseError(path: path, reason: (error as? DecodingError)?.place ?? "\(error)")
        }
    }

    /// Nil if Docker has no such object.
    func find<T: Decodable>(_ path: String, as type: T.Type = T.self) async throws -> T? {
        do { return try await get(path, as: type) } catch let problem as Problem where problem.status == 404 {
            return nil
        }
    }

    func info() async throws -> DockerInfo { try await get("/info") }

    func container(_ id: String) async throws -> DockerContainer? { try await find("/containers/\(id)/json") }

    func image(_ name: String) async throws -> DockerImage? {
        try await find("/images/\(ClientRequest.escaped(name))/json")
    }

    /// All images, also those without a name.
    func images() async throws -> [DockerImage] {
        var images: [DockerImage] = []
        for summary in try await get("/images/json?all=1", as: [DockerImageSummary].self) {
            if let image = try await image(summary.Id) { images.append(image) }
        }
        return images
    }

    /// The ID of each image that has a name, by name.
    func imageNames() async throws -> [String: String] {
        let images = try await get("/images/json", as: [DockerImageSummary].self)
        let names = images.flatMap { image in (image.RepoTags ?? []).map { ($0, image.Id) } }
        return Dictionary(names, uniquingKeysWith: { first, _ in first })
    }

    /// Containers that have all the labels, running or not.
    func containers(labels: [String]) async throws -> [DockerContainerSummary] {
        try await containers(matching: ["label": labels])
    }

    func containers(ofImage id: String) async throws -> [DockerContainerSummary] {
        try await containers(matching: ["ancestor": [id]])
    }

    private func containers(matching filters: [String: [String]]) async throws -> [DockerContainerSummary] {
        let filters = ClientRequest.escaped(String(decoding: try JSON.encode(filters), as: UTF8.self))
        return try await get("/containers/json?all=1&filters=\(filters)")
    }

    func volumes(labels: [String]) async throws -> [DockerVolume] {
        let filters = ClientRequest.escaped(String(decoding: try JSON.encode(["label": labels]), as: UTF8.self))
        return try await get("/volumes?filters=\(filters)", as: DockerVolumes.self).Volumes ?? []
    }

    /// Removes a volume, unless a container uses it.
    func removeVolume(_ name: String) async throws {
        try await call("DELETE", "/volumes/\(ClientRequest.escaped(name))", accepting: [404, 409])
    }

    /// Docker syncs files to create or start a container, and so waits for all that a busy memory card has queued.
    static let startTime = Duration.seconds(180)

    /// - Returns: the ID of the new container.
    /// - Throws: `Problem` with the status 409 if another container has the name.
    func create(_ container: any Encodable & Sendable, name: String? = nil) async throws -> String {
        let path = "/containers/create" + (name.map { "?name=\($0)" } ?? "")
        return try await call("POST", path, body: container, timeout: Self.startTime).decode(DockerCreated.self).Id
    }

    @discardableResult
    func rename(_ id: String, to name: String, accepting: Set<Int> = []) async throws -> ClientResponse {
        try await call("POST", "/containers/\(id)/rename?name=\(name)", accepting: accepting)
    }

    func signal(_ id: String, _ signal: String) async throws {
        try await call("POST", "/containers/\(id)/kill?signal=\(signal)", timeout: .seconds(300))
    }

    /// Does nothing if it is paused or has exited. The runtime may make a checkpoint meanwhile.
    func pause(_ id: String) async throws {
        try await call("POST", "/containers/\(id)/pause", accepting: [404, 409], timeout: .seconds(300))
    }

    /// Does nothing if it isn't paused.
    func unpause(_ id: String) async throws {
        do { try await call("POST", "/containers/\(id)/unpause", accepting: [404, 409]) } catch let problem as Problem
            where problem.detail.contains("is not paused")
        {}
    }

    func waitUntilStopped(_ id: String) async throws {
        try await call("POST", "/containers/\(id)/wait?condition=not-running", accepting: [404], timeout: .seconds(60))
    }

    /// Bytes of memory that the container uses, without the kernel's cache of its files, which is no part of a checkpoint. More than any
    /// device has if Docker doesn't know it, as on a Raspberry Pi without `cgroup_enable=memory`.
    func memory(of id: String) async throws -> Int64 {
        guard let memory = try await memoryFigures(of: id), let usage = memory.usage, usage > 0 else { return 1 << 50 }
        let resident = max(0, usage - (memory.stats?.active_file ?? 0) - (memory.stats?.inactive_file ?? 0))
        // Docker's figure lacks the pages in swap, but a checkpoint has them.
        return resident + (MemoryInformation.hasSwap ? MemoryInformation.swapped(by: id) : 0)
    }

    /// Bytes of its shared memory. A checkpoint without pages has no more than that: the files of its tmpfs mounts.
    func sharedMemory(of id: String) async throws -> Int64 { try await memoryFigures(of: id)?.stats?.shmem ?? 0 }

    private func memoryFigures(of id: String) async throws -> DockerStats.Memory? {
        do {
            let stats: DockerStats? = try await get("/containers/\(id)/stats?stream=false&one-shot=true")
            return stats?.memory_stats
        } catch let problem as Problem where problem.status == 500 {
            // Docker 29 has no figures of an app that has run on through a restart of Docker.
            return nil
        }
    }

    /// Stops a container, also if it is paused.
    ///
    /// - Parameter timeout: seconds until it is killed; nil for those of the app's specification, or ten.
    func stop(_ id: String, timeout: UInt16? = nil) async throws {
        stops.ids.withLock { _ = $0.insert(id) }
        // Longer than any app may need, because a repeated request would send it a second signal.
        let response = try await call(
            "POST", "/containers/\(id)/stop" + (timeout.map { "?t=\($0)" } ?? ""), accepting: [304, 404],
            timeout: .seconds(3_720))
        if response.status != 204 { stops.ids.withLock { _ = $0.remove(id) } }
        try await endOrphan(id)
    }

    /// The container that somebody else has stopped, if a line of ``events()`` says so.
    func foreignStop(in line: [UInt8]) -> String? {
        guard let id = Self.container(with: "stop", in: line) else { return nil }
        return stops.ids.withLock { $0.remove(id) } == nil ? id : nil
    }

    /// The container of a line of ``events()``, if that has this action.
    static func container(with action: String, in line: [UInt8]) -> String? {
        struct Event: Decodable {
            struct Subject: Decodable { var ID: String }
            var Action: String
            var Actor: Subject
        }
        guard let event = try? JSON.decode(Event.self, from: line), event.Action == action else { return nil }
        return event.Actor.ID
    }

    /// Removes a container.
    ///
    /// - Parameter keepingVolumes: whether its anonymous volumes stay. Others always do.
    func remove(_ id: String, keepingVolumes: Bool = false) async throws {
        let path = "/containers/\(id)?force=1&v=\(keepingVolumes ? 0 : 1)"
        try await endOrphan(id)
        await keptLogs?.keep(id, self)
        // 409: it is being removed.
        try await call("DELETE", path, accepting: [404, 409], timeout: .seconds(60))
        layers[id] = nil
    }

    /// One line for each event of a container.
    func events() async throws -> Lines {
        try await events(
            matching:
                #"{"type":["container"],"event":["start","die","stop","oom","pause","unpause","destroy","rename","health_status"]}"#
        )
    }

    /// A line whenever an image comes, goes or gets another name.
    func imageEvents() async throws -> Lines { try await events(matching: #"{"type":["image"]}"#) }

    private func events(matching filters: String) async throws -> Lines {
        let request = ClientRequest(
            "GET", .unix(socket), try await api.path("/events?filters=\(ClientRequest.escaped(filters))"), timeout: nil)
        return try await client.stream(request).successful().lines()
    }

    /// Docker is silent while it writes or unpacks all layers of an image. On a memory card that can take many minutes.
    static let imageTime = Duration.seconds(1_800)

    /// An image, as `docker save` writes it.
    ///
    /// - Throws: `Problem` also if the archive would lack layers.
    func save(_ name: String) async throws -> ResponseChunks {
        guard try await !api.lacksFiles(ofImage: name) else {
            throw Problem(
                409, "image-without-files",
                "Docker lacks files of the image \(name), so it can't be copied: build or load the image again")
        }
        let request = ClientRequest(
            "GET", .unix(socket), try await api.path("/images/\(ClientRequest.escaped(name))/get"), timeout: nil,
            stall: Self.imageTime)
        return try await client.stream(request).successful().body
    }

    /// Loads images, as `docker load` does.
    ///
    /// - Returns: what it has loaded.
    /// - Throws: `Problem` also for errors in a response with status 200.
    func load<Chunks: AsyncSequence & Sendable>(_ chunks: Chunks) async throws -> LoadedArchive
    where Chunks.Element == [UInt8] {
        let request = ClientRequest(
            "POST", .unix(socket), try await api.path("/images/load?quiet=1"),
            headers: [(name: "Content-Type", value: "application/x-tar")], timeout: nil, stall: Self.imageTime)
        // Docker 26 can crash if it decompresses zstd itself, and then ends all containers.
        let archive = CompressedChunks(base: chunks, mode: .decompressIfCompressed)
        do {
            return LoadedArchive(Self.progress(try await client.upload(request, from: archive).successful().body))
        } catch let error as ProcessError {
            throw Problem(500, "engine-refused", "the archive is damaged: \(error)")
        }
    }

    /// Makes an image of an archive of files, as `docker import` does.
    func importImage<Chunks: AsyncSequence & Sendable>(_ name: String, from chunks: Chunks) async throws
    where Chunks.Element == [UInt8] {
        let reference = ImageReference(name)
        let query = "fromSrc=-&repo=\(ClientRequest.escaped(reference.repository))&tag=\(reference.tag ?? "latest")"
        let request = ClientRequest(
            "POST", .unix(socket), try await api.path("/images/create?\(query)"),
            headers: [(name: "Content-Type", value: "application/x-tar")], timeout: nil, stall: Self.imageTime)
        try Self.checkProgress(try await client.upload(request, from: chunks).successful().body)
    }

    func pull(_ image: ImageReference, login: String?) async throws {
        let response = try await call(
            "POST", "/images/create?fromImage=\(ClientRequest.escaped(image.pullName))", login: login,
            timeout: .seconds(600))
        try Self.checkProgress(response.body)
    }

    /// Gives an image a name. A name with a digest can't be given.
    func tag(_ id: String, _ reference: String) async throws {
        let image = ImageReference(reference)
        guard image.digest == nil, let tag = image.tag else { return }
        let query = "repo=\(ClientRequest.escaped(image.repository))&tag=\(ClientRequest.escaped(tag))"
        try await call("POST", "/images/\(ClientRequest.escaped(id))/tag?\(query)")
    }

    /// Takes a name from its image. An image without another name is removed, unless a container uses it.
    func untag(_ name: String) async throws {
        try await call("DELETE", "/images/\(ClientRequest.escaped(name))", accepting: [404, 409])
    }

    private static func checkProgress(_ body: [UInt8]) throws {
        if let reason = progress(body).lazy.compactMap(\.reason).first { throw Problem(500, "engine-refused", reason) }
    }

    private static func progress(_ body: [UInt8]) -> [DockerProgress] {
        body.split(whereSeparator: { $0 == 0x0A || $0 == 0x0D }).compactMap {
            try? JSON.decode(DockerProgress.self, from: Array($0))
        }
    }
}

/// A response that is not as Docker documents it.
struct DockerResponseError: Error, CustomStringConvertible {
    var path: String
    var reason: String
    var description: String { "Docker's response to GET \(path) is not as expected: \(reason)" }
}
