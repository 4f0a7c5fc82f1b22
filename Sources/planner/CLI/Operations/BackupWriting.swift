import Glibc
import PlannerCommands

extension DeviceCommand {
    func backUp() async throws {
        var (file, chosen, areNamesData) = (String?.none, [String](), false)
        for word in words {
            switch word {
            case "--volumes": areNamesData = true
            case "--no-volumes": chosen.append("--nothing")
            case _ where word.hasPrefix("-"): throw Help.unknown(option: word, of: "backup")
            case _ where file == nil && !areNamesData: file = word
            default: chosen.append(word)
            }
        }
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
        if try await operation.rejoin(title: typed) { return }
        _ = try await BackupWriting.placement()
        let partial = try Files.temporaryFile(file)
        let removal = Interruption { unlink(partial) }
        defer { removal.perform() }
        try Files.sync(partial, file.folder)
        let writing = BackupWriting(file: file, partial: partial, chosen: chosen)
        try await operation.start(.backUp(writing), title: typed, scratch: (partial, removal))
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
    /// For `planner volumes save`.
    var chosen: [String]

    static func placement() async throws -> String {
        guard let placement = try? await Installation.facts.placement() else {
            throw Failure("planner doesn't tell the cluster's apps: see poise doctor. Nothing was saved")
        }
        return String(decoding: placement, as: UTF8.self)
    }

    func perform(in operation: Operation) async throws {
        guard Files.status(of: partial, followsLink: false)?.kind == S_IFREG else {
            throw Failure("\(partial) is gone: is its disk mounted? Nothing was saved")
        }
        try await writeBeginning(from: "\(operation.dataFolder)/backup")
        let status = ClusterCommand(["volumes", "save", Files.resolved(partial)] + chosen).program.status()
        guard status == 0 || status == ClusterCommand.incomplete else { throw Failure("nothing was saved") }
        guard Program("tar", "-tf", Files.resolved(partial)).with(output: .nothing).status() == 0 else {
            throw Failure("the file can't be read again: check the disk. Nothing was saved")
        }
        Files.giveToUser(partial)
        // The earlier file may be the only one with what this one lacks.
        let name = status != 0 && Files.exists(file) ? "\(file).incomplete" : file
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
        guard status == 0 else { throw Failure("\(name) lacks data that it should have: see above") }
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
