import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct StopCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "stop", abstract: "Stop apps, and keep their containers.",
        discussion: """
            An app stops before those that it depends on, and has the time of its stop_grace_period. It stays \
            stopped until `start` or \
            `up`. With `restart: always` it also starts when its device does, as with Docker.
            """)

    @OptionGroup var options: RunStateOptions
    @OptionGroup var stop: StopOptions

    func run() async throws { try await options.order(.stop, timeout: stop.timeout) }
}

struct StartCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "start", abstract: "Start apps that were stopped or have ended.",
        discussion: """
            They get your changes in the files and folders that they mount. Stopped apps that they depend on are \
            started first. Exit status 1 if an app doesn't come to run.
            """)

    @OptionGroup var options: RunStateOptions
    @OptionGroup var start: StartOptions
    @OptionGroup var files: FileChoiceOptions

    func prepare(_ invocation: inout Invocation) throws { try invocation.readFolderForEdits() }

    func run(_ invocation: Invocation) async throws {
        try await options.bringEdits(before: .start, invocation, files)
        try await options.order(.start, watches: start.wait)
    }
}

struct RestartCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "restart", abstract: "Stop apps and start them again.",
        discussion: """
            They keep their containers, and get your changes in the files and folders that they mount. Changes of the \
            Compose file need `up`. Exit status 1 if an app doesn't come to run.
            """)

    @OptionGroup var options: RunStateOptions
    @OptionGroup var stop: StopOptions
    @OptionGroup var start: StartOptions
    @Flag(help: "Don't restart the apps that have `restart: true` for these in `depends_on`.") var noDeps = false
    @OptionGroup var files: FileChoiceOptions

    func prepare(_ invocation: inout Invocation) throws { try invocation.readFolderForEdits() }

    func run(_ invocation: Invocation) async throws {
        try await options.bringEdits(before: .restart, invocation, files)
        guard noDeps, try await hasDependents() else {
            return try await options.order(.restart, timeout: stop.timeout, watches: start.wait)
        }
        try await options.checkData(before: .restart)
        // The chain restarts an app's dependents with it, but doesn't stop or start them.
        try await OperatorClient(options.operatorOptions, options.common).changeAsWhole {
            try await options.order(.stop, timeout: stop.timeout)
            try await options.order(.start, watches: start.wait)
        }
    }

    private func hasDependents() async throws -> Bool {
        let planner = try SiteClient(options.common)
        let names = try await options.selection.apps(planner).map(\.name)
        return try await planner.placement().apps.map(\.specification).contains { app in
            !names.contains(app.name) && app.dependencies.contains { $0.restarts == true && names.contains($0.app) }
        }
    }
}

struct KillCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kill", abstract: "Stop apps at once, as `stop -t 0` does, or send them another signal.")

    @OptionGroup var options: RunStateOptions
    @Option(name: .shortAndLong, help: "The signal, such as HUP.") var signal = "SIGKILL"
    // Docker Compose needs it for what is always so here.
    @Flag(help: .hidden) var removeOrphans = false

    func run() async throws {
        guard let number = ContainerSession.signal(named: signal) else {
            throw InputError("there is no signal \(Table.printable(String(signal.prefix(20))))", "`kill -l` lists them")
        }
        guard number != ContainerSession.signal(named: "KILL") else {
            return try await options.order(.stop, timeout: 0)
        }
        let planner = try SiteClient(options.common)
        for chosen in try await options.selection.apps(planner) where !chosen.hasExited {
            let app = try await planner.arrivedApp(named: chosen.name)
            var session = ContainerSession(.signal, app: app.name)
            session.signal = number
            let client = try await SessionClient(on: try app.runningNode(), options.operatorOptions, options.common)
            try await client.run(session) { _ in }
        }
    }
}

struct WaitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "wait", abstract: "Wait until one of these apps ends, and exit with its status.",
        discussion: "A move is no end. A stop and a crash are, also if the app is started again.")

    @OptionGroup var selection: AppSelection
    @Flag(help: "Then remove all apps of its project.") var downProject = false
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let planner = try SiteClient(common)
        let client = downProject ? try OperatorClient(operatorOptions, common) : nil
        let app = try await firstToEnd(of: try await selection.apps(planner).map(\.name), planner)
        let status = try await exitStatus(of: app, planner)
        print("\(app.name) has exited with status \(status)")
        if let client {
            let all = try await app.project.map(planner.apps().apps(ofProject:)) ?? [app]
            try await client.changeAsWhole { try await client.remove(all.map(\.name)) }
        }
        throw ExitCode(status)
    }

    private func firstToEnd(of names: [String], _ planner: SiteClient) async throws -> AppStatus {
        while true {
            let height = try await planner.head().height
            let apps = try await planner.apps().filter { names.contains($0.name) }
            let ended = apps.first { !$0.isWanted && $0.isStopping != true || $0.condition?.isCrash == true }
            if let ended { return ended }
            if let removed = names.first(where: { name in !apps.contains { $0.name == name } }) {
                throw InputError("\(removed) was removed", "`poise events --since 1h \(removed)` shows when")
            }
            try await planner.awaitBlock(after: height)
        }
    }

    /// The chain has only the status of a crash, and doesn't name the device of an app that has failed.
    private func exitStatus(of app: AppStatus, _ planner: SiteClient) async throws -> Int32 {
        if app.phase == .completed { return 0 }
        if let status = app.condition?.exitCode { return status }
        let migrator = try LocalClient("migrator", common)
        let present = try await planner.nodes().filter(\.present).map(\.name)
        for node in app.node.map({ [$0] }) ?? present {
            let containers: [ContainerUsage]? = try? await migrator.get("/containers?node=\(node)")
            if let status = containers?.first(where: { $0.app == app.name })?.exitCode {
                return Int32(clamping: status)
            }
        }
        Console.show("no device has the container of \(app.name) any more: \(Table.printable(app.reason))")
        return ExitCode.failure.rawValue
    }
}

