import Contracts
import Glibc
import Identity
import Logging
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// Saves apps with restic. It reads a ``LocalSnapshot``, so no app waits for the upload. One task at a time may use it.
final class AppBackups: @unchecked Sendable {
    private static let imageTag = "image"
    /// Snapshots in one backup. Each further one costs only what has changed, because restic builds on its draft.
    private static let attempts = 4
    /// Of the first request to a repository, which takes about ten seconds. Backups to the other place wait meanwhile.
    private static let firstRetries = 3

    private let containers: ContainerOperations
    private let placements: PlacementReader
    private let planner: PlannerClient
    private let repositories: BackupRepositories
    private let engine: SnapshotEngine
    private let mirrors: MirrorStore
    private let transfers: TransferProgress
    private let access: DataAccess
    private let meetings: BackupMeetings
    /// The data that was saved from here, and that of running apps, at the last pruning.
    private var pruned: [[DataName]]?
    /// The time of the last list of apps that this device has saved, in milliseconds since 1970.
    private var listTime: Int64 = 0
    private let log = Logger(label: "backups")

    private var data: DeviceData { containers.data }

    init(
        containers: ContainerOperations, placements: PlacementReader, planner: PlannerClient,
        repositories: BackupRepositories, engine: SnapshotEngine, mirrors: MirrorStore, transfers: TransferProgress,
        access: DataAccess, meetings: BackupMeetings
    ) {
        self.containers = containers
        self.placements = placements
        self.planner = planner
        self.repositories = repositories
        self.engine = engine
        self.mirrors = mirrors
        self.transfers = transfers
        self.access = access
        self.meetings = meetings
    }

    /// Removes the mirrors of data that is no longer saved from here.
    func prune() async {
        guard let placement = try? await placements.current() else { return }
        func used(by apps: [String]) -> [DataName] {
            apps.flatMap { data.ledger.containers[$0]?.mounts ?? [] }.map(\.data)
        }
        let here = placement.apps.filter { $0.node == placement.here && $0.specification.backupInterval != nil }
        let running = used(by: here.map(\.specification.name))
        let stopped = used(by: (placement.kept ?? []).filter { $0.node == placement.here }.map(\.app))
        let saved = placement.chores?.target == nil ? [] : running + stopped
        guard pruned != [saved, running] else { return }
        pruned = [saved, running]
        await mirrors.prune(keeping: saved, running: running)
    }

