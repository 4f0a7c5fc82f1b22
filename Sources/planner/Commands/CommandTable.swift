import ArgumentParser

/// All commands of `poise`, in the order of its help. planner's own list of commands is made from this, and `make reference` writes
/// the help, the completion and the reference.
package enum CommandTable {
    private static let apps = [
        UserCommand(
            "up [FILE] [SERVICE…]", SubmitCommand.self, "run the apps of a Compose file, or bring them to its state",
            needs: [.key, .project, .upgradedCluster], aliases: ["submit"], mistakes: ["deploy"],
            help: """
                \(composeOptions)
                  --build  Build the images of `build:` again, and use them. Without this, only missing ones are built.
                  --no-build  Build nothing.
                \(localBuildOption)
                """),
        UserCommand(
            "build [SERVICE…]", summary: "build images for the next `up`", needs: [.project],
            help: """
                The apps keep running. The next `poise up` on this device updates those that have a new image. \
                Flags such as --no-cache, and --build-arg, are passed to `docker compose build`.

                \(composeOptions)
                \(localBuildOption)
                """),
        UserCommand(
            "push [SERVICE…]", summary: "push built images to their registries", needs: [.project],
            help: """
                The cluster doesn't need this, because devices get images from each other. Flags are passed to \
                `docker compose push`.

                \(composeOptions)
                """),
        UserCommand(
            "scale SERVICE=COUNT…", summary: "change the number of replicas until the next `up`",
            needs: [.key, .project, .upgradedCluster],
            help: "This is `poise up --scale SERVICE=COUNT SERVICE`, and takes its flags.\n\n" + composeOptions),
        UserCommand(
            "diff [FILE]", SubmitCommand.self, "show what `up` would change", needs: [.key, .project],
            help: "This is `poise up --dry-run`.\n\n" + composeOptions),
        UserCommand(
            "config [FILE]", ConfigCommand.self, needs: [.project],
            help: """
                With --format yaml, --images, --volumes or another flag of `docker compose config`, that program answers.

                \(composeOptions)
                """),
        UserCommand(
            "down [FILE | APP…]", RemoveCommand.self, "remove a project or apps; --volumes also deletes their volumes",
            needs: [.key, .projectName, .upgradedCluster], mistakes: ["delete"],
            help: """
                Without apps it removes the services of FILE, or of the Compose file in this folder. In a project's \
                folder, the app of another project needs its whole name.
                """),
        UserCommand("ps [APP…]", AppsCommand.self, aliases: ["apps"], mistakes: ["list"]),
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
            needs: [.keyIfThere, .projectName, .command, .upgradedCluster],
            help: "  --build  Build the service's image first, and run the version of the Compose file."),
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
            "adopt PROJECT", summary: "take over what Docker Compose runs on this device",
            needs: [.key, .upgradedCluster],
            help: """
                Stops the project's containers, and runs the same services as apps with the same volumes. It asks first.

                \(operationNote)

                  --back  Give the project back to Docker Compose, with its newest data.
                  --yes  Don't ask.
                """),
        UserCommand(
            "load FILE", summary: "load the images of `docker save`",
            help: "Other devices get them from this one. With - it reads standard input."),
    ]

    private static let devices = [
        UserCommand(
            "status", StatusCommand.self, "show the cluster on one screen, as `poise` alone does"),
        UserCommand(
            "doctor", DoctorCommand.self, aliases: ["health"],
            mistakes: ["check", "problems", "report", "bugreport"],
            help: """
                  --report [FILE]  Write one file for a bug report, with known secrets hidden: hardware, kernel, \
                self-test, the speed of disk and ciphers, and recent problems. The FILE - is standard output.
                """),
        UserCommand("nodes", NodesCommand.self, "list the devices and their load", mistakes: ["devices"]),
        UserCommand(
            "invite NAME", InviteCommand.self, "print the join command for a new device",
            needs: [.key, .upgradedCluster],
            mistakes: ["add", "join"],
            help: """
                `poise invite` prints a join command, which installs Poise with an invitation. Run that command on \
                the new device within an hour. With --card you type nothing on the new device.

                  --card FOLDER  Write the installer and the invitation onto a newly flashed card, whose boot \
                partition is this folder on this computer. The device joins at its first boot, within 7 days unless \
                you give --hours. With - the files are printed as a tar archive.
                  --installer FILE  With --card: the installer for a device with another CPU architecture.
                """),
        UserCommand(
            "drain DEVICE", DrainCommand.self, "move all apps off a device, such as before a reboot",
            needs: [.key, .upgradedCluster]),
        UserCommand("undrain DEVICE", UndrainCommand.self, needs: [.key]),
        UserCommand("reboot [DEVICE…]", RebootCommand.self, "reboot devices one after the other", needs: [.key]),
        UserCommand(
            "upgrade ADDRESS | FILE...", UpgradeCommand.self, "install another version of Poise on all devices",
            needs: [.key],
            help: """
                ADDRESS is where the folder of a release is served. The command verifies its signature with the key \
                that the installed release has brought, and refuses an older version. Files are not checked so.

                  --key KEY  The publisher's public key for minisign, or its file. A self-built installer brings none.
                """),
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
            "uninstall", summary: "take this device out of the cluster and remove Poise", needs: [.upgradedCluster],
            help: """
                Its apps move away first, and volumes stay. The last device puts the data of folders such as ./data back beside their Compose files. You can interrupt it and run it again.

                  -y, --yes  Don't ask.
                  --force  Don't wait until the cluster lets the device go.
                """),
        UserCommand(
            "connect [DEVICE]", summary: "let this computer remember a cluster",
            help: """
                For a laptop or a CI job. DEVICE is a destination of SSH, such as pi@attic. Later commands need no \
                --host, and use another device of the cluster if that one is down. Without DEVICE it lists the devices.

                  --forget  Forget the cluster.
                  --json  Print JSON.
                """),
        UserCommand(
            "version", summary: "print the version of Poise", aliases: ["--version"],
            help: "It also names the services that have another one.\n\n"
                + "  --json  Print JSON, as `--format json` does.\n  --short  Print only the number."),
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
            "backup FILE", summary: "back up settings, key, apps and all data in one file", needs: [.upgradedCluster],
            help: """
                Saves this device's settings, the operator's key, the cluster's apps, and the data of all devices in \
                one tar archive: named volumes, anonymous volumes, and bind mounts below POISE_DATA. An app is paused \
                only for the files that have changed during the transfer. The command names what it leaves out. \
                Without the operator's key, only this device's data is saved.

                \(operationNote)

                Exit status 1 if data is missing that should be in the file, for example because a device doesn't answer. An earlier \
                FILE then stays, and the new one is FILE.incomplete.

                  --volumes NAME…  Only the data of these apps, or these volumes and bind mounts.
                  --no-volumes  No data.
                """),
        UserCommand(
            "restore APP… | FILE", summary: "restore apps, a project or the cluster from a backup",
            needs: [.projectName, .upgradedCluster],
            help: """
                With apps or a project, the command uses the backups of `poise backups`: the apps restart with their \
                data of one moment, and the present data is set aside. Without a name it restores the project in this \
                folder. With --site, on a device that was just installed, it asks for the recovery key of `poise \
                backups add`, and restores all apps.

                With a FILE of `poise backup` it restores the operator's key, data that is lost or missing, and apps. \
                Data goes to a device on which its apps may run. Apps that run, and data that the cluster has, stay as \
                they are. An app whose data is missing is named, and not started.

                \(operationNote)

                  --at TIME  The newest backup up to this time, such as "yesterday 18:00".
                  -p, --project NAME  Restore this project.
                  --with-version  Also go back to the images and settings of that time.
                  --as NAME  Run the app beside the original under this name, with volumes of its own. It publishes no \
                ports and opens no connections.
                  --from URL  Only from this place for backups.
                  --file PATH  Only print this file of the app's container, or this folder as a tar archive.
                  --site  Recreate the whole cluster from its recovery key.
                  --practice  With --site or a FILE: the apps reach only each other, and the cluster has no virtual \
                IP, alerts or backups. This is chosen by itself if a device of the original answers.
                  --replace NAME  With a FILE: also restore this app's data, or this volume or bind mount, if the \
                cluster has it. Its apps are restarted, and the present state is set aside: `poise volumes` lists it. \
                Repeatable.
                  --on DEVICE  Only this device may get data.
                  --without-data  Also start apps whose data is missing.
                  -y, --yes  Don't ask.
                """),
    ]

    /// The help only names them.
    private static let rare = [
        UserCommand("remove APP…", RemoveCommand.self, needs: [.key, .upgradedCluster]),
        UserCommand("prepare-shutdown", PrepareShutdownCommand.self),
        UserCommand(
            "maintain STEP", summary: "what the cluster runs on a device for `reboot` and `upgrade`",
            help: "The cluster starts this by itself. Its output is in /var/lib/poise-install/chore.log."),
        UserCommand("leave", LeaveCommand.self, needs: [.upgradedCluster]),
        UserCommand("rotate", RotateCommand.self),
        UserCommand("chain", ChainCommand.self),
        UserCommand("simulate", SimulateCommand.self),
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

    private static let operationNote = """
        The device goes on with the work if this command ends, and resumes it after a power cut. Type the same command \
        to watch it again. Ctrl-C cancels it.
        """

    private static let localBuildOption = """
          --build-here  On a computer outside the cluster: build there for the device's CPU, and send the layers that \
        the device lacks.
        """

    private static let composeOptions = """
        The command finds the file and the project as `docker compose` does.

          -f, --file FILE  A Compose file. Repeatable.
          --project-directory FOLDER  The folder that paths in the file begin at.
        """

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

    package static let commands = all.flatMap(\.commands)

    /// The commands of the program `planner`.
    package static let ungrouped: [any ParsableCommand.Type] = [AnswerCommand.self]
    package static let groups: [CommandGroup] = {
        var seen: Set<ObjectIdentifier> = []
        return all.map { group in
            let types = group.commands.compactMap(\.type).filter { seen.insert(ObjectIdentifier($0)).inserted }
            return CommandGroup(name: group.name, subcommands: types)
        }
    }()
}

