import Contracts
import Glibc
import Identity
import Logging
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// Saves apps with restic. It reads copies of their data that are all from one moment, so no app waits for the upload. One task at a time
/// may use it.
final class AppBackups: @unchecked Sendable {
    /// Of backups that are thinned out with time, and of those with an image.
    private static let dataTag = "data"
    private static let imageTag = "image"
    /// Milliseconds after which an image that no app has any more is removed from the repository.
    private static let imageTime: Int64 = 90 * 86_400_000

    /// A piece of data in one backup.
    private struct Piece {
        let name: DataName
        let place: String
        let stamp: String?
        var saved: BackupManifest.Part
        /// Paths in it, each with a slash before it.
        var excluded: [String]
        var mirror: FolderMirror?
        /// Of its files in the pause, if restic reads those themselves.
        var fingerprints: Set<Int> = []
    }

    private let containers: ContainerOperations
    private let placements: PlacementReader
    private let planner: PlannerClient
    private let repositories: BackupRepositories
    private let reservations: Reservations
    private let access: DataAccess
    /// They stay from one backup to the next, which then writes only changed blocks.
    private var mirrors: [DataName: FolderMirror] = [:]
    /// When each image was last seen in the repository, by its tag and the repository's name: monotonic milliseconds.
    private var savedImages: [String: Int64] = [:]
    private let log = Logger(label: "backups")

    private var data: DeviceData { containers.data }

    init(
        containers: ContainerOperations, placements: PlacementReader, planner: PlannerClient,
        repositories: BackupRepositories, reservations: Reservations, access: DataAccess
    ) {
        self.containers = containers
        self.placements = placements
        self.planner = planner
        self.repositories = repositories
        self.reservations = reservations
        self.access = access
    }

    /// Removes the copies of data that is no longer saved from here.
    func prune() async {
        guard !mirrors.isEmpty, let placement = try? await placements.current() else { return }
        let here = placement.apps.filter { $0.node == placement.here && $0.specification.backupInterval != nil }
        let names =
            here.map(\.specification.name) + (placement.kept ?? []).filter { $0.node == placement.here }.map(\.app)
        let used =
            placement.chores?.target == nil
            ? [] : names.flatMap { data.ledger.containers[$0]?.mounts ?? [] }.map(\.data)
        for name in mirrors.keys where !used.contains(name) { await mirrors.removeValue(forKey: name)?.remove() }
    }

    /// - Returns: what people should know.
    func save(_ chore: Chore, to target: BackupTarget) async throws -> String {
        let (restic, site) = (try await repositories.open(target), try await planner.site())
        let owner = chore.apps.first ?? Chore.site
        let stage = "\(restic.folder)/stage"
        try Folder.make(stage)
        try Folder.empty(stage)
        let tags =
            [Self.dataTag, BackupEntry.tag(ofChain: site.genesis)]
            + (chore.apps.isEmpty ? [owner] : chore.apps).map(BackupEntry.tag)
        let began = MonotonicClock.nowMilliseconds()
        func label() -> SnapshotLabel {
            SnapshotLabel(host: owner, time: site.time + MonotonicClock.nowMilliseconds() - began)
        }
        guard !chore.apps.isEmpty else {
            try DurableFile(path: "\(stage)/\(SiteDescription.name)").write(Array(try JSON.pretty(site).utf8))
            try await restic.save([SiteDescription.name], in: stage, label(), tags: tags)
            return ""
        }
        let apps = site.apps.filter { chore.apps.contains($0.name) }
        var (pieces, notes) = try await pieces(of: apps)
        if !pieces.isEmpty || apps.flatMap(\.files).contains(where: \.isChangeable) {
            let pause = try await freeze(&pieces, for: chore)
            try await copySingleFiles(of: apps, to: "\(stage)/files")
            let selection = try await arrange(pieces, of: apps, in: stage)
            let added = try await restic.save(selection, in: stage, label(), tags: tags) { [pieces] in
                try await Self.verifyUnchanged(pieces)
            }
            notes.insert("paused for \(pause) ms, \(added / 1_000) kB sent", at: 0)
        }
        for app in apps { try await saveImages(of: app, restic, to: target, at: site.time) }
        return notes.joined(separator: "; ")
    }

