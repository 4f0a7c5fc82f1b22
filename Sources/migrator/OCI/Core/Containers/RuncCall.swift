/// What Docker wants of the runtime: the arguments of runc that matter here, and the names that follow from them.
package struct RuncCall: Equatable, Sendable {
    /// Where migrator puts its requests, in a folder for each container.
    package static let requestsFolder = "/run/poise-runtime"

    package var command = ""
    package var container = ""
    package var signal = ""
    /// The options before the command, as they were given.
    package var commonOptions: [String] = []
    /// Of all options that have one.
    private var values: [String: String] = [:]

    package init(_ arguments: [String]) {
        let withValue = [
            "--root", "--log", "--log-format", "--bundle", "--pid-file", "--console-socket", "--preserve-fds",
            "--process",
        ]
        var rest = arguments[...]
        while let argument = rest.popFirst() {
            if withValue.contains(argument), let value = rest.popFirst() {
                values[argument] = value
                if command.isEmpty { commonOptions += [argument, value] }
            } else if argument.hasPrefix("-") {
                if command.isEmpty { commonOptions.append(argument) }
            } else if command.isEmpty {
                command = argument
            } else if container.isEmpty {
                container = argument
            } else {
                signal = argument
            }
        }
    }

    package var bundle: String { values["--bundle"] ?? "." }
    /// Docker shows the last error in this file.
    package var log: String? { values["--log"] }
    /// runc's own folder for the container.
    package var stateFolder: String { "\(values["--root"] ?? "/run/runc")/\(container)" }
    package var configurationFile: String { "\(bundle)/config.json" }
    package var requests: String { "\(Self.requestsFolder)/\(container)" }
    package var namespace: String { "/run/netns/poise-\(container.prefix(12))" }
    /// The device's end of the container's cable.
    package var link: String { "po\(container.prefix(12))" }
    /// migrator sends it with a request. It does nothing by itself.
    package var hasSignalForRequest: Bool { ["18", "CONT", "SIGCONT"].contains(signal) }

    package func path(_ file: RequestFile) -> String { "\(requests)/\(file.rawValue)" }

    package func checkpointArguments(into folder: String, ends: Bool) -> [String] {
        commonOptions + ["checkpoint", "--image-path", folder, "--work-path", requests, "--tcp-established"]
            + (ends ? [] : ["--leave-running"]) + [container]
    }

    package func restoreArguments(from folder: String, keepsConnections: Bool) -> [String] {
        let passed = ["--pid-file", "--console-socket"].flatMap { name in values[name].map { [name, $0] } ?? [] }
        return commonOptions + ["restore", "--detach", "--no-subreaper", "--bundle", bundle, "--image-path", folder]
            + passed + ["--work-path", requests] + (keepsConnections ? ["--tcp-established"] : []) + [container]
    }
}

/// The cgroups of an app that migrator freezes for a moment whenever it reads the app's changes.
///
/// It is a file for each such app. The runtime adds a container before that runs its first instruction. Whoever
/// starts, freezes or thaws a container of the app holds a lock on the file, so neither undoes the other's pause.
package struct FreezerList: Equatable, Sendable {
    package struct Entry: Equatable, Sendable {
        package var container: String
        /// It makes the list differ after each start.
        package var firstProcess: String
        /// The cgroup's folder on the device.
        package var cgroup: String

        package init(container: String, firstProcess: String, cgroup: String) {
            self.container = container
            self.firstProcess = firstProcess
            self.cgroup = cgroup
        }
    }

    /// The annotation with the app's name, after the prefix `org.poise.`.
    package static let annotation = "freezer-list"
    package static let folder = "\(RuncCall.requestsFolder)/freezers"

    package var entries: [Entry]

    package init(_ text: String) {
        entries = text.lines.map(\.words).filter { $0.count == 3 }.map {
            Entry(container: $0[0], firstProcess: $0[1], cgroup: $0[2])
        }
    }

    package var text: String { entries.map { "\($0.container) \($0.firstProcess) \($0.cgroup)\n" }.joined() }
}

