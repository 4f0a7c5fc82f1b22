import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import PoiseAudit
import Runtime
import Transport

/// What the chain says of the site's data, together with what the devices have on their disks.
struct SiteData: Sendable {
    struct App: Sendable {
        var specification: AppSpecification
        var phase: AppPhase
        var node: String?
        var target: String?

        var name: String { specification.name }
        var isPlaced: Bool { [.placed, .running, .moving].contains(phase) }
    }

    struct Device: Sendable {
        var id: NodeID
        var name: String
        var facts: Facts?
        var isDrained = false
        var isAbsent = false
        /// Nil if it hasn't answered.
        var inventory: DataInventory?
        var failure: String?

        var stored: [StoredData] { inventory?.stored ?? [] }

        /// Why its disk is not known: a sentence that follows its name.
        var problem: String? {
            guard inventory == nil else { return nil }
            return "doesn't answer" + (failure.map { " (\($0))" } ?? "")
        }

        /// The parts that an app would get here.
        func parts(of name: DataName) -> [StoredData] { stored.filter { $0.part.name == name && $0.part.aside == nil } }
        func hasFiles(_ name: DataName) -> Bool { parts(of: name).contains { !$0.isEmpty } }
        /// Whether Poise may copy it from and to this device.
        func carries(_ name: DataName) -> Bool {
            name.kind != .folder || facts?.isData(name.name) == true
        }
        func mayRun(_ app: AppSpecification) -> Bool {
            facts.map { CoreRules.refusal(of: app, by: name, $0) == nil } ?? false
        }
    }

    /// In ascending order of name.
    var devices: [Device]
    var records: [DataStatus]
    var apps: [App]
    /// The name of this device.
    var here: String

    func device(_ name: String?) -> Device? { devices.first { $0.name == name } }

    func device(named name: String) throws -> Device {
        guard let device = device(name) else {
            throw InputError(
                "there is no device \(name.prefix(80))", "use one of \(devices.map(\.name).joined(separator: ", "))")
        }
        return device
    }

    /// Its own record, or that of a folder which contains it.
    func record(_ name: DataName) -> DataStatus? {
        let found = records.filter { $0.name == name } + records.filter { $0.name.contains(name) }
        return found.first { !$0.isLost } ?? found.first
    }

    func users(of name: DataName) -> [App] {
        apps.filter {
            name.kind == .image ? $0.name == name.name : $0.specification.data.contains(where: name.overlaps)
        }
    }

    /// The device with the newest state; nil if that is lost or not known.
    func home(of name: DataName) -> String? {
        if let record = record(name) { return record.isLost ? nil : record.node }
        let writers = users(of: name).filter { name.kind != .folder || !$0.specification.onlyReads(name) }
        return writers.first { $0.phase != .pending }?.node
    }

    /// The paths that an image declares as volumes. Nil if no device that has answered has the image.
    func volumes(ofImage image: String) -> [String]? {
        let all = devices.compactMap { $0.inventory?.imageVolumes[image] }
        return all.isEmpty ? nil : all.flatMap { $0 }
    }

    /// The paths that its image declares as volumes, and that it has no mount for.
    func imageVolumes(of app: AppSpecification) -> [String] {
        (volumes(ofImage: app.image) ?? []).filter { path in
            !app.volumes.contains { $0.target.split(separator: "/") == path.split(separator: "/") }
        }
    }

    func hasImageVolumes(_ app: AppSpecification) -> Bool { !imageVolumes(of: app).isEmpty }

    /// All data that the chain or an app names.
    var names: [DataName] { Set(records.map(\.name) + apps.flatMap(\.specification.data)).sorted() }

