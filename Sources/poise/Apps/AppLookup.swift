import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime

/// How all commands find the app that a user means.
enum AppLookup {
    private static let project = TaskLocal<String?>(wrappedValue: nil)

    /// The Compose project of the user's folder, or the one that the options before the command choose.
    static var folderProject: String? { project.get() }

    /// Runs a command with this ``folderProject``.
    static func inFolder(of name: String?, _ command: () async throws -> Void) async throws {
        try await project.withValue(name?.isEmpty == true ? nil : name, operation: command)
    }

    /// The app `SERVICE.PROJECT` can be called `SERVICE`, if there is only one, or if one belongs to the project.
    ///
    /// - Returns: nil if the word means none of the names.
    static func name(
        _ word: String, among names: [String], project: String? = folderProject
    ) throws(InputError) -> String? {
        let word = word.lowercased()
        if let exact = [word, "\(word).\(project ?? "")"].first(where: names.contains) { return exact }
        let found = Set(names.filter { $0.hasPrefix(word + ".") }).sorted()
        guard found.count < 2 else {
            throw InputError("several apps are called `\(word)`", "use one of \(found.joined(separator: ", "))")
        }
        return found.first
    }

    static func unknown(_ word: String, among names: [String]) -> InputError {
        InputError(
            "there is no app `\(Table.printable(String(word.lowercased().prefix(80))))`",
            suggestion(for: word, among: names) ?? "`poise ps` lists the apps")
    }

    /// Asks for the nearest names; nil if none is near.
    static func suggestion(for word: String, among names: [String]) -> String? {
        let typed = String(word.lowercased().prefix(80))
        let close = Set(names).sorted().filter { name in
            let compared = typed.contains(".") ? name[...] : name.prefix { $0 != "." }
            return compared.hasPrefix(typed + "-") || compared.difference(from: typed).count <= min(2, typed.count / 2)
        }
        return close.isEmpty ? nil : "did you mean \(close.prefix(3).joined(separator: " or "))?"
    }
}

extension [AppStatus] {
    func app(named word: String, project: String? = AppLookup.folderProject) throws(InputError) -> AppStatus {
        if let exact = first(where: { $0.name == word.lowercased() }) { return exact }
        let name = try AppLookup.name(word, among: map(\.wholeName), project: project)
        guard let app = first(where: { $0.wholeName == name }) else {
            throw AppLookup.unknown(word, among: map(\.wholeName))
        }
        return app
    }

    func apps(ofProject project: String) throws(InputError) -> [AppStatus] {
        let apps = filter { $0.project == project }
        guard !apps.isEmpty else {
            throw InputError(
                "no app belongs to the project `\(Table.printable(String(project.prefix(80))))`",
                "`poise ps` lists the apps")
        }
        return apps
    }
}

extension SiteClient {
    func app(named word: String) async throws -> AppStatus { try await apps().app(named: word) }
}

extension AppStatus {
    fileprivate var wholeName: String { fullName ?? name }

    /// Its name in its project.
    var service: String { project.map { String(wholeName.dropLast($0.count + 1)) } ?? wholeName }

    /// The node that has its container.
    func runningNode() throws(InputError) -> String {
        guard let node, phase == .running || phase == .moving else {
            throw InputError("\(name) doesn't run", "`poise explain \(name)` says why")
        }
        return node
    }
}

/// Some apps, or all of a project.
struct AppSelection: ParsableArguments {
    @Argument(
        help: ArgumentHelp(
            "An app, or a service with all its replicas. Without one, the apps of the project in this folder.",
            valueName: "app"))
    var names: [String] = []

    @Option(
        name: [.customShort("p"), .long, .customLong("project-name")],
        help: "The Compose project, instead of the one in this folder.")
    var project: String?

    /// - Parameters:
    ///   - orAll: whether all apps are meant if the user names none and is in no project's folder.
    ///   - mayBeNone: whether a whole project that has no apps is no error.
    func apps(_ planner: SiteClient, orAll: Bool = false, mayBeNone: Bool = false) async throws -> [AppStatus] {
        var all = try await planner.apps()
        if let project = project ?? (names.isEmpty ? AppLookup.folderProject : nil) {
            if mayBeNone, names.isEmpty, !all.contains(where: { $0.project == project }) { return [] }
            all = try all.apps(ofProject: project)
        } else if names.isEmpty, !orAll {
            throw InputError("this folder has no Compose project", "name an app, or a project with -p")
        }
        return try await Self.apps(named: names, among: all, planner)
    }

    /// All, without names.
    static func apps(named names: [String], among all: [AppStatus], _ planner: SiteClient) async throws -> [AppStatus] {
        var chosen: Set<String> = []
        for word in names { chosen.formUnion(try await Self.apps(meantBy: word, all, planner)) }
        return all.filter { names.isEmpty || chosen.contains($0.name) }
    }

    private static func apps(meantBy word: String, _ all: [AppStatus], _ planner: SiteClient) async throws -> [String] {
        // By the whole name of their service. Only its specification tells the replica `web-2` from a service `web-2`.
        var apps = Dictionary(all.map { ($0.wholeName, [$0.name]) }, uniquingKeysWith: +)
        let service = String(word.lowercased().prefix { $0 != "." })
        for app in all where app.wholeName.hasPrefix(service + "-") {
            guard let own = try await planner.specification(of: app.name) else { continue }
            guard own.replicatedService ?? own.options.global?.service == service else { continue }
            apps[service + (app.project.map { ".\($0)" } ?? ""), default: []].append(app.name)
        }
        return try AppLookup.name(word, among: Array(apps.keys)).flatMap { apps[$0] } ?? [all.app(named: word).name]
    }
}

/// Chooses one replica of a service, as Docker Compose numbers them.
struct ReplicaOption: ParsableArguments {
    @Option(help: ArgumentHelp("This replica of the service: 2 is `web-2`.", valueName: "number")) var index: UInt16?

    /// - Parameter word: `web` or `web.shop`.
    func name(of word: String) -> String {
        guard let index, index > 1 else { return word }
        let service = word.prefix { $0 != "." }
        return "\(service)-\(index)\(word.dropFirst(service.count))"
    }
}

/// For a list of apps. Docker Compose says `--format json` for `--json`.
struct FormatOptions: ParsableArguments {
    enum Format: String, ExpressibleByArgument, CaseIterable { case table, json }

    @Flag(help: "Print JSON.") var json = false
    @Option(help: .hidden) var format = Format.table

    var isJSON: Bool { json || format == .json }
}
