import Contracts
import Logging
import MigratorCore
import MigratorStorage
import Runtime

/// Clears away the containers of apps whose move a block has confirmed. Their files stay as spare replicas, and become
/// the standby at once if the site has chosen this device for that.
struct Departure: Sendable {
    /// Milliseconds. The chain takes a standby for as new as its receipt, so files of an older pause aren't offered.
    private static let freshTime: Int64 = 30_000

    let source: HandoffSource
    let containers: ContainerOperations
    let replicas: ReplicaStore
    let placements: PlacementReader
    let receipts: ReceiptSender

    private struct Retired {
        var app: String
        var folders: [AppFolder]
        var image: ImageIdentity
    }

    /// - Parameter group: each app that has moved, with its container.
    func finish(_ group: [(app: String, container: String)]) async throws {
        for (app, _) in group where containers.data.ledger[filesHolderOf: app] != nil {
            await optionally { try containers.data.setFilesHolder(.volume, of: app) }
        }
        var retired: [Retired] = []
        await optionally { retired = try await retire(group) }
        // Data that they share can be removed only when the last container is gone.
        for (app, container) in group.reversed() {
            _ = try await containers.remove(app, [container], gracefully: false, volumes: true)
        }
        for app in retired { await optionally { try await promote(app) } }
    }

    /// A spare only saves time later, so the move ends without one if need be.
    private func optionally(_ body: () async throws -> Void) async {
        do { try await body() } catch { replicas.log.info("the files of an app that has moved are not kept: \(error)") }
    }

    /// - Returns: the apps that have no folder which belongs to another of the group.
    private func retire(_ group: [(app: String, container: String)]) async throws -> [Retired] {
        var all: [Retired] = []
        for (app, id) in group {
            guard let container = try await source.docker.container(id),
                let image = try await source.docker.image(container.Image)
            else { return [] }
            all.append(Retired(app: app, folders: try await source.folders(of: container), image: ImageIdentity(image)))
        }
        let owned = AppFolder.distribute(all.map(\.folders))
        for ((app, container), folders) in zip(group, owned) {
            var taken = folders.filter { $0.data == nil }
            for folder in folders {
                guard let name = folder.data, try await containers.data.isRemoved(name, with: group.map(\.container))
                else { continue }
                if let links = folder.links { try await runBlocking { try links.separate() } }
                taken.append(folder)
            }
            try await replicas.retire(taken, of: container, app)
        }
        return zip(all, owned).filter { $0.folders.count == $1.count }.map(\.0)
    }

    private func promote(_ retired: Retired) async throws {
        let placement = try await placements.current()
        guard let placed = placement.apps.first(where: { $0.specification.name == retired.app }) else { return }
        let id = AppIncarnation(app: retired.app, incarnation: placed.incarnation)
        let folders = placed.specification.protected(retired.folders)
        guard let age = source.pauses.milliseconds(of: id), age < Self.freshTime else { return }
        let takenAt = WallClock.nowMilliseconds() - age
        guard placed.copyTargets.contains(placement.here),
            try await replicas.promoteRetired(folders, of: placed.specification, retired.image)
        else { return }
        receipts.reportCopy(id, takenAt: takenAt)
    }
}
