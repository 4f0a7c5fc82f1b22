import ArgumentParser
import Glibc

/// Takes this device out of the cluster, and removes all that the installer has changed.
struct UninstallCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "uninstall", abstract: "Take this device out of the cluster and remove Poise.",
        discussion: """
            Its apps move away first, and volumes stay. The last device puts the data of folders such as ./data back \
            beside their Compose files. You can interrupt it and run it again.
            """)

    @Flag(name: .shortAndLong, help: "Don't ask.") var yes = false
    @Flag(help: "Don't wait until the cluster lets the device go.") var force = false

    func run() async throws {
        let departure = try await Departure(isForced: force)
        await departure.announce()
        guard try yes || Terminal.confirms("Continue?") else {
            throw Failure("nothing was changed")
        }
        try await departure.perform()
        try CommandFolder.hostStep(["uninstall"]).run()
        Terminal.say("Poise is removed.")
    }
}

/// Gives the apps and the data of this device to the others, or as the last one back to the user.
private struct Departure {
    private static let mark = "\(Installation.stateFolder)/left"
    private static let savedKey = "/root/poise-operator-key"
    private static let endSeconds = 60

    private let name = Installation.device
    /// Whether it doesn't wait until the cluster lets the device go.
    private let isForced: Bool
    private var others: [String] = []
    private var apps: [String] = []

    private var savesKey: Bool { !others.isEmpty && Installation.hasKey }

    init(isForced: Bool) async throws {
        let facts = try Installation.facts
        // A clone must not take its original out of the cluster.
        let isClone = (try? await facts.isClone()) == true
        self.isForced = isForced || isClone
        guard !Files.exists(Self.mark), !isClone else { return }
        guard (try? await facts.isMember(name)) == true else {
            guard !isForced, Docker.program("inspect", "poise-planner").succeeds() else { return }
            throw Failure(
                "the services don't say whether \(name) is in a cluster: see poise doctor. To remove Poise all "
                    + "the same: poise uninstall --force")
        }
        let own = name
        others = try await facts.devices().filter { $0 != own }
        let known = try? await facts.apps().map(\.name)
        guard known != nil || isForced else {
            throw Failure("planner doesn't say which apps the cluster runs: see poise doctor")
        }
        apps = known ?? []
    }

    func announce() async {
        let devices = others.joined(separator: " ")
        var lines: [String] = []
        if !others.isEmpty {
            lines = [
                "Its apps move to the other devices, and so does the data of jobs and stopped apps: \(devices).",
                "An app that can't move live is started anew there, with its files and without its memory.",
                "If some data can't move, this command names it and stops, and \(name) stays a member.",
            ]
            if (try? await Installation.facts.movesRunningApps(name)) != true {
                lines.append(
                    "This device can't checkpoint running apps (see poise doctor). So none of its apps can move live.")
            }
        } else if !apps.isEmpty {
            lines = [
                "It is the last device of the cluster: its apps are removed: \(apps.joined(separator: " ")).",
                "Folders such as ./data get their newest state back, so that Docker Compose can go on with them.",
            ]
        }
        lines.append("Volumes of apps that are still on this device stay.")
        if savesKey {
            lines += [
                "It has the operator's key, which another device needs to manage the cluster (poise operator list). "
                    + "The key will be in \(Self.savedKey).",
                "If none has it, run poise operator add DEVICE first. Or copy it later to one of \(devices) as "
                    + "\(Installation.keyPath), with the owner \(Installation.serviceUser).",
            ]
        }
        lines.append("Also removed: \(CommandFolder.hostStep(["changes"]).answer ?? "")")
        Terminal.say((["This removes Poise from \(name):"] + lines).joined(separator: "\n  "))
    }

    func perform() async throws {
        if savesKey {
            guard let key = Files.text(of: Installation.keyPath) else {
                throw Failure("the operator's key can't be read")
            }
            try Files.replace(Self.savedKey, by: key)
        }
        if !others.isEmpty, !isForced, await !ExitCode.succeeds({ try await LeaveCommand.parse([]).run() }) {
            throw Failure(
                "\(name) can't leave the cluster: see the message above. To remove Poise all the same: poise uninstall "
                    + "--force, and then on another device: poise dismiss \(name)")
        }
        if others.isEmpty, !apps.isEmpty { try await removeLastApps() }
        try Files.makeFolder(Installation.stateFolder)
        try Files.replace(Self.mark, by: "")
    }

    private func removeLastApps() async throws {
        guard try await FolderReturn.stop(apps) || isForced else {
            throw Failure("the apps have not stopped, so their data isn't complete: run this again, or add --force")
        }
        if isForced, await !Installation.servicesAnswer() {
            Terminal.say(
                "The services don't answer, so folders such as ./data keep their older state. The newest is in "
                    + "the volumes."
            )
        } else {
            try await returnFolders()
        }
        for app in apps { _ = await ExitCode.succeeds { try await RemovalOptions.parse([]).remove([app], of: nil) } }
        for _ in 0..<Self.endSeconds {
            if try Docker.find("label=poise.app", onlyRunning: true).isEmpty { return }
            try await Task.sleep(for: .seconds(1))
        }
    }

    /// Not for a project that the cluster no longer runs: Docker Compose may have run it since.
    private func returnFolders() async throws {
        var folders = FolderReturn()
        for project in Files.names(in: FolderReturn.records)
        where try await !Installation.facts.apps(of: project).isEmpty {
            try await folders.returnAll(of: project)
        }
        for volume in Docker.program("volume", "ls", "-q", "--filter", "label=poise.app").answer?.lines ?? [] {
            guard volume.contains("."), !volume.hasPrefix("poise-image-"), !folders.returned.contains(volume) else {
                continue
            }
            let folder = try Docker.folder(ofVolume: volume) ?? ""
            Terminal.say(
                "Docker Compose won't find the volume \(volume). If you need its files, copy them from \(folder)")
        }
    }
}
