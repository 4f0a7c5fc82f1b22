import Contracts
import PlannerAPI
import PlannerDocuments
import PoiseAudit
import Runtime
import Transport

/// What a file of `poise backup` has.
struct Backup {
    var apps: [PlacedApp] = []
    var contents = BackupContents()
    /// By folder: where its members are.
    var ranges: [String: [Range<Int64>]] = [:]

    var names: [DataName] { Set(contents.parts.map(\.part.name)).sorted() }
    func parts(of name: DataName) -> [BackupContents.Part] { contents.parts.filter { $0.part.name == name } }

    /// - Parameter words: apps, volumes and folders.
    func data(named words: [String]) throws -> [DataName] {
        try words.flatMap { try SiteData.data(named: $0, among: contents.parts.map { ($0.part.name, $0.apps) }) }
    }
}

extension Backup {
    init(_ file: BackupFile) throws {
        self.init()
        var documents: [String: [UInt8]] = [:]
        try file.eachMember { member in
            let folder = member.folder
            ranges[folder, default: []].extend(member.range)
            let isDocument =
                ["about", "apps.json", BackupContents.name].contains(folder) || folder.hasSuffix(".labels")
            if isDocument, documents[folder] == nil, member.content.count < 64 << 20 {
                documents[folder] = try file.read(member.content)
            }
        }
        apps = try JSON.decode(Placement.self, from: documents["apps.json"] ?? []).apps
        if let list = documents[BackupContents.name] {
            contents = try JSON.decode(BackupContents.self, from: list)
            return
        }
        // Version 0.2 saved only named volumes of its own device.
        func value(_ start: String, in document: String) -> String? {
            String(decoding: documents[document] ?? [], as: UTF8.self).split(separator: "\n")
                .first { $0.hasPrefix(start) }.map { String($0.dropFirst(start.count)) }
        }
        let time = value("time=", in: "about").flatMap(RFC3339.nanoseconds).map { $0 / 1_000_000 }
        for labels in documents.keys.sorted()
        where labels.hasPrefix("volumes/") && ranges[String(labels.dropLast(7))] != nil {
            let folder = String(labels.dropLast(7))
            contents.parts.append(
                BackupContents.Part(
                    part: DataPart(name: DataName(kind: .volume, name: String(folder.dropFirst(8)))), folder: folder,
                    device: value("device=", in: "about") ?? "",
                    apps: value("poise.app ", in: labels).map { [$0] } ?? [],
                    savedAt: time ?? 0))
        }
    }
}

/// Decides what happens to each piece of data of a backup.
struct RestorePlan {
    /// Data that goes to one device together.
    struct Step: Equatable {
        var device: String
        var restored: [DataName] = []
        /// The device has these already, in a state that is newer than the backup's and has no record.
        var kept: [DataName] = []
    }

    var steps: [Step] = []
    /// For data that stays as it is, and for data that can't be restored: why.
    var notes: [DataName: String] = [:]
    var refusals: [DataName: String] = [:]

    /// - Parameters:
    ///   - replaced: data that the operator wants from the backup in any case.
    ///   - only: the one device that may get data.
    init(_ backup: Backup, _ present: SiteData, replaced: [DataName] = [], only: String? = nil) {
        // With the apps that the restore will start.
        var site = present
        site.apps += backup.apps.filter { app in !present.apps.contains { $0.name == app.specification.name } }
            .map { SiteData.App(specification: $0.specification, phase: .pending) }
        var step = Step(device: "")
        for group in site.groups(of: backup.names) {
            // Devices that have other data of the same apps.
            var fixed = Set(
                group.flatMap(site.users).flatMap { $0.specification.data + [DataName(kind: .image, name: $0.name)] }
                    .filter { name in !group.contains { $0.contains(name) } && site.record(name)?.networkSource == nil }
                    .compactMap(site.home))
            (step.restored, step.kept) = ([], [])
            for name in group {
                let savedAt = backup.parts(of: name).map(\.savedAt).max() ?? 0
                guard !replaced.contains(name), let found = Self.existing(name, savedAt, site) else {
                    step.restored.append(name)
                    continue
                }
                notes[name] =
                    "\(found.reason). For the state of the backup, add --replace "
                    + "\(backup.parts(of: name).flatMap(\.apps).first ?? name.name)"
                fixed.insert(found.device)
                if site.home(of: name) == nil { step.kept.append(name) }
            }
            guard !step.restored.isEmpty || !step.kept.isEmpty else { continue }
            let users = group.flatMap(site.users).map(\.specification)
            let preferred = group.compactMap(site.home) + backup.parts(of: group[0]).map(\.device) + [site.here]
            let devices = preferred.compactMap(site.device(_:)) + site.devices
            let refusal = { [step] (device: SiteData.Device) -> String? in
                if let other = fixed.sorted().first(where: { $0 != device.name }) {
                    return "\(other) has other data of its apps"
                }
                guard !step.restored.isEmpty else { return nil }
                return only == nil || only == device.name
                    ? device.refusal(of: step.restored, users) : "it was not chosen"
            }
            let suitable = devices.filter { refusal($0) == nil }
            if let device = suitable.first(where: { !$0.isDrained }) ?? suitable.first {
                step.device = device.name
                steps.append(step)
            } else {
                let reasons = site.devices.prefix(6).map { "\($0.name): \(refusal($0) ?? "")" }.joined(separator: "; ")
                for name in step.restored {
                    refusals[name] = "no device can take it (\(reasons))"
                }
            }
        }
    }

