import ArgumentParser
import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// Brings the changes in a user's folder into the data that apps mount.
struct FolderSync {
    /// The exit status if the user must answer first. `poise` then asks.
    static let questionStatus: Int32 = 3
    static let replacedFiles = "poise-replaced-files of Docker's folder, usually /var/lib/docker"
    /// How often a sync begins again because an app has changed a file meanwhile, or its data is not found.
    private static let tries = 5

    /// A piece of data that lies in no other one.
    struct Root {
        var name: DataName
        var path: String
        var mounts: [PathMount]

        static func all(of mounts: [PathMount]) -> [Root] {
            DataName.outermost(mounts.compactMap(\.data)).compactMap { name in
                let own = mounts.filter { $0.data.map(name.contains) == true }
                return own.first { $0.data == name }.map { Root(name: name, path: $0.path, mounts: own) }
            }
        }
    }

    private struct Comparison {
        var state: FolderState
        var plan: ShipmentPlan
        /// Nil if the cluster has nothing of it yet.
        var device: SiteData.Device?
        /// Nil if that device doesn't have it.
        var listing: FolderListing?
        var forgotten: SyncRecord.Changes = [:]
    }

    let folder: UserFolder
    let client: DataClient
    let roots: [Root]
    private let choice: ShipmentPlan.Choice
    /// Whether Docker Compose has just run with the folder. Then that is newer than any data.
    var isAdoption = false
    /// Whether data is made also for a path that the user doesn't have.
    var makesMissing = false
    var withoutHistory: Set<DataName> = []
    /// The apps that it has stopped.
    var stopped: Set<String> = []
    /// By ``PathMount/app``: whether it has got changes in a small folder, which is mostly its configuration.
    private(set) var changedApps: [String: Bool] = [:]
    private var compared: [DataName: Comparison] = [:]
    /// The device that each root was brought in step on.
    private var done: [DataName: String] = [:]

    init(_ folder: UserFolder, _ mounts: [PathMount], _ client: DataClient, choice: ShipmentPlan.Choice) {
        (self.folder, roots, self.client, self.choice) = (folder, Root.all(of: mounts), client, choice)
    }

    /// Says what will be shipped, and changes nothing.
    ///
    /// - Parameter relocated: data that gets its files from elsewhere first.
    /// - Throws: ``questionStatus``.
    mutating func compare(besides relocated: [DataName] = []) async throws {
        guard !roots.isEmpty, !isAdoption else { return }
        let site = try await SiteData(client.planner)
        for root in roots where !relocated.contains(where: root.name.overlaps) {
            guard site.holders(around: root.name).count == 1, let found = try? await compare(root, site) else {
                continue
            }
            compared[root.name] = found
            describe(found.plan, of: root, isNew: found.listing == nil)
        }
        if compared.values.contains(where: \.plan.needsAnswer) { throw question() }
    }

    /// Data whose device is away is left for ``complete(_:)``.
    ///
    /// - Parameter chooser: for data that the cluster doesn't have yet.
    mutating func ship(_ chooser: DeviceChoice) async throws {
        for root in roots {
            do { try await ship(root, chooser) } catch let away as Away {
                Console.show("warning: your changes in \(root.shown([.root])) have to wait, because \(away.reason)")
            }
        }
    }

    /// For the time after a start, when data may have failed over or moved.
    ///
    /// - Returns: whether the data has all changes.
    mutating func complete(_ chooser: DeviceChoice) async throws -> Bool {
        guard !roots.isEmpty else { return true }
        let site = try await SiteData(client.planner)
        (changedApps, isAdoption) = ([:], false)
        var isComplete = true
        for root in roots
        where done[root.name] == nil || done[root.name] != "" && done[root.name] != site.home(of: root.name) {
            do { try await ship(root, chooser) } catch let away as Away {
                Console.show(
                    "the apps lack your changes in \(root.shown([.root])), because \(away.reason): run this again later"
                )
                isComplete = false
            }
        }
        return isComplete
    }

    private struct Away: Error { var reason: String }

    // MARK: Comparing

    private func compare(_ root: Root, _ site: SiteData) async throws -> Comparison {
        let (record, device) = (site.record(root.name), site.holders(around: root.name).first)
        let hasData = device != nil || record != nil
        var state = try folder.state(
            of: root.path, record: hasData ? try syncedFiles(of: root) : [:])
        guard hasData else {
            return Comparison(state: state, plan: ShipmentPlan(state, FolderListing(), choice: choice))
        }
        var (listing, forgotten): (FolderListing?, SyncRecord.Changes) = (nil, [:])
        do {
            guard let device, !device.isAbsent else { throw Away(reason: "\(record?.node ?? "its device") is away") }
            listing = try await client.list(ShipmentPlan.query(for: state), of: root.name, on: device.id)
            if listing == nil, record?.name == root.name, record?.generation != 0 {
                throw Problem(404, "unknown-data", "\(device.name) doesn't have \(root.name)")
            }
            forgotten = state.forgetSyncs(after: listing?.syncedAt ?? .max)
            if !forgotten.isEmpty {
                listing = try await client.list(ShipmentPlan.query(for: state), of: root.name, on: device.id)
            }
        } catch let error where error is Away || (error as? Problem)?.code == "unreachable" {
            guard ShipmentPlan.query(for: state).paths.isEmpty else { throw error as? Away ?? Away(reason: "\(error)") }
            listing = FolderListing()
        }
        if listing == nil { state = try folder.state(of: root.path, record: [:]) }
        if withoutHistory.contains(root.name) { listing?.lacksHistory = true }
        let plan = ShipmentPlan(state, listing ?? FolderListing(), choice: choice)
        return Comparison(state: state, plan: plan, device: device, listing: listing, forgotten: forgotten)
    }

