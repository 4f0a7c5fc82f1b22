import Contracts
import Glibc
import Logging
import MigratorCore
import OCICore
import Runtime

extension ContainerRuntime {
    /// Milliseconds. By default Docker ends a check after this time.
    private static let longestCheck: Int64 = 30_000

    /// Call it before a pause that is not urgent. It waits until the health checks that run in these
    /// containers have ended, but not forever.
    /// It also asks the runtime to wait, at each later pause, for a check that has just begun.
    ///
    /// At a pause Docker kills a running check, but not its children. The app inherits them, and PostgreSQL
    /// takes their failure for a crash.
    func preparePause(of containers: [String]) async throws {
        let end = MonotonicClock.nowMilliseconds() + Self.longestCheck
        var running: [(check: String, container: String)] = []
        for id in containers {
            // If it is gone, the pause says so.
            guard let found = try? await docker.checks(of: id), let command = found.command else { continue }
            // The end of a lease can't wait.
            if found.Config.Labels?[ContainerNames.isolatedLabel] != IsolationPolicy.freeze.rawValue {
                try request(.awaitsCheck, id, "")
            }
            for other in found.ExecIDs ?? [] where await execution(other)?.isCheck(command) == true {
                running.append((other, id))
            }
        }
        for (check, container) in running {
            while await execution(check)?.Running == true {
                guard MonotonicClock.nowMilliseconds() < end else {
                    try request(.unfinishedCheck, container, "")
                    break
                }
                try await Task.sleep(for: .milliseconds(25))
            }
        }
    }

    /// Warns once of each pause that has given up waiting.
    func reportUnfinishedChecks(of containers: [AppContainer]) {
        for container in containers where unlink(path(.unfinishedCheck, container.id)) == 0 {
            Logger(label: "health").warning(
                """
                a pause of \(container.app) could not wait for the end of its health check, or of another command. \
                A database may close its connections then. Make the check shorter, or give the app `init: true`
                """)
        }
    }

    private func execution(_ id: String) async -> DockerExecution? {
        try? await docker.get("/exec/\(id)/json", as: DockerExecution.self)
    }
}