    /// The device with a state that the backup must not replace; nil if there is none.
    private static func existing(_ name: DataName, _ savedAt: Int64, _ site: SiteData) -> (
        device: String, reason: String
    )? {
        for app in site.users(of: name) where app.isPlaced {
            // An app whose data is missing is placed again and again.
            guard let node = app.node, app.phase != .placed || site.device(node)?.hasFiles(name) == true else {
                continue
            }
            return (node, "\(app.name) runs with it on \(node)")
        }
        if let device = site.device(site.home(of: name)) {
            if let problem = device.problem { return (device.name, "it is on \(device.name), which \(problem)") }
            return device.hasFiles(name) ? (device.name, "\(device.name) has it") : nil
        }
        // A folder in it may be another app's.
        if let inner = site.records.first(where: { !$0.isLost && name.contains($0.name) }) {
            return (inner.node, "\(inner.node) has \(inner.name), which is in it")
        }
        guard site.record(name) == nil else { return nil }
        let times = site.devices.compactMap { device in
            device.parts(of: name).filter { !$0.isEmpty && $0.isStale != true }.compactMap(\.changedAt).max().map {
                (time: $0, name: device.name)
            }
        }
        guard let newest = times.max(by: { $0.time < $1.time }), newest.time > savedAt else { return nil }
        return (newest.name, "it has changed on \(newest.name) since the backup")
    }
}

extension SiteData.Device {
    fileprivate func refusal(of names: [DataName], _ apps: [AppSpecification]) -> String? {
        if let problem { return "it \(problem)" }
        guard let facts else { return "it has not reported yet" }
        if let name = names.first(where: { !carries($0) }) { return "\(name) is not below its POISE_DATA" }
        return apps.lazy.compactMap { app in
            CoreRules.refusal(of: app, by: name, facts).map { "\(app.name) can't run there, as \($0)" }
        }.first
    }
}

/// Carries out a ``RestorePlan``, wherever the files of the backup come from.
struct Restoration {
    /// For how long it waits for a device that has failed while it was getting data.
    private static let patience = Duration.seconds(300)

    var backup: Backup
    /// The one device that may get data.
    let on: String?
    /// Brings a part to a device, where it waits for its exchange.
    let send: (BackupContents.Part, DataRequest.Item, SiteData.Device) async throws -> Void
    /// Apps whose data is replaced get theirs with it. The others remain here.
    var files = SingleFiles()
    /// The paths in a part that stay as they are.
    var excluded: [DataPart: [String]] = [:]
    /// If set, no data is exchanged before all is on its device, and no app starts before all is exchanged.
    var together: Together?

    struct Together {
        /// They stop for it, also if none of their data changes.
        var apps: [String]
        /// Apps go on with these.
        var versions: [AppSpecification]
    }

