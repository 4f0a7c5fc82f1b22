import Contracts

/// Data that the operator deletes from all devices. Each device carries a deletion out when it learns of it.
extension SiteState {
    /// Beyond this number the oldest deletion is forgotten, though a device may not have learned of it.
    static let deletionLimit = 4_096
    /// Milliseconds for which a deletion is remembered at least.
    private static let deletionLifetime: Int64 = 7 * 86_400_000

    func check(_ order: DeletionOrder) throws(Refusal) {
        guard !order.data.isEmpty, order.sparesSingleFiles || order.appsWithSingleFiles.isEmpty else {
            throw Refusal(.orderWithoutEffect, "name the data that is to be deleted, and spare the files that stay")
        }
        try checkNoExchange(of: order.data)
        for app in apps.ascending {
            let needed = app.data + [app.imageData] + app.newestSpecification.data
            guard let name = order.data.first(where: { app.uses($0) || needed.contains(where: $0.overlaps) }) else {
                continue
            }
            throw Refusal(.dataInUse, "\(app.name) uses \(name): remove that app first")
        }
        // Their standby may be all that is left of the single files.
        for record in order.data.flatMap({ data[$0] }) where order.keepsRecord(of: record.name) && isAway(record.node) {
            throw Refusal(.dataElsewhere, "\(name(of: record.node)) has \(record.name): try again when it is back")
        }
    }

    mutating func delete(_ order: DeletionOrder) {
        cancelExchanges(of: order.data)
        let now = wallTime
        if !memberIDs.contains(where: isAway) { deletions.removeAll { now - $0.time > Self.deletionLifetime } }
        for name in order.data {
            let records = name.kind == .folder ? [] : data[name]
            let users = Set(records.flatMap { $0.apps + removedUsers(of: $0).map(\.name) }).sorted()
            for record in records {
                forgetOlderStates(of: record)
                if !order.keepsRecord(of: name) { data.remove(record) }
            }
            lostWrites.removeAll { users.contains($0.app) && apps[$0.app] == nil && data.records(of: $0.app).isEmpty }
            remember(
                DataDeletion(
                    name: name, number: nextIncarnation, time: now, node: records.first?.node,
                    apps: Array(users.prefix(DataOrder.limit)),
                    sparesSingleFiles: order.sparesSingleFiles && name.kind == .image))
        }
        nextIncarnation += 1
    }

    /// A project that is brought up and deleted again and again keeps one entry for each piece of data and device.
    private mutating func remember(_ new: DataDeletion) {
        deletions.removeAll {
            $0.name == new.name && $0.node == new.node && $0.apps == new.apps
                && $0.sparesSingleFiles == new.sparesSingleFiles
        }
        deletions = Array(deletions.suffix(Self.deletionLimit - 1)) + [new]
    }
}

extension DeletionOrder {
    fileprivate func keepsRecord(of name: DataName) -> Bool {
        name.kind == .image && appsWithSingleFiles.contains(name.name)
    }
}
