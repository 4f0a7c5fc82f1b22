import ArgumentParser
import Compose
import Contracts
import PlannerDocuments
import Runtime
import Transport

/// The files of apps in a backup that are in no volume: an item for each app.
struct SingleFiles {
    var items: [DataRequest.Item] = []
    var backups: BackupTarget?

    func of(_ apps: [String]) -> SingleFiles {
        SingleFiles(items: items.filter { apps.contains($0.app ?? "") }, backups: backups)
    }
}

extension DataClient {
    /// Keeps apps stopped during `body`.
    private func holding(_ apps: [String], _ body: () async throws -> Void) async throws {
        guard !apps.isEmpty else { return try await body() }
        Console.show("If this command is interrupted, `poise start` starts the apps again.")
        try await order(.stop(apps: apps))
        do { try await body() } catch {
            try await order(.start(apps: apps))
            throw error
        }
        try await order(.start(apps: apps))
    }

    /// A rollback and an exchange start their apps, also those that the operator has stopped.
    func announceStart(of names: [String]) async throws {
        for app in try await planner.apps() where app.isStopped == true && names.contains(app.name) {
            Console.show("\(app.name) is stopped now, and is started afterwards")
        }
    }

    func lostWrites() async throws -> [LostWrites] { try await planner.problems().flatMap { $0.lostWrites ?? [] } }

    /// The operator has decided about these states. A loss ends if no other state may have some of its writes.
    ///
    /// - Parameter table: from before the decision.
    func settleLosses(in decided: [DataRow], of table: DataListing) async throws {
        let losses = try await lostWrites()
        for loss in losses {
            let states = table.states(with: loss)
            let open = states.filter { state in !decided.contains(where: state.isSameState) }
            guard open.count < states.count else { continue }
            // The order would end all losses of the app on a device of this name.
            if open.isEmpty, losses.count(where: { $0.app == loss.app && $0.device == loss.device }) == 1 {
                try await order(.settleLoss(app: loss.app, device: loss.device))
            } else {
                Console.show(
                    "\(loss.app) may still lack other writes from \(loss.device): see `poise volumes`. "
                        + "To go on without them: poise volumes accept-loss \(loss.app)")
            }
        }
    }

    /// Removes data that no app uses from the chain and from its devices.
    func remove(_ rows: [DataRow], of table: DataListing, _ site: SiteData, keepsFiles: Bool = false) async throws {
        for row in rows {
            // First, because the chain refuses it if an app has begun to use the data.
            for record in site.records
            where record.name == row.data && record.node == row.device && row.state != .setAside
                && record.isLost == (row.state == .lost)
            {
                try await order(.forget([row.data], on: record.nodeID))
            }
            let isKept = keepsFiles || row.isTied || row.networkSource != nil
            if !isKept, let device = site.device(row.device) {
                try await change(.remove, row.parts.map { DataRequest.Item($0) }, on: device.id)
            }
            print(
                isKept ? "forgot \(row.data): its files stay on \(row.device)" : "removed \(row.data) on \(row.device)")
        }
        try await settleLosses(in: rows, of: table)
    }

    /// Stops apps, and sets their anonymous volumes aside.
    ///
    /// - Parameter submit: gives them their next version, before they start again.
    func renewAnonymousVolumes(of apps: [AppSpecification], submit: () async throws -> Void) async throws {
        guard !apps.isEmpty else { return try await submit() }
        let site = try await SiteData.whole(self)
        let records = try await site.anonymousRecords(of: apps, planner)
        let users = apps.map(\.name).filter { app in records.contains { $0.apps.contains(app) } }
        try await holding(users) {
            for record in records { try await setAside(record, site) }
            try await submit()
        }
    }

    /// Starts apps in new containers, and without this data.
    func startAnew(_ apps: [String], without records: [DataStatus] = []) async throws {
        if records.isEmpty, !apps.isEmpty { try await order(.startAnew(apps: apps, without: [], on: .zero)) }
        for (node, records) in Dictionary(grouping: records, by: \.nodeID) {
            try await order(.startAnew(apps: apps, without: records.map(\.name), on: node))
        }
    }

    /// States that a device has, and the data whose newest state they become.
    struct Delivery {
        var items: [DataRequest.Item]
        var names: [DataName]
        var device: SiteData.Device

        /// One for each device, which exchanges all of it or nothing.
        static func byDevice(_ all: [Self]) -> [Self] {
            Dictionary(grouping: all, by: \.device.name).sorted { $0.key < $1.key }.map { _, own in
                Self(items: own.flatMap(\.items), names: own.flatMap(\.names), device: own[0].device)
            }
        }
    }