    /// - Parameter isUnchanged: see ``ProjectSnapshot``.
    /// - Returns: what people should know.
    func save(_ chore: Chore, to target: BackupTarget, isUnchanged: @escaping @Sendable () -> Bool) async throws
        -> String
    {
        let (restic, site) = (try await repositories.open(target), try await planner.site())
        var impatient = restic
        impatient.retries = Self.firstRetries
        let owner = chore.apps.first ?? Chore.site
        let stage = "\(restic.folder)/stage"
        try Folder.make(stage)
        try Folder.empty(stage)
        let tags =
            [BackupEntry.dataTag, BackupEntry.tag(ofChain: site.genesis)]
            + (chore.apps.isEmpty ? [owner] : chore.apps).map(BackupEntry.tag)
            + (chore.emptyStarts ?? [:]).map { BackupEntry.tag(of: $0, emptySince: $1) }
        let began = MonotonicClock.nowMilliseconds()
        func label() -> SnapshotLabel {
            SnapshotLabel(host: owner, time: site.time + MonotonicClock.nowMilliseconds() - began)
        }
        guard !chore.apps.isEmpty else {
            try DurableFile(path: "\(stage)/\(SiteDescription.name)").write(Array(try JSON.pretty(site).utf8))
            let draft = try await impatient.saveDraft([SiteDescription.name], in: stage, label(), tags: tags)
            // The cluster's time stands still between two blocks, but a later list must be the newer one.
            listTime = max(label().time, listTime + 1_000)
            try await restic.confirm(draft, as: SnapshotLabel(host: owner, time: listTime))
            return ""
        }
        // The disk may have been exchanged since the last time, so nothing is remembered of the repository.
        // This comes first, so that no app is paused for a repository that is away.
        let earlier = try await impatient.entries()
        let apps = site.apps.filter { chore.apps.contains($0.name) }
        let (parts, omissions) = try await parts(of: apps)
        var notes = omissions
        pruned = nil
        let progress: Restic.Progress = { [transfers] in transfers.update(chore.subject, .backup, done: $0, total: $1) }
        defer { transfers.end(chore.subject, .backup) }
        let hasData = !parts.isEmpty || apps.flatMap(\.files).contains(where: \.isChangeable) || chore.devices != nil
        for attempt in 1...Self.attempts where hasData {
            let snapshot = LocalSnapshot(of: parts, for: .backup, in: mirrors)
            snapshot.progress = progress
            let whole = ProjectSnapshot(
                snapshot, chore, meetings, mayRepeat: attempt < Self.attempts, isUnchanged: isUnchanged)
            do {
                let note = try await snapshot.releasing {
                    try await save(whole, of: apps, to: restic, in: stage, label, tags: tags)
                }
                notes.insert(note, at: 0)
                if chore.devices != nil, whole.moment == nil { notes.append("not at the same moment as its project") }
                break
            } catch let problem as Problem
                where [LocalSnapshot.spoilt, "busy"].contains(problem.code) && attempt < Self.attempts
            {
                log.info("taking the snapshot of \(owner) again: \(problem.detail)")
                try Folder.empty(stage)
            }
        }
        if hasData, chore.savedAt != nil, !earlier.contains(where: { $0.time < site.time && !$0.apps.isEmpty }) {
            notes.append("\(target.name) has none of the earlier backups: was its disk exchanged?")
        }
        try await saveImages(of: apps, restic, besides: earlier, at: site.time, progress)
        return notes.joined(separator: "; ")
    }

    private func save(
        _ whole: ProjectSnapshot, of apps: [AppSpecification], to restic: Restic, in stage: String,
        _ makeLabel: () -> SnapshotLabel, tags: [String]
    ) async throws -> String {
        let snapshot = whole.local
        let included = snapshot.parts.map(\.piece).filter { !$0.isEmptied }.map(\.name)
        let pause = try await engine.take(SnapshotRequest(.backup, data: included), to: whole)
        let label = SnapshotLabel(host: makeLabel().host, time: whole.moment?.time ?? makeLabel().time)
        let tags = tags + (whole.moment.map { [$0.tag] } ?? [])
        // A restore without the volume of an app's single files gets this folder, and so ships them again.
        for app in apps { try Folder.make("\(stage)/files/\(app.name)") }
        let selection = try await arrange(snapshot.parts, of: apps, in: stage)
        let draft = try await snapshot.read { [progress = snapshot.progress] in
            try await restic.saveDraft(selection, in: stage, label, tags: tags, progress: progress)
        }
        await snapshot.release()
        try await restic.confirm(draft, as: label)
        return "paused for \(pause) ms, \(draft.added / 1_000) kB sent"
    }

    /// - Returns: also what is left out, for people.
    private func parts(of apps: [AppSpecification]) async throws -> ([LocalSnapshot.Part], [String]) {
        var users: [SnapshotContent.User] = []
        for app in apps {
            let hasFiles = data.mountsSingleFiles(app) ? try await data.hasSingleFiles(app.name) : false
            let anonymous = data.ledger.imageMounts(of: app, paths: hasFiles ? [DataPart.singleFiles] : [])
            users.append(SnapshotContent.User(app, mounts: app.dataMounts + anonymous))
        }
        let content = SnapshotContent(backupOf: users, isCarried: data.folders.isCarried)
        let expected = try await placements.current().apps.flatMap { $0.expectedData ?? [] }
        var parts: [LocalSnapshot.Part] = []
        var leftOut = content.leftOut
        for piece in content.pieces {
            let name = piece.name
            guard let place = try await data.path(of: name), await !data.isStale(name) else {
                if expected.contains(name) { throw Problem(409, "missing", "\(name) is missing on its device") }
                leftOut.append(name.name)
                continue
            }
            if name.kind == .volume, try await data.volume(name)?.isPlain == false {
                leftOut.append(name.name)
                continue
            }
            parts.append(LocalSnapshot.Part(piece, at: place))
        }
        return (parts, leftOut.isEmpty ? [] : ["left out: \(leftOut.joined(separator: ", "))"])
    }

