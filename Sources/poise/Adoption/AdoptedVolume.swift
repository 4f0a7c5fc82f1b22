import Contracts
import PlannerDocuments
import Runtime

/// An anonymous volume of a container that Docker Compose has run: `SERVICE`, `REPLICA`, `TARGET` and `PATH`, with tabs
/// between them.
struct AdoptedVolume: Codable {
    let service: String
    let replica: String
    let target: String
    /// Where this command finds its files.
    let path: String

    init(service: String, replica: String, target: String, path: String) {
        (self.service, self.replica, self.target, self.path) = (service.lowercased(), replica, target, path)
    }

    /// The app that takes the container's place, and its data at the same path. Nil if it mounts something else there.
    func successor(among apps: [AppSpecification]) -> (app: String, part: DataPart)? {
        let names = replica == "1" ? [service, "\(service)-1"] : ["\(service)-\(replica)"]
        guard let app = names.lazy.compactMap({ name in apps.first { $0.service == name } }).first else { return nil }
        guard let mount = app.volumes.first(where: { [target, target + "/"].contains($0.target) }) else {
            return (app.name, DataPart(name: DataName(kind: .image, name: app.name), target: target))
        }
        guard app.unnamedVolumes.contains(mount) else { return nil }
        return (app.name, DataPart(name: DataName(kind: .volume, name: mount.source)))
    }
}

extension DataClient {
    /// Copies the anonymous volumes of Docker Compose, which get other names in the cluster. An app that has its
    /// volume already keeps that.
    ///
    /// - Parameter device: the one that should get them, if the apps may run there.
    func takeOver(_ volumes: [AdoptedVolume], for apps: [AppSpecification], on device: String?) async throws {
        guard !volumes.isEmpty else { return }
        try await Restoration.waitForFirstReport(self)
        let site = try await SiteData(planner)
        var backup = Backup()
        backup.apps = apps.map {
            PlacedApp(specification: $0, address: IPv4Address(0), node: .zero, incarnation: 0, running: false)
        }
        var paths: [DataPart: String] = [:]
        for volume in volumes {
            guard let (app, part) = volume.successor(among: apps) else {
                Console.show("warning: no app gets the anonymous volume of \(volume.service) at \(volume.target)")
                continue
            }
            guard site.users(of: part.name).isEmpty, part.target != DataPart.singleFiles else { continue }
            let home = site.apps.first { $0.name == app }?.node ?? device ?? site.here
            backup.contents.parts.append(
                .init(part: part, folder: Self.sentFolder, device: home, apps: [app], savedAt: 0))
            paths[part] = volume.path
        }
        guard !backup.names.isEmpty else { return }
        var restoration = Restoration(backup: backup, on: nil) { part, item, device in
            let progress = TransferProgress("copying \(part.part.title) to \(device.name)", total: nil)
            try await send(files: nil, in: paths[part.part] ?? "", as: item, to: device.id, progress)
        }
        guard try await restoration.run(self, replacing: backup.names) else {
            throw InputError("an anonymous volume was not copied, so no app was changed", "see above why")
        }
        for name in backup.names where site.record(name) != nil { Self.tell(ofReplaced: name) }
    }

    static func tell(ofReplaced name: DataName) {
        Console.show(
            "warning: the cluster had \(name) already. That state is set aside, with the files that only it has: "
                + "`poise volumes` lists it, and `poise volumes bring-back` returns to it")
    }
}
