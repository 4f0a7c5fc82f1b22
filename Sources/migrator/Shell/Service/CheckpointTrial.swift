import Contracts
import Glibc
import Logging
import MigratorCore
import Runtime
import Synchronization
import Transport

/// Finds out whether this device can save and restore running apps, by doing it with a small container.
///
/// Nothing else proves it: `criu check` also succeeds where the kernel lacks a part. What was found holds for a day, and until the device
/// restarts or one of the programs changes.
final class CheckpointTrial: Sendable {
    private struct Result: Codable {
        /// Of the programs that were tried together.
        var versions: String
        /// Milliseconds since 1970.
        var time: Int64
        var check: PreflightCheck
    }

    private static let validity: Int64 = 86_400_000
    private static let interval = Duration.seconds(60)

    private let preflight: Preflight
    private let file: DurableFile
    private let result: Mutex<Result?>
    private let log = Logger(label: "checkpoint")

    init(docker: DockerClient, settings: MigratorSettings, stateDirectory: String) {
        preflight = Preflight(docker: docker, settings: settings, probe: .ownImage)
        file = DurableFile(path: "\(stateDirectory)/checkpoints")
        let stored = try? file.read().map { try JSON.decode(Result.self, from: $0) }
        result = Mutex(stored?.check.ok == true ? stored : nil)
    }

    /// Nil until it is known.
    var check: PreflightCheck? { result.withLock { $0?.check } }

    /// Tries it when that is due, until the task is cancelled.
    func run() async throws {
        var retryTime = RetryTime.firstTrial
        while true {
            guard let versions = try? await preflight.docker.info().versions else {
                try await Task.sleep(for: .seconds(5))
                continue
            }
            if let known = result.withLock({ $0 }), known.check.ok, known.versions == versions,
                abs(WallClock.nowMilliseconds() - known.time) < Self.validity
            {
                retryTime = RetryTime.firstTrial
                try await Task.sleep(for: Self.interval)
                continue
            }
            // What other programs have done proves nothing.
            result.withLock { if $0?.versions != versions { $0 = nil } }
            try await tryCheckpoint(versions)
            guard check?.ok == false else { continue }
            try await Task.sleep(for: .milliseconds(retryTime))
            retryTime = min(2 * retryTime, RetryTime.lastTrial)
        }
    }

    private func tryCheckpoint(_ versions: String) async throws {
        let found = await preflight.tryCheckpoint()
        try Task.checkCancellation()
        if found.ok != check?.ok || found.found != check?.found && !found.ok {
            log.log(level: found.ok ? .info : .warning, "\(found.found)")
        }
        let new = Result(versions: versions, time: WallClock.nowMilliseconds(), check: found)
        result.withLock { $0 = new }
        try file.write(try JSON.encode(new))
    }
}

extension DockerInfo {
    /// Of all that takes part in a checkpoint. Each start of the device may bring another kernel, or lack its modules.
    fileprivate var versions: String {
        let start = (try? DurableFile(path: "/proc/sys/kernel/random/boot_id").read()) ?? []
        let programs = [ServerVersion, RuncCommit?.ID ?? "", poiseVersion] + Self.criuFiles
        return (programs + [String(decoding: start, as: UTF8.self)]).joined(separator: " ")
    }

    /// Docker doesn't know CRIU's version, and CRIU can't run in this container. But an update makes a new file.
    private static var criuFiles: [String] {
        ["local/sbin", "local/bin", "sbin", "bin"].compactMap { folder in
            var file = stat()
            guard lstat("/host/usr/\(folder)/criu", &file) == 0 else { return nil }
            return "\(folder):\(file.st_size):\(file.st_ctim.tv_sec)"
        }
    }
}
