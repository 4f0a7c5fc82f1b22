import Contracts
import Glibc
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// Restarts the device, and updates its system or Poise.
///
/// The command `poise` does that on the host, and goes on when this service is replaced. So all that is known of a chore is in files:
/// `maintenance.sh` writes its result, and a mark in `/run` tells that the device has not restarted since.
struct HostChores: Sendable {
    private struct Begun: Codable {
        var name: String
        /// Whether the device could save and restore running apps before.
        var hasPassed: Bool
    }

    private static let mark = "/run/poise-runtime/chore"

    private let docker: DockerClient
    private let folders: DataFolders
    private let placements: PlacementReader
    private let planner: PlannerClient
    private let settings: MigratorSettings
    private let trial: CheckpointTrial
    private let begun: StateFile
    private let installers: String

    init(
        docker: DockerClient, folders: DataFolders, placements: PlacementReader, planner: PlannerClient,
        settings: MigratorSettings, trial: CheckpointTrial, stateDirectory: String
    ) {
        self.docker = docker
        self.folders = folders
        self.placements = placements
        self.planner = planner
        self.settings = settings
        self.trial = trial
        begun = StateFile("chore", in: stateDirectory)
        installers = "\(settings.dockerRoot)/poise-installers"
    }

    func add(to router: ServiceRouter, _ remoteRouter: ServiceRouter) {
        router.post("installers") { request, _ in
            try Response.json(["digest": try await keep(request.body, isFirst: request.text("further") == nil)])
        }
        remoteRouter.get("installers/:digest") { _, context in
            guard let digest = Digest(hex: try context.parameter("digest")),
                access("\(installers)/\(digest)", F_OK) == 0
            else {
                throw Problem(404, "not-found", "the installer is no longer on the device: run `poise upgrade` again")
            }
            return .stream(type: "application/octet-stream") { writer in
                for try await chunk in FileChunks(path: "\(installers)/\(digest)") { try await writer.write(chunk) }
            }
        }
    }

    /// - Parameter isFirst: whether it replaces all other installers.
    private func keep<Chunks: AsyncSequence>(_ chunks: Chunks, isFirst: Bool = true) async throws -> Digest
    where Chunks.Element == [UInt8] {
        try Folder.make(installers)
        if isFirst { try Folder.empty(installers) }
        let (file, stream) = (try OutputFile("\(installers)/partial"), StreamingDigest())
        for try await chunk in chunks {
            try Folder.checkRoom(installers, for: "the installer")
            stream.update(chunk)
            try chunk.withUnsafeBytes { try file.write($0) }
        }
        let digest = stream.finish()
        guard rename("\(installers)/partial", "\(installers)/\(digest)") == 0 else {
            throw FileError("write", installers)
        }
        return digest
    }

    /// It can be called again for the same chore, also after a restart.
    ///
    /// - Returns: whether the system has updates that need a restart.
    func perform(_ chore: Chore) async throws -> Bool {
        let isUpdate = chore.rollout?.kind == .system
        guard settings.maintenance == "yes" || settings.maintenance != "no" && !isUpdate else {
            throw Problem(403, "refused", "its owner doesn't allow that (POISE_MAINTENANCE)")
        }
        let name = "\(try await planner.site().genesis.short)-\(chore.number)"
        var known = try begun.read { try JSON.decode(Begun.self, from: $0) }
        if known?.name != name {
            let argument = chore.kind == .upgrade ? try await installer(chore.rollout) : isUpdate ? "updates" : ""
            known = Begun(name: name, hasPassed: trial.check?.ok == true)
            try DurableFile(path: Self.mark).write([])
            try await launch([chore.kind.rawValue, name, argument])
            try begun.write(try JSON.encode(known))
        }
        let result = try await wait(for: name, isRestart: chore.kind == .restart)
        try Folder.remove(installers)
        if chore.kind != .system, known?.hasPassed == true { try await selfTest() }
        return result == "restart"
    }

    /// - Returns: its path, which is the same on the host.
    private func installer(_ rollout: Rollout?) async throws -> String {
        let placement = try await placements.current()
        guard let digest = rollout?.installers.first,
            let source = placement.nodes.first(where: { $0.id == rollout?.nodes.last })
        else {
            throw Problem(404, "not-found", "the device with the installer is no member any more")
        }
        guard access("\(installers)/\(digest)", F_OK) != 0 else { return "\(installers)/\(digest)" }
        let request = ClientRequest(
            "GET", try source.migrator, "/installers/\(digest)", timeout: nil, stall: .seconds(60))
        guard try await keep(try await docker.client.stream(request).successful().body) == digest else {
            throw Problem(502, "damaged", "\(source.name) has sent another installer than the operator has chosen")
        }
        return "\(installers)/\(digest)"
    }

    /// The container's name keeps a chore from running twice at once.
    private func launch(_ arguments: [String]) async throws {
        let command = "/usr/local/bin/poise"
        guard let image = try await docker.container(DockerClient.ownContainer)?.Image,
            DataFolders.kind(at: folders.host + command) != nil
        else { throw Problem(409, "refused", "Poise was not set up by its installer there") }
        let enter = ["env", "-i", "nsenter", "--target", "1", "--mount", "--uts", "--ipc", "--net", "--pid"]
        let container = HostContainer("maintenance", image: image, command: enter + [command, "maintain"] + arguments)
        let id: String
        do {
            id = try await docker.create(container, name: "poise-maintenance-\(arguments[1])")
        } catch let problem as Problem where problem.status == 409 {
            return
        }
        try await docker.start(id)
    }

    /// - Returns: the words after `done`.
    private func wait(for name: String, isRestart: Bool) async throws -> String {
        let file = DurableFile(path: folders.host + "/var/lib/poise-install/chore")
        while true {
            let hasRestarted = access(Self.mark, F_OK) != 0
            let words = String(decoding: try file.read() ?? [], as: UTF8.self).filter { !$0.isNewline }
                .split(separator: " ", maxSplits: 2, omittingEmptySubsequences: false)
            if words.count == 3, words[0] == name {
                guard words[1] == "done" else { throw Problem(500, "failed", String(words[2])) }
                if hasRestarted || !isRestart { return String(words[2]) }
            } else if hasRestarted {
                throw Problem(500, "failed", "it has lost its power, or was restarted, before it had finished")
            }
            try await Task.sleep(for: .seconds(1))
        }
    }

    /// A new kernel may lack a module for checkpoints.
    private func selfTest() async throws {
        let end = ContinuousClock.now + .seconds(300)
        while !trial.hasPassed {
            guard .now < end else {
                throw Problem(
                    500, "failed",
                    "it can't move running apps any more: \(trial.check?.found ?? "its test doesn't end")")
            }
            try await Task.sleep(for: .seconds(1))
        }
    }
}
