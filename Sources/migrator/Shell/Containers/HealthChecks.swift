import Contracts
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization
import Transport

/// The health of containers that are paused from time to time.
final class HealthChecks: Sendable {
    private let docker: DockerClient
    private let gossip: GossipClient
    /// By container: the checks that migrator has run itself, with milliseconds since 1970.
    private let own = Mutex<[String: [HealthRecord.Check]]>([:])
    private let kills = Mutex(OutOfMemoryKills())
    /// How many processes the kernel had killed for memory when its log was last read.
    private let killCount = Mutex(0)

    init(docker: DockerClient, gossip: GossipClient) { (self.docker, self.gossip) = (docker, gossip) }

    /// Replaces Docker's word `unhealthy` by what the results of the checks say, and adds whether memory has ended a container.
    func corrected(_ containers: [AppContainer]) async -> [AppContainer] {
        var containers = containers
        for index in containers.indices where containers[index].health == .unhealthy {
            // Docker doesn't answer during a checkpoint. Nothing is done to a container that is starting, and it is listed again soon.
            let found = try? await docker.checks(of: containers[index].id, timeout: .seconds(1))
            let stalledUntil = await lastStall()
            containers[index].health = found.map { record(of: $0, stalledUntil: stalledUntil).health } ?? .starting
        }
        if containers.contains(where: { $0.state == OutOfMemoryKills.killed }) { try? await readNewKills() }
        for (index, container) in containers.enumerated() where !container.isSetAside {
            let isLogged = kills.withLock { $0.explain(container) }
            guard case .exited(let code) = container.state, code != 0 else { continue }
            let found = try? await docker.checks(of: container.id, timeout: .seconds(1))
            containers[index].isOutOfMemory = isLogged || found?.State.OOMKilled == true
        }
        return containers
    }

    /// Reads the kernel's log only after a kill, because a checkpoint ends a container in the same way.
    private func readNewKills() async throws {
        let words = String(decoding: try DurableFile(path: "/proc/vmstat").read() ?? [], as: UTF8.self)
            .split(whereSeparator: \.isWhitespace)
        let count = words.drop { $0 != "oom_kill" }.dropFirst().first.flatMap { Int($0) } ?? 0
        guard count != killCount.withLock({ $0 }) else { return }
        let log = try await runBlocking { try SystemProgram.run("dmesg", "--syslog", "--notime") }
        kills.withLock { $0.read(log) }
        killCount.withLock { $0 = count }
    }

    /// Runs the container's check if Docker has not run it for its whole interval.
    ///
    /// Docker begins the interval anew after each pause. So it never checks an app that is copied more often than that.
    func runIfOverdue(_ container: String) async throws {
        let found = try await docker.checks(of: container)
        guard let check = found.Config.Healthcheck, let command = found.command else { return }
        let now = WallClock.nowMilliseconds()
        guard now - found.startedAt - record(of: found).lastCheck >= check.interval else { return }
        let result = HealthRecord.Check(time: now, try await run(command, in: container, timeout: check.timeout))
        own.withLock { own in
            // No interval is longer than a day.
            own = own.filter { $0.value.contains { now - $0.time < 2 * 86_400_000 } }
            own[container] = (own[container] ?? []).suffix(check.retries + 1) + [result]
        }
    }

    private func run(_ command: [String], in id: String, timeout: Int64) async throws -> HealthRecord.Check.Result {
        let end = MonotonicClock.nowMilliseconds() + timeout
        let made = try await docker.call("POST", "/containers/\(id)/exec", body: ["Cmd": command])
        let path = "/exec/\(try made.decode(DockerCreated.self).Id)"
        try await docker.call("POST", path + "/start", body: ["Detach": true], accepting: [400, 500])
        repeat {
            try await Task.sleep(for: .milliseconds(100))
            if let code = try await docker.get(path + "/json", as: DockerExecution.self).ExitCode {
                return code == 0 ? .passed : .failed
            }
        } while MonotonicClock.nowMilliseconds() < end
        // No pause has disturbed it.
        return .failed
    }

    /// When the disk or Docker has last stalled, in milliseconds since 1970; nil if gossip knows of no stall.
    private func lastStall() async -> Int64? {
        guard let stalledAt = try? await gossip.node().stalledAt else { return nil }
        return WallClock.nowMilliseconds() - (MonotonicClock.nowMilliseconds() - stalledAt)
    }