    /// The data that a word of the user stands for: a volume, a folder, or all data of an app, also of one that was
    /// removed.
    static func data(named word: String, among known: [(name: DataName, apps: [String])]) throws -> [DataName] {
        let path = word.count > 1 && word.hasSuffix("/") ? String(word.dropLast()) : word
        let isPath = path.hasPrefix("/") || path.hasPrefix(".")
        let ofProject = isPath ? "\(UserFolder.thisComputer):\(Files.resolved(Files.absolute(path)))" : nil
        for text in [path, ofProject] {
            let exact = known.first { $0.name.kind != .image && [$0.name.name, "\($0.name)"].contains(text) }
            if let exact { return [exact.name] }
        }
        guard let app = try AppLookup.name(word, among: known.flatMap(\.apps)) else {
            throw InputError(
                "there is no volume, folder or app with data called \(word.prefix(200))", "see `poise volumes`")
        }
        return Set(known.filter { $0.apps.contains(app) }.map(\.name)).sorted()
    }
}

// MARK: - Asking the services

extension SiteData {
    /// Asks planner alone: no device has an inventory yet.
    init(_ planner: SiteClient) async throws {
        let nodes: [NodeStatus] = try await planner.nodes()
        let facts: [String: Facts] = try await planner.facts()
        let placement: Placement = try await planner.placement()
        var apps: [App] = []
        for app in try await planner.apps() {
            guard let specification = try await planner.specification(of: app.name) else { continue }
            apps.append(
                App(
                    specification: specification, phase: app.phase, node: app.node,
                    target: app.target))
        }
        let devices = nodes.filter { $0.witness != true }.sorted { $0.name < $1.name }.map { node in
            Device(
                id: node.id, name: node.name, facts: facts[node.name], isDrained: node.drained || node.leaving,
                isAbsent: node.absent && node.id != placement.here)
        }
        self.init(
            devices: devices, records: try await planner.data(), apps: apps,
            here: nodes.first { $0.id == placement.here }?.name ?? "")
    }

    /// Asks all devices at the same time.
    mutating func survey(_ query: DataQuery, _ client: DataClient) async {
        devices = await withTaskGroup(of: Device.self) { group in
            for device in devices {
                group.addTask {
                    var device = device
                    guard !device.isAbsent else { return device }
                    do { device.inventory = try await client.inventory(query, of: device.id) } catch {
                        device.failure = "\(error)"
                    }
                    return device
                }
            }
            return await group.reduce(into: []) { $0.append($1) }.sorted { $0.name < $1.name }
        }
    }

    /// With all that the devices have, and its sizes.
    static func whole(_ client: DataClient, also names: [DataName] = []) async throws -> SiteData {
        var site = try await SiteData(client.planner)
        let notice = Task {
            try await Task.sleep(for: .seconds(3))
            Console.show("the devices are measuring their data")
        }
        defer { notice.cancel() }
        await site.survey(DataQuery(names: Set(site.names + names).sorted(), isWhole: true), client)
        return site
    }
}

/// Reaches the data of all devices through this device's migrator.
struct DataClient: Sendable {
    let planner: SiteClient
    let migrator: LocalClient
    let common: CommonOptions
    /// Without it only this device's data can be read and changed.
    let operatorClient: OperatorClient?

    init(_ common: CommonOptions, _ operatorClient: OperatorClient? = nil) throws {
        planner = try SiteClient(common)
        migrator = try LocalClient("migrator", common)
        self.common = common
        self.operatorClient = operatorClient
    }

    func inventory(_ query: DataQuery, of node: NodeID) async throws -> DataInventory {
        try await migrator.send(
            "POST", "/data/inventory?node=\(node)", body: try JSON.encode(query), timeout: .seconds(900)
        ).decode()
    }

    func order(_ order: DataOrder) async throws {
        guard let operatorClient else {
            throw InputError("this needs the operator's key", "run the command on the device that has it")
        }
        try await whenFree { try await operatorClient.send(.data(order), for: try await operatorClient.head()) }
    }

