import ArgumentParser
import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime

/// Compares the folders beside a Compose file with their volumes, and orders the shipment of the user's changes.
struct FolderShipments {
    /// The exit status if both sides have changed a file. `poise` then asks whether to replace it.
    static let conflictStatus: Int32 = 3
    private static let shownPaths = 10

    private struct Folder {
        var app: String
        var shipped: ShippedFolder
        var fingerprints: [String: String]

        func list(_ paths: [String]) -> String {
            let shown = paths.prefix(shownPaths).map { Table.printable(shipped.target + $0) }.joined(separator: ", ")
            return paths.count > shownPaths ? "\(shown) and \(paths.count - shownPaths) more" : shown
        }
    }

    private enum Answer {
        case noVolume
        case unanswered(reason: String)
        case compared(FolderComparison)
    }

    private let client: DataClient
    private var folders: [Folder] = []
    /// Those with changes to ship, and those whose device could not tell.
    private var awaited: [Folder] = []
    private var hasConflicts = false

    /// - Parameter apps: before they are encrypted.
    init(of apps: [AppSpecification], _ archives: [Digest: [UInt8]], _ client: DataClient) throws {
        self.client = client
        for app in apps {
            for folder in app.shippedFolders {
                let fingerprints = try folder.files(from: archives).mapValues(\.fingerprint)
                folders.append(Folder(app: app.name, shipped: folder, fingerprints: fingerprints))
            }
        }
    }

    /// Says on standard error what will be shipped, and what won't.
    ///
    /// - Parameter replaces: whether the user's files also replace those that the apps have changed.
    /// - Returns: the apps with their orders.
    mutating func order(for apps: [AppSpecification], replaces: Bool) async throws -> [AppSpecification] {
        guard !folders.isEmpty else { return apps }
        var site: SiteData
        // A site that is being founded has no volumes.
        do { site = try await SiteData(client.planner) } catch let problem as Problem where problem.status == 503 {
            return apps
        }
        let unrecorded = folders.map(\.shipped.volume).filter { site.home(of: $0) == nil }
        if !unrecorded.isEmpty { await site.survey(DataQuery(names: unrecorded), client) }
        var apps = apps
        for (index, app) in apps.enumerated() {
            let present = site.apps.first { $0.name == app.name }?.specification
            var tokens: [String] = []
            for folder in folders where folder.app == app.name {
                let warning = "warning: changes in \(folder.shipped.target) may not reach \(app.name), because"
                switch await compare(folder, site) {
                case .noVolume: continue
                case .unanswered(let reason):
                    Console.show("\(warning) \(reason). If they don't, run `poise up` again")
                    awaited.append(folder)
                case .compared(let comparison):
                    describe(comparison, of: folder, hasOtherFiles: present?.files != app.files)
                    guard !comparison.changed.isEmpty else { continue }
                    tokens.append(replaces ? comparison.replacingToken : comparison.token)
                    awaited.append(folder)
                    if !replaces, !comparison.conflicts.isEmpty { hasConflicts = true }
                }
            }
            if !tokens.isEmpty {
                apps[index].labels[ShippedFolder.ordersLabel] = tokens.joined(separator: ",")
            } else if present?.files == app.files {
                // Without its used orders it would be a new version.
                apps[index].labels[ShippedFolder.ordersLabel] = present?.labels[ShippedFolder.ordersLabel]
            }
        }
        return apps
    }

    func rejectConflicts() throws {
        guard hasConflicts else { return }
        Console.show(
            """
            Nothing was changed. To keep an app's file, copy it over yours with `poise cp`, or remove yours.
            To ship yours, add --replace-files. The device keeps the app's in poise-replaced-files of Docker's folder.
            """)
        throw ExitCode(Self.conflictStatus)
    }

    /// An order misses a device that was away, and data that has moved since the comparison.
    ///
    /// - Parameter apps: as they were submitted, and run now.
    /// - Returns: those that still lack changes without a conflict, with new orders.
    mutating func orderMissed(for apps: [AppSpecification]) async throws -> [AppSpecification] {
        let missed = try await compareAwaited()
        awaited = missed.map(\.folder)
        return apps.compactMap { app in
            var tokens: [String] = []
            for case (let folder, .compared(let comparison)) in missed where folder.app == app.name {
                guard comparison.conflicts.isEmpty else { continue }
                Console.show("\(app.name) has started without \(folder.list(comparison.changed)), and is restarted")
                tokens.append(comparison.token)
            }
            var app = app
            app.labels[ShippedFolder.ordersLabel] = tokens.joined(separator: ",")
            return tokens.isEmpty ? nil : app
        }
    }

    /// Whether the running apps have the user's changes. One may have written the same file while it stopped.
    func haveArrived() async throws -> Bool {
        let missed = try await compareAwaited()
        for case (let folder, .unanswered(let reason)) in missed {
            Console.show(
                "\(folder.app) may lack your changes in \(folder.shipped.target), because \(reason). "
                    + "Run `poise up` again when it answers")
        }
        for case (let folder, .compared(let comparison)) in missed {
            let reason =
                comparison.conflicts.isEmpty
                ? "its device was away, or its data has moved meanwhile: run `poise up` again"
                : "it has changed \(folder.list(comparison.conflicts)) meanwhile: to replace that, add --replace-files"
            Console.show("\(folder.app) has not got \(folder.list(comparison.changed)), because \(reason)")
        }
        return missed.isEmpty
    }

    /// The awaited folders of running apps that lack changes, or whose device doesn't tell.
    private func compareAwaited() async throws -> [(folder: Folder, answer: Answer)] {
        guard !awaited.isEmpty else { return [] }
        let site = try await SiteData(client.planner)
        var missed: [(folder: Folder, answer: Answer)] = []
        for folder in awaited where site.apps.contains(where: { $0.name == folder.app && $0.phase == .running }) {
            let answer = await compare(folder, site)
            switch answer {
            case .noVolume: continue
            case .compared(let comparison) where comparison.changed.isEmpty: continue
            case .compared, .unanswered: missed.append((folder, answer))
            }
        }
        return missed
    }

    private func compare(_ folder: Folder, _ site: SiteData) async -> Answer {
        let volume = folder.shipped.volume
        guard let device = site.device(site.home(of: volume)) ?? site.devices.first(where: { $0.hasFiles(volume) })
        else { return .noVolume }
        guard !device.isAbsent else { return .unanswered(reason: "\(device.name) is absent") }
        do {
            return .compared(try await client.compare(volume, with: folder.fingerprints, on: device.id))
        } catch let problem as Problem where problem.code == "unknown-data" {
            return .noVolume
        } catch {
            return .unanswered(reason: "\(device.name) can't compare the files (\(error))")
        }
    }

    private func describe(_ comparison: FolderComparison, of folder: Folder, hasOtherFiles: Bool) {
        if !comparison.changed.isEmpty {
            Console.show("\(folder.app): you have changed \(folder.list(comparison.changed))")
        }
        if !comparison.conflicts.isEmpty {
            Console.show("\(folder.app): the app has changed \(folder.list(comparison.conflicts)), too")
        }
        if !comparison.blocked.isEmpty {
            Console.show(
                "warning: \(folder.app) doesn't get \(folder.list(comparison.blocked)): it has a link or another kind "
                    + "of file there, or that is a journal without its database. Remove the app's file, or yours")
        }
        if hasOtherFiles, !comparison.unknown.isEmpty {
            Console.show(
                "warning: \(folder.app) doesn't get \(folder.list(comparison.unknown)): its volume has no record yet "
                    + "of who has changed that. If it was you, send it with `poise cp`")
        }
    }
}
