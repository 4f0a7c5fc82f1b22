import ArgumentParser
import Contracts
import Glibc
import PlannerAPI
import Runtime
import Transport

struct RestoreCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Restore apps, a project or the cluster from a backup.",
        discussion: """
            With apps or a project, the command uses the backups of `poise backups`: the apps restart with their data \
            of one moment, and the present data is set aside. Without a name it restores the project in this folder. \
            With --site, on a device that was just installed, it asks for the recovery key of `poise backups add`, \
            and restores all apps.

            With a FILE of `poise backup` it restores the operator's key, data that is lost or missing, and apps. \
            Data goes to a device on which its apps may run. Apps that run, and data that the cluster has, stay as \
            they are. An app whose data is missing is named, and not started.

            \(Operation.help)
            """)

    @Argument(help: ArgumentHelp("Apps and projects, or a file of `poise backup`.", valueName: "name"))
    var names: [String] = []
    @Option(name: .shortAndLong, help: ArgumentHelp("Restore this project.", valueName: "name")) var project: String?
    @Flag(help: "Also go back to the images and settings of that time.") var withVersion = false
    @Option(
        name: .customLong("as"),
        help: ArgumentHelp(
            "Run the app beside the original under this name, with volumes of its own. It publishes no ports and "
                + "opens no connections.", valueName: "name"))
    var newName: String?
    @Option(help: ArgumentHelp("Only from this place for backups.", valueName: "url")) var from: String?
    @Option(
        help: ArgumentHelp(
            "Only print this file of the app's container, or this folder as a tar archive.", valueName: "path"))
    var file: String?
    @Flag(help: "Recreate the whole cluster from its recovery key.") var site = false
    @Flag(
        help: """
            With --site or a FILE: the apps reach only each other, and the cluster has no virtual IP, alerts or \
            backups. This is chosen by itself if a device of the original answers.
            """)
    var practice = false
    @Option(
        help: ArgumentHelp(
            "With a FILE: also restore this app's data, or this volume or bind mount, if the cluster has it. Its apps "
                + "are restarted, and the present state is set aside: `poise volumes` lists it. Repeatable.",
            valueName: "name"))
    var replace: [String] = []
    @OptionGroup var options: FetchOptions

    private var hasOptionsForApps: Bool { withVersion || [project, newName, from, file].contains { $0 != nil } }

    func validate() throws {
        guard !site || !hasOptionsForApps else {
            throw ValidationError("--site can't be used with --project, --with-version, --as, --from or --file.")
        }
    }

    func run(_ invocation: Invocation) async throws {
        let first = names.first ?? ""
        let namesApps =
            (!first.isEmpty || AppLookup.folderProject != nil) && !Files.isFile(first) && !first.contains("/")
        guard site || options.at != nil || hasOptionsForApps || namesApps else {
            return try await restore(file: first, invocation)
        }
        guard replace.isEmpty else {
            throw Failure("--replace is for a file of poise backup, and there is no file \(first)")
        }
        let operation = Operation(subject: "\(invocation.title) in \(Files.workingDirectory)")
        if try await operation.rejoin(invocation) { return }
        guard !site else { return try await restoreSite(invocation, in: operation) }
        guard !practice else { throw Failure("--practice is for a whole cluster. For an app, use --as NAME") }
        let chosen = try await AppRestoration(command: self, choose: true).run()
        // A single file has been printed, which changes nothing.
        if file == nil { try await operation.start(.restoreApps(chosen: chosen), for: invocation) }
    }

    private func confirm(_ question: String) throws {
        guard try options.yes || Terminal.confirms(question) else { throw Failure("nothing was changed") }
    }

    /// Founds the cluster of restic's backups anew. The recovery key has passwords, so it is never an argument.
    private func restoreSite(_ invocation: Invocation, in operation: Operation) async throws {
        let question = "Recovery key, as poise backups add has printed it: "
        let line =
            ((isatty(STDIN_FILENO) == 1 ? Terminal.secret(question) : nil) ?? Terminal.line(from: STDIN_FILENO) ?? "")
            .trimmed
        let (key, found) = try await SiteRestoration(line, self).announce()
        var saved = found
        if saved["POISE_OPERATOR"] == Installation.settings["POISE_OPERATOR"] {
            try await Refounding.restore(key: key)
        } else {
            try await Refounding.needEmptyCluster()
            try confirm(
                "This device recreates that cluster. Other devices have to be invited again. Continue?")
            // The device keeps its own settings, also its folders for data if it has some.
            var settings = Installation.settings
            if settings["POISE_DATA"] != nil { saved["POISE_DATA"] = nil }
            settings.merge(saved)
            try await Refounding(key: key, settings: settings).perform()
        }
        try await operation.start(.restoreSite(recoveryKey: line), for: invocation)
    }

    private func restore(file: String, _ invocation: Invocation) async throws {
        guard names.count <= 1 else {
            throw Failure("\(file) is a file: name only one, and write --replace before each app")
        }
        guard Files.isFile(file) else {
            throw Failure(
                "use: poise restore APP…, poise restore -p PROJECT, poise restore --site, or poise restore FILE "
                    + "with a file of poise backup")
        }
        let operation = Operation(subject: "restore \(Files.resolved(file))")
        if try await operation.rejoin(invocation) { return }
        var scratch: (path: String, removal: Interruption)?
        defer { scratch?.removal.perform() }
        if Program("gzip", "-t", "--", Files.resolved(file)).succeeds() {
            // Beside it, as /tmp may be in memory.
            let path = try (try? Files.temporaryFile(file)) ?? Files.temporaryFile("/var/tmp/poise")
            scratch = (path, Interruption { unlink(path) })
            let unpacking = Program("sh", "-c", #"gzip -d <"$1" >"$2" && sync "$2""#, "-", file, Files.resolved(path))
            guard unpacking.status() == 0 else { throw Failure("\(file) can't be unpacked: is the disk full?") }
        }
        let archive = Files.resolved(scratch?.path ?? file)
        try await Files.withTemporaryFolder { folder in
            let tar = Program("tar", "-C", folder, "--occurrence=1", "-xf", archive, "about", "settings", "apps.json")
            var backup = Backup()
            guard tar.succeeds(), await ExitCode.succeeds({ backup = try Backup(try BackupFile(archive)) }) else {
                throw Failure(
                    "\(file) is no file of poise backup, or it is damaged. If it is compressed, unpack it first")
            }
            _ = try backup.data(named: replace)
            try await restoreSettings(from: folder, of: file)
        }
        let restoration = FileRestoration(archive: archive, state: FileRestoration.state(of: archive))
        try await operation.start(.restoreFile(restoration), for: invocation, scratch: scratch)
    }

    /// - Parameter folder: has the beginning of the file.
    private func restoreSettings(from folder: String, of file: String) async throws {
        let (about, keyPath) = (SettingsFile(path: "\(folder)/about"), "\(folder)/settings/operator/key")
        let (device, key) = (about["device"] ?? "", Files.text(of: keyPath))
        var settings = SettingsFile(path: "\(folder)/settings/.env")
        // A cluster that is founded anew gets the file's key, which may be another one than that of the first founding.
        let publicKey = try key.map { _ in "\(try OperatorKeyFile(path: keyPath).read().publicKey)" }
        Terminal.say("\(file) was saved on \(device) at \(about["time"] ?? "").")
        if [settings["POISE_OPERATOR"], publicKey].contains(Installation.settings["POISE_OPERATOR"] ?? "") {
            Terminal.say(
                "It belongs to this device's cluster. The operator's key, and data and apps that are missing, "
                    + "will be brought back."
            )
            if !replace.isEmpty {
                let flags = replace.map { "--replace \($0)" }.joined(separator: " ")
                Terminal.say(
                    "With \(flags), the apps that use this data restart with "
                        + "the data of that time. Their present data is set aside.")
            }
            try confirm("Continue?")
            if let key { try await Refounding.restore(key: key) }
            return
        }
        try await Refounding.needEmptyCluster()
        guard let key else {
            throw Failure(
                "\(file) has no operator's key, because \(device) had none: use the backup of the device with the key")
        }
        Terminal.say(
            "This device will get the settings and the key of \(device), and recreate that cluster. Then the "
                + "apps start whose data is in the file. Other devices have to be invited again.")
        try confirm("Continue?")
        // The file's settings are those of the first founding. Isolation and encryption may have been switched since.
        let apps = Files.text(of: "\(folder)/apps.json") ?? ""
        settings["POISE_OPERATOR"] = publicKey
        settings["POISE_ISOLATION"] = apps.contains(#""isolation":true"#) ? "on" : "off"
        settings["POISE_ENCRYPTION"] = apps.contains(#""encryption":true"#) ? "on" : "off"
        try await Refounding(key: key, settings: settings, more: Files.text(of: "\(folder)/settings/settings.env"))
            .perform()
    }
}

/// Brings back the data and the apps in a file of ``BackupWriting``.
struct FileRestoration: Codable {
    var archive: String
    /// What the user has agreed to.
    var state: [Int]

    static func state(of archive: String) -> [Int] {
        Files.status(of: archive).map { [$0.st_size, $0.st_mtim.tv_sec] } ?? []
    }

    func perform(_ command: RestoreCommand, in operation: Operation) async throws {
        guard Self.state(of: archive) == state else {
            throw Failure("\(archive) is gone or has changed: is its disk mounted? Run this again")
        }
        try Program("tar", "-C", operation.dataFolder, "--occurrence=1", "-xf", archive, "apps.json").run()
        var isComplete = false
        guard await ExitCode.succeeds({ isComplete = try await restoreData(command) }) else {
            throw Failure("no app was started. You can run this again")
        }
        if Installation.hasKey {
            let saved = try JSON.decode(
                Placement.self, from: Files.bytes(of: "\(operation.dataFolder)/apps.json") ?? [])
            let areRunning = await ExitCode.succeeds {
                try await Deployment.startMissing(
                    of: saved, withoutData: command.options.withoutData, isPractice: command.practice)
            }
            guard areRunning else { throw Failure("not all apps run: see poise ps. You can run this again") }
        } else {
            Terminal.say("The file has no operator's key, so the apps can't be started from here.")
        }
        guard isComplete else { throw Failure("not all was restored: see above. You can run this again") }
    }

    /// - Returns: whether all that the cluster lacks was restored.
    private func restoreData(_ command: RestoreCommand) async throws -> Bool {
        let (file, options) = (try BackupFile(archive), command.options)
        let backup = try Backup(file)
        guard !backup.names.isEmpty else { return true }
        let client = try DataClient(options.common, try options.operatorOptions.clientIfKeyExists(options.common))
        var restoration = Restoration(
            backup: backup, on: options.on,
            send: { saved, item, device in
                let ranges = backup.ranges[saved.folder] ?? []
                let progress = TransferProgress("restoring \(saved.part.title) on \(device.name)", total: ranges.bytes)
                let chunks = BackupChunks(file: file, ranges: ranges, digest: saved.digest) { progress.add($0) }
                try await client.send(chunks, as: item, to: device.id)
            })
        return try await restoration.run(client, replacing: try backup.data(named: command.replace))
    }
}

/// Makes this device the first one of a cluster that a backup describes.
struct Refounding {
    private static let startSeconds = 120

    /// As its file has it.
    var key: String
    var settings: SettingsFile
    /// The text of settings.env.
    var more: String?

    static func needEmptyCluster() async throws {
        let facts = try Installation.facts
        guard (try? await facts.devices())?.count == 1, (try? await facts.apps())?.isEmpty == true else {
            throw Failure(
                "this device is in another cluster, which has apps or other devices: run poise uninstall first, "
                    + "and install Poise again")
        }
    }

    /// A key that works stays, because the one in the backup may be revoked.
    static func restore(key: String) async throws {
        let common = try Installation.common
        guard (try? await OperatorClient(Installation.operatorOptions, common).head()) == nil else { return }
        try write(key: key)
        await ClusterFacts.announceKey(common)
    }

    private static func write(key: String) throws {
        try Files.makeFolder(Installation.keyPath.folder, mode: 0o700)
        try Files.replace(Installation.keyPath, by: key)
        for path in [Installation.keyPath.folder, Installation.keyPath] {
            guard chown(path, Installation.serviceUser, Installation.serviceUser) == 0 else {
                throw FileError("give away", path)
            }
        }
    }

    /// What the device's settings become.
    func settings(replacing present: SettingsFile) -> SettingsFile {
        var new = settings
        // Without a folder for data, no bind mount could be restored.
        if new["POISE_DATA"] == nil { new["POISE_DATA"] = present["POISE_DATA"] }
        // An invitation is valid only once, and the former devices may not be there.
        new["POISE_INVITATION"] = nil
        new["POISE_PEERS"] = nil
        new["POISE_EXPECT"] = "1"
        new["POISE_TAG"] = present["POISE_TAG"]
        return new
    }

    /// The services forget the present cluster, which is empty. All can be repeated until the settings are written.
    func perform() async throws {
        let end = try Installation.compose("down", "--volumes").log()
        guard end.succeeded else { throw Failure("the services can't be stopped: \(end.text)") }
        try Self.write(key: key)
        if let more { try Files.replace("\(Installation.settingsFolder)/settings.env", by: more, mode: 0o644) }
        try Files.replace(Installation.settingsPath, by: settings(replacing: Installation.settings).text)
        Installation.exportSettings()
        let start = try Installation.compose("up", "-d", "--wait").log()
        guard start.succeeded else { throw Failure("the services don't start: \(start.text)") }
        Installation.linkSockets()
        let (facts, device) = (try Installation.facts, Installation.device)
        for _ in 0..<Self.startSeconds {
            if (try? await facts.isMember(device)) == true, (try? await facts.isPresent(device)) == true,
                (try? await facts.placement()) != nil
            {
                return
            }
            try await Task.sleep(for: .seconds(1))
        }
        throw Failure("the cluster doesn't start: see poise doctor. Then run this again")
    }
}
