import ArgumentParser
import Compose
import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime

/// The user's word on files that both the user and an app have changed.
struct FileChoiceOptions: ParsableArguments {
    @Flag(help: "Ship your edits and deletions in a folder such as ./config, also where an app has written.")
    var replaceFiles = false

    @Flag(help: "Leave what an app has written as it is, also where you have edited or deleted the file.")
    var keepFiles = false

    @Flag(name: .shortAndLong, help: "Don't ask. Without --keep-files it means --replace-files.") var yes = false

    var choice: ShipmentPlan.Choice { keepFiles ? .keep : replaceFiles || yes ? .replace : .ask }

    func validate() throws {
        guard replaceFiles, keepFiles else { return }
        throw ValidationError("Use either --replace-files or --keep-files.")
    }
}

/// Brings edits to apps that keep their containers, as for `restart`. They have the mounts of the last `poise up`,
/// whatever the Compose file says by now.
struct FolderEdits {
    let client: OperatorClient
    /// What a client has sent. Otherwise the folders are those of this device.
    let delivered: DeliveredProject?
    let choice: ShipmentPlan.Choice

    /// Ships the changes in the apps' data.
    ///
    /// - Returns: the apps whose mounted files have changed, with these. The devices can fetch their archives.
    func bring(to apps: [AppSpecification], _ common: CommonOptions, submits: Bool) async throws -> [AppSpecification] {
        var changed: [AppSpecification] = []
        for project in Set(apps.compactMap(\.project)).sorted() {
            guard case (let folder, var known)? = try find(project) else { continue }
            let own = known.mounts.filter { mount in
                let isSent = delivered.map { $0.facts.mounts.contains { $0.target == mount.target } || mount.isContent }
                return isSent != false && apps.contains { $0.familyName == mount.app && $0.has(mount) }
            }
            var sync = FolderSync(folder, own, try DataClient(common, client), choice: choice)
            try await sync.compare()
            let chooser = DeviceChoice(planner: client.planner, apps: apps)
            try await sync.ship(chooser)
            let others = sync.stopped.subtracting(submits ? apps.map(\.name) : []).sorted()
            if !others.isEmpty { _ = try await client.order(.start, of: others, timeout: nil) }
            let new = try await withEditedFiles(apps.filter { $0.project == project }, own, folder, &known)
            changed += new
            guard submits, !new.isEmpty else { continue }
            var progress = SubmissionProgress(client, timeout: .seconds(120))
            try await progress.submit(new.map { Submission(specification: $0) }, retries: true)
            try KnownFolders().remember(known, as: folder)
        }
        return changed
    }

    private func find(_ project: String) throws -> (UserFolder, KnownFolder)? {
        guard let delivered, delivered.facts.name == project else { return try KnownFolders().folder(of: project) }
        let folder = UserFolder(delivered)
        guard let known = try KnownFolders().folder(folder, of: project) else {
            Console.show(
                "note: edits in \(delivered.folder) reach the apps after the first `poise up` from that folder")
            return nil
        }
        return (folder, known)
    }

    /// - Parameter known: gets the new state of the files.
    private func withEditedFiles(
        _ apps: [AppSpecification], _ mounts: [PathMount], _ folder: UserFolder, _ known: inout KnownFolder
    ) async throws -> [AppSpecification] {
        var packs: [(mount: PathMount, pack: FilePack)] = []
        for mount in mounts where mount.data == nil {
            guard let location = folder.location(of: mount.path), Files.exists(location) else { continue }
            let pack = try FilePack(of: try SyncedTree(location))
            guard pack?.number != mount.sent else { continue }
            let isPacked = apps.contains {
                $0.familyName == mount.app && $0.files.contains { $0.path == mount.target && $0.isPacked == true }
            }
            guard let pack, isPacked else {
                Console.show(
                    "warning: \(mount.app) gets your changes in \(Table.printable(mount.path)) only by `poise up`")
                continue
            }
            packs.append((mount, pack))
            if let index = known.mounts.firstIndex(of: mount) { known.mounts[index].noteSent(pack) }
        }
        guard !packs.isEmpty else { return [] }
        let secret = try await client.secrets().site
        // The apps of a global service must stay alike.
        let family = try await SiteData(client.planner).apps.map(\.specification).filter { app in
            packs.contains { $0.mount.app == app.familyName }
        }
        var changed: [AppSpecification] = []
        for var app in family {
            guard var plain = secret.decrypt(app) else {
                throw Failure("\(app.name) can't be read with this operator's key")
            }
            for (mount, pack) in packs where mount.app == app.familyName {
                guard let index = plain.files.firstIndex(where: { $0.path == mount.target }) else { continue }
                let rights =
                    mount.isContent
                    ? (try? FilePack(encoded: plain.files[index].content.bytes))?.entries.first?.state : nil
                plain.files[index] = mount.file(with: pack.with(rights: rights))
            }
            let kept = Set(plain.files.compactMap(\.archive))
            var archives = try plain.archiveLargeFiles()
            if plain.filesImage != app.filesImage {
                if !kept.isEmpty { archives.merge(try await client.migrator.archives(of: app)) { $1 } }
                try await client.migrator.sendFiles(of: plain, archives)
            }
            app.files = secret.encrypt(plain).files
            changed.append(app)
        }
        return changed
    }
}

extension AppSpecification {
    /// A rollback may have brought a version with other mounts.
    fileprivate func has(_ mount: PathMount) -> Bool {
        guard let data = mount.data else { return files.contains { $0.path == mount.target } }
        return volumes.contains { $0.target == mount.target && DataName($0) == data }
    }
}

extension FilePack {
    /// For a secret or config, whose owner and mode are those of the Compose file.
    fileprivate func with(rights: FileState?) -> FilePack {
        guard let rights, var entry = entries.first else { return self }
        (entry.state.mode, entry.state.owner, entry.state.group) = (rights.mode, rights.owner, rights.group)
        return FilePack([entry])
    }
}

extension Invocation {
    /// For `restart` and `start` on a client: the device must get the files of the project in the user's folder.
    mutating func readFolderForEdits() throws {
        guard !isHere, let project = UserProject(choice, offering: nil) else { return }
        try read(project)
        guard let facts = try deliveredProject()?.facts, !facts.mountsOwnFiles, !facts.hasContentFiles else { return }
        (document, handover.project) = (nil, nil)
    }
}