/// A command of `poise`.
package struct UserCommand: Encodable, Sendable {
    /// What `poise` has to give it.
    package enum Need: String, Encodable, Sendable {
        /// The operator's key.
        case key
        /// The same on a device that has the key. On others it runs without.
        case keyIfThere = "key-if-there"
        /// See ``ResolvedProject``.
        case project
        /// See ``AppLookup/folderProject``.
        case projectName = "project-name"
        /// The words after the app are a command for its container, so `-h` there doesn't ask for help.
        case command
        /// It changes apps, data or members, or writes a backup: see ``UpgradeCheck``.
        case upgradedCluster = "upgraded-cluster"
    }

    private enum CodingKeys: CodingKey { case usage, summary, target, needs, aliases, mistakes, help }

    /// What the user types. The first word is the name.
    var usage: String
    /// For the list of all commands; nil for the command's abstract.
    var summary: String?
    /// The service and its command; empty if `poise` does all itself.
    package var target: [String] = []
    package var type: (any ParsableCommand.Type)?
    package var needs: [Need] = []
    package var aliases: [String] = []
    /// Words of other programs, for which this command is suggested.
    package var mistakes: [String] = []
    /// Help beside that of the service's command. A line `  OPTION  TEXT` is an option that `poise` reads itself.
    var help = ""

    package var name: String { String(usage.prefix { $0 != " " }) }

    /// Subcommands that only list need none, and neither does a device that leaves without the cluster's help.
    package func needsUpgradedCluster(with words: [String]) -> Bool {
        guard needs.contains(.upgradedCluster), name != "uninstall" || !words.contains("--force") else { return false }
        guard let type, !type.configuration.subcommands.isEmpty else { return true }
        // A mistake in the words is reported when the command runs.
        guard let chosen = try? type.parseAsRoot(words) else { return false }
        return !["list", "status"].contains(Swift.type(of: chosen)._commandName)
    }

    /// A command of planner.
    init(
        _ usage: String, _ type: any ParsableCommand.Type, _ summary: String? = nil, needs: [Need] = [],
        aliases: [String] = [], mistakes: [String] = [], help: String = ""
    ) {
        (self.usage, self.type, self.summary, target) = (usage, type, summary, ["planner", type._commandName])
        (self.needs, self.aliases, self.mistakes, self.help) = (needs, aliases, mistakes, help)
    }

    /// A command of another service, which has the same name there.
    init(_ usage: String, service: String) {
        self.usage = usage
        target = [service, name]
    }

    /// A command that only has steps on the host.
    init(_ usage: String, summary: String, needs: [Need] = [], aliases: [String] = [], help: String) {
        (self.usage, self.summary) = (usage, summary)
        (self.needs, self.aliases, self.help) = (needs, aliases, help)
    }
}
