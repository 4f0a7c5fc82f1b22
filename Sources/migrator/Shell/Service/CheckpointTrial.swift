import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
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
    /// Milliseconds between two questions to Docker.
    private static let interval: Int64 = 60_000

    private let preflight: Preflight
    private let file: StateFile
    private let result: Mutex<Result?>
    private let isCurrent = Atomic(false)
    private let log = Logger(label: "checkpoint")

    init(docker: DockerClient, settings: MigratorSettings, stateDirectory: String) {
        preflight = Preflight(docker: docker, settings: settings, probe: .ownImage)
        file = StateFile("checkpoints", in: stateDirectory)
        let stored = try? file.read { try JSON.decode(Result.self, from: $0) }
        result = Mutex(stored?.check.ok == true ? stored : nil)
    }

    /// Nil until it is known.
    var check: PreflightCheck? { result.withLock { $0?.check } }

    /// Whether it has passed with the programs that the device has now. ``check`` may be from before a restart.
    var hasPassed: Bool { isCurrent.load(ordering: .relaxed) && check?.ok == true }

    /// Tries it when that is due, until the task is cancelled.
    func run() async throws {
        var retryTime = RetryTime.firstTrial
        while true {
            let files = Self.files
            guard let versions = try? await preflight.docker.info().versions + " " + files else {
                try await Task.sleep(for: .seconds(5))
                continue
            }
            if let known = result.withLock({ $0 }), known.check.ok, known.versions == versions,
                abs(WallClock.nowMilliseconds() - known.time) < Self.validity
            {
                retryTime = RetryTime.firstTrial
                isCurrent.store(true, ordering: .relaxed)
                try await wait(Self.interval, whileFilesAre: files)
                continue
            }
            // What other programs have done proves nothing.
            if result.withLock({ $0?.versions }) != versions {
                result.withLock { $0 = nil }
                retryTime = RetryTime.firstTrial
            }
            try await tryCheckpoint(versions)
            guard check?.ok == false else { continue }
            try await wait(retryTime, whileFilesAre: files)
            retryTime = RetryTime.delay(after: retryTime, last: RetryTime.lastTrial)
        }
    }

    /// Ends early, so that the site soon knows of damage and of its repair.
    private func wait(_ milliseconds: Int64, whileFilesAre files: String) async throws {
        let end = MonotonicClock.nowMilliseconds() + milliseconds
        while MonotonicClock.nowMilliseconds() < end, Self.files == files {
            try await waitForNextCheck(in: .seconds(5))
        }
    }

    /// Changes with CRIU and with the kernel's modules. Docker doesn't know their versions, and CRIU can't run in this container.
    private static var files: String {
        let programs = ["local/lib/poise/criu", "local/sbin", "local/bin", "sbin", "bin"].map { "\($0)/criu" }
        let modules = Folder.names("/host/usr/lib/modules").sorted().map { "lib/modules/\($0)/modules.dep" }
        return (programs + modules).compactMap { path in
            var file = stat()
            return lstat("/host/usr/\(path)", &file) == 0 ? "\(path):\(file.st_size):\(file.st_ctim.tv_sec)" : nil
        }.joined(separator: " ")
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
    /// Of the programs that take part in a checkpoint. Each start of the device may bring another kernel, or lack its modules.
    fileprivate var versions: String {
        let start = (try? DurableFile(path: "/proc/sys/kernel/random/boot_id").read()) ?? []
        let programs = [ServerVersion, RuncCommit?.ID ?? "", poiseVersion]
        return (programs + [String(decoding: start, as: UTF8.self)]).joined(separator: " ")
    }
}
