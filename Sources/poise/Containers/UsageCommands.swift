import ArgumentParser
import Contracts
import Glibc
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// What the devices say about the containers of apps.
private struct DeviceAnswers {
    var byApp: [String: ContainerUsage] = [:]
    /// One sentence for each device that has not answered.
    var failures: [String] = []

    init(_ apps: [AppStatus], isMeasured: Bool, _ migrator: LocalClient) async {
        let answers = await withTaskGroup(of: (String, Result<[ContainerUsage], any Error>).self) { group in
            for node in Set(apps.compactMap(\.node)) {
                group.addTask {
                    do {
                        return (node, .success(try await migrator.get("/containers?node=\(node)&usage=\(isMeasured)")))
                    } catch {
                        return (node, .failure((error as? Problem)?.concerning(node) ?? error))
                    }
                }
            }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
        for app in apps { byApp[app.name] = (try? answers[app.node ?? ""]?.get())?.first { $0.app == app.name } }
        for case .failure(let error) in answers.values {
            failures.append(Table.printable("\(error)"))
        }
    }

    func showFailures() { failures.sorted().forEach(Console.show) }
}

/// A figure of another device, which may be missing or absurd.
private func amount(_ bytes: Int64?) -> String { bytes.map { Amount.bytes(min(max(0, $0), 1 << 60)) } ?? "-" }

struct StatsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "stats", abstract: "Show what running apps use of their devices.",
        discussion: """
            CPU is in percent of one core. NETWORK (received / sent) and DISK (read / written) count from the \
            container's start on its \
            device. Without an app or project it shows all apps.
            """)

    private struct Row: Encodable {
        var node: String?
        var usage: ContainerUsage
    }

    @OptionGroup var selection: AppSelection
    @Flag(help: "Show it once, as --json does. Otherwise it is renewed until you press Ctrl-C.") var noStream = false
    @Flag(name: .shortAndLong, help: "Also list apps that don't run.") var all = false
    // Docker Compose needs it for what is always so here.
    @Flag(help: .hidden) var noTrunc = false
    @OptionGroup var output: FormatOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let (planner, migrator) = (try SiteClient(common), try LocalClient("migrator", common))
        while true {
            let apps = try await selection.apps(planner, orAll: true).filter { all || $0.phase.isPlaced }
            let answers = await DeviceAnswers(apps, isMeasured: true, migrator)
            let rows = apps.map {
                Row(node: $0.node, usage: answers.byApp[$0.name] ?? ContainerUsage(app: $0.name, imageID: ""))
            }
            let isOnce = noStream || output.isJSON
            let clear = !isOnce && isatty(STDOUT_FILENO) == 1 ? "\u{1B}[H\u{1B}[J" : ""
            Console.write(Array((clear + (output.isJSON ? try JSON.pretty(rows) : Self.table(rows)) + "\n").utf8))
            answers.showFailures()
            if isOnce { throw answers.failures.isEmpty ? ExitCode.success : .failure }
            try await Task.sleep(for: .seconds(1))
        }
    }

    private static func table(_ rows: [Row]) -> String {
        let cells = rows.map { row -> [String] in
            let usage = row.usage
            return [
                usage.app, row.node ?? "-", usage.cpuMillicores.map { "\($0 / 10).\($0 % 10) %" } ?? "-",
                "\(amount(usage.memoryBytes)) / \(amount(usage.memoryLimit))",
                "\(amount(usage.received)) / \(amount(usage.sent))",
                "\(amount(usage.read)) / \(amount(usage.written))", usage.processes.map { "\($0)" } ?? "-",
            ]
        }
        return Table(["APP", "NODE", "CPU", "MEMORY / LIMIT", "NETWORK", "DISK", "PIDS"], cells, rightAligned: [2, 6])
            .text
    }
}

