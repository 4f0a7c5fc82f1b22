import ArgumentParser
import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct BackupsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backups", abstract: "Back up all apps each hour with restic, and see how old the backups are.",
        subcommands: [
            Status.self, Add.self, Remove.self, Now.self, List.self, Test.self, Check.self, Line.self,
        ],
        defaultSubcommand: Status.self)

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show the newest backup of each app, and its newest restore test.")

        @Flag(help: "Print JSON.") var json = false
        @OptionGroup var common: CommonOptions

        private struct Output: Encodable {
            var target, secondTarget: String?
            var chores: [ChoreRecord]
        }

        func run() async throws {
            let planner = try SiteClient(common)
            let care = try await planner.care()
            let (settings, chores) = (care.settings, care.chores.filter(\.kind.isOfBackups))
            let output = Output(
                target: settings.target?.name, secondTarget: settings.secondTarget?.name, chores: chores)
            if json { return print(try JSON.pretty(output)) }
            guard settings.target != nil else {
                return print("The cluster makes no backups: sudo poise backups add URL")
            }
            let apps = try await planner.apps().map(\.name)
            let texts = settings.targets.map { target in
                let own = chores.filter { settings.target(at: $0.place) == target }
                return Self.text(of: target, own, apps: apps, now: care.time)
            }
            print(texts.joined(separator: "\n\n"))
        }

        private static func text(of target: BackupTarget, _ chores: [ChoreRecord], apps: [String], now: Int64) -> String
        {
            func record(_ kind: Chore.Kind, _ subject: String) -> ChoreRecord? {
                chores.first { $0.kind == kind && $0.subject == subject }
            }
            func age(_ record: ChoreRecord?) -> String {
                record.map { $0.doneAt > 0 ? "\(Amount.time(max(0, now - $0.doneAt))) ago" : "not yet" } ?? "-"
            }
            let rows = (apps + [Chore.site]).map { name in
                let (backup, trial) = (record(.backup, name), record(.trial, name))
                let shown = Chore.shown(name)
                return [shown, backup == nil ? "off" : age(backup), backup?.note ?? "", age(trial), trial?.note ?? ""]
            }
            let check = record(.check, Chore.site)
            let note = check.flatMap { $0.note.isEmpty ? nil : " (\($0.note))" } ?? ""
            let failures = chores.compactMap { chore in
                let work = chore.kind == .trial ? "restore test" : chore.kind.rawValue
                return chore.failure.map {
                    "✗ The last \(work) of \(chore.subject) has failed \(Table.printable($0))"
                }
            }
            let table = Table(["APP", "BACKUP", "", "RESTORE TEST", ""], rows).text
            let parts = ["Backups go to \(target.name). Last check: \(age(check))\(note).", table] + failures
            return parts.joined(separator: "\n\n")
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Send backups to this place from now on.",
            discussion: """
                \(BackupAddress.forms)

                The command asks for passwords, or reads them from standard input, one in each line. Then it prints \
                the recovery key, which you must keep. A cluster has up to two places. A third replaces the one that \
                was added first, whose backups stay as they are.
                """)

        @Argument(help: ArgumentHelp("Where backups go.", valueName: "url")) var address: String
        @Option(help: ArgumentHelp("Trust this certificate of the server, or of its CA.", valueName: "file"))
        var cacert: String?
        @OptionGroup var operatorOptions: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let client = try OperatorClient(operatorOptions, common)
            let secrets = try await client.secrets()
            var new = try BackupAddress(
                address, secrets, here: try await client.planner.ownName(), ask: Console.secret)
            if let cacert { try new.trust(cacert) }
            let before = try await client.planner.care().settings.targets.map(\.name)
            try await client.sendBackups(to: new)
            let after = try await client.planner.care().settings.targets.map(\.name)
            for name in before where !after.contains(name) { Console.show("\(name) gets no more backups.") }
            Console.show(
                """
                Backups go to \(after.joined(separator: " and to ")), the first one now: `poise backups` shows them.
                This is the recovery key. Keep it secret, and outside of the cluster. With it, `poise restore --site` \
                on a new device brings everything back:
                """)
            print(new.line(client.key, secrets))
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Make no more backups. Those that exist stay.")

        @Argument(help: ArgumentHelp("Only to this place.", valueName: "url")) var address: String?
        @OptionGroup var operatorOptions: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let client = try OperatorClient(operatorOptions, common)
            let old = try await client.planner.backupTargets(named: address)
            try await client.changeCare { $0.targets.removeAll(where: old.contains) }
            for target in old { print("\(target.name) gets no more backups") }
        }
    }

    struct Line: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Print the recovery key of each place again.", discussion: "`poise backups key` is the same.",
            aliases: ["key"])

        @OptionGroup var operatorOptions: OperatorOptions
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let client = try OperatorClient(operatorOptions, common)
            let secrets = try await client.secrets()
            for target in try await client.planner.backupTargets() {
                print(try BackupAddress(target, secrets.site).line(client.key, secrets))
            }
        }
    }

    struct Now: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Make a backup at once, and wait for it.")

        @OptionGroup var request: ChoreRequest

        func run() async throws { try await request.run(.backup) }
    }

    struct Test: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Run a restore test: restore apps beside the originals, start them without a network, and "
                + "wait until they work. The cluster does so each week."
        )

        @OptionGroup var request: ChoreRequest

        func run() async throws { try await request.run(.trial) }
    }

    struct Check: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Verify today's part of the backups, and remove old ones. The cluster does so each night.")

        @OptionGroup var request: ChoreRequest

        func run() async throws { try await request.run(.check) }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List the backups, the oldest first.")

        @Argument(help: "Only those of this app.") var app: String?
        @Option(help: ArgumentHelp("Only those at this place.", valueName: "url")) var from: String?
        @Flag(help: "Print JSON.") var json = false
        @OptionGroup var common: CommonOptions

        func run() async throws {
            let (planner, migrator) = (try SiteClient(common), try LocalClient("migrator", common))
            let repository = try await Repository(planner, migrator, from: from)
            let history = repository.history
            let entries =
                try app.map { history.entries(of: try repository.app(named: $0)) }
                ?? history.entries.filter { !$0.apps.isEmpty }
            if json { return print(try JSON.pretty(entries)) }
            let clock = try await planner.care().settings.clock
            let rows = entries.map { entry in
                let place = repository.targets.count > 1 ? ["at \(repository.target(of: entry.id).name)"] : []
                let notes =
                    place
                    + entry.apps.filter { entry.emptyStart(of: $0) != nil }.map { "after an empty start of \($0)" }
                    + (history.isComplete(entry) ? [] : ["without the rest of its project"])
                let apps = entry.apps.joined(separator: " ")
                return ["\(clock.local(entry.time))", String(entry.id.prefix(8)), apps, notes.joined(separator: "; ")]
            }
            print(Table(["TIME", "ID", "APPS", ""], rows).text)
            if history.isShared {
                Console.show("Another cluster with the same key has backups here, too. Its backups are not listed.")
            }
        }
    }
}

