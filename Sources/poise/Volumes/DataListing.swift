import Contracts
import PlannerDocuments
import Runtime

/// One state of a piece of data on one device.
struct DataRow: Encodable, Sendable {
    enum State: String, Encodable {
        case inUse = "in use"
        case unused
        /// Its device is no member any more.
        case lost
        /// Its device should have it, and doesn't.
        case missing
        /// The site goes on with another state.
        case setAside = "set aside"
    }

    var data: DataName
    var device: String
    var state: State
    /// Those that use it, or else those that used it last.
    var apps: [String]
    /// Which state it is, if it is set aside: a device can have several.
    var id: String?
    var bytes: Int64?
    var changedAt: Int64?
    var setAsideAt: Int64?
    /// Whether the device removes it by itself.
    var expires = false
    var lifetime: String? {
        let isFromUpdate = parts.contains { $0.aside?.hasPrefix("updated-") == true }
        return !expires ? nil : isFromUpdate ? "kept for seven days" : "kept for a day"
    }
    var copies: [CopyStatus] = []
    var isTied = false
    var networkSource: String?
    var wantedOn: String?
    var parts: [DataPart] = []

    /// The ``id`` of a state that still lies where its app had it.
    static let leftInPlace = "left"

    var title: String {
        guard data.kind == .image else { return data.description }
        guard hasSingleFiles else { return "(anonymous)" }
        return parts.count == 1 ? "(single files)" : "(anonymous, single files)"
    }

    var hasSingleFiles: Bool { parts.contains { $0.target == DataPart.singleFiles } }

    func isSameState(as other: DataRow) -> Bool { data == other.data && device == other.device && id == other.id }
}

/// What `poise volumes` shows.
struct DataListing: Encodable {
    struct Device: Encodable {
        var name: String
        /// Why it is not known what is on its disk.
        var problem: String?
        /// Data that only this device has.
        var wouldLose: [DataName]
        var bytes: Int64
    }

    var data: [DataRow]
    var devices: [Device]

    init(_ site: SiteData) {
        let names = Set(site.names + site.devices.flatMap(\.stored).map(\.part.name)).sorted()
        let rows = names.flatMap { Self.newest($0, site) + Self.others($0, site) }
        data = rows
        devices = site.devices.map { device in
            let own = rows.filter {
                $0.device == device.name && [.inUse, .unused].contains($0.state) && $0.networkSource == nil
                    && $0.copies.isEmpty
            }
            let outer = own.filter { row in !own.contains { $0.data != row.data && $0.data.contains(row.data) } }
            return Device(
                name: device.name, problem: device.problem, wouldLose: own.map(\.data),
                bytes: outer.reduce(0) { $0 + ($1.bytes ?? 0) })
        }
    }

    var known: [(name: DataName, apps: [String])] { data.map { ($0.data, $0.apps) } }

    /// Leaves out data of which only earlier states are left, unless that is all.
    func withoutEarlierStates(_ names: [DataName]) -> [DataName] {
        let present = names.filter { name in data.contains { $0.data == name && $0.state != .setAside } }
        return present.isEmpty ? names : present
    }

    /// The states that may have some of the writes. One that expires has no writes of its own.
    func states(with loss: LostWrites) -> [DataRow] {
        data.filter { row in
            loss.place == .data && row.state == .setAside && !row.expires && row.device == loss.device
                && row.apps.contains(loss.app) && row.setAsideAt ?? .max >= loss.from ?? .min
        }
    }

    private static func row(
        _ name: DataName, _ device: String, _ state: DataRow.State, _ stored: [StoredData], _ site: SiteData
    ) -> DataRow {
        let users = site.users(of: name).map(\.name)
        let former = Set((site.record(name)?.formerApps ?? []) + stored.compactMap(\.app)).sorted()
        let sizes = stored.compactMap(\.bytes)
        return DataRow(
            data: name, device: device, state: state, apps: users.isEmpty ? former : users,
            bytes: sizes.isEmpty ? nil : sizes.reduce(0) { $0 + min(max($1, 0), 1 << 50) },
            changedAt: stored.compactMap(\.changedAt).max(), setAsideAt: stored.compactMap(\.setAsideAt).max(),
            expires: stored.contains { $0.expires == true }, parts: stored.map(\.part))
    }

    /// A folder that can't move can have a record on each device.
    private static func newest(_ name: DataName, _ site: SiteData) -> [DataRow] {
        let own: [DataStatus?] = site.records.filter { $0.name == name }
        return (own.isEmpty ? [site.record(name)] : own).compactMap { record in
            guard let home = record?.node ?? site.home(of: name) else { return nil }
            let device = record?.isLost == true ? nil : site.device(home)
            let stored = device?.parts(of: name) ?? []
            var row = row(name, home, site.users(of: name).isEmpty ? .unused : .inUse, stored, site)
            if name.kind == .folder {
                row.networkSource = record?.networkSource ?? device?.facts?.networkSource(of: name.name)
            }
            if record?.isLost == true { row.state = .lost }
            if device?.inventory != nil, stored.isEmpty, row.networkSource == nil {
                guard let record, record.generation > 0 else { return nil }
                row.state = .missing
            }
            if own.count > 1, let record { row.apps = record.apps.isEmpty ? record.formerApps : record.apps }
            row.copies = record?.copies ?? []
            row.isTied = row.networkSource == nil && (record?.isTied == true || device?.carries(name) == false)
            row.wantedOn = record?.wantedOn
            return row
        }
    }