    private func describe(_ part: LocalSnapshot.Part) -> BackupManifest.Part {
        let name = part.piece.name
        let plain = DataFolders.shortName(name.name).filter { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") }
        var saved = BackupManifest.Part(
            access.part(name, app: data.ledger.app(withImageVolume: name)),
            folder: name.kind == .folder ? "folders/\(plain)" : "volumes/\(name.name)", leaf: part.leaf,
            apps: part.piece.apps)
        saved.isEmptied = part.piece.isEmptied
        saved.isLive = part.isLive
        return saved
    }

    /// restic follows links on the way to what it saves. So each piece has the same path in all backups.
    ///
    /// - Returns: restic's arguments for what to save.
    private func arrange(_ parts: [LocalSnapshot.Part], of apps: [AppSpecification], in stage: String) async throws
        -> [String]
    {
        var arguments: [String] = []
        let described = parts.map(describe)
        for (part, saved) in zip(parts, described) {
            let link = "\(stage)/\(saved.folder)"
            try Folder.make(DataFolders.parent(link))
            guard symlink(DataFolders.parent(part.files), link) == 0 else { throw FileError("make", link) }
            for path in part.piece.excluded where part.mirror == nil {
                let plain = "\(link)/\(saved.leaf)\(path)".map { "\\*?[".contains($0) ? "\\\($0)" : "\($0)" }
                arguments.append("--exclude=" + plain.joined() + (path.isEmpty ? "/*" : ""))
            }
        }
        let placement = try await placements.current()
        let manifest = BackupManifest(
            device: placement.nodes.first { $0.id == placement.here }?.name ?? "", apps: apps,
            parts: described)
        try DurableFile(path: "\(stage)/\(BackupManifest.name)").write(Array(try JSON.pretty(manifest).utf8))
        return arguments + [BackupManifest.name, "files"] + described.map { "\($0.folder)/\($0.leaf)" }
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
    private func saveImages(
        of apps: [AppSpecification], _ restic: Restic, besides entries: [BackupEntry], at time: Int64,
        _ progress: Restic.Progress
    ) async throws {
        var saved = Set(entries.flatMap(\.tags))
        for image in apps.flatMap(Self.images) where saved.insert(Self.tag(of: image)).inserted {
            guard let id = try await containers.images.id(of: image) else { continue }
            guard try await !containers.docker.api.lacksFiles(ofImage: id) else {
                log.warning("the backup is without the image \(image.name), because Docker lacks some of its files")
                continue
            }
            log.info("saving the image \(image.name)")
            let tags = [Self.imageTag, Self.tag(of: image), try await Self.processorTag(containers.docker)]
            let size = try await containers.docker.image(id)?.Size ?? 0
            let label = SnapshotLabel(host: "(images)", time: time)
            try await restic.save(try await containers.docker.save(id), as: "image.tar", label, tags: tags) {
                progress($0, size)
            }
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
        let entries = try await restic.entries()
        let history = BackupHistory(entries, chainTag: BackupEntry.tag(ofChain: site.genesis))
        // Another site may still need them.
        let images = entries.filter { $0.tags.contains(Self.imageTag) && !history.isShared }
        let expired =
            BackupRetention.expiredImages(images, needed: needed, at: site.time)
            + BackupRetention.expired(history, at: site.time)
        let mayDelete = try await restic.remove(expired.map(\.id))
        return "part \(part) of 30 is whole" + (mayDelete ? "" : ". The server is append-only, so all backups stay")
    }
}