    func request(
        _ action: DataRequest.Action, _ items: [DataRequest.Item], _ node: NodeID, backups: BackupTarget? = nil,
        exchange: UInt64? = nil, files: [DataRequest.Item]? = nil
    ) async throws
        -> ClientRequest
    {
        let ticket = try await inventory(DataQuery(), of: node).ticket
        var asked = DataRequest(node: node, ticket: ticket, action: action, items: items)
        asked.backups = backups
        asked.exchange = exchange
        asked.files = files
        let json = try JSON.encode(asked)
        var headers = [(name: DataRequest.header, value: Base64Bytes.encode(json))]
        if let signature = operatorClient?.key.sign(DataRequest.signedBytes(json)) {
            headers.append((name: DataRequest.signatureHeader, value: Base64Bytes.encode(signature.bytes)))
        }
        return ClientRequest("POST", .unix(migrator.socket), "/data/requests", headers: headers, timeout: nil)
    }

    /// Waits while containers that use the data are being stopped or moved.
    private func whenFree<T>(_ body: () async throws -> T) async throws -> T {
        let end = ContinuousClock.now + .seconds(3_720)
        for round in 0... {
            do { return try await body() } catch let problem as Problem
                where ["busy", "app-moving"].contains(problem.code) && .now < end
            {
                if round % 30 == 5 { Console.show("waiting: \(problem.detail)") }
                try await Task.sleep(for: .seconds(1))
            }
        }
        throw CancellationError()
    }

    func change(_ action: DataRequest.Action, _ items: [DataRequest.Item], on node: NodeID) async throws {
        guard !items.isEmpty else { return }
        _ = try await whenFree { try await migrator.client.send(try await request(action, items, node)).successful() }
    }

    func read(_ items: [DataRequest.Item], on node: NodeID) async throws -> DataFrames {
        try await whenFree {
            DataFrames(
                chunks: try await migrator.client.stream(try await request(.read, items, node)).successful().body)
        }
    }

    /// Has a device get a part from a backup, beside the one that it has.
    func fetch(_ item: DataRequest.Item, from backups: BackupTarget, on node: NodeID) async throws {
        try await migrator.client.send(try await request(.fetch, [item], node, backups: backups)).successful()
    }

    /// Has all devices keep the single files of apps, for their next start.
    func fetch(_ files: SingleFiles) async throws {
        guard !files.items.isEmpty else { return }
        for node in try await planner.nodes() where node.present && node.witness != true {
            let request = try await request(.fetchFiles, files.items, node.id, backups: files.backups)
            try await migrator.client.send(request).successful()
        }
    }

    /// Has a device keep all that it needs to carry out an exchange by itself.
    func prepare(_ exchange: DataExchange, _ items: [DataRequest.Item], _ files: SingleFiles) async throws {
        _ = try await whenFree {
            let request = try await request(
                .prepareExchange, items, exchange.node, backups: files.backups, exchange: exchange.id,
                files: files.items)
            return try await migrator.client.send(request).successful()
        }
    }

    /// Has a device unpack an archive beside the part. Nothing uses it until it is exchanged.
    func send<Chunks: AsyncSequence & Sendable>(_ archive: Chunks, as item: DataRequest.Item, to node: NodeID)
        async throws
    where Chunks.Element == [UInt8] {
        try await migrator.client.upload(try await request(.receive, [item], node), from: archive).successful()
    }
}

/// The frames of a device's answer, up to the last one. It throws if the device fails or falls silent.
struct DataFrames: AsyncSequence, Sendable {
    let chunks: ResponseChunks

    func makeAsyncIterator() -> Iterator { Iterator(chunks: chunks.makeAsyncIterator()) }

    struct Iterator: AsyncIteratorProtocol {
        let chunks: ResponseChunks.Iterator
        var input: [UInt8] = []
        var hasEnded = false

        mutating func next() async throws -> DataFrame? {
            while !hasEnded {
                if let frame = try DataFrame.next(in: &input) {
                    guard frame.kind != .failure else {
                        throw Problem(502, "read-failed", String(decoding: frame.content.prefix(500), as: UTF8.self))
                    }
                    hasEnded = frame.kind == .end
                    return frame
                }
                guard let chunk = try await chunks.next() else {
                    throw Problem(502, "read-failed", "the device's answer broke off")
                }
                input += chunk
            }
            return nil
        }
    }
}