    /// - Returns: also what is left out, for people.
    private func pieces(of apps: [AppSpecification]) async throws -> ([Piece], [String]) {
        let mounts = apps.map { app in app.dataMounts + data.ledger.imageMounts(of: app, paths: []) }
        let remote = apps.flatMap(\.volumes).filter { $0.kind == .remote }
        var (pieces, leftOut): ([Piece], [String]) = ([], remote.map(\.source))
        let names = Set(mounts.joined().map(\.data))
        let carried = names.filter { $0.kind == .volume || data.folders.isCarried($0.name) }
        leftOut += names.subtracting(carried).filter { name in
            apps.contains { $0.data.contains(name) && !$0.onlyReads(name) }
        }.sorted().map(\.name)
        let expected = try await placements.current().apps.flatMap { $0.expectedData ?? [] }
        for name in DataName.outermost(Array(carried)) {
            guard let place = try await data.path(of: name), await !data.isStale(name) else {
                if expected.contains(name) { throw Problem(409, "missing", "\(name) is missing on its device") }
                leftOut.append(name.name)
                continue
            }
            if name.kind == .volume, try await data.volume(name)?.isPlain == false {
                leftOut.append(name.name)
                continue
            }
            let users = zip(apps, mounts).map { ($0, $1.filter { name.contains($0.data) }) }.filter { !$1.isEmpty }
            // What one app leaves out may be the data of another.
            let excluded = users.map { app, mounts in Set(mounts.flatMap { Self.excluded(by: app, $0, in: name) }) }
            let common = excluded.reduce(excluded[0]) { $0.intersection($1) }
            let plain = DataFolders.shortName(name.name).filter {
                $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-")
            }
            let folder = name.kind == .folder ? "folders/\(plain)" : "volumes/\(name.name)"
            var saved = BackupManifest.Part(
                access.part(name, app: data.ledger.app(withImageVolume: name)), folder: folder,
                leaf: String(place.split(separator: "/").last ?? ""), apps: users.map(\.0.name))
            saved.isEmptied = common.contains("")
            pieces.append(
                Piece(
                    name: name, place: place, stamp: DataFolders.stamp(at: place), saved: saved,
                    excluded: common.sorted()))
        }
        return (pieces, leftOut.isEmpty ? [] : ["left out: \(leftOut.joined(separator: ", "))"])
    }

    /// The paths in a piece that an app leaves out through one of its mounts. An empty one stands for all.
    private static func excluded(by app: AppSpecification, _ mount: DataLedger.Mount, in piece: DataName) -> [String] {
        let (target, inner) = (mount.target.normalizedPath, String(mount.data.name.dropFirst(piece.name.count)))
        return app.excludedPaths.compactMap { path in
            path == target ? inner : DataName.isBelow(path, target) ? inner + path.dropFirst(target.count) : nil
        }
    }

    /// Brings the copies to one moment.
    ///
    /// - Returns: the milliseconds for which the apps have stood still.
    private func freeze(_ pieces: inout [Piece], for chore: Chore) async throws -> Int64 {
        let holder = "backup-\(chore.number)"
        defer { reservations.set([], for: holder) }
        do {
            for (index, piece) in pieces.enumerated() where !piece.saved.isEmptied {
                if try await mirrors[piece.name]?.isInTheWay() == true {
                    await mirrors.removeValue(forKey: piece.name)?.remove()
                }
                if mirrors[piece.name] == nil {
                    mirrors[piece.name] = try await FolderMirror(
                        of: piece.name, at: piece.place, data, isDurable: false)
                }
                (pieces[index].mirror, pieces[index].saved.isLive) = (mirrors[piece.name], mirrors[piece.name] == nil)
                if mirrors[piece.name] != nil { pieces[index].saved.leaf = FolderMirror.leaf }
                try await mirrors[piece.name]?.follow(piece.place)
            }
            let hasRun = try await access.pause(usersOf: pieces.map(\.saved.part), for: holder)
            let began = MonotonicClock.nowMilliseconds()
            for (index, piece) in pieces.enumerated() {
                guard DataFolders.stamp(at: piece.place) == piece.stamp, await !data.isStale(piece.name) else {
                    throw Problem(409, "moved", "\(piece.name) has moved or was replaced meanwhile")
                }
                try await piece.mirror?.catchUp()
                if piece.saved.isLive { pieces[index].fingerprints = try await Self.fingerprints(piece.place) }
            }
            reservations.set([], for: holder)
            let pause = hasRun ? MonotonicClock.nowMilliseconds() - began : 0
            for piece in pieces { try await piece.mirror?.complete() }
            return pause
        } catch {
            for piece in pieces { await mirrors.removeValue(forKey: piece.name)?.remove() }
            throw error
        }
    }

    /// Files from beside the Compose file that an app may write to. They are a part of its container.
    private func copySingleFiles(of apps: [AppSpecification], to folder: String) async throws {
        for app in apps {
            try Folder.make("\(folder)/\(app.name)")
            let paths = app.files.filter { $0.isChangeable && !$0.isFolder }.map(\.path)
            for path in paths where !app.volumes.contains(where: { DataName.isBelow(path, $0.target) }) {
                guard let content = try await containers.docker.file(path, of: ContainerNames.placed(app.name)) else {
                    continue
                }
                let file = DurableFile(path: "\(folder)/\(app.name)\(path)")
                try Folder.make(DataFolders.parent(file.path))
                try file.write(content)
            }
        }
    }

    private static func fingerprints(_ place: String) async throws -> Set<Int> {
        var all: Set<Int> = []
        try await ListedFile.each(in: place, isLive: true) { all.insert($0.fingerprint) }
        return all
    }