    private func syncedFiles(of root: Root) throws -> [TreePath: SyncedFile] {
        try ReaderCopies.key(of: root.name, folder).map(KnownFolders().record.files)
            ?? KnownFolders().files(at: root.path, of: folder)
    }

    private func describe(_ plan: ShipmentPlan, of root: Root, isNew: Bool) {
        guard !isNew else { return }
        let removed = plan.steps.filter { $0.action == .remove }.map(\.path)
        let deleted = Set(removed).subtracting(plan.doubtfulDeletions).sorted()
        let changed = Set(plan.changed + plan.conflicts).subtracting(removed).sorted()
        if ReaderCopies.isCopy(root.name), !plan.needsAnswer, let app = root.mounts.first?.app {
            // It may be behind by more than the user's last edits.
            let all = (changed + deleted).sorted()
            if !all.isEmpty { Console.show("the copy of \(app) differs in \(root.shown(all))") }
            return
        }
        if !changed.isEmpty { Console.show("you have changed \(root.shown(changed))") }
        if !deleted.isEmpty { Console.show("you have deleted \(root.shown(deleted))") }
        if !plan.conflicts.isEmpty { Console.show("an app has changed \(root.shown(plan.conflicts)), too") }
        if !plan.doubtfulDeletions.isEmpty {
            Console.show(
                "you have deleted \(root.shown(plan.doubtfulDeletions)), which an app has written to, or which is "
                    + "a whole mount or large"
            )
        }
        if !plan.withheld.isEmpty {
            Console.show(
                "warning: the apps go on without your \(root.shown(plan.withheld)). Either nobody knows who has "
                    + "changed that, or it is a journal without its database. If it was you, send it with `poise cp`")
        }
    }

    private func question() -> ExitCode {
        Console.show(
            """
            Nothing was changed. With --replace-files your folder counts, and the device keeps the apps' files in \
            \(Self.replacedFiles).
            With --keep-files the apps go on with these files as they are, and yours stay in your folder.
            """)
        return ExitCode(Self.questionStatus)
    }

    // MARK: Shipping

    private mutating func ship(_ root: Root, _ chooser: DeviceChoice) async throws {
        var (failures, isTold) = (0, false)
        while true {
            do {
                let found =
                    if let found = compared.removeValue(forKey: root.name) { found } else {
                        try await prepare(root, chooser)
                    }
                return try await perform(found, root, chooser)
            } catch let problem as Problem where ["moved", "changed", "unknown-data"].contains(problem.code) {
                if problem.code != "moved" {
                    failures += 1
                } else if !isTold {
                    Console.show("waiting: \(problem.detail)")
                }
                isTold = isTold || problem.code == "moved"
                guard failures < Self.tries else { throw Away(reason: problem.detail) }
                try await Task.sleep(for: .seconds(1))
            }
        }
    }

    /// Brings all that the cluster has of it to one device, and compares that.
    private func prepare(_ root: Root, _ chooser: DeviceChoice) async throws -> Comparison {
        var site = try await SiteData(client.planner)
        if try await gather(root, &site, chooser) { site = try await SiteData(client.planner) }
        let found = try await compare(root, site)
        describe(found.plan, of: root, isNew: found.listing == nil)
        if found.plan.needsAnswer { throw question() }
        return found
    }

    /// - Returns: whether it has changed anything.
    private func gather(_ root: Root, _ site: inout SiteData, _ chooser: DeviceChoice) async throws -> Bool {
        let holders = site.holders(around: root.name)
        let records = site.records.filter { root.name.contains($0.name) }
        if isAdoption, site.users(of: root.name).isEmpty, try await setAside([root.name], tells: true) { return true }
        guard let first = holders.first else {
            // A recovery may have lost the record.
            await site.survey(DataQuery(names: [root.name]), client)
            guard !isAdoption, records.isEmpty,
                let device = try site.holder(of: root.name, for: chooser.apps, preferred: chooser.preferred)
            else { return false }
            Console.show("\(device.name) has \(root.name) already: the cluster goes on with that")
            try await client.order(.claim([root.name], on: device.id))
            return true
        }
        guard holders.count > 1, let operatorClient = client.operatorClient else { return false }
        for record in records where record.node != first.name {
            site = try await SiteData(client.planner)
            guard site.home(of: record.name) != first.name else { continue }
            let running = site.users(of: record.name).filter(\.isPlaced).map(\.name)
            if !running.isEmpty { _ = try await operatorClient.order(.stop, of: running, timeout: nil) }
            try await client.move([record.name], to: first, try await SiteData(client.planner))
            if !running.isEmpty { _ = try await operatorClient.order(.start, of: running, timeout: nil) }
        }
        return true
    }