    /// Has the site stop the apps that use the data, put states in place as the newest, and start the apps.
    ///
    /// - Parameter files: those of these apps are restored with the data.
    /// - Returns: these apps.
    func exchange(
        _ all: [Delivery], _ site: SiteData, files: SingleFiles = SingleFiles(),
        together: Restoration.Together? = nil
    ) async throws -> [String] {
        let deliveries = Delivery.byDevice(all)
        let names = deliveries.flatMap(\.names)
        func users(_ names: [DataName]) -> [String] { Set(names.flatMap(site.users).map(\.name)).sorted() }
        let apps = Set(users(names) + (together?.apps ?? [])).sorted()
        let running = site.apps.filter { apps.contains($0.name) && $0.isPlaced }.map(\.name)
        if !running.isEmpty { Console.show("stopping \(running.joined(separator: ", "))") }
        try await announceStart(of: apps)
        try await checkPlace(of: names, site)
        var exchanges: [DataExchange] = []
        for delivery in deliveries {
            let homes = Set(site.records.filter { delivery.names.contains($0.name) }.map(\.nodeID))
            let id =
                DeviceOperation.current?.exchangeID(of: delivery.names) ?? UInt64.random(in: 1..<DataTransfer.idLimit)
            let exchange = DataExchange(id: id, node: delivery.device.id, data: delivery.names, homes: Array(homes))
            try await prepare(exchange, delivery.items, files.of(users(delivery.names)))
            exchanges.append(exchange)
        }
        let versions = (together?.versions ?? []).map { SubmittedApp(specification: $0) }
        let joint = JointExchange(exchanges: exchanges, apps: apps, versions: versions)
        let isPlain = exchanges.count == 1 && versions.isEmpty && apps == users(names)
        do { try await order(isPlain ? .exchange(exchanges[0]) : .exchangeJointly(joint)) } catch let problem as Problem
            where problem.code == "data-elsewhere"
        {
            throw Problem(409, "moved", problem.detail)
        }
        for delivery in deliveries {
            Console.show(
                "\(delivery.device.name) exchanges \(delivery.names.listed). That goes on if this command ends")
        }
        for (exchange, delivery) in zip(exchanges, deliveries) { try await watch(exchange, on: delivery.device.name) }
        return apps
    }

    /// Otherwise the present state would stay on another device, and not be set aside for good.
    private func checkPlace(of names: [DataName], _ site: SiteData) async throws {
        let now = try await SiteData(planner)
        guard let name = names.first(where: { site.home(of: $0) != nil && now.home(of: $0) != site.home(of: $0) })
        else { return }
        throw Problem(409, "moved", "\(name) has just moved to another device with its app: run this again")
    }

    /// Waits for the exchanges that the chain has begun since then.
    func watchExchanges(since earlier: CareStatus, _ site: SiteData) async throws {
        let known = earlier.exchanges?.map(\.order.id) ?? []
        let new = try await planner.care().exchanges?.map(\.order).filter { !known.contains($0.id) } ?? []
        if !new.isEmpty {
            Console.show("the cluster stops the apps and exchanges their data. That goes on if this command ends")
        }
        for exchange in new {
            try await watch(exchange, on: site.devices.first { $0.id == exchange.node }?.name ?? "its device")
        }
    }

    func watch(_ exchange: DataExchange, on device: String) async throws {
        var nextNotice = ContinuousClock.now + .seconds(30)
        while true {
            // Planner may be starting again.
            if let records = try? await planner.care().exchanges {
                guard let record = records.first(where: { $0.order.id == exchange.id }) else {
                    throw InputError("the cluster no longer knows how the exchange has ended", "see `poise events`")
                }
                if let failure = record.failure { throw Problem(409, "exchange-failed", "on \(device): \(failure)") }
                if record.number == nil { return }
            }
            if .now > nextNotice {
                Console.show("waiting for \(device): `poise ps` shows whether it answers")
                nextNotice = .now + .seconds(30)
            }
            try await Task.sleep(for: .milliseconds(300))
        }
    }

