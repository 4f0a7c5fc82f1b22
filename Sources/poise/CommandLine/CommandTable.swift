import ArgumentParser

/// All commands of `poise`, in the order of its help. `make reference` writes the help, the completion
/// and the reference from this and from the commands' own options.
enum CommandTable {
    private static let apps = [
        UserCommand(
            "up [FILE] [SERVICE…]", UpCommand.self, "run the apps of a Compose file, or bring them to its state",
            needs: [.key, .project, .upgradedCluster], aliases: ["submit"], mistakes: ["deploy"]),
        UserCommand(
            "build [SERVICE…]", BuildCommand.self, needs: [.project]),
        UserCommand(
            "push [SERVICE…]", PushCommand.self, needs: [.project]),
        UserCommand(
            "scale SERVICE=COUNT…", ScaleCommand.self,
            needs: [.key, .project, .upgradedCluster]),
        UserCommand(
            "diff [FILE]", DiffCommand.self, needs: [.key, .project]),
        UserCommand(
            "config [FILE]", ConfigCommand.self, needs: [.project]),
        UserCommand(
            "down [FILE | APP…]", DownCommand.self, "remove a project or apps; --volumes also deletes their volumes",
            needs: [.key, .projectName, .upgradedCluster], mistakes: ["delete"]),
        UserCommand("ps [APP…]", AppsCommand.self, needs: [.chosenProject], aliases: ["apps"], mistakes: ["list"]),
        UserCommand("ls", ProjectsCommand.self),
        UserCommand("port APP PORT", PortCommand.self, "print a published port", needs: [.projectName]),
        UserCommand("logs [APP…]", LogsCommand.self, needs: [.projectName]),
        UserCommand("restart [APP…]", RestartCommand.self, needs: [.key, .projectName, .upgradedCluster]),
        UserCommand("stop [APP…]", StopCommand.self, needs: [.key, .projectName, .upgradedCluster]),
        UserCommand("start [APP…]", StartCommand.self, needs: [.key, .projectName, .upgradedCluster]),
        UserCommand("kill [APP…]", KillCommand.self, needs: [.key, .projectName, .upgradedCluster]),
        UserCommand("rm [APP…]", RemoveStoppedCommand.self, needs: [.key, .projectName, .upgradedCluster]),
        UserCommand("wait [APP…]", WaitCommand.self, needs: [.keyIfThere, .projectName]),
        UserCommand(
            "exec APP COMMAND…", ExecCommand.self, "run a command in an app, on any device",
            needs: [.keyIfThere, .projectName, .command], mistakes: ["shell", "ssh"]),
        UserCommand("attach APP", AttachCommand.self, needs: [.keyIfThere, .projectName]),
        UserCommand(
            "run APP [COMMAND…]", RunOnceCommand.self, "run a command in a new container with an app's data",
            needs: [.keyIfThere, .projectName, .command, .upgradedCluster]),
        UserCommand(
            "cp SOURCE DESTINATION", CopyCommand.self, "copy files from or to APP:PATH",
            needs: [.keyIfThere, .projectName, .upgradedCluster], mistakes: ["copy", "scp"]),
        UserCommand("pull [APP…]", PullCommand.self, "get newer images for the next `up`", needs: [.projectName]),
        UserCommand(
            "update [APP…]", UpdateCommand.self, "let apps that update themselves do so now",
            needs: [.key, .projectName, .upgradedCluster]),
        UserCommand(
            "rollback [APP…]", RollbackCommand.self, "undo the last update, with the data of that moment",
            needs: [.key, .projectName, .upgradedCluster],
            mistakes: ["undo", "revert"]),
        UserCommand("history [APP…]", HistoryCommand.self, needs: [.projectName], mistakes: ["versions"]),
        UserCommand("images [APP…]", ImagesCommand.self, needs: [.projectName]),
        UserCommand("stats [APP…]", StatsCommand.self, needs: [.projectName]),
        UserCommand(
            "events [APP…]", EventsCommand.self, "show what happens to apps and devices", needs: [.projectName]),
        UserCommand(
            "explain APP", ExplainCommand.self, "say why an app runs there, and why not elsewhere",
            needs: [.projectName], mistakes: ["inspect", "describe"]),
        UserCommand(
            "move APP [DEVICE]", MoveCommand.self, needs: [.key, .projectName, .upgradedCluster],
            mistakes: ["mv", "migrate"]),
        UserCommand(
            "adopt PROJECT", AdoptCommand.self,
            needs: [.key, .upgradedCluster]),
        UserCommand(
            "checkout PROJECT FOLDER", CheckoutCommand.self, "write the files of a project that the cluster runs",
            needs: [.key], mistakes: ["clone"]),
        UserCommand(
            "load FILE", LoadCommand.self),
    ]