    private mutating func perform(_ found: Comparison, _ root: Root, _ chooser: DeviceChoice) async throws {
        var (plan, time) = (found.plan, found.listing?.syncedAt ?? 0)
        let isFirst = found.listing == nil
        guard !isFirst || !plan.steps.isEmpty || makesMissing else { return done[root.name] = "" }
        let device =
            if let known = found.device { known } else {
                try await chooser.device(for: root, with: found.state)
            }
        if plan.steps.contains(where: \.keeps), try await stopUsers(of: root) {
            plan = try await compare(root, try await SiteData(client.planner)).plan
        }
        if !plan.steps.isEmpty || isFirst {
            time = try await transfer(plan.steps, root, to: device, isFirst: isFirst)
        }
        if plan.steps.contains(where: \.keeps), !isAdoption {
            Console.show("\(device.name) keeps the apps' versions in \(Self.replacedFiles)")
        }
        if found.device == nil { try await client.order(.claim([root.name], on: device.id)) }
        let agreed = plan.agreed.mapValues { file in
            file.map {
                SyncedFile(
                    $0.state, stamp: $0.stamp, syncedAt: $0.syncedAt == 0 ? time : $0.syncedAt,
                    origin: isAdoption ? .app : $0.origin)
            }
        }
        let (record, key) = (
            KnownFolders().record, ReaderCopies.key(of: root.name, folder) ?? folder.key(of: root.path)
        )
        if isFirst {
            try record.replace(below: key, by: agreed.compactMapValues(\.self))
        } else {
            try record.save(found.forgotten.merging(agreed) { $1 }, below: key)
        }
        done[root.name] = device.name
        for mount in root.mounts {
            let inner = TreePath(below: String(mount.path.dropFirst(root.path.count))) ?? .root
            guard
                plan.changed.contains(where: {
                    $0.relative(to: inner) != nil || inner.relative(to: $0) != nil && $0 != .root
                })
            else { continue }
            changedApps[mount.app] = changedApps[mount.app] == true || found.state.isSmall
        }
    }

    /// An app would go on with a file that is taken away from it, or write it again when it stops.
    ///
    /// - Returns: whether there were any.
    private mutating func stopUsers(of root: Root) async throws -> Bool {
        let writers = try await SiteData(client.planner).users(of: root.name).filter { app in
            app.isPlaced
                && app.specification.data.contains { $0.overlaps(root.name) && !app.specification.onlyReads($0) }
        }.map(\.name)
        guard !writers.isEmpty, let operatorClient = client.operatorClient else { return false }
        Console.show("stopping \(writers.joined(separator: ", ")). If this command is interrupted, run it again")
        _ = try await operatorClient.order(.stop, of: writers, timeout: nil)
        stopped.formUnion(writers)
        return true
    }

    private func transfer(_ steps: [FolderStep], _ root: Root, to device: SiteData.Device, isFirst: Bool) async throws
        -> Int64
    {
        // The device keeps one upload for each piece of data.
        let lock = try Files.lock("\(KnownFolders().stateFolder)/shipping.lock")
        defer { withExtendedLifetime(lock) {} }
        let writes = steps.filter { $0.action == .write }
        let bytes = writes.reduce(0) { $0 + ($1.state?.size ?? 0) }
        let isMuch = bytes > FilePack.byteLimit || writes.count >= FilePack.fileLimit
        let progress = isMuch ? TransferProgress("copying \(root.shown([.root])) to \(device.name)", total: bytes) : nil
        let item = DataClient.item(root.name)
        guard !steps.isEmpty else {
            return try await Files.withTemporaryFolder { scratch in
                try Files.makeFolder("\(scratch)/empty")
                try await client.send(files: nil, in: "\(scratch)/empty", as: item, to: device.id, nil)
                return try await client.merge(FolderMerge(.overlay), into: root.name, on: device.id)
            }
        }
        if !writes.isEmpty, let location = folder.location(of: root.path) {
            try await client.send(files: writes.map(\.path).sorted(), in: location, as: item, to: device.id, progress)
        }
        return try await client.merge(
            FolderMerge(isFirst ? .first : .change, steps: steps), into: root.name, on: device.id)
    }
}

extension FolderSync.Root {
    private static let shownPaths = 10

    /// Paths in it, for people.
    func shown(_ paths: [TreePath]) -> String {
        let names = paths.prefix(Self.shownPaths).map { Table.printable($0 == .root ? path : "\(path)\($0)") }
        let more = paths.count - names.count
        return names.joined(separator: ", ") + (more > 0 ? " and \(more) more" : "")
    }
}