    /// restic follows links on the way to what it saves. So each piece has the same path in all backups.
    ///
    /// - Returns: restic's arguments for what to save.
    private func arrange(_ pieces: [Piece], of apps: [AppSpecification], in stage: String) async throws -> [String] {
        var arguments: [String] = []
        for piece in pieces {
            let link = "\(stage)/\(piece.saved.folder)"
            try Folder.make(DataFolders.parent(link))
            guard symlink(piece.mirror?.folder ?? DataFolders.parent(piece.place), link) == 0 else {
                throw FileError("make", link)
            }
            for path in piece.excluded {
                let plain = "\(link)/\(piece.saved.leaf)\(path)".map { "\\*?[".contains($0) ? "\\\($0)" : "\($0)" }
                arguments.append("--exclude=" + plain.joined() + (path.isEmpty ? "/*" : ""))
            }
        }
        let placement = try await placements.current()
        let manifest = BackupManifest(
            device: placement.nodes.first { $0.id == placement.here }?.name ?? "", apps: apps,
            parts: pieces.map(\.saved))
        try DurableFile(path: "\(stage)/\(BackupManifest.name)").write(Array(try JSON.pretty(manifest).utf8))
        return arguments + [BackupManifest.name, "files"] + pieces.map { "\($0.saved.folder)/\($0.saved.leaf)" }
    }

    /// Throws if files that restic has read in place are no longer as they were in the pause.
    private static func verifyUnchanged(_ pieces: [Piece]) async throws {
        for piece in pieces where piece.saved.isLive {
            guard try await Self.fingerprints(piece.place) != piece.fingerprints else { continue }
            throw Problem(
                507, "disk-full",
                "\(piece.name) has changed while it was saved, so its files may not fit together. Its disk needs room for two copies of it"
            )
        }
    }

    // MARK: Images

    private static func tag(of image: NeededImage) -> String {
        "image:\(image.digests?.content ?? Digest(of: Array(image.name.utf8), domain: "poise/image-name/1"))"
    }

    private static func images(of app: AppSpecification) -> [NeededImage] {
        [NeededImage(name: app.image, digests: app.imageDigests)]
            + (app.filesImage.map { [NeededImage(name: $0)] } ?? [])
    }

    /// Each once. An image may have been built here, and a registry may drop one.
    private func saveImages(of app: AppSpecification, _ restic: Restic, to target: BackupTarget, at time: Int64)
        async throws
    {
        let now = MonotonicClock.nowMilliseconds()
        savedImages = savedImages.filter { now - $0.value < 86_400_000 }
        for image in Self.images(of: app) where savedImages[Self.tag(of: image) + target.name] == nil {
            guard let id = try await containers.images.id(of: image) else { continue }
            if try await restic.entries(tagged: Self.tag(of: image)).isEmpty {
                log.info("saving the image \(image.name)")
                let tags = [Self.imageTag, Self.tag(of: image), try await Self.processorTag(containers.docker)]
                try await restic.save(
                    try await containers.docker.save(id), as: "image.tar",
                    SnapshotLabel(host: "(images)", time: time), tags: tags)
            }
            savedImages[Self.tag(of: image) + target.name] = now
        }
    }

    private static func processorTag(_ docker: DockerClient) async throws -> String {
        struct Info: Decodable { var Architecture: String }
        return "processor:\(try await docker.get("/info", as: Info.self).Architecture)"
    }

    /// Loads those images of an app that this device lacks, and that the repository has for its processor.
    static func loadImages(of app: AppSpecification, _ restic: Restic, _ provider: ImageProvider) async throws {
        for image in images(of: app) where try await provider.id(of: image) == nil {
            let tags = "\(tag(of: image)),\(try await processorTag(provider.docker))"
            guard let entry = try await restic.entries(tagged: tags).last else { continue }
            let ids = try await provider.load(try restic.dump(entry.id, "image.tar"), for: image.name)
            let id = image.digests == nil ? ids.first : try await provider.id(of: image)
            if let id, try await provider.docker.image(image.name) == nil {
                try await provider.docker.tag(id, image.name)
            }
        }
    }

    // MARK: The repository

    /// Reads another part each day. Only a repository that is whole is thinned out.
    nonisolated func check(_ target: BackupTarget) async throws -> String {
        let (restic, site) = (try await repositories.open(target), try await planner.site())
        let part = site.time / 86_400_000 % 30 + 1
        try await restic.removeAbandonedLocks()
        try await restic.runWhenUnlocked(["check", "--with-cache", "--read-data-subset", "\(part)/30"])
        let needed = Set(site.apps.flatMap(Self.images).map(Self.tag))
        let unused = try await restic.entries(tagged: Self.imageTag).filter {
            needed.isDisjoint(with: $0.tags) && site.time - $0.time > Self.imageTime
        }
        if !unused.isEmpty { try await restic.runWhenUnlocked(["forget", "--quiet"] + unused.map(\.id)) }
        try await restic.forgetOldDrafts()
        let kept = ["last": 3, "hourly": 24, "daily": 7, "weekly": 4, "monthly": 12].map { "--keep-\($0)=\($1)" }
        try await restic.runWhenUnlocked(
            ["forget", "--quiet", "--prune", "--group-by", "host", "--tag", Self.dataTag] + kept)
        return "part \(part) of 30 is whole"
    }
}