struct UpdateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "update", abstract: "Let apps with `poise.update: nightly` look for a newer image now.",
        discussion: "An app that gets one is watched for ten minutes, and the next app waits for that.")

    @OptionGroup var request: ChoreRequest

    func run() async throws { try await request.run(.image) }
}

/// Makes chores due, and shows how they end.
struct ChoreRequest: ParsableArguments {
    @Argument(help: ArgumentHelp("Only this app.", valueName: "app")) var names: [String] = []
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func run(_ kind: Chore.Kind) async throws {
        let client = try OperatorClient(operatorOptions, common)
        if kind != .image { _ = try await client.planner.backupTargets() }
        var subjects: [String] = []
        for app in kind == .check
            ? [] : try await AppSelection.apps(named: names, among: try await client.planner.apps(), client.planner)
        {
            let own = try await client.planner.specification(of: app.name)
            if kind == .image ? own?.updatesItself == true : own?.backupInterval != nil {
                subjects.append(app.name)
            } else if !names.isEmpty {
                throw InputError(
                    "\(app.name) \(kind == .image ? "doesn't update itself" : "gets no backups")",
                    kind == .image
                        ? "give it the label `poise.update: nightly`, or use `poise up --pull`"
                        : "it has the label `poise.backup: off`")
            }
        }
        if kind == .backup { subjects = try await withProjects(subjects, client.planner) }
        if kind == .backup || kind == .check { subjects.append(Chore.site) }
        guard !subjects.isEmpty else { return print("No app has such a label.") }
        try await client.send(.care(.ask(kind, subjects: subjects)), for: try await client.head())
        if try await !follow(kind, subjects, client.planner) { throw ExitCode.failure }
    }

    /// With the running apps that are saved at the same moment.
    private func withProjects(_ subjects: [String], _ planner: SiteClient) async throws -> [String] {
        let (care, apps) = (try await planner.care(), try await planner.apps())
        let projects = apps.filter { subjects.contains($0.name) }.compactMap(\.project)
        let saved = care.chores.filter { $0.kind == .backup }.map(\.subject)
        let others = apps.filter {
            $0.phase == .running && saved.contains($0.name) && projects.contains($0.project ?? "")
        }
        return Set(subjects + others.map(\.name)).sorted()
    }

