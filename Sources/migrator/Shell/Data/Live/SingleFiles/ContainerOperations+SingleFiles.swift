import Contracts
import Identity
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// Passes an app's single files from one of its containers to the next. Each step can be repeated.
extension ContainerOperations {
    /// For a new container, which has the shipped files and has not run.
    func inheritSingleFiles(of placed: PlacedApp, in id: String, fromStandby: Bool = false) async throws {
        let app = placed.specification
        guard data.mountsSingleFiles(app) else { return }
        let isReplaced =
            try restoredFiles.areWaiting(for: app.name)
            || app.singleFiles.contains {
                try restoredContent(of: $0, for: placed) != nil
            }
        let isForced = app.getsRounds || placed.hasImageVolumes == true
        try await passSingleFiles(of: app.name, to: id, isForced: isForced, fromStandby: fromStandby) { _ in
            if isReplaced { return .nothing }
            return fromStandby || data.ledger[filesHolderOf: app.name] == .restored ? .restored : .unlessEdited
        }
    }

    /// For a stopped container, which may be the earlier version after an update that has failed.
    func regainSingleFiles(in container: AppContainer) async throws {
        guard !data.ledger.holdsFiles(container.id, of: container.app) else { return }
        try await passSingleFiles(of: container.app, to: container.id, isForced: false) { links in
            switch data.ledger[filesHolderOf: container.app] {
            case .restored: .restored
            // Only the failed version has changed them, so there was no earlier state to keep.
            case .container where try !links.hasChanges(): .nothing
            default: .unlessEdited
            }
        }
    }

    private func passSingleFiles(
        of app: String, to id: String, isForced: Bool, fromStandby: Bool = false,
        _ choose: (SingleFileLinks) throws -> SingleFileLinks.Inheritance
    ) async throws {
        guard let container = try await docker.container(id), let links = try await data.singleFiles(of: container)
        else { return }
        let inheritance = try choose(links)
        // A standby has each file and its journals from one moment.
        if !fromStandby {
            try await data.collectSingleFiles(of: app)
            try await runBlocking { try setAsideUnpairedJournals(links, of: app) }
        }
        // Docker makes the folders around them in the layer, with the owners and modes that the image has.
        try await unpack(try links.journalsOfBoundFiles().map { AppFile(path: $0) }, in: id)
        let hasFiles = links.isData
        if hasFiles { try await docker.waitUntilUnmounted(id) }
        try await runBlocking { [data, restoredFiles] in
            try SingleFileLinks.changing.withLock { _ in
                try links.takeOver(inheritance, isForced: isForced) { try restoredFiles.setAside($0, of: $1, in: app) }
                try data.change { $0[filesHolderOf: app] = .volume }
            }
        }
        // After a power cut, a layer with the shipped files must not pass for the newest.
        if hasFiles { try await docker.writeToDisk(container, in: data.dockerRoot) }
        try data.setFilesHolder(.container(id), of: app)
    }

    private func setAsideUnpairedJournals(_ links: SingleFileLinks, of app: String) throws {
        try links.removeUnpairedJournals { journal, path in
            try restoredFiles.setAside(journal, of: path, in: app)
            try data.notify(
                about: app,
                "\(app) starts without the journal \(path), because its database was changed or replaced from outside. "
                    + "The journal is kept in \(data.dockerRoot)/poise-replaced-files")
        }
    }

    /// For a container that has come with its layer, or has kept running.
    func holdSingleFiles(of app: String, in id: String) throws {
        guard data.imageVolumes(of: app)[DataPart.singleFiles] != nil || data.ledger[filesHolderOf: app] != nil else {
            return
        }
        try data.setFilesHolder(.container(id), of: app)
    }

    /// Runs a new one-off container, which gets copies of the app's single files.
    ///
    /// - Throws: `Problem` if it has changed one of them, because the app doesn't get that change.
    func withCopiesOfSingleFiles(of app: AppSpecification, in id: String, _ run: () async throws -> Int) async throws
        -> Int
    {
        if !app.singleFiles.isEmpty {
            try await data.collectSingleFiles(of: app.name)
            try await copySingleFiles(of: app, from: try await data.path(of: .singleFiles(of: app.name)), into: id)
        }
        let shipped = Dictionary(app.singleFiles.map { ($0.path, $0.fingerprint) }, uniquingKeysWith: { $1 })
        guard let container = try await docker.container(id),
            let links = try await data.singleFiles(of: container, shipped: shipped, volume: { nil })
        else { return try await run() }
        let earlier = try await runBlocking { try links.states() }
        let status = try await run()
        let changed = try await runBlocking { [restoredFiles] in
            try links.keepChanges(since: earlier) { try restoredFiles.setAside($0, of: $1, in: app.name) }
        }
        guard !changed.isEmpty else { return status }
        throw Problem(
            409, "unshared-file",
            "the command has changed \(changed.joined(separator: ", ")), and \(app.name) doesn't get that change, "
                + "because `poise run` can't share a single mounted file. The device keeps the result in "
                + "\(data.dockerRoot)/poise-replaced-files/\(app.name). Use `poise exec`, or mount the folder around "
                + "the file")
    }

    /// Gives a new container that is no app copies of the files in this folder.
    func copySingleFiles(of app: AppSpecification, from volume: String?, into id: String) async throws {
        let shipped = Dictionary(app.singleFiles.map { ($0.path, $0.fingerprint) }, uniquingKeysWith: { $1 })
        guard let volume, SingleFileLinks.isData(volume), let container = try await docker.container(id),
            var links = try await data.singleFiles(of: container, shipped: shipped, volume: { volume })
        else { return }
        links.canLink = false
        // A second journal of the same file would damage that.
        links.mounts.removeAll { $0.fingerprint == nil }
        try await docker.waitUntilUnmounted(id)
        try await runBlocking { [links] in _ = try links.inherit(.unlessEdited) }
    }

    /// Call it before the container that holds them is removed.
    func keepSingleFiles(of app: String, from id: String) async throws {
        guard data.ledger.holdsFiles(id, of: app) else { return }
        do {
            try await data.collectSingleFiles(of: app)
            guard let volume = try await data.path(of: .singleFiles(of: app)) else { return }
            try await runBlocking { try PacedWriter.flush(tree: volume) }
        } catch let error as FileError where error.isDiskFull {
            throw Problem(
                507, "disk-full",
                "its stopped container stays, because the files that it has changed can't be kept: \(error). "
                    + "Make room on the disk, or fetch them with `docker cp` and run `docker rm \(id.prefix(12))`")
        }
        if data.ledger.holdsFiles(id, of: app) { try data.setFilesHolder(.volume, of: app) }
    }
}
