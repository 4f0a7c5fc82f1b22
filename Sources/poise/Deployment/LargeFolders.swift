import Compose
import Contracts
import Glibc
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

/// Copies the folders beside a Compose file that are too large to come with an app into their volumes, once.
/// An adoption copies the small ones, too, because files that come with an app have neither times nor links. It also
/// copies anonymous volumes, which get other names in the cluster.
struct LargeFolders {
    private static let chunkSize = 256 << 10
    /// The files' place in the archive.
    private static let archiveFolder = "data/folder"

    let content: ComposeFile.Content
    let client: DataClient

    /// - Parameters:
    ///   - device: the one that should get them, if the apps may run there.
    ///   - adopts: whether Docker Compose has just run with the folders. Then they are newer than any volume.
    func takeOver(on device: String?, adopts: Bool, volumes: [AdoptedVolume]) async throws {
        let folders = content.folders.filter { $0.value.isLarge || adopts && hasShippedFiles($0.key) }
        guard !folders.isEmpty || !volumes.isEmpty else { return }
        try await Restoration.waitForFirstReport(client)
        let site = try await SiteData(client.planner)
        var backup = Backup()
        backup.apps = content.apps.map {
            PlacedApp(specification: $0, address: IPv4Address(0), node: .zero, incarnation: 0, running: false)
        }
        var paths: [DataPart: String] = [:]
        func add(_ part: DataPart, of apps: [String], from path: String) {
            let home = site.apps.first { apps.contains($0.name) }?.node ?? device ?? site.here
            backup.contents.parts.append(
                .init(part: part, folder: Self.archiveFolder, device: home, apps: apps, savedAt: 0))
            paths[part] = path
        }
        for volume in volumes {
            guard let (app, part) = volume.successor(among: content.apps) else {
                Console.show("warning: no app gets the anonymous volume of \(volume.service) at \(volume.target)")
                continue
            }
            let holdsFiles = content.apps.contains {
                $0.name == app && !$0.singleFiles.isEmpty && $0.options.global == nil
            }
            guard holdsFiles || volume.target != DataPart.singleFiles else { continue }
            if site.users(of: part.name).isEmpty { add(part, of: [app], from: volume.path) }
        }
        for (volume, folder) in folders.sorted(by: { $0.key < $1.key }) {
            let name = DataName(kind: .volume, name: volume)
            guard site.record(name) == nil || adopts && site.users(of: name).isEmpty else {
                if folder.isLarge, folder.isWritten { Console.show(Self.note(onKept: folder, volume)) }
                continue
            }
            let users = content.apps.filter { $0.data.contains(name) }
            add(DataPart(name: name), of: users.map(\.name), from: folder.location)
        }
        guard !backup.names.isEmpty else { return }
        var restoration = Restoration(backup: backup, on: nil) { part, item, device in
            try await send(paths[part.part] ?? "", as: item, to: device)
        }
        guard try await restoration.run(client, replacing: backup.names) else {
            throw InputError("a folder of the project was not copied, so no app was changed", "see above why")
        }
        for name in backup.names where site.record(name) != nil {
            Console.show(
                "warning: the cluster had \(name) already. That state is set aside, with the files that only it has: "
                    + "`poise volumes` lists it, and `poise volumes bring-back` returns to it")
        }
    }

    /// False for the folder of a global service, because each device needs its own copy.
    private func hasShippedFiles(_ volume: String) -> Bool {
        let users = content.apps.filter { $0.data.contains(DataName(kind: .volume, name: volume)) }
        let folders = users.flatMap(\.shippedFolders).filter { $0.volume.name == volume }
        return users.allSatisfy { $0.options.global == nil }
            && folders.contains { $0.entries.count > 1 || $0.entries.first?.archive != nil }
    }

    private static func note(onKept folder: FolderVolume, _ volume: String) -> String {
        "note: the app goes on with its volume \(volume). \(folder.path) is too large to be compared with that, so "
            + "what you change there doesn't reach the app: use `poise cp`"
    }

    private func send(_ path: String, as item: DataRequest.Item, to device: SiteData.Device) async throws {
        let options = "--format=posix --numeric-owner --sparse --xattrs --xattrs-include='*' --warning=no-file-ignored"
        let quoted = "'\(path.replacing("'", with: "'\\''"))'"
        // For single files, an adoption makes a folder of links to them.
        let links = item.part.target == DataPart.singleFiles ? "--dereference --hard-dereference" : ""
        let command = "tar -c \(options) \(links) --transform='s,^\\.,\(Self.archiveFolder),S' -C \(quoted) ."
        guard let opened = popen(command, "re") else { throw FileError("read", path) }
        nonisolated(unsafe) var tar: UnsafeMutablePointer<FILE>? = opened
        defer { if let tar { pclose(tar) } }
        let title = item.part.name.kind == .image ? item.part.title : path
        let progress = TransferProgress("copying \(title) to \(device.name)", total: nil)
        let chunks = AsyncThrowingStream<[UInt8], any Error> {
            guard let file = tar else { return nil }
            let chunk = [UInt8](unsafeUninitializedCapacity: Self.chunkSize) {
                $1 = fread($0.baseAddress, 1, Self.chunkSize, file)
            }
            progress.add(chunk.count)
            guard chunk.isEmpty else { return chunk }
            tar = nil
            guard pclose(file) == 0 else {
                throw InputError("\(path) has changed meanwhile, or can't be read", "stop the programs that use it")
            }
            return nil
        }
        try await client.send(chunks, as: item, to: device.id)
    }
}
