import Glibc
import PlannerCommands
import Runtime

/// The words of `poise restore`, sorted by the step that they are for.
struct RestoreArguments: Equatable {
    var names: [String] = []
    var forData: [String] = []
    var forApps: [String] = []
    var forRestic: [String] = []
    var isForSite = false
    var isConfirmed = false

    init(_ words: [String]) throws(Failure) {
        var rest = words[...]
        while let word = rest.popFirst() {
            func value() throws(Failure) -> String {
                guard let value = rest.popFirst() else { throw Failure("\(word) needs a value") }
                return value
            }
            switch word {
            case "--yes", "-y": isConfirmed = true
            case "--without-data", "--practice": forApps.append(word)
            case "--replace", "--on": forData += [word, try value()]
            case "--at", "--as", "--file", "--from": forRestic.append("\(word)=\(try value())")
            case "-p", "--project": forRestic.append("--project=\(try value())")
            case "--with-version": forRestic.append(word)
            case "--site": isForSite = true
            case _ where word.hasPrefix("-"): throw Help.unknown(option: word, of: "restore")
            default: names.append(word)
            }
        }
    }

    var replaces: Bool { forData.contains("--replace") }
    var forBackups: [String] { forRestic + forData + forApps + (isConfirmed ? ["--yes"] : []) }

    func confirm(_ question: String) throws {
        guard try isConfirmed || Terminal.confirms(question) else { throw Failure("nothing was changed") }
    }
}

extension DeviceCommand {
    func restore() async throws {
        let arguments = try RestoreArguments(words)
        let file = arguments.names.first ?? ""
        let namesApps = (!file.isEmpty || project != nil) && !Files.isFile(file) && !file.contains("/")
        guard arguments.isForSite || !arguments.forRestic.isEmpty || namesApps else {
            return try await restore(file: file, arguments)
        }
        guard !arguments.replaces else {
            throw Failure("--replace is for a file of poise backup, and there is no file \(file)")
        }
        let operation = Operation(subject: "\(typed) in \(Files.workingDirectory)")
        if try await operation.rejoin(title: typed) { return }
        guard !arguments.isForSite else { return try await restoreSite(arguments, in: operation) }
        guard !arguments.forApps.contains("--practice") else {
            throw Failure("--practice is for a whole cluster. For an app, use --as NAME")
        }
        try Installation.needKey()
        let words = arguments.forBackups + ["--"] + arguments.names
        guard !arguments.forRestic.contains(where: { $0.hasPrefix("--file=") }) else {
            return try await ClusterCommand(["backups", "fetch"] + words).run()
        }
        let chosen = try ClusterCommand(["backups", "fetch", "--choose"] + words).program.with(input: .inherited)
            .result()
        try Status.check(chosen.status)
        try await operation.start(
            .fetch(["fetch"] + chosen.lines.map { "--chosen=\($0)" } + words, input: ""), title: typed)
    }

    /// Founds the cluster of restic's backups anew. The recovery key has passwords, so it is never an argument.
    private func restoreSite(_ arguments: RestoreArguments, in operation: Operation) async throws {
        let question = "Recovery key, as poise backups add has printed it: "
        let line =
            ((isatty(STDIN_FILENO) == 1 ? Terminal.secret(question) : nil) ?? Terminal.line(from: STDIN_FILENO) ?? "")
            .trimmed + "\n"
        let step = ClusterCommand(["backups", "refound", "--settings"] + arguments.forBackups)
        let found = try step.program.result(given: Array(line.utf8))
        try Status.check(found.status)
        var saved = SettingsFile(found.lines.dropFirst().joined(separator: "\n"))
        let key = (found.lines.first ?? "") + "\n"
        if saved["POISE_OPERATOR"] == Installation.settings["POISE_OPERATOR"] {
            try await Refounding.restore(key: key)
        } else {
            try await Refounding.needEmptyCluster()
            try arguments.confirm(
                "This device recreates that cluster. Other devices have to be invited again. Continue?")
            // The device keeps its own settings, also its folders for data if it has some.
            var settings = Installation.settings
            if settings["POISE_DATA"] != nil { saved["POISE_DATA"] = nil }
            settings.merge(saved)
            try await Refounding(key: key, settings: settings).perform()
        }
        try await operation.start(.fetch(["refound"] + arguments.forBackups, input: line), title: typed)
    }