    private static let devices = [
        UserCommand(
            "status", StatusCommand.self, "show the cluster on one screen, as `poise` alone does"),
        UserCommand(
            "doctor", DoctorCommand.self, aliases: ["health"],
            mistakes: ["check", "problems", "report", "bugreport"]),
        UserCommand("nodes", NodesCommand.self, "list the devices and their load", mistakes: ["devices"]),
        UserCommand(
            "invite NAME", InviteCommand.self, "print the join command for a new device",
            needs: [.key, .upgradedCluster],
            mistakes: ["add", "join"]),
        UserCommand(
            "drain DEVICE", DrainCommand.self, "move all apps off a device, such as before a reboot",
            needs: [.key, .upgradedCluster]),
        UserCommand("undrain DEVICE", UndrainCommand.self, needs: [.key]),
        UserCommand("reboot [DEVICE…]", RebootCommand.self, "reboot devices one after the other", needs: [.key]),
        UserCommand(
            "upgrade ADDRESS | FILE...", UpgradeCommand.self, "install another version of Poise on all devices",
            needs: [.key]),
        UserCommand("dismiss DEVICE", DismissCommand.self, needs: [.key]),
        UserCommand(
            "recover --without DEVICES", RecoverCommand.self, "continue when too few devices are left for a quorum",
            needs: [.key]),
        UserCommand(
            "operator", OperatorCommand.self, "show and share the right to manage the cluster", needs: [.keyIfThere]),
        UserCommand(
            "configure", ConfigureCommand.self, "show or change settings such as the virtual IP", needs: [.key]),
        UserCommand("web", WebCommand.self, needs: [.keyIfThere]),
        UserCommand(
            "trust", TrustCommand.self, "print the CA certificate that ends the warnings of browsers",
            mistakes: ["certificate", "ca"]),
        UserCommand(
            "domain", DomainCommand.self, "get certificates for your own domain by DNS",
            needs: [.keyIfThere, .upgradedCluster],
            mistakes: ["acme", "letsencrypt"]),
        UserCommand("alerts", AlertsCommand.self, "choose where notifications go", needs: [.keyIfThere]),
        UserCommand(
            "programs ORDERS", ProgramsCommand.self, "let Home Assistant restart apps or drain devices", needs: [.key]),
        UserCommand(
            "uninstall", UninstallCommand.self, needs: [.upgradedCluster]),
        UserCommand(
            "connect [DEVICE]", ConnectCommand.self, needs: [.noCluster]),
        UserCommand(
            "version", VersionCommand.self, aliases: ["--version"]),
    ]

    private static let data = [
        UserCommand(
            "volumes", VolumesCommand.self, "list, remove and bring back the data of apps",
            needs: [.keyIfThere, .projectName, .upgradedCluster]),
        UserCommand(
            "backups", BackupsCommand.self, "back up all apps each hour, and test the backups",
            needs: [.keyIfThere, .projectName, .upgradedCluster],
            mistakes: ["restic", "snapshots"]),
        UserCommand(
            "backup FILE", BackupCommand.self, needs: [.upgradedCluster]),
        UserCommand(
            "restore APP… | FILE", RestoreCommand.self,
            needs: [.projectName, .upgradedCluster]),
    ]