    /// - Returns: whether all are done.
    private func follow(_ kind: Chore.Kind, _ subjects: [String], _ planner: SiteClient) async throws -> Bool {
        var (open, isDone, news) = (Set(subjects), true, ContinuousClock.now)
        var progress = try RemoteProgress(.backup, common)
        // By subject, the places whose result is printed. One need not wait for the other.
        var told: [String: Set<UInt8?>] = [:]
        while !open.isEmpty {
            let (care, nodes, apps) = (try await planner.care(), try await planner.nodes(), try await planner.apps())
            let lost = kind == .backup ? (try? await planner.data())?.filter(\.isLost).flatMap(\.apps) ?? [] : []
            for subject in open.sorted() {
                let records = care.chores.filter { $0.kind == kind && $0.subject == subject }
                let app = apps.first { $0.name == subject }
                let silent = nodes.first { $0.absent && $0.name == app?.node && kind != .trial }
                let obstacle =
                    silent.map { "because \($0.name) is silent" }
                    ?? (lost.contains(subject) ? "because its data is lost" : nil)
                    ?? (kind == .image && app?.isWorking != true ? "because it doesn't run" : nil)
                let ended = records.filter { $0.number == nil || obstacle != nil }
                for record in ended {
                    let place = records.count > 1 ? " at \(care.settings.target(at: record.place)?.name ?? "")" : ""
                    guard told[subject, default: []].insert(record.place).inserted else { continue }
                    progress.end()
                    let failure = record.number == nil ? record.failure : obstacle
                    let result = failure.map { "failed \($0)" } ?? (record.note.isEmpty ? "done" : record.note)
                    print(Table.printable("\(Chore.shown(subject))\(place): \(result)"))
                    isDone = isDone && failure == nil
                    news = .now
                }
                if records.allSatisfy({ told[subject]?.contains($0.place) == true }) { open.remove(subject) }
            }
            if kind == .backup {
                let waiting = apps.filter { open.contains($0.name) }
                let backups = care.chores.filter { $0.kind == .backup }
                let numbers = backups.filter { open.contains($0.subject) }.compactMap(\.number)
                let joint = backups.filter { $0.number.map(numbers.contains) == true }.map(\.subject)
                await progress.show(waiting.map(\.name), with: joint, on: nodes.filter { !$0.absent }.map(\.name))
            }
            if .now - news > .seconds(20) {
                let names = open.sorted().map(Chore.shown).joined(separator: ", ")
                Console.show("waiting for \(names). It also goes on without this command")
                news = .now
            }
            if !open.isEmpty { try await Task.sleep(for: .milliseconds(300)) }
        }
        return isDone
    }
}

extension Chore {
    /// A chore's subject, for people.
    fileprivate static func shown(_ subject: String) -> String { subject == site ? "(cluster)" : subject }
}

extension SiteClient {
    func ownName() async throws -> String {
        let placement = try await placement()
        return placement.nodes.first { $0.id == placement.here }?.name ?? ""
    }

    /// - Parameter word: the beginning of one's name; nil for all.
    func backupTargets(named word: String? = nil, withFormer: Bool = false) async throws -> [BackupTarget] {
        let settings = try await care().settings
        let all = settings.targets + (withFormer ? settings.formerTargets ?? [] : [])
        guard !all.isEmpty else {
            throw InputError("the cluster makes no backups", "begin with: sudo poise backups add URL")
        }
        guard let word else { return all }
        let exact = all.filter { $0.name == word }
        let found = exact.isEmpty ? all.filter { $0.name.hasPrefix(word) } : exact
        guard found.count == 1 else {
            throw InputError("that is not one of the places", "write \(all.map(\.name).joined(separator: " or "))")
        }
        return found
    }
}

extension OperatorClient {
    /// Has a device open or make the repository, and only then tells the chain.
    func sendBackups(to address: BackupAddress) async throws {
        let target = try await openRepository(at: address)
        try await changeCare { settings in
            settings.targets = (settings.targets.filter { $0.name != target.name } + [target]).suffix(2)
        }
    }

    func openRepository(at address: BackupAddress) async throws -> BackupTarget {
        let (head, name) = (try await head(), try await planner.ownName())
        let witnesses = try await planner.nodes().filter { $0.witness == true }.map(\.name)
        guard
            let device = head.members.first(where: { $0.name == address.device ?? name && !witnesses.contains($0.name) }
            )
        else {
            throw InputError(
                "no device `\(address.device ?? "")` can keep backups",
                "`poise nodes` lists the devices. A witness needs sftp:")
        }
        try await shareSecret()
        let secrets = try await secrets()
        let query = BackupQuery(try address.target(secrets.site))
        Console.show("trying \(address.name)")
        let request = ClientRequest(
            "POST", .unix(migrator.socket), "/backups/repositories?node=\(device.id)",
            headers: try await sign("open-backups", app: "", arguments: [], for: device.id),
            body: try JSON.encode(query), timeout: .seconds(300))
        do { try await migrator.client.send(request).successful() } catch let problem as Problem
            where problem.code == "refused" && !address.access.sshKey.isEmpty
        {
            throw InputError(
                problem.detail,
                "give its password, or add this line to the user's .ssh/authorized_keys there:\n\(SSHKey(secrets).line)"
            )
        }
        return query.target
    }
}