/// The files in a container's folder of requests. Only root can read and write them.
///
/// The names never change: containers outlast an upgrade, and the runtime is replaced before migrator.
package enum RequestFile: String, Sendable {
    // MARK: From migrator

    /// For the next signal CONT: the folder for a checkpoint, and in a second line `leave-running` if the container
    /// must not end.
    case checkpoint
    /// The folder for the checkpoint of the next pause. The runtime renames the file to ``held``, and migrator removes
    /// that.
    case hold, held
    /// With ``hold``: a pipe. The runtime prepares all, opens it, and freezes the app only when migrator has closed it.
    case freeze
    /// With ``checkpoint`` and ``hold``: the pages are left out, and are offered on ``pages``. The file is empty, or
    /// has the folder of such a checkpoint that the target has. That of an app which runs on must never be restored.
    case stream
    /// With ``checkpoint`` and ``hold``: the user has overruled each ``IdentityMark``.
    case insists
    /// With ``hold``: the containers that are saved together with this one. Each writes ``stopped`` when it is frozen,
    /// and waits for those of the others, until migrator removes the request.
    case partners, stopped
    /// The folder of the checkpoint to restore, and in a second line `close-connections` if the app must find them
    /// closed. It is a pipe if Docker starts the container before its checkpoint is here. The runtime waits until
    /// migrator closes the pipe, and fails if the request is not in its place then. It renames the request to
    /// ``restoring``.
    case restore, restoring
    /// With such a pipe: the folder of an earlier checkpoint of the app, with which runc can begin.
    case expected
    /// With ``restore``: the path of a file. The restored processes don't run before that exists. The start ends for
    /// Docker as soon as they wait for nothing else, and ``ready`` says so. They are ended if migrator puts the word
    /// `closed` in its place.
    case gate, ready
    /// That file, in the folder of the group's first container.
    case open
    /// For the next signal CONT: an empty file. The runtime writes the container's TCP connections into it.
    case connections
    /// An empty file: the container is a new version of an app, and the earlier one runs. It gets a link of its own.
    case trial
    /// With ``freezerList``, for the next signal CONT: an empty file. The runtime adds the container to that list.
    case enlist
    /// An empty file: the container has a health check, and each pause may wait a moment for its end.
    case awaitsCheck = "awaits-check"
    /// An empty file: migrator or the runtime has given up that wait. migrator logs a warning and removes the file.
    case unfinishedCheck = "unfinished-check"

    /// A percentage of one CPU. After each ``checkpoint`` with ``stream`` the app gets no more, until the next
    /// checkpoint or until migrator removes the request.
    case slowdown

    // MARK: From the runtime

    /// Comes with ``connections``. The migrator of Poise 0.4 asks for a ``stream`` only if it finds this file.
    case canStream = "can-stream"
    /// A socket. It takes the folder of the checkpoint, and in a second line that of ``stream`` if the changes since
    /// then are enough. It answers with a ``PageStream``.
    case pages
    /// It is locked while a checkpoint is made or restored.
    case lock
    /// For each step of that a line with its end, in microseconds of the monotonic clock, and its name.
    case steps
    case saveLog = "dump.log", restoreLog = "restore.log", runcLog = "runc.log"
    /// The container runs since a restore, and Docker has yet to ask for its start.
    case restored
    /// It is frozen and silent since a ``hold``.
    case frozen
    /// It uses the network of another container.
    case follows
    /// The name of its app, if that has a ``FreezerList``.
    case freezerList = "freezer-list"
    /// The hardware address of its interface in the local network.
    case lan
    /// An empty file: its connections to other hosts get other source ports.
    case sourcePorts = "source-ports"
    /// Its own CPU quota, during a ``slowdown``.
    case cpuQuota = "cpu-quota"
    case canChangeNetwork = "can-change-network", undumpable
    case criuOptions = "criu.conf", timezone, fileNames = "file-names", watchedFiles = "irmap-cache"
    /// Between the processes of a restore: CRIU's process ID, the container's files, why it was refused, and CRIU's own
    /// folder.
    case criu, identities, refusal, scratch = "tmp"
    /// What CRIU takes for the checkpoint, and the list of the memory that is left out of it.
    case images, lateMemory = "late-memory"
    /// What runc takes for the checkpoint. It has only the names of the app's input and output.
    case runcFolder = "runc"
    /// Pipes between the processes of the runtime: CRIU is about to start; it may; it has restored the processes; they
    /// may run.
    case criuWaits = "criu-waits", criuStarts = "criu-starts", check, verdict
}