struct StopOptions: ParsableArguments {
    @Option(
        name: .shortAndLong,
        help: ArgumentHelp("Kill an app after this time, instead of its stop_grace_period.", valueName: "seconds"))
    var timeout: UInt16?
}

struct StartOptions: ParsableArguments {
    @Flag(help: "Also wait until the apps are healthy, or have run for three seconds if they have no health check.")
    var wait = false
}

/// Orders that apps stop or start, and waits until their devices have done it.
struct RunStateOptions: ParsableArguments {
    @OptionGroup var selection: AppSelection
    @Option(help: ArgumentHelp("How long to wait for an app. The order holds also after that.", valueName: "seconds"))
    var waitTimeout: UInt32 = 300
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    func order(_ verb: RunVerb, timeout: UInt16? = nil, watches: Bool = false) async throws {
        let client = try OperatorClient(operatorOptions, common)
        _ = try await client.head()
        try await checkData(before: verb)
        let names = Set(try await selection.apps(client.planner).map(\.name)).sorted()
        let isDone = try await client.order(
            verb, of: names, timeout: timeout, watches: watches, within: .seconds(waitTimeout))
        guard isDone else { throw ExitCode.failure }
    }

    fileprivate func bringEdits(before verb: RunVerb, _ invocation: Invocation, _ files: FileChoiceOptions) async throws
    {
        let client = try OperatorClient(operatorOptions, common)
        let apps = try await client.planner.specifications(of: try await selection.apps(client.planner))
        guard apps.contains(where: { !$0.files.isEmpty || !$0.data.isEmpty }) else { return }
        // New mounted files start an app that has stopped.
        if apps.contains(where: { !$0.files.isEmpty }) { try await checkData(before: verb) }
        let running = try await client.planner.apps().filter(\.phase.isRunning).map(\.name)
        let delivered = try invocation.deliveredProject()
        try await DeliveredProject.repeatingAfterConflict { replaces in
            let choice = replaces || invocation.handover.replacesFiles == true ? .replace : files.choice
            let changed = try await FolderEdits(client: client, delivered: delivered, choice: choice)
                .bring(to: apps, common, submits: true).map(\.name).filter(running.contains)
            guard verb == .start, !changed.isEmpty else { return }
            Console.show("restarting \(changed.joined(separator: ", ")) with your changes")
            _ = try await client.order(.restart, of: changed, timeout: nil)
        }
    }

    /// Refuses to start apps beside another writer of their data.
    fileprivate func checkData(before verb: RunVerb) async throws {
        guard verb != .stop else { return }
        let client = try DataClient(common)
        var apps: [AppSpecification] = []
        for app in try await selection.apps(client.planner) where verb == .restart || !app.phase.isRunning {
            if let found = try await client.planner.specification(of: app.name) { apps.append(found) }
        }
        if apps.contains(where: { !$0.exclusiveData.isEmpty }) { try await client.check(PlannedStart(apps: apps)) }
    }
}

extension OperatorClient {
    /// - Returns: whether all devices have done it.
    func order(
        _ verb: RunVerb, of names: [String], timeout: UInt16?, watches: Bool = false,
        within limit: Duration = .seconds(300)
    ) async throws -> Bool {
        // The chain knows in which order apps stop, start and restart. With several orders, some would be restarted
        // twice.
        try await sendAfterMove(.run(verb, apps: names, timeout: timeout), for: try await head(), within: limit)
        let silent = try await planner.nodes().filter(\.absent).map(\.name)
        let stuck = try await planner.apps().filter { app in
            names.contains(app.name) && silent.contains(app.node ?? "") && (verb != .stop || app.isStopping == true)
        }
        for app in stuck {
            Console.show("\(app.node ?? "") doesn't answer: switch it on, and it will \(verb) \(app.name)")
        }
        var progress = SubmissionProgress(self, timeout: limit)
        let others = names.filter { name in !stuck.contains { $0.name == name } }
        return try await progress.wait(for: others, watches: watches) && stuck.isEmpty
    }
}
