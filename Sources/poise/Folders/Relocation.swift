import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime

/// Copies data to the place of its path in the ``ProjectTree``: a volume or a single file from before format 6 that
/// another mount overlaps with, or the data of a folder that the user has renamed.
struct Relocation: Equatable {
    var source: DataPart
    /// The one file of the source that is meant.
    var file: String?
    var mount: PathMount
    /// Of a renamed folder.
    var earlierPath: String?

    init(source: DataPart, file: String? = nil, to mount: PathMount, earlierPath: String? = nil) {
        (self.source, self.file, self.mount, self.earlierPath) = (source, file, mount, earlierPath)
    }
}

extension FolderSync {
    /// The sources stay as they are, so it can be repeated. Their apps stay stopped until they get their new version.
    ///
    /// - Parameter relocations: a folder before those in it.
    mutating func relocate(_ relocations: [Relocation]) async throws {
        guard !relocations.isEmpty, let operatorClient = client.operatorClient else { return }
        var site = try await SiteData(client.planner)
        await site.survey(DataQuery(names: relocations.map(\.source.name)), client)
        let sources = try relocations.map { try source(of: $0, site) }
        // A rollback or a restore has returned to the sources, so what is at their new place is another state.
        let outdated = relocations.map(\.mount.name).filter { site.users(of: $0).isEmpty }
        if try await setAside(outdated, tells: true) {
            site.records = try await client.planner.data()
        }
        let names = relocations.flatMap { [$0.source.name, $0.mount.name] }
        let running = Set(names.flatMap(site.users).filter(\.isPlaced).map(\.name)).sorted()
        if !running.isEmpty {
            Console.show("stopping \(running.joined(separator: ", ")). If this command is interrupted, run it again")
            _ = try await operatorClient.order(.stop, of: running, timeout: nil)
            stopped.formUnion(running)
        }
        var targets: [DataName: SiteData.Device] = [:]
        var copied: [DataName] = []
        for (relocation, from) in zip(relocations, sources) {
            let root = roots.first { $0.name.contains(relocation.mount.name) }?.name ?? relocation.mount.name
            let target = targets[root] ?? site.holders(around: root).first ?? from
            guard try await copy(relocation, from: from, to: target) else { continue }
            targets[root] = target
            let history =
                relocation.file == nil
                ? try await client.list(FolderQuery(), of: relocation.source.name, on: from.id) : nil
            if history?.lacksHistory != false { withoutHistory.insert(root) }
            let isSplit =
                copied.contains(where: relocation.mount.name.overlaps) || site.record(relocation.mount.name) != nil
            copied.append(relocation.mount.name)
            tell(of: relocation, isSplit: isSplit, on: target.name)
            if let old = relocation.earlierPath {
                try KnownFolders().record.move(folder.key(of: old), to: folder.key(of: relocation.mount.path))
            }
        }
        for (root, device) in targets where site.holders(around: root).isEmpty {
            try await client.order(.claim([root], on: device.id))
        }
    }

    private func source(of relocation: Relocation, _ site: SiteData) throws -> SiteData.Device {
        let name = relocation.source.name
        guard let device = site.device(site.home(of: name)) ?? site.devices.first(where: { $0.hasFiles(name) }),
            device.inventory != nil
        else {
            throw InputError(
                "nothing was changed, because \(relocation.source.title) must get a new place, and its device is away",
                "try again when that is back, or see `poise volumes`")
        }
        return device
    }

    /// - Returns: false if the source has nothing, such as a file that its app has never changed.
    private func copy(_ relocation: Relocation, from source: SiteData.Device, to target: SiteData.Device) async throws
        -> Bool
    {
        var item = DataRequest.Item(relocation.source, folder: DataClient.sentFolder)
        item.file = relocation.file
        let frames: DataFrames
        do { frames = try await client.read([item], on: source.id) } catch let problem as Problem
            where problem.code == "unknown-data"
        { return false }
        let progress = TransferProgress("copying \(relocation.source.title) to \(relocation.mount.name)", total: nil)
        let chunks = frames.filter { $0.kind == .archive && !$0.content.isEmpty }.map { frame in
            progress.add(frame.content.count)
            return frame.content
        }
        try await client.send(chunks, as: DataClient.item(relocation.mount.name), to: target.id)
        try await client.merge(FolderMerge(.overlay), into: relocation.mount.name, on: target.id)
        return true
    }

    private func tell(of relocation: Relocation, isSplit: Bool, on device: String) {
        let (old, new) = (relocation.source.title, relocation.mount.name)
        guard relocation.earlierPath == nil else { return }
        guard isSplit else { return Console.show("\(new) has the files of \(old) now. `poise volumes` lists both") }
        Console.show(
            "warning: apps have had different copies of \(Table.printable(relocation.mount.path)). \(new) has the "
                + "files of all now, and where they differ those of \(old). `poise volumes` lists the earlier "
                + "copies, and \(device) keeps what was replaced in \(Self.replacedFiles)")
    }

    /// Has the cluster go on without this data, as far as no app uses it.
    ///
    /// - Returns: whether it had any.
    @discardableResult
    func setAside(_ names: [DataName], tells: Bool) async throws -> Bool {
        guard !names.isEmpty else { return false }
        var site = try await SiteData(client.planner)
        let records = site.records.filter { record in
            names.contains { $0.contains(record.name) } && site.users(of: record.name).isEmpty
        }
        guard !records.isEmpty else { return false }
        await site.survey(DataQuery(names: records.map(\.name)), client)
        for record in records.sorted(by: { $0.name < $1.name }) { try await client.setAside(record, site) }
        for name in DataName.outermost(records.map(\.name)) where tells { DataClient.tell(ofReplaced: name) }
        return true
    }
}
