import ArgumentParser
import Glibc

struct BackupCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Back up settings, key, apps and all data in one file.",
        discussion: """
            Saves this device's settings, the operator's key, the cluster's apps, and the data of all devices in one \
            tar archive: named volumes, anonymous volumes, and bind mounts below POISE_DATA. An app is paused only \
            for the files that have changed during the transfer. The command names what it leaves out. Without the \
            operator's key, only this device's data is saved.

            \(Operation.help)

            Exit status 1 if data is missing that should be in the file, for example because a device doesn't answer. \
            An earlier FILE then stays, and the new one is FILE.incomplete.
            """)

    @Argument(help: "The archive.") var file: String?
    @Argument(help: .hidden) var moreVolumes: [String] = []
    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp("Only the data of these apps, or these volumes and bind mounts.", valueName: "NAME…"))
    var volumes: [String] = []
    @Flag(help: "No data.") var noVolumes = false

    func run(_ invocation: Invocation) async throws {
        guard let file, !file.isEmpty else {
            throw Failure("use: poise backup FILE, and --volumes APP… for the data of only these apps")
        }
        guard !Files.isFolder(file) else { throw Failure("\(file) is a folder: name a file in it") }
        guard !Files.exists(file) || Files.isFile(file) else {
            throw Failure("\(file) is no regular file: name one on a disk")
        }
        guard Files.isFolder(file.folder) else {
            throw Failure("there is no folder \(file.folder): make it, or mount its disk")
        }
        let operation = Operation(subject: "backup \(Files.resolved(file))")
        if try await operation.rejoin(invocation) { return }
        _ = try await BackupWriting.placement()
        let partial = try Files.temporaryFile(file)
        let removal = Interruption { unlink(partial) }
        defer { removal.perform() }
        try Files.sync(partial, file.folder)
        let writing = BackupWriting(file: file, partial: partial)
        try await operation.start(.backUp(writing), for: invocation, scratch: (partial, removal))
    }
}

/// Writes the file of `poise backup`, which is a tar archive:
///
///     about                    version, device and cluster
///     settings/                the folder /etc/poise
///     apps.json                all apps with their specifications, in the form of planner's GET /placement/latest
///     volumes/NAME/            the files of a volume
///     folders/…/, unnamed/…/   those of a bind mount, and of an anonymous volume
///     data.json                what each of these folders is, and what was left out. Files of version 0.2 lack it
struct BackupWriting: Codable {
    var file: String
    /// Its name until it is whole.
    var partial: String

    static func placement() async throws -> String {
        guard let placement = try? await Installation.facts.placement() else {
            throw Failure("planner doesn't tell the cluster's apps: see poise doctor. Nothing was saved")
        }
        return String(decoding: placement, as: UTF8.self)
    }

    func perform(_ command: BackupCommand, in operation: Operation) async throws {
        guard Files.status(of: partial, followsLink: false)?.kind == S_IFREG else {
            throw Failure("\(partial) is gone: is its disk mounted? Nothing was saved")
        }
        try await writeBeginning(from: "\(operation.dataFolder)/backup")
        let data = DataBackup(
            file: Files.resolved(partial), names: command.volumes + command.moreVolumes, nothing: command.noVolumes)
        var isComplete = false
        guard await ExitCode.succeeds({ isComplete = try await data.save() }) else {
            throw Failure("nothing was saved")
        }
        guard Program("tar", "-tf", Files.resolved(partial)).with(output: .nothing).status() == 0 else {
            throw Failure("the file can't be read again: check the disk. Nothing was saved")
        }
        Files.giveToUser(partial)
        // The earlier file may be the only one with what this one lacks.
        let name = !isComplete && Files.exists(file) ? "\(file).incomplete" : file
        try Files.sync(partial)
        try Files.rename(partial, to: name)
        try Files.sync(name.folder)
        Terminal.say(
            Installation.hasKey
                ? "\(name) also has the settings, the operator's key and the list of apps. Copy it to another device: "
                    + "who has it can manage your cluster, so keep it secret."
                : "\(name) also has the settings and the list of apps, but not the operator's key, which is on "
                    + "another device."
        )
        guard isComplete else { throw Failure("\(name) lacks data that it should have: see above") }
    }

    private func writeBeginning(from folder: String) async throws {
        Files.remove(folder)
        try Files.makeFolder("\(folder)/volumes")
        try Program("cp", "-a", Installation.settingsFolder, "\(folder)/settings").run()
        let about = """
            version=\(CommandFolder.version)
            device=\(Installation.device)
            site=\(Installation.settings["POISE_SITE"] ?? "")
            time=\(Program("date", "-u", "+%FT%TZ").answer ?? "")

            """
        try Files.replace("\(folder)/about", by: about, mode: 0o644)
        try Files.replace("\(folder)/apps.json", by: try await Self.placement() + "\n", mode: 0o644)
        let members = ["about", "settings", "apps.json", "volumes"]
        guard Program(["tar", "--format=posix", "-C", folder, "-cf", Files.resolved(partial)] + members).status() == 0
        else {
            throw Failure("the file can't be written: is the disk full?")
        }
    }
}
