import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// The earlier versions of apps, and which of them a rollback takes.
struct VersionHistory {
    /// Milliseconds after a new image in which changed settings count as attempts to make that work.
    private static let repairTime: Int64 = 86_400_000
    /// Milliseconds that an update is assumed to have taken, if format 3 has recorded only its end.
    private static let updateTime: Int64 = 600_000

    private let care: CareStatus
    private let apps: [AppSpecification]

    init(_ care: CareStatus, present: [AppSpecification]) {
        self.care = care
        apps = present
    }

    func present(_ app: String) -> AppSpecification? { apps.first { $0.name == app } }

    /// The oldest first.
    func versions(of app: String) -> [CareStatus.Previous] { care.previous.filter { $0.specification.name == app } }

    /// The one that a rollback takes without `--to`.
    func usual(of app: AppSpecification) -> CareStatus.Previous? {
        let own = versions(of: app.name)
        // After an update that has failed its trial, only data is left to go back.
        guard own.last?.specification != app else { return own.last }
        guard let other = own.last(where: { !$0.specification.hasSameImage(as: app) }) else { return own.last }
        // An image that a rollback has brought back is not new. Only a rollback replaces a version as it is ordered.
        let isImageNew = other.orderedAt != other.replacedAt && care.time - (other.replacedAt ?? 0) < Self.repairTime
        return isImageNew ? other : own.last
    }

    /// An app's name comes before a project's.
    ///
    /// - Returns: the oldest first.
    func choose(_ words: [String], project: String?, number: UInt64?) throws -> [CareStatus.Previous] {
        guard !words.isEmpty || project != nil else {
            throw InputError("this folder has no Compose project", "name an app, or a project with -p")
        }
        var chosen: [CareStatus.Previous] = []
        for word in words.isEmpty ? [project ?? ""] : words {
            let name = words.isEmpty ? nil : try AppLookup.name(word, among: apps.map(\.fullName), project: project)
            let meant = apps.filter { name == nil ? $0.project == word.lowercased() : $0.fullName == name }
            guard !meant.isEmpty else { throw AppLookup.unknown(word, among: apps.map(\.fullName)) }
            let found = try number.map { try [version($0, among: meant)] } ?? lastUpdate(of: meant)
            guard !found.isEmpty else {
                throw InputError(
                    "\(name ?? word) was not updated in the last seven days",
                    "for older data, use `poise restore \(name ?? word) --at TIME`")
            }
            chosen += found
        }
        return care.previous.filter { version in
            chosen.contains { $0.specification.name == version.specification.name && $0.number == version.number }
        }
    }

    private func version(_ number: UInt64, among apps: [AppSpecification]) throws(InputError) -> CareStatus.Previous {
        guard let found = apps.flatMap({ versions(of: $0.name) }).first(where: { $0.number == number }) else {
            throw InputError("\(apps[0].name) has no version \(number)", "`poise history \(apps[0].name)` lists them")
        }
        return found
    }

    /// Updates of several apps count as one unless one had ended before the others were ordered.
    private func lastUpdate(of apps: [AppSpecification]) -> [CareStatus.Previous] {
        let last = apps.compactMap { versions(of: $0.name).last }.sorted { $0.replacedAt ?? 0 > $1.replacedAt ?? 0 }
        var begin = last.first?.replacedAt ?? 0
        for version in last {
            guard let end = version.replacedAt, end >= begin else { break }
            begin = min(begin, version.orderedAt ?? end - Self.updateTime)
        }
        return apps.filter { versions(of: $0.name).last?.replacedAt ?? 0 >= begin }.compactMap(usual)
    }

    /// What a rollback changes, for people.
    func consequences(of versions: [CareStatus.Previous], _ states: [KeptState]) -> [String] {
        states.compactMap { state in
            let own = versions.first { $0.specification.name == state.app }
            let source = versions.first { $0.states?.contains { $0.app == state.app } ?? false } ?? own
            guard let now = present(state.app), let time = source?.replacedAt else { return nil }
            let changes = own != nil || !now.hasSameImage(as: state.specification) ? state.specification : now
            let parts = Self.differences(changes, now) + (state.data.isEmpty ? [] : ["data"])
            guard !parts.isEmpty else { return nil }
            let date = care.settings.clock.local(time)
            let what = [parts.dropLast().joined(separator: ", "), parts.last ?? ""].filter { !$0.isEmpty }
            return "\(state.app) goes back to its \(what.joined(separator: " and ")) of \(date)."
        }
    }

