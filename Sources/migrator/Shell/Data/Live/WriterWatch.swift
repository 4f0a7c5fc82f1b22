import Contracts
import Logging
import MigratorCore
import Runtime
import Synchronization
import Transport

/// Notices containers that somebody starts on the data of a running app.
///
/// Docker can't be made to refuse that. A second copy of the app's own service, as after `docker compose up` in the
/// folder of an adopted project, is killed at once. Any other container may be a backup or a shell, and is only named.
final class WriterWatch: Sendable {
    /// For how long the health check tells of a container that was killed.
    private static let noticeTime = Duration.seconds(600)
    private static let log = Logger(label: "data")

    private struct Findings {
        var present: String?
        var killed: (text: String, at: ContinuousClock.Instant)?
    }

    private let data: DeviceData
    private let findings = Mutex(Findings())

    init(_ data: DeviceData) { self.data = data }

    var check: HealthCheck {
        let text = findings.withLock { found in
            found.present ?? found.killed.flatMap { ContinuousClock.now < $0.at + Self.noticeTime ? $0.text : nil }
        }
        return HealthCheck(text == nil ? .pass : .warn, text)
    }

    func run() async throws {
        while true {
            do {
                let events = try await data.docker.events()
                try await look(started: nil)
                for try await event in events {
                    let started = DockerClient.container(with: "start", in: event)
                    guard started != nil || DockerClient.container(with: "die", in: event) != nil else { continue }
                    try await look(started: started)
                }
            } catch let error where !(error is CancellationError) {
                Self.log.debug("can't look for other writers of the apps' data: \(error)")
            }
            try await Task.sleep(for: .seconds(1))
        }
    }

    /// - Parameter started: the ID of a container that has just started.
    private func look(started: String?) async throws {
        let alive = try await data.docker.containers(labels: []).filter(\.isAlive)
        let apps = alive.filter { DataSharing(labels: $0.Labels) == .exclusive }.compactMap(AppContainer.init)
            .filter { !$0.isSetAside }
        var present: String?
        for writer in try await data.otherWriters(of: Set(apps.flatMap(\.writtenData)).sorted(), among: alive) {
            let users = apps.filter { $0.writtenData.contains(where: writer.data.contains) }.map(\.app).sorted()
            let newcomer = alive.first { $0.Id == started && $0.name == writer.container }
            if let newcomer, let app = newcomer.successor, users.contains(app) {
                try await kill(newcomer, of: writer, beside: app)
            } else if present == nil {
                let (problem, remedy) = writer.conflict(over: writer.data[0], on: "this device", project: nil)
                present = "\(problem), but \(users.joined(separator: ", ")) writes there, too: \(remedy)"
            }
        }
        findings.withLock { $0.present = present }
    }

    /// Not a stop, in which a database would write its state to the files.
    private func kill(_ container: DockerContainerSummary, of writer: OtherWriter, beside app: String) async throws {
        try await data.docker.call("POST", "/containers/\(container.Id)/kill", accepting: [404, 409])
        let text =
            "\(writer.container) was killed, because \(app) runs with \(writer.data[0]). Remove that container, or "
            + "give the project back to Docker Compose: sudo poise adopt --back \(writer.project ?? "")"
        Self.log.warning("\(text)")
        findings.withLock { $0.killed = (text, .now) }
    }
}
