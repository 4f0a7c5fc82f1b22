import ArgumentParser
import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct RollbackCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rollback",
        abstract: "Undo the last update of apps or of a project, with the data of that moment.",
        discussion: """
            The data of the services that an app depends on goes back only with --deps. It works for seven days after \
            the update. \
            If the app has got a new image within the last day, it goes back to the image before that.

            The present version is kept in turn, so a second rollback can undo the first. Its data stays set aside \
            until you remove it. The next `poise up` brings what the Compose file says.
            """)

    @Argument(help: ArgumentHelp("Apps or a project. Without any, the project in this folder.", valueName: "app"))
    var names: [String] = []
    @Option(name: .shortAndLong, help: "The Compose project, instead of the one in this folder.") var project: String?
    @Option(help: ArgumentHelp("Go back to this version of `poise history`.", valueName: "version")) var to: UInt64?
    @Flag(help: "Go on with the present data. The earlier version may not be able to read it.") var keepData = false
    @Flag(help: "Also bring back the data of the services that it depends on.") var deps = false
    @Flag(help: "Leave that data as it is, which is the default.") var noDeps = false
    @Flag(name: .shortAndLong, help: "Don't ask.") var yes = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func validate() throws {
        if deps, keepData || noDeps { throw ValidationError("--deps can't be used with --keep-data or --no-deps.") }
    }

    func run() async throws {
        let client = try DataClient(common, try OperatorClient(operatorOptions, common))
        guard let orders = client.operatorClient else { return }
        let care = try await client.planner.care()
        var site = try await SiteData(client.planner)
        let history = VersionHistory(care, present: site.apps.map(\.specification))
        let versions = try history.choose(names, project: project ?? AppLookup.folderProject, number: to)
        try mentionUndoneRollbacks(among: versions)
        let keepsNone = versions.allSatisfy {
            $0.hasPresentData == true || history.present($0.specification.name)?.keepsEarlierData == false
        }
        let scope: Reversion.Scope = keepData || keepsNone ? .none : deps ? .all : .own
        if scope != .none { site = try await SiteData.whole(client) }
        let states = scope.states(of: versions.map { $0.states ?? [Self.state(ofFormat3: $0, site)] })
            .filter { history.present($0.app) != nil }
        for state in states {
            try Self.checkKept(state, isOwn: versions.contains { $0.specification.name == state.app }, site)
        }
        let consequences = history.consequences(of: versions, states)
        for line in consequences { Console.show(line) }
        if scope == .own { try Self.mentionDependencies(of: versions, changesNothing: consequences.isEmpty) }
        let losers = scope == .none ? [] : Self.losers(of: states, site)
        try await client.announceStart(of: losers + versions.map(\.specification.name))
        if !losers.isEmpty { try confirm(losers, states, site, try await orders.secrets().site) }
        try await gatherData(of: states, site, client)
        let numbers = versions.compactMap(\.number)
        if numbers.count == versions.count {
            try await orders.send(
                .care(.revert(Reversion(versions: numbers, scope: scope))), for: try await orders.head())
            try await client.watchExchanges(since: care, site)
        } else {
            for app in versions.map(\.specification.name) {
                try await orders.send(
                    .care(.rollBack(app: app, withData: !losers.isEmpty)), for: try await orders.head())
            }
        }
        var progress = SubmissionProgress(orders, timeout: .seconds(600))
        guard try await progress.wait(for: Set(states.map(\.app) + losers).sorted()) else { throw ExitCode.failure }
        for state in states where versions.contains(where: { $0.specification.name == state.app }) {
            guard try await client.planner.specification(of: state.app) == state.specification else {
                throw InputError("\(state.app) doesn't run in its earlier version", "`poise ps` says why")
            }
            print("\(state.app) is back at its earlier version")
        }
        guard !losers.isEmpty else { return }
        print("The earlier data of \(losers.joined(separator: ", ")) is back.")
        print("What was written since stays set aside until you remove it: see `poise volumes`.")
        let now = VersionHistory(try await client.planner.care(), present: [])
        for app in versions.map(\.specification.name) {
            guard let number = now.versions(of: app).last?.number else { continue }
            print("To undo this rollback: poise rollback \(app) --to \(number)\(deps ? " --deps" : "")")
        }
    }

    /// Names the services whose data the update may have converted, and that stays as it is.
    private static func mentionDependencies(of versions: [CareStatus.Previous], changesNothing: Bool) throws {
        let others = versions.flatMap { $0.states ?? [] }.filter { !$0.data.isEmpty }.map(\.app)
        let names = Set(others).subtracting(versions.map(\.specification.name)).sorted().joined(separator: ", ")
        guard !names.isEmpty else { return }
        guard !changesNothing else {
            throw InputError("only the data of \(names) is left to go back", "add --deps if you want that")
        }
        Console.show(
            "The data of \(names) stays as it is, because --deps is not given. If the update has converted it, "
                + "`poise volumes bring-back` still has its earlier state after this rollback.")
    }

    /// A second rollback brings back what the first has replaced. With `--deps`, the user may expect the opposite.
    private func mentionUndoneRollbacks(among versions: [CareStatus.Previous]) throws {
        // Only a rollback replaces a version as it is ordered.
        for version in versions where version.orderedAt != nil && version.orderedAt == version.replacedAt {
            let app = version.specification
            let hasOthers = version.states?.dropFirst().isEmpty == false
            guard !deps || hasOthers || app.dependencies.isEmpty else {
                throw InputError(
                    "this would undo the last rollback of \(app.name), which has set back no data of other services",
                    "`poise volumes bring-back SERVICE` sets that back. To undo the rollback, leave out --deps")
            }
            Console.show("This undoes a rollback of \(app.name).")
        }
    }

    /// The chain has not recorded what was kept.
    private static func state(ofFormat3 version: CareStatus.Previous, _ site: SiteData) -> KeptState {
        let app = version.specification
        let excluded = app.volumes.filter { app.excludedPaths.contains($0.target) }.compactMap(DataName.init)
        let written = site.records.filter { record in
            record.apps.contains(app.name) && record.networkSource == nil && !excluded.contains(record.name)
                && (record.name.kind == .image || app.data.contains(record.name) && !app.onlyReads(record.name))
        }
        return KeptState(
            specification: app, node: site.device(version.node)?.id ?? .zero, number: version.incarnation,
            data: written.map(\.name))
    }

    /// - Throws: ``InputError`` if a device doesn't have the state.
    private static func checkKept(_ state: KeptState, isOwn: Bool, _ site: SiteData) throws(InputError) {
        let device = site.devices.first { $0.id == state.node }
        let kept = device?.stored.filter { $0.part.aside == "updated-\(state.number)" } ?? []
        let home = device?.name ?? "its device"
        for stored in kept where stored.app == state.app && stored.changedAt ?? 0 > stored.setAsideAt ?? .max {
            Console.show(
                "warning: media files in \(stored.part.name) were changed in place since the update, and "
                    + "won't go back. "
                    + "After the rollback, `poise doctor` on \(home) names them")
        }
        guard let missing = state.data.first(where: { name in !kept.contains { $0.part.name.contains(name) } }) else {
            return
        }
        let cause = device?.problem ?? "could not take the snapshot or has needed its room, as its migrator's log says"
        throw InputError(
            "the earlier state of \(missing) is not there: \(home) \(cause)",
            "\(isOwn ? "add --keep-data" : "leave out --deps"), and then bring older data back with "
                + "`poise restore \(state.app) --at TIME`")
    }

    /// The apps whose files go back.
    private static func losers(of states: [KeptState], _ site: SiteData) -> [String] {
        let withFiles = states.filter { $0.specification.files.contains(where: \.isChangeable) }.map(\.app)
        return Set(states.flatMap(\.data).flatMap(site.users).map(\.name) + withFiles).sorted()
    }

    private func confirm(_ losers: [String], _ states: [KeptState], _ site: SiteData, _ secret: SiteSecret) throws {
        for app in site.apps.map({ secret.decrypt($0.specification) ?? $0.specification }) {
            for state in states where !state.data.isEmpty && app.isForeignClient(of: state.specification) {
                Console.show("warning: \(app.name) of another project uses \(state.app), too.")
            }
        }
        let question = "will restart, without what was written since the update. That is set aside. Continue?"
        guard yes || Console.confirms("\(losers.joined(separator: " and ")) \(question)") else {
            throw InputError("nothing was changed", "answer yes, or add --yes")
        }
    }

    /// Brings the present data to the devices with the earlier states, where it is set aside.
    private func gatherData(of states: [KeptState], _ site: SiteData, _ client: DataClient) async throws {
        for state in states where !state.data.isEmpty {
            let now = try await SiteData(client.planner)
            guard let device = site.devices.first(where: { $0.id == state.node }),
                state.data.contains(where: { now.home(of: $0) != device.name })
            else { continue }
            Console.show("the earlier data of \(state.app) is on \(device.name), so it moves there first")
            if now.apps.contains(where: { $0.name == state.app && $0.isPlaced }) {
                var move = AppMove(app: state.app, node: device.name, operatorOptions: operatorOptions, common: common)
                do { try await move.run() } catch {
                    // The rollback ends its processes anyway.
                    Console.show("trying that again with a restart")
                    move.restart = true
                    try await move.run()
                }
            } else {
                try await client.move(state.data, to: device, site)
            }
        }
    }
}