    /// Values are never named, because they may be secret.
    static func differences(_ old: AppSpecification, _ new: AppSpecification) -> [String] {
        (old.hasSameImage(as: new) ? [] : ["image"]) + (changedSettings(old, new).isEmpty ? [] : ["settings"])
    }

    /// The names of the fields that differ, besides the image.
    static func changedSettings(_ old: AppSpecification, _ new: AppSpecification) -> [String] {
        var rest = old
        (rest.image, rest.imageDigests) = (new.image, new.imageDigests)
        return ProjectChanges.differences(rest, new)
    }
}

struct HistoryCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "history", abstract: "List the versions that apps can go back to.",
        discussion: """
            An app has up to three, for seven days each. One of them is always that with its last other image. If the \
            project's folder is in a Git repository, each version has the commit from which `poise up` made it. The \
            ending `-dirty` means that tracked files of the folder differed from that commit.
            """)

    @OptionGroup var selection: AppSelection
    @Flag(help: "Print JSON.") var json = false
    @OptionGroup var common: CommonOptions

    private struct Row: Encodable {
        var app: String
        /// For `poise rollback --to`; nil for the present one.
        var version: UInt64?
        var replacedAt: Int64?
        var image: String
        var imageDigest: Digest?
        var commit: String?
        /// From the present version.
        var differences: [String] = []
        var changedSettings: [String] = []
        /// The apps whose data goes back with it.
        var dataOf: [String] = []
        var isDefault = false

        init(_ app: AppSpecification) {
            self.app = app.name
            image = app.image
            imageDigest = app.imageDigests?.content
            commit = app.labels[AppSpecification.commitLabel]
        }
    }

    /// As for a rollback, a name that is no app's may be a project's.
    private func apps(_ planner: SiteClient) async throws -> [AppStatus] {
        do { return try await selection.apps(planner, orAll: true) } catch let error as InputError {
            let members = try await planner.apps().filter { selection.names == [$0.project ?? ""] }
            guard !members.isEmpty else { throw error }
            return members
        }
    }

    func run() async throws {
        let planner = try SiteClient(common)
        let care = try await planner.care()
        let history = VersionHistory(care, present: [])
        var rows: [Row] = []
        for name in try await apps(planner).map(\.name) {
            guard let app = try await planner.specification(of: name) else { continue }
            rows.append(Row(app))
            for version in history.versions(of: name).reversed() {
                var row = Row(version.specification)
                (row.version, row.replacedAt) = (version.number, version.replacedAt)
                row.differences = VersionHistory.differences(version.specification, app)
                row.changedSettings = VersionHistory.changedSettings(version.specification, app)
                row.dataOf = version.states?.filter { !$0.data.isEmpty }.map(\.app) ?? []
                row.isDefault = history.usual(of: app)?.number == version.number
                rows.append(row)
            }
        }
        if json { return print(try JSON.pretty(rows)) }
        let hasCommits = rows.contains { $0.commit != nil }
        let cells = rows.map { row -> [String] in
            let version = row.version.map { "\($0)" } ?? (row.replacedAt == nil ? "present" : "-")
            let marked = row.isDefault ? "\(version) *" : version
            let end = row.replacedAt.map { "\(care.settings.clock.local($0))" } ?? ""
            let image = row.imageDigest.map { "\(row.image) (\($0.short))" } ?? row.image
            let differences: [String] = row.differences.filter { $0 != "settings" } + row.changedSettings
            let lists = [differences, row.dataOf].map { $0.joined(separator: ", ") }
            let commit: [String] = hasCommits ? [row.commit ?? ""] : []
            return [row.app, marked, end, image] + lists + commit
        }
        let titles = ["APP", "VERSION", "RAN UNTIL", "IMAGE", "DIFFERS IN", "WITH DATA OF"]
        print(Table(titles + (hasCommits ? ["COMMIT"] : []), cells).text)
        if rows.contains(where: \.isDefault) {
            Console.show("\n* `poise rollback APP` takes this one. --to VERSION picks another.")
        }
    }
}
