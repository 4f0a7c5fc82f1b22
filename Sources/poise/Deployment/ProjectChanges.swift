import Compose
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime

/// What a submission changes in the site.
struct ProjectChanges {
    enum Kind: String, Encodable {
        case added, changed, unchanged
        case notInFile = "not-in-file"
        /// A replica of a service that has fewer now.
        case surplus
    }

    struct App: Encodable {
        var name: String
        var change: Kind
        /// What differs, for a changed app.
        var details: [String] = []
    }

    var apps: [App]
    /// Whether this device had all blocks when it compared.
    private let isOfNewestState: Bool
    /// Whether an app brings newer files of its project, though it may be unchanged.
    private var hasNewSource = false

    func names(_ change: Kind) -> [String] { apps.filter { $0.change == change }.map(\.name) }

    /// Also looks for the other apps of the content's project, if it has one.
    init(_ content: ComposeFile.Content, _ planner: SiteClient) async throws {
        let submitted = content.apps
        isOfNewestState = (try? await planner.head())?.isUpToDate == true
        let existing: [AppStatus] = try await planner.apps()
        let names = Set(existing.map(\.name))
        apps = []
        for app in submitted {
            guard names.contains(app.name) else {
                apps.append(App(name: app.name, change: .added))
                continue
            }
            guard let old = try await planner.specification(of: app.name) else { continue }
            let details = Self.differences(old, app)
            if old.source != app.source { hasNewSource = true }
            apps.append(App(name: app.name, change: details.isEmpty ? .unchanged : .changed, details: details))
        }
        let inFile = Set(submitted.map(\.name))
        guard let project = content.project else { return }
        for app in existing where app.project == project && !inFile.contains(app.name) {
            let present = try await planner.specification(of: app.name)
            if let global = present?.options.global, content.inactiveServices.contains(global.service) { continue }
            let service = present?.replicatedService
            if content.leavesAlone(app.name) || content.unselected.contains(where: { $0.service == service }) {
                continue
            }
            let isSurplus = (submitted + content.kept).contains { $0.service == service }
            apps.append(App(name: app.name, change: isSurplus ? .surplus : .notInFile))
        }
    }

    /// Whether an order for these apps would change nothing, so that no device need write a block for it. Only a device
    /// that has the cluster's newest state can tell.
    func isSettled(_ submitted: [AppSpecification], _ planner: SiteClient) async -> Bool {
        let unchanged = Set(names(.unchanged))
        guard isOfNewestState, !hasNewSource, submitted.allSatisfy({ unchanged.contains($0.name) }),
            let statuses = try? await planner.apps()
        else {
            return false
        }
        let steady = statuses.filter {
            $0.phase == .running && $0.condition == nil && $0.isStopped != true && $0.isUpdateWaiting != true
        }
        guard unchanged.isSubset(of: steady.map(\.name)) else { return false }
        return (try? await planner.health())?.status == .pass
    }

    /// The names of the fields that differ. Values are shown only for the image, as others may be secret.
    static func differences(_ old: AppSpecification, _ new: AppSpecification) -> [String] {
        var old = old
        old.labels[AppSpecification.commitLabel] = new.labels[AppSpecification.commitLabel]
        // An edit of mounted files sets this label.
        if old.files != new.files {
            old.labels[AppSpecification.recreationLabel] = new.labels[AppSpecification.recreationLabel]
        }
        let sealed = Set(old.sealed ?? []).symmetricDifference(new.sealed ?? []).map(\.name)
        (old.sealed, old.source) = (new.sealed, new.source)
        return zip(Mirror(reflecting: old).children, Mirror(reflecting: new).children).compactMap { before, after in
            let name = after.label ?? ""
            guard sealed.contains(name) || !isEqual(before.value, after.value) else { return nil }
            if name == "imageDigests" { return old.image == new.image ? "a newer image" : nil }
            return name == "image" ? "image: \(old.image) → \(new.image)" : name
        }
    }

    /// Two equal dictionaries can be different as texts. An optional without a value can only be compared as a text.
    private static func isEqual(_ a: Any, _ b: Any) -> Bool {
        if let a = a as? AnyHashable, let b = b as? AnyHashable { return a == b }
        return "\(a)" == "\(b)"
    }

    var table: String {
        let signs: [Kind: String] = [.added: "+", .changed: "~", .unchanged: " ", .notInFile: "-", .surplus: "-"]
        let rows = apps.map { app in
            let details = app.change == .notInFile ? "no longer in the file" : app.details.joined(separator: ", ")
            return [signs[app.change] ?? "", app.name, app.change == .notInFile ? "" : app.change.rawValue, details]
        }
        return Table(["", "APP", "CHANGE", "DETAILS"], rows).text
    }
}
