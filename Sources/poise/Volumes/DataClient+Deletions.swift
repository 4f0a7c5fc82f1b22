import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime

/// Deletes data from all devices, with its standbys and earlier states.
extension DataClient {
    /// Whether the chain tells each device of a deletion, also one that is off now.
    var hasDeletions: Bool {
        get async throws { try await planner.nodes().contains { $0.siteFormat >= SiteFormat.Feature.deletions.format } }
    }

    /// For `--volumes`, when the containers of these apps have ended. Single mounted files stay, and so does what
    /// another app uses.
    func deleteVolumes(_ names: [DataName], of removed: [AppSpecification]) async throws {
        var site = try await SiteData(planner)
        await site.survey(DataQuery(names: names.filter { $0.kind == .image }), self)
        var order = DeletionOrder(data: [], sparesSingleFiles: true, appsWithSingleFiles: [])
        for name in Set(names).sorted() {
            let home = site.device(site.record(name)?.node)
            let mountsFiles =
                name.kind == .image && removed.contains { $0.name == name.name && !$0.singleFiles.isEmpty }
            if let user = site.users(of: name).first {
                Console.show("kept \(name), which \(user.name) uses")
            } else if mountsFiles, site.record(name) != nil, home?.inventory == nil {
                Console.show("kept \(name), because their device doesn't answer, and they hold single mounted files")
            } else {
                order.data.append(name)
                if home?.hasSingleFiles(in: name) == true { order.appsWithSingleFiles.append(name.name) }
            }
        }
        try await delete(order, site)
    }

    /// Returns when the devices that answer have deleted it.
    ///
    /// - Parameter site: as it was before.
    func delete(_ deletion: DeletionOrder, _ site: SiteData) async throws {
        guard !deletion.data.isEmpty else { return }
        guard try await hasDeletions else { return try await deleteByRequests(deletion) }
        for start in stride(from: 0, to: deletion.data.count, by: DataOrder.limit) {
            var part = deletion
            part.data = Array(deletion.data.dropFirst(start).prefix(DataOrder.limit))
            part.appsWithSingleFiles.removeAll { !part.data.contains(DataName(kind: .image, name: $0)) }
            try await order(.delete(part))
        }
        var now = site
        // A device answers when it has deleted them, unless it has not got the block yet.
        for _ in 0..<5 {
            await now.survey(DataQuery(names: deletion.data), self)
            guard deletion.data.contains(where: now.hasVolumeAtHome) else { break }
            try await Task.sleep(for: .seconds(1))
        }
        for name in deletion.data where name.kind != .folder {
            guard let home = site.record(name)?.node else { continue }
            if now.hasVolumeAtHome(name) {
                Console.show("kept \(name) on \(home), where a container still has it: see `docker ps -a` there")
            } else {
                print("removed \(name)")
            }
        }
        for device in now.devices {
            guard let problem = device.problem else { continue }
            Console.show("\(device.name) \(problem): it deletes its part when it is back")
        }
    }

    /// While a device has a version before 0.5, each device must be asked.
    private func deleteByRequests(_ deletion: DeletionOrder) async throws {
        let site = try await SiteData.whole(self, also: deletion.data)
        let table = DataListing(site)
        var rows: [DataRow] = []
        for row in table.data where deletion.data.contains(row.data) && site.isOfCluster(row) {
            if deletion.sparesSingleFiles, row.hasSingleFiles {
                Console.show("kept \(row.data), which hold single mounted files, because not all devices are upgraded")
            } else if row.state == .lost || site.device(row.device)?.inventory != nil {
                rows.append(row)
            }
        }
        try await remove(rows, of: table, site)
        for device in site.devices {
            if let problem = device.problem { Console.show("\(device.name) \(problem): its data stays") }
        }
    }

    /// Keeps anonymous volumes that no app uses from the next app of their name, and deletes nothing.
    func setAside(detached records: [DataStatus]) async throws {
        guard !records.isEmpty else { return }
        var site = try await SiteData(planner)
        await site.survey(DataQuery(names: records.map(\.name)), self)
        for record in records {
            guard let home = site.device(record.node), home.inventory != nil, !home.hasSingleFiles(in: record.name)
            else {
                Console.show("kept \(record.name) on \(record.node): `poise volumes` lists it")
                continue
            }
            try await setAside(record, site)
            print("set aside \(record.name), whose container was removed before")
        }
    }

    func setAside(_ record: DataStatus, _ site: SiteData) async throws {
        try await order(.forget([record.name], on: record.nodeID))
        let stored = site.device(record.node)?.parts(of: record.name) ?? []
        let items = stored.map { DataRequest.Item($0.part, app: (record.apps + record.formerApps).first) }
        try await change(.setAside, items, on: record.nodeID)
    }
}

extension SiteData {
    /// False for a volume of that name that the cluster has never used on this device.
    func isOfCluster(_ row: DataRow) -> Bool {
        records.contains { $0.name == row.data && $0.node == row.device } || row.parts.contains { $0.aside != nil }
            || device(row.device)?.parts(of: row.data).contains { $0.app != nil } == true
    }

    fileprivate func hasVolumeAtHome(_ name: DataName) -> Bool {
        let parts = device(record(name)?.node)?.parts(of: name) ?? []
        return name.kind != .folder && parts.contains { $0.part.target != DataPart.singleFiles }
    }
}

extension SiteData.Device {
    fileprivate func hasSingleFiles(in name: DataName) -> Bool {
        parts(of: name).contains { $0.part.target == DataPart.singleFiles }
    }
}
