import Contracts

/// That an app has started without the data of its backups. Its later backups say so, until it is restored.
struct EmptyStart: FieldCodable, Equatable {
    var app: String
    /// See ``SiteState/wallTime``.
    var time: Int64

    static let fields = ByteFields(
        Self.init, .text(\.app, "an app's name", limit: AppSpecification.nameLimit), .value(\.time))
}

/// Which apps are saved together. Since format 4, the backups of a project's apps get one number, and so one moment.
extension SiteState {
    /// Milliseconds for which a project's backup waits for an app that is starting or moving.
    private static let arrivalTime: Int64 = 120_000

    /// When an app was last saved; nil if never, or in a format whose apps don't wait for a backup.
    func lastBackup(of app: String) -> Int64? {
        supports(.projectBackups) ? care.newest(.backup, app).flatMap { $0.doneAt > 0 ? $0.doneAt : nil } : nil
    }

    func lastBackup(of record: DataRecord) -> Int64? { users(of: record).compactMap { lastBackup(of: $0.name) }.max() }

    /// Makes the backups of the rest of an app's project due, too.
    ///
    /// - Parameter restarts: whether those that are under way begin again.
    func share(_ number: UInt64, withProjectOf due: ChoreRecord, in records: inout [ChoreRecord], restarts: Bool) {
        guard supports(.projectBackups), due.kind == .backup, let project = apps[due.subject]?.specification.project
        else { return }
        for (index, record) in records.enumerated() where record.kind == .backup && record.place == due.place {
            guard restarts || record.number == nil else { continue }
            if apps[record.subject]?.specification.project == project { records[index].number = number }
        }
    }

    /// In ascending order of their numbers, so that all devices of a project come to its backup.
    func backupChores(for here: NodeID) -> [Chore] {
        let open = care.records.filter { $0.kind == .backup && $0.number != nil }
        return Dictionary(grouping: open) { $0.number ?? 0 }.sorted { $0.key < $1.key }.compactMap { number, records in
            let workers = records.compactMap { record in worker(for: record).map { (record: record, node: $0) } }
            let all = records.compactMap { apps[$0.subject] }
            guard let first = workers.first(where: { $0.node == here })?.record, !all.contains(where: isArriving) else {
                return nil
            }
            var chore = Chore(.backup, first.subject, number: number)
            chore.place = first.place
            chore.apps = apps(savedWith: first, on: here)
            chore.savedAt = first.doneAt > 0 ? first.doneAt : nil
            let devices = Set(workers.map(\.node)).sorted()
            if devices.count > 1, all.contains(where: { !localRecords(of: $0).isEmpty }) { chore.devices = devices }
            let starts = emptyStarts.filter { chore.apps.contains($0.app) }.map { ($0.app, $0.time) }
            chore.emptyStarts = starts.isEmpty ? nil : Dictionary(starts) { $1 }
            return chore
        }
    }

    private func isArriving(_ app: AppRecord) -> Bool {
        (app.phase == .placed || app.phase == .moving) && time - app.since < Self.arrivalTime
    }

    /// The apps of one backup on a device, in ascending order.
    func apps(savedWith record: ChoreRecord, on node: NodeID) -> [String] {
        let own = care.records.filter { $0.kind == .backup && $0.number == record.number && worker(for: $0) == node }
        return Set(own.compactMap { apps[$0.subject] }.flatMap(sharers)).sorted()
    }

    /// The app and all that are saved with it because they share data.
    private func sharers(of app: AppRecord) -> [String] {
        var (found, index) = ([app], 0)
        while index < found.count, found.count < MoveOrder.groupLimit {
            for other in localRecords(of: found[index]).filter({ !isTied($0) }).flatMap(users)
            where other.specification.backupInterval != nil && !found.contains(where: { $0.name == other.name }) {
                found.append(other)
            }
            index += 1
        }
        return found.map(\.name)
    }

    /// Just before the record is forgotten.
    mutating func noteEmptyStart(without record: DataRecord) {
        for app in users(of: record) where lastBackup(of: app.name) != nil {
            emptyStarts.removeAll { apps[$0.app] == nil }
            // A second one must not make the backups after the first look like those from before the loss.
            let isRecent = emptyStarts.contains { $0.app == app.name && wallTime - $0.time < BackupHistory.lossTime }
            guard !isRecent else { continue }
            emptyStarts.removeAll { $0.app == app.name }
            emptyStarts.append(EmptyStart(app: app.name, time: wallTime))
        }
    }
}