    /// - Parameter replaced: the data that is restored though the site has it.
    /// - Returns: whether all was restored.
    mutating func run(_ client: DataClient, attempts: Int = 3, replacing replaced: [DataName]) async throws -> Bool {
        try await Self.waitForFirstReport(client)
        try await skipExchangedData(client)
        let site = try await SiteData.whole(client, also: backup.names)
        let canClaim = client.operatorClient != nil
        guard canClaim || replaced.isEmpty else {
            throw InputError("--replace needs the operator's key", "run the command on a device that has it")
        }
        let plan = RestorePlan(
            backup, site, replaced: replaced, only: canClaim ? try on.map(site.device(named:))?.name : site.here)
        for (name, text) in plan.notes.merging(plan.refusals, uniquingKeysWith: { $1 }).sorted(by: { $0.key < $1.key })
        {
            Console.show("not restored: \(name), because \(text)")
        }
        func users(_ names: some Sequence<DataName>) -> Set<String> { Set(names.flatMap(backup.parts).flatMap(\.apps)) }
        for app in users(plan.steps.flatMap(\.restored)).intersection(users(plan.notes.keys)).sorted() {
            Console.show(
                "warning: \(app) gets only a part of its data from the backup, so the parts may not fit "
                    + "together. For all of it, "
                    + "run this again with --replace \(app)")
        }
        var isComplete = plan.refusals.isEmpty
        var waiting: [String] = []
        guard isComplete || together == nil else { return false }
        let isJoint = together != nil && canClaim
        for steps in isJoint ? [plan.steps] : plan.steps.map({ [$0] }) where !steps.isEmpty {
            do { waiting += try await perform(steps, site, canClaim: canClaim, client) } catch {
                if ["moved", "interrupted"].contains((error as? Problem)?.code), attempts > 1 {
                    return try await run(client, attempts: attempts - 1, replacing: replaced)
                }
                let names = steps.flatMap { $0.restored + $0.kept }
                Console.show("\(names.listed) could not be restored: \(error)")
                isComplete = false
            }
        }
        do { try await client.wait(for: waiting) } catch {
            Console.show("\(error)")
            isComplete = false
        }
        return isComplete
    }

    /// Its apps may have written since an earlier attempt has restored it.
    private mutating func skipExchangedData(_ client: DataClient) async throws {
        for exchange in try await client.earlierExchanges() {
            try await client.watch(exchange, on: "its device")
            let apps = exchange.data.flatMap(backup.parts).flatMap(\.apps)
            files.items.removeAll { apps.contains($0.app ?? "") }
            backup.contents.parts.removeAll { exchange.data.contains($0.part.name) }
        }
    }

    /// - Returns: `Problem` `interrupted` if a connection has broken and the device answers again; otherwise the error.
    private static func awaitReturn(of device: SiteData.Device, after error: any Error, _ client: DataClient)
        async throws -> any Error
    {
        guard error is HTTPClientError || (error as? Problem)?.code == "unreachable" else { return error }
        Console.show("waiting for \(device.name), to begin again: \(error)")
        let end = ContinuousClock.now + patience
        while .now < end {
            try await Task.sleep(for: .seconds(1))
            guard (try? await client.inventory(DataQuery(), of: device.id)) != nil,
                (try? await client.planner.nodes())?.contains(where: { $0.id == device.id && !$0.absent }) == true
            else { continue }
            return Problem(503, "interrupted", "\(error)")
        }
        return error
    }

    /// - Returns: the apps that start anew.
    private mutating func perform(_ steps: [RestorePlan.Step], _ site: SiteData, canClaim: Bool, _ client: DataClient)
        async throws -> [String]
    {
        var sent: [DataClient.Delivery] = []
        do {
            for step in steps {
                let device = try site.device(named: step.device)
                sent.append(DataClient.Delivery(items: [], names: step.restored + step.kept, device: device))
                for saved in step.restored.flatMap(backup.parts) {
                    var item = DataRequest.Item(saved.part, folder: saved.folder, app: saved.apps.first)
                    item.part.aside = DataPart.received
                    item.excluded = excluded[saved.part]
                    sent[sent.count - 1].items.append(item)
                    do { try await send(saved, item, device) } catch {
                        throw try await Self.awaitReturn(of: device, after: error, client)
                    }
                }
            }
            guard canClaim else {
                for delivery in sent { try await client.change(.exchange, delivery.items, on: delivery.device.id) }
                for step in steps { report(step, site) }
                return []
            }
            let apps = try await client.exchange(sent, site, files: files, together: together)
            for step in steps where !step.restored.isEmpty {
                let titles = step.restored.flatMap(backup.parts).map(\.part.title)
                Console.show("restored on \(step.device): \(titles.joined(separator: ", "))")
            }
            let users = sent.flatMap(\.names).flatMap(site.users).map(\.name)
            files.items.removeAll { users.contains($0.app ?? "") }
            return apps
        } catch {
            for delivery in sent { try? await client.change(.remove, delivery.items, on: delivery.device.id) }
            throw error
        }
    }

    /// A site that was just founded knows its device's facts only after some blocks.
    static func waitForFirstReport(_ client: DataClient) async throws {
        for _ in 0..<60 {
            let nodes: [NodeStatus] = try await client.planner.nodes()
            guard nodes.count == 1, !nodes[0].present else { return }
            try await Task.sleep(for: .seconds(1))
        }
    }

    /// Tells of data that the chain has not been told of.
    private func report(_ step: RestorePlan.Step, _ site: SiteData) {
        for name in step.restored where site.home(of: name) != step.device {
            Console.show(
                "To use \(name), run this on the device with the operator's key: `poise volumes bring-back "
                    + "\(name.name) --on \(step.device)`"
            )
        }
    }
}