    private func record(of container: CheckedContainer, stalledUntil: Int64? = nil) -> HealthRecord {
        container.record(adding: own.withLock { $0[container.Id] ?? [] }, stalledUntil: stalledUntil)
    }
}

extension DockerClient {
    func checks(of container: String, timeout: Duration = .seconds(30)) async throws -> CheckedContainer {
        try await call("GET", "/containers/\(container)/json", timeout: timeout).decode()
    }
}

/// A command that runs in a container beside its app.
struct DockerExecution: Decodable {
    struct Command: Decodable {
        var entrypoint: String
        var arguments: [String]?
    }

    var Running: Bool
    var ExitCode: Int?
    var OpenStdout: Bool
    var ProcessConfig: Command

    /// Docker reads the output of its checks. Those that migrator runs have none, and no pause kills them.
    func isCheck(_ command: [String]) -> Bool {
        OpenStdout && [ProcessConfig.entrypoint] + (ProcessConfig.arguments ?? []) == command
    }
}

/// What Docker says about the health check of a container. The names are those of Docker's API.
struct CheckedContainer: Decodable {
    struct Entry: Decodable {
        var Start: String
        var ExitCode: Int
        var Output: String

        var result: HealthRecord.Check.Result {
            if ExitCode == 0 { return .passed }
            if Output.contains("paused container") || Output.contains("is paused") { return .frozen }
            return ExitCode < 0 ? .unanswered : .failed
        }
    }

    struct Results: Decodable {
        var FailingStreak: Int
        var Log: [Entry]?
    }

    struct Condition: Decodable {
        var StartedAt: String
        var OOMKilled: Bool?
        var Health: Results?
    }

    /// Times are nanoseconds. Without a value, or with 0, Docker uses its default.
    struct Check: Decodable {
        var Test: [String]?
        var Interval: Int64?
        var Timeout: Int64?
        var StartPeriod: Int64?
        var Retries: Int?

        var retries: Int { Retries.flatMap { $0 > 0 ? min($0, 1_000) : nil } ?? 3 }
        /// Milliseconds.
        var interval: Int64 { Interval.flatMap { $0 > 0 ? $0 / 1_000_000 : nil } ?? 30_000 }
        /// Milliseconds.
        var timeout: Int64 { Timeout.flatMap { $0 > 0 ? $0 / 1_000_000 : nil } ?? 30_000 }
    }

    struct Settings: Decodable {
        var Healthcheck: Check?
        var Shell: [String]?
        var Labels: [String: String]?
    }

    var Id: String
    var State: Condition
    var Config: Settings
    var ExecIDs: [String]?

    /// Milliseconds since 1970.
    var startedAt: Int64 { Self.milliseconds(State.StartedAt) }

    /// Nil if the container has no health check.
    var command: [String]? {
        guard let test = Config.Healthcheck?.Test, test.count > 1 else { return nil }
        return (test[0] == "CMD-SHELL" ? Config.Shell ?? ["/bin/sh", "-c"] : []) + test.dropFirst()
    }

    /// Times are milliseconds since 1970.
    ///
    /// - Parameter others: checks that Docker doesn't know.
    func record(adding others: [HealthRecord.Check] = [], stalledUntil: Int64? = nil) -> HealthRecord {
        let log = (State.Health?.Log ?? []).map { HealthRecord.Check(time: Self.milliseconds($0.Start), $0.result) }
        let (check, start) = (Config.Healthcheck ?? Check(), startedAt)
        // If one of them was during a pause, those before it may have been, too.
        let earlier = log.contains { $0.result == .frozen } ? 0 : max(0, (State.Health?.FailingStreak ?? 0) - log.count)
        // Docker has forgotten older ones, so a check of ours that is older says nothing about the last ones in a row.
        let oldest = earlier > 0 ? log.first?.time ?? 0 : 0
        return HealthRecord(
            checks: (log + others.filter { $0.time >= oldest }).map { .init(time: $0.time - start, $0.result) },
            earlierFailures: earlier, retries: check.retries, startPeriod: (check.StartPeriod ?? 0) / 1_000_000,
            stalledUntil: stalledUntil.map { $0 - start } ?? .min)
    }

    private static func milliseconds(_ time: String) -> Int64 { (RFC3339.nanoseconds(time) ?? 0) / 1_000_000 }
}
