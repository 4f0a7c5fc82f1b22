import Contracts
import Glibc
import Logging
import MigratorStorage
import Runtime
import Transport

/// Ends orphans: containers that still run although Docker lists them as created, exited or restarting.
///
/// A crash of Docker during a start leaves one. Docker can't stop or pause it, so an app would write on while its data
/// is copied. The next start kills it, but Docker takes that exit for the one of the new process, which becomes the
/// next orphan (moby/moby#48912).
extension DockerClient {
    private static let ownLabels = [ContainerNames.appLabel, ContainerNames.serviceLabel]
    private static let liveStates = ["running", "paused"]
    private static let helperLabel = "orphan-killer"
    /// How long Docker gets to handle the exit of a killed process.
    private static let exitTime = Duration.seconds(20)
    private static let log = Logger(label: "orphans")

    /// For the containers of Poise that became orphans while nobody read Docker's events.
    func endOrphansInBackground() async throws {
        for label in Self.ownLabels {
            for container in try await containers(labels: [label]) where !Self.liveStates.contains(container.State) {
                endOrphanInBackground(container.Id)
            }
        }
    }

    /// It doesn't wait, because a start that is under way can delay Docker's answer for minutes.
    func endOrphanInBackground(_ id: String) {
        Task {
            do { try await endOrphan(id) } catch {
                Self.log.warning("can't check or end the processes of the container \(id.prefix(12)): \(error)")
            }
        }
    }

    /// Does nothing if the container has no process, Docker knows of its process, or it doesn't belong to Poise.
    ///
    /// - Throws: `Problem` if an orphan still runs.
    func endOrphan(_ id: String) async throws {
        guard let process = ContainerProcess(of: id), process.isAlive else { return }
        // Docker answers only after a start that is under way. So it knows any rightful process that was there before.
        guard let container = try await containerAfterStart(id) else { return }
        let isOwn = Self.ownLabels.contains { container.Config.Labels?[$0] != nil }
        guard isOwn, !Self.liveStates.contains(container.State.Status), process.isAlive else { return }
        let name = container.Name.dropFirst()
        Self.log.warning("Docker lists \(name) as \(container.State.Status), but it still runs, so it is killed")
        // Docker's next start would kill migrator before a helper could, and leave that behind.
        if name == Self.ownContainer { _exit(EXIT_FAILURE) }
        try await removeLeftovers(of: Self.helperLabel)
        try await send(Int(SIGKILL), to: process, of: id, by: Self.helperLabel)
        // runc forgets the process when Docker handles its exit. A start before that would make the next orphan.
        let end = ContinuousClock.now + Self.exitTime
        while ContainerProcess(of: id) == process, .now < end { try await Task.sleep(for: .milliseconds(100)) }
        guard !process.isAlive else {
            throw Problem(
                500, "orphan", "Docker has lost track of \(name), and its process can't be killed: restart the device")
        }
    }

    /// migrator can't send signals to other containers, so a short-lived one with the device's process IDs does it.
    ///
    /// - Parameter helper: the label of that container.
    /// - Returns: whether the process has got it.
    @discardableResult
    func send(_ signal: Int, to process: ContainerProcess, of id: String, by helper: String) async throws -> Bool {
        struct Exit: Decodable { var StatusCode: Int }
        guard let image = try await container(Self.ownContainer)?.Image else { return false }
        // Another process may have the ID by then.
        let script = "grep -q \(id) /proc/\(process.id)/cgroup && kill -\(signal) \(process.id)"
        var request = HostContainer(helper, image: image, command: ["sh", "-c", script])
        request.HostConfig.AutoRemove = false
        let sender = try await create(request)
        let hasStarted = (try? await start(sender)) != nil
        let exit = hasStarted ? try? await call("POST", "/containers/\(sender)/wait").decode(Exit.self) : nil
        try await remove(sender)
        return exit?.StatusCode == 0
    }
}

/// The first process of a container, as runc has recorded it.
struct ContainerProcess: Equatable {
    private struct Record: Decodable {
        var init_process_pid: Int
        var init_process_start: UInt64
    }

    /// The place of the start time among the fields of `/proc/PID/stat` that follow the command's name.
    private static let startField = 19

    /// Its ID on the device.
    let id: Int
    /// In clock ticks since the boot.
    private let start: UInt64
    private let host: String

    /// - Parameter host: where migrator sees the device's files.
    /// - Returns: nil if runc has no record of the container.
    init?(of container: String, host: String = "/host/root") {
        // It has a folder for each namespace of containerd, and the name of Docker's depends on `userns-remap`.
        let root = "\(host)/run/docker/runtime-runc"
        let files = Folder.names(root).compactMap {
            try? DurableFile(path: "\(root)/\($0)/\(container)/state.json").read()
        }
        guard let file = files.first, let record = try? JSON.decode(Record.self, from: file) else { return nil }
        (id, start, self.host) = (record.init_process_pid, record.init_process_start, host)
    }

    var isAlive: Bool {
        guard let status = try? DurableFile(path: "\(host)/proc/\(id)/stat").read() else { return false }
        let fields = String(decoding: status, as: UTF8.self).split(separator: ")").last?.split(separator: " ") ?? []
        return fields.first != "Z" && fields.dropFirst(Self.startField).first.flatMap { UInt64($0) } == start
    }
}