    private func restore(file: String, _ arguments: RestoreArguments) async throws {
        guard arguments.names.count <= 1 else {
            throw Failure("\(file) is a file: name only one, and write --replace before each app")
        }
        guard Files.isFile(file) else {
            throw Failure(
                "use: poise restore APP…, poise restore -p PROJECT, poise restore --site, or poise restore FILE "
                    + "with a file of poise backup")
        }
        let operation = Operation(subject: "restore \(Files.resolved(file))")
        if try await operation.rejoin(title: typed) { return }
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
            let check = ["volumes", "restore", archive, "--check"]
            guard
                Program("tar", "-C", folder, "--occurrence=1", "-xf", archive, "about", "settings", "apps.json")
                    .succeeds(),
                ClusterCommand(check).program.status() == 0
            else {
                throw Failure(
                    "\(file) is no file of poise backup, or it is damaged. If it is compressed, unpack it first")
            }
            if arguments.replaces { try ClusterCommand(check + arguments.forData).program.run() }
            try await restoreSettings(from: folder, of: file, arguments)
        }
        let restoration = FileRestoration(
            archive: archive, state: FileRestoration.state(of: archive), forData: arguments.forData,
            forApps: arguments.forApps)
        try await operation.start(.restore(restoration), title: typed, scratch: scratch)
    }

    /// - Parameter folder: has the beginning of the file.
    private func restoreSettings(from folder: String, of file: String, _ arguments: RestoreArguments) async throws {
        let (about, keyPath) = (SettingsFile(path: "\(folder)/about"), "\(folder)/settings/operator/key")
        let (device, key) = (about["device"] ?? "", Files.text(of: keyPath))
        var settings = SettingsFile(path: "\(folder)/settings/.env")
        // A cluster that is founded anew gets the file's key, which may be another one than that of the first founding.
        let shown = try key.map { _ in
            try ClusterCommand("operator", "show", "--operator-key", keyPath).program.result()
        }
        try Status.check(shown?.status ?? 0)
        Terminal.say("\(file) was saved on \(device) at \(about["time"] ?? "").")
        if [settings["POISE_OPERATOR"], shown?.text].contains(Installation.settings["POISE_OPERATOR"] ?? "") {
            Terminal.say(
                "It belongs to this device's cluster. The operator's key, and data and apps that are missing, "
                    + "will be brought back."
            )
            if arguments.replaces {
                Terminal.say(
                    "With \(arguments.forData.joined(separator: " ")), the apps that use this data restart with "
                        + "the data of that time. Their present data is set aside.")
            }
            try arguments.confirm("Continue?")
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
        try arguments.confirm("Continue?")
        // The file's settings are those of the first founding. Isolation and encryption may have been switched since.
        let apps = Files.text(of: "\(folder)/apps.json") ?? ""
        settings["POISE_OPERATOR"] = shown?.text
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
    var forData, forApps: [String]

    static func state(of archive: String) -> [Int] {
        Files.status(of: archive).map { [$0.st_size, $0.st_mtim.tv_sec] } ?? []
    }

    func perform(in operation: Operation) async throws {
        guard Self.state(of: archive) == state else {
            throw Failure("\(archive) is gone or has changed: is its disk mounted? Run this again")
        }
        try Program("tar", "-C", operation.dataFolder, "--occurrence=1", "-xf", archive, "apps.json").run()
        let restored = try ClusterCommand(["volumes", "restore", archive] + forData).program.result()
        guard restored.succeeded || restored.status == ClusterCommand.incomplete else {
            throw Failure("no app was started. You can run this again")
        }
        let submission =
            ["submit", "--specifications", "\(operation.dataFolder)/apps.json", "--only-missing"] + forApps
        if !Installation.hasKey {
            Terminal.say("The file has no operator's key, so the apps can't be started from here.")
        } else if ClusterCommand(submission).program.status() != 0 {
            throw Failure("not all apps run: see poise ps. You can run this again")
        }
        guard restored.succeeded else { throw Failure("not all was restored: see above. You can run this again") }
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
        guard !Installation.hasKey || !ClusterCommand("operator", "check").program.succeeds() else { return }
        try write(key: key)
        // So the cluster learns at once that this device has the key.
        ClusterCommand("operator", "list").program.succeeds()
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