    /// Shows what happens to apps until they run.
    func wait(for apps: [String]) async throws {
        var shown: [String: String] = [:]
        let end = ContinuousClock.now + .seconds(120)
        while !apps.isEmpty {
            let found = try await planner.apps().filter { apps.contains($0.name) }
            for app in found {
                let place = app.node.map { " on \($0)" } ?? ""
                let line = "\(app.name): \(app.phase.rawValue)\(place)\(app.reason.isEmpty ? "" : " (\(app.reason))")"
                if shown.updateValue(line, forKey: app.name) != line { Console.show(line) }
            }
            if found.allSatisfy({ [.running, .moving, .completed].contains($0.phase) }) { return }
            guard .now < end, !found.contains(where: { $0.phase == .failed }) else {
                throw InputError("not all apps run", "`poise ps` says why")
            }
            try await Task.sleep(for: .milliseconds(300))
        }
    }
}

// MARK: - Submissions

extension SiteData {
    /// Before apps are submitted: gives data a record that a device has and the chain doesn't know, so that its apps
    /// start there.
    ///
    /// - Returns: the apps whose volumes without a name the chain has yet to learn of.
    static func recordExisting(
        of content: ComposeFile.Content, on preferred: String?, _ operatorClient: OperatorClient,
        _ common: CommonOptions
    ) async throws -> Set<String> {
        let apps = content.apps
        let client = try DataClient(common, operatorClient)
        var site: SiteData
        // A site that is being founded has no apps that could have left data.
        do { site = try await SiteData(client.planner) } catch let problem as Problem where problem.status == 503 {
            return []
        }
        let names = site.unrecorded(of: apps)
        guard !apps.isEmpty else { return [] }
        await site.survey(DataQuery(names: names, images: Set(apps.map(\.image)).sorted()), client)
        for name in names {
            guard let device = try site.holder(of: name, for: apps, preferred: preferred) else { continue }
            Console.show("\(device.name) has \(name) already: the cluster goes on with that")
            try await client.order(.claim([name], on: device.id))
        }
        let unknown = names.filter { name in name.kind != .image && !site.devices.contains { $0.hasFiles(name) } }
        for device in site.devices where !unknown.isEmpty {
            guard let problem = device.problem else { continue }
            Console.show("warning: \(device.name) \(problem). If it has an earlier \(unknown.listed), that is not used")
        }
        for warning in site.warnings(onDataLeftBy: content) { Console.show("warning: \(warning)") }
        return Set(apps.filter(site.hasImageVolumes).map(\.name))
    }

    /// Data of these apps that neither the chain nor an app of the site knows.
    func unrecorded(of apps: [AppSpecification]) -> [DataName] {
        let names = Set(apps.flatMap { $0.data + [DataName(kind: .image, name: $0.name)] })
        return names.filter { name in
            !records.contains { $0.name.overlaps(name) } && users(of: name).allSatisfy { $0.node == nil }
                && !names.contains { $0 != name && $0.contains(name) && !isOnlyRead($0, by: apps) }
        }.sorted()
    }

    private func isOnlyRead(_ name: DataName, by apps: [AppSpecification]) -> Bool {
        name.kind == .folder && apps.allSatisfy { $0.onlyReads(name) }
    }

    /// The device whose files an app should start with; nil if there is none.
    func holder(of name: DataName, for apps: [AppSpecification], preferred: String?) throws -> Device? {
        let users = apps.filter { name.kind == .image ? $0.name == name.name : $0.data.contains(name) }
        let isOnlyRead = isOnlyRead(name, by: apps)
        func suits(_ device: Device) -> Bool { users.allSatisfy(device.mayRun) }
        let holders = devices.filter { device in
            device.parts(of: name).contains { !$0.isEmpty && $0.isStale != true }
                && (device.carries(name)
                    || !isOnlyRead && suits(device) && device.facts?.networkSource(of: name.name) == nil)
        }
        if holders.isEmpty, users.contains(where: { $0.externalVolumes.contains(name) }) {
            // The user has made it, and may be about to fill it.
            let owners = devices.filter { $0.hasCurrent(name) }
            return owners.first { $0.name == preferred } ?? owners.first(where: suits) ?? owners.first
        }
        if holders.count < 2 { return holders.first }
        if let chosen = holders.first(where: { $0.name == preferred }) { return chosen }
        if holders.count(where: suits) == 1 { return holders.first(where: suits) }
        // Each device has its own, such as /var/log.
        guard !isOnlyRead, holders.contains(where: { $0.carries(name) }) else { return nil }
        throw InputError(
            "\(holders.map(\.name).joined(separator: " and ")) have \(name), and the cluster doesn't know "
                + "which is the newest",
            "choose with --on DEVICE. The others keep their files")
    }
}