    private static func others(_ name: DataName, _ site: SiteData) -> [DataRow] {
        let (home, users) = (site.home(of: name), site.users(of: name))
        // A folder that a device keeps to itself is another folder on each device.
        return site.devices.filter { $0.carries(name) }.flatMap { device in
            // The files that a move is bringing are no state yet.
            let hasNewest = device.name == home || users.contains { $0.target == device.name }
            let states = Dictionary(grouping: device.stored.filter { $0.part.name == name }, by: \.part.aside)
            return states.sorted { $0.key ?? "" < $1.key ?? "" }.compactMap { aside, stored -> DataRow? in
                guard aside != nil || !hasNewest else { return nil }
                let isUnknown = aside == nil && home == nil && site.record(name) == nil
                if isUnknown { return row(name, device.name, users.isEmpty ? .unused : .inUse, stored, site) }
                guard stored.contains(where: { !$0.isEmpty }) else { return nil }
                // A folder that no app has used on this device is its owner's.
                guard aside != nil || name.kind != .folder || stored.contains(where: { $0.app != nil }) else {
                    return nil
                }
                var row = row(name, device.name, .setAside, stored, site)
                row.id = aside ?? DataRow.leftInPlace
                return row
            }
        }
    }
}

// MARK: - Text

extension DataListing {
    var text: String {
        var lines = [data.isEmpty ? "The cluster has no volumes or bind mounts with data." : Self.text(data), ""]
        for device in devices {
            if let problem = device.problem {
                lines.append("\(device.name) \(problem): it may have more data than is listed.")
            }
            guard !device.wouldLose.isEmpty else { continue }
            let isMeasured = !data.contains {
                $0.device == device.name && $0.bytes == nil && device.wouldLose.contains($0.data)
            }
            let size = device.problem == nil && isMeasured ? " (\(Amount.bytes(device.bytes)))" : ""
            lines.append(
                "With \(device.name) you would lose\(size): "
                    + "\(device.wouldLose.map(\.description).joined(separator: ", "))"
            )
        }
        func advise(_ states: DataRow.State..., text: String) {
            if data.contains(where: { states.contains($0.state) }) { lines.append(text) }
        }
        advise(
            .lost, .missing,
            text:
                "Lost or missing: `poise restore FILE` takes it from a backup. `poise volumes start-empty "
                + "APP` gives it up."
        )
        advise(
            .setAside,
            text: "Set aside: an earlier state, which no app uses. `poise volumes remove --set-aside APP` deletes "
                + "it, and `poise volumes bring-back APP` takes the app back to it.")
        advise(.unused, text: "Unused: no app has it now. `poise volumes remove NAME` deletes it, after asking.")
        for row in data {
            guard let device = row.wantedOn else { continue }
            lines.append("An app waits for \(row.data) on \(device): `poise ps` shows how far its move is.")
        }
        return (lines.count == 2 ? [lines[0]] : lines).joined(separator: "\n")
    }

    static func text(_ rows: [DataRow], now: Int64 = WallClock.nowMilliseconds()) -> String {
        let cells = rows.map { row -> [String] in
            // Apps that share the data each have a standby of it, and the newest comes first.
            var devices: Set<String> = []
            let copies = row.copies.filter { devices.insert($0.node).inserted }.map {
                "\($0.node), \($0.isCurrent == true ? "in sync" : "\(Amount.time($0.age)) old")"
            }.joined(separator: "; ")
            let notes: [String?] = [
                row.id, row.lifetime, row.isTied ? "tied to the device" : nil,
                row.networkSource.map { "on \($0)" },
            ]
            let note = notes.compactMap { $0 }.joined(separator: ", ")
            let age: Int64? = row.changedAt.map { now - min(max($0, 0), now) }
            let changed: String = age.map { "\(Amount.time($0)) ago" } ?? "?"
            let size: String = row.bytes.map(Amount.bytes) ?? "?"
            return [
                row.title,
                row.apps.isEmpty ? "-" : row.apps.joined(separator: ", "), row.device, size, changed,
                copies.isEmpty ? "-" : copies, note.isEmpty ? row.state.rawValue : "\(row.state.rawValue) (\(note))",
            ]
        }
        return Table(["DATA", "APPS", "DEVICE", "SIZE", "CHANGED", "STANDBY", "STATE"], cells, rightAligned: [3]).text
    }
}

/// Numbers for people.
enum Amount {
    static func bytes(_ count: Int64) -> String {
        let (unit, name): (Int64, String) =
            count < 10_000_000 ? (1_000, "kB") : count < 10_000_000_000 ? (1_000_000, "MB") : (1_000_000_000, "GB")
        return "\((count + unit / 2) / unit) \(name)"
    }

    static func time(_ milliseconds: Int64) -> String {
        switch milliseconds / 1_000 {
        case let seconds where seconds < 120: "\(seconds) s"
        case let seconds where seconds < 7_200: "\(seconds / 60) min"
        case let seconds where seconds < 172_800: "\(seconds / 3_600) h"
        case let seconds: "\(seconds / 86_400) days"
        }
    }
}
