import Contracts
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// What part of a log is wanted. Times are nanoseconds since 1970.
struct LogQuery: Sendable {
    var follows = false
    /// Lines from the end; nil for all.
    var tail: Int?
    var since: Int64 = 0
    var until = Int64.max

    /// With the names of this API, which are those of Docker's. `until` is applied by whoever reads.
    var text: String {
        let fraction = String(1_000_000_000 + since % 1_000_000_000).dropFirst()
        return "follow=\(follows)\(tail.map { "&tail=\($0)" } ?? "")&since=\(since / 1_000_000_000).\(fraction)"
    }
}

extension LogQuery {
    static let tails = 0...1_000_000

    init(_ request: Request) throws {
        self.init(
            follows: try request.flag("follow"), tail: try request.integer("tail", in: Self.tails),
            since: try Self.time("since", in: request) ?? 0, until: try Self.time("until", in: request) ?? .max)
    }

    static func time(_ name: String, in request: Request) throws -> Int64? {
        guard let text = request.text(name) else { return nil }
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count <= 2, let seconds = UInt64(parts[0]), seconds <= 1 << 40,
            let fraction = UInt32(((parts.dropFirst().first ?? "") + "000000000").prefix(9))
        else { throw Problem(400, "invalid-query", "\(name) must be seconds since 1970") }
        return Int64(min(seconds, 9_000_000_000)) * 1_000_000_000 + Int64(fraction)
    }
}

/// The log of one container, which may be gone.
struct LogSource: Codable, Sendable {
    var app: String
    /// The beginning of the container's ID.
    var id: String
    /// Seconds since 1970.
    var created: Int64
    /// Nil while the container may write more. Otherwise it stays the same until the container has run again.
    var state: String?
    /// Whether it is the app's present container on its device.
    var isCurrent = false
}

extension LogSource {
    /// Nil if it is no app's, or has never run.
    init?(_ summary: DockerContainerSummary) {
        guard let container = AppContainer(summary), container.state != .created else { return nil }
        let isCurrent = !container.isSetAside && !container.isOnTrial
        let isOpen = container.state == .running || container.state == .paused && isCurrent
        self.init(
            app: container.app, id: String(summary.Id.prefix(12)), created: summary.Created ?? 0,
            state: isOpen ? nil : summary.State, isCurrent: isCurrent)
    }
}

/// The response of `GET /logs/sources`.
struct LogSources: Codable, Sendable {
    /// The device's clock, in milliseconds since 1970.
    var now: Int64
    var sources: [LogSource]
}

extension OutputFrame {
    /// Of a log's line, in nanoseconds since 1970.
    var time: Int64? { kind == .output || kind == .errorOutput ? RFC3339.nanoseconds(logged.time) : nil }
}

/// Reads a log as frames, one for each line.
final class LogReader {
    private var ready: [OutputFrame]?
    private let chunks: ResponseChunks.Iterator?
    private var frames = OutputFrames()
    /// Docker sends the lines of a container with a terminal without frames.
    private var isPlain: Bool?
    private var line: [UInt8] = []

    init(_ frames: [OutputFrame]) { (ready, chunks) = (frames, nil) }

    init(_ body: ResponseChunks) { chunks = body.makeAsyncIterator() }

    /// - Returns: nil at the end.
    func next() async throws -> [OutputFrame]? {
        guard let chunk = try await chunks?.next() else { return line.isEmpty ? ready.take() : [endLine()] }
        if isPlain == nil { isPlain = chunk.first.map { $0 > 0x20 } }
        guard isPlain == true else {
            let found = try frames.append(chunk)
            if let failure = found.first(where: { $0.kind == .failure }) { throw Problem(502, "broken", failure.text) }
            return found.filter { [.output, .errorOutput, .notice].contains($0.kind) }
        }
        return chunk.compactMap { byte in
            line.append(byte)
            return byte == 0x0A || line.count >= 1 << 20 ? endLine() : nil
        }
    }

    private func endLine() -> OutputFrame {
        defer { line = [] }
        return OutputFrame(.output, line)
    }
}

extension DockerClient {
    func log(of id: String, _ query: LogQuery, timeout: Duration? = nil) async throws -> LogReader {
        let path = try await api.path("/containers/\(id)/logs?stdout=true&stderr=true&timestamps=true&\(query.text)")
        let request = ClientRequest("GET", .unix(socket), path, timeout: timeout)
        return LogReader(try await client.stream(request).successful().body)
    }
}

/// The logs on this device: those that Docker has, and those that were kept.
struct DeviceLogs: Sendable {
    let docker: DockerClient
    let site: String

    func sources(of apps: Set<String>) async throws -> LogSources {
        struct Ended: Decodable {
            struct State: Decodable { var FinishedAt: String }
            var State: State
        }
        let now = WallClock.nowMilliseconds()
        var sources = try await existing().filter { apps.contains($0.app) }
        for (index, source) in sources.enumerated() where source.state == "exited" {
            sources[index].state =
                try await docker.find("/containers/\(source.id)/json", as: Ended.self)?.State.FinishedAt ?? "exited"
        }
        let kept = (docker.keptLogs?.sources ?? []).filter { old in
            apps.contains(old.app) && !sources.contains { $0.id == old.id }
        }
        return LogSources(now: now, sources: sources + kept)
    }

    private func existing() async throws -> [LogSource] {
        try await docker.containers(labels: ["\(ContainerNames.siteLabel)=\(site)"]).compactMap(LogSource.init)
    }

    func read(_ id: String, _ query: LogQuery) async throws -> LogReader {
        if let source = try await existing().first(where: { $0.id == id }) {
            do { return try await docker.log(of: id, query) } catch let problem as Problem where problem.status == 501 {
                let notice = "\(source.app) has no log: see `logging` in its Compose file"
                return LogReader([OutputFrame(.notice, text: notice)])
            } catch let problem as Problem where [404, 409].contains(problem.status) {
                // It is being removed, so its log is kept.
            }
        }
        guard let kept = docker.keptLogs, let source = kept.sources.first(where: { $0.id == id }) else {
            return LogReader([])
        }
        return LogReader(try await runBlocking { try kept.read(source, query) })
    }
}