    /// The help only names them.
    private static let rare = [
        UserCommand("remove APP…", RemoveCommand.self, needs: [.key, .chosenProject, .upgradedCluster]),
        UserCommand("prepare-shutdown", PrepareShutdownCommand.self),
        UserCommand("unfence", UnfenceCommand.self),
        UserCommand(
            "maintain STEP", MaintainCommand.self),
        UserCommand("leave", LeaveCommand.self, needs: [.upgradedCluster]),
        UserCommand("rotate", RotateCommand.self),
        UserCommand("chain", ChainCommand.self),
        UserCommand("simulate", SimulateCommand.self, needs: [.noCluster]),
        UserCommand("top", service: "monitor"),
        UserCommand("sample", service: "monitor"),
        UserCommand("claim-key", service: "gossip"),
        UserCommand("peers", service: "gossip"),
        UserCommand("scores", service: "gossip"),
        UserCommand("share FOLDER", service: "gossip"),
        UserCommand("leader", service: "consensus"),
        UserCommand("moves", service: "migrator"),
        UserCommand("network", service: "migrator"),
        UserCommand("preflight", service: "migrator"),
        UserCommand("runtime", service: "migrator"),
    ]

    /// Only programs run these, so the help doesn't name them.
    private static let hidden = [
        UserCommand("introduce", IntroduceCommand.self, needs: [.noCluster]),
        UserCommand("tables", TablesCommand.self, needs: [.noCluster]),
    ]

    /// The first screen of help explains these, and only names the others.
    static let daily = [
        "up", "down", "ps", "logs", "exec", "restart", "rollback", "move", "doctor", "nodes", "invite", "backups",
    ]

    struct Group: Encodable {
        var name: String
        var commands: [UserCommand]
    }

    static let all = [
        Group(name: "Apps", commands: apps), Group(name: "Devices and the cluster", commands: devices),
        Group(name: "Data", commands: data), Group(name: "More", commands: rare),
    ]

    static let commands = all.flatMap(\.commands)

    static let types = (commands + hidden).compactMap(\.type)

    static func command(named word: String) -> UserCommand? {
        (commands + hidden).first { $0.name == word || $0.aliases.contains(word) }
    }
}

/// A command of `poise`.
struct UserCommand: Encodable, Sendable {
    /// What `poise` has to give it.
    enum Need: String, Encodable, Sendable {
        /// The operator's key.
        case key
        /// The same on a device that has the key. On others it runs without.
        case keyIfThere = "key-if-there"
        /// See ``ResolvedProject``.
        case project
        /// See ``AppLookup/folderProject``.
        case projectName = "project-name"
        /// The same, but as a rule only if options before the command choose it.
        case chosenProject = "chosen-project"
        /// Nothing: it runs as the user, on the computer where it was typed.
        case noCluster = "no-cluster"
        /// The words after the app are a command for its container, which also gets the standard input.
        case command
        /// It changes apps, data or members, or writes a backup: see ``UpgradeCheck``.
        case upgradedCluster = "upgraded-cluster"
    }

    private enum CodingKeys: CodingKey { case usage, summary, target, needs, aliases, mistakes }

    /// What the user types. The first word is the name.
    var usage: String
    /// For the list of all commands; nil for the command's abstract.
    var summary: String?
    /// The program that has the command, and its name there.
    var target: [String] = []
    /// Nil for a ``ServiceCommand``.
    var type: (any ParsableCommand.Type)?
    var needs: [Need] = []
    var aliases: [String] = []
    /// Words of other programs, for which this command is suggested.
    var mistakes: [String] = []

    var name: String { String(usage.prefix { $0 != " " }) }

    init(
        _ usage: String, _ type: any ParsableCommand.Type, _ summary: String? = nil, needs: [Need] = [],
        aliases: [String] = [], mistakes: [String] = []
    ) {
        (self.usage, self.type, self.summary) = (usage, type, summary)
        (self.needs, self.aliases, self.mistakes) = (needs, aliases, mistakes)
        target = ["poise", name]
    }

    /// A command of another service, which has the same name there.
    init(_ usage: String, service: String) {
        self.usage = usage
        target = [service, name]
    }
}