struct ImagesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "images", abstract: "List the images that the containers of apps run.",
        discussion:
            "ID and SIZE are those that Docker has on the app's device. Without an app or project it shows all apps.")

    private struct Row: Encodable {
        var app, image: String
        var node, id: String?
        var bytes: Int64?

        var shortID: String? { id.map { String($0.drop { $0 != ":" }.dropFirst().prefix(12)) } }
    }

    @OptionGroup var selection: AppSelection
    @Flag(name: .shortAndLong, help: "Print only the IDs.") var quiet = false
    @OptionGroup var output: FormatOptions
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let apps = try await selection.apps(try SiteClient(common), orAll: true)
        let answers = await DeviceAnswers(apps, isMeasured: false, try LocalClient("migrator", common))
        let rows = apps.map { app in
            let found = answers.byApp[app.name]
            return Row(app: app.name, image: app.image, node: app.node, id: found?.imageID, bytes: found?.imageBytes)
        }
        if output.isJSON {
            print(try JSON.pretty(rows))
        } else if quiet {
            for id in Set(rows.compactMap { $0.id?.split(separator: ":").last }).sorted() {
                print(Table.printable(String(id)))
            }
        } else {
            let cells = rows.map { [$0.app, $0.node ?? "-", $0.image, $0.shortID ?? "-", amount($0.bytes)] }
            print(Table(["APP", "NODE", "IMAGE", "ID", "SIZE"], cells, rightAligned: [4]).text)
        }
        answers.showFailures()
        if !answers.failures.isEmpty { throw ExitCode.failure }
    }
}

struct PullCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pull", abstract: "Get the newest images of apps from their registries.",
        discussion: """
            The apps go on as they are. The next `up` on this device updates those that have a newer image \
            now, and the other devices get \
            it from here. `up --pull` does both at once. An image that came from no registry is skipped.
            """)

    enum Policy: String, ExpressibleByArgument, CaseIterable { case always, missing }

    @OptionGroup var selection: AppSelection
    @Flag(name: .shortAndLong, help: "Print only errors.") var quiet = false
    @Flag(help: "End with status 0 also if an image can't be pulled.") var ignorePullFailures = false
    @Flag(help: "Also get the images of the apps that these depend on.") var includeDeps = false
    @Option(help: "With `missing` nothing is pulled, because a device gets an app's image by itself.")
    var policy = Policy.always
    // Docker Compose needs it for what is always so here.
    @Flag(help: .hidden) var ignoreBuildable = false
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let (planner, migrator) = (try SiteClient(common), try LocalClient("migrator", common))
        let chosen = try await specifications(planner)
        if chosen.isEmpty, !quiet { Console.show("the project has no apps yet: `poise up` gets their images") }
        guard policy == .always else { return }
        var hasFailed = false
        for (image, apps) in Dictionary(grouping: chosen, by: \.image).sorted(by: { $0.key < $1.key }) {
            let earlier = apps.compactMap(\.imageDigests)
            if !quiet { Console.show("pulling \(image)") }
            do {
                let newest: ImageDigests = try await migrator.send(
                    "POST", "/images/pulls?name=\(ClientRequest.escaped(image))",
                    body: try JSON.encode(Array(Set(earlier))),
                    timeout: .seconds(1_800)
                ).decode()
                let old = apps.filter { $0.imageDigests?.isSame(as: newest) != true }.map(\.name).joined(
                    separator: ", ")
                let news = old.isEmpty ? "is up to date" : "is newer now: `poise up` updates \(old)"
                if !quiet { print("\(image) \(news)") }
            } catch let problem as Problem {
                guard earlier.isEmpty || earlier.contains(where: { $0.registry != nil }) else {
                    if !quiet { print("\(image) is skipped: it came from no registry") }
                    continue
                }
                let needsLogin = ["auth", "denied"].contains { problem.detail.lowercased().contains($0) }
                let advice =
                    needsLogin
                    ? "If its registry wants a password, run `docker login` and `docker pull`"
                    : "Check its name, and this device's network"
                Console.show("\(image) can't be pulled: \(Table.printable(problem.detail)). \(advice)")
                hasFailed = true
            }
        }
        if hasFailed, !ignorePullFailures { throw ExitCode.failure }
    }

    private func specifications(_ planner: SiteClient) async throws -> [AppSpecification] {
        var waiting = try await selection.apps(planner, mayBeNone: true).map(\.name)[...]
        var found: [AppSpecification] = []
        while let name = waiting.popFirst() {
            guard !found.contains(where: { $0.name == name }), let app = try await planner.specification(of: name)
            else { continue }
            found.append(app)
            if includeDeps { waiting += app.dependencies.map(\.app) }
        }
        return found
    }
}

extension ImageDigests {
    /// Also if it is that for another processor architecture.
    func isSame(as other: ImageDigests) -> Bool {
        content == other.content || registry != nil && registry == other.registry
    }
}
