import Contracts
import Glibc
import PlannerAPI
import Runtime
import Transport

/// The member `data.json` of a backup.
struct BackupContents: Codable {
    struct Part: Codable {
        var part: DataPart
        /// Its folder in the archive.
        var folder: String
        var device: String
        var apps: [String]
        /// Milliseconds since 1970.
        var savedAt: Int64
        /// Of its members with their headers; nil in files of version 0.2.
        var digest: Digest?
    }

    struct Omission: Codable {
        var data: DataName
        var reason: String
    }

    static let name = "data.json"

    var parts: [Part] = []
    var leftOut: [Omission] = []
}

/// Adds the cluster's data to the file of `poise backup`.
struct DataBackup {
    private static let attempts = 3

    /// A tar archive in the POSIX format.
    let file: String
    /// Only these apps, volumes and folders; none for all.
    let names: [String]
    /// Whether it only names what the archive lacks.
    let nothing: Bool

    /// - Returns: false if the archive is valid, but lacks data that it should have.
    func save() async throws -> Bool {
        let common = try Installation.common
        let client = try DataClient(common, try Installation.operatorOptions.clientIfKeyExists(common))
        let archive = try BackupFile(file, isWritten: true)
        try archive.cut(at: try archive.eachMember { _ in })
        var site = nothing ? try await SiteData(client.planner) : try await SiteData.whole(client)
        let table = DataListing(site)
        let all = Set(table.data.filter { $0.state != .setAside }.map(\.data)).sorted()
        let named = try names.flatMap { try SiteData.data(named: $0, among: table.known) }
        let wanted = nothing ? [] : all.filter { names.isEmpty || named.contains($0) }
        var contents = BackupContents()
        var reasons = Dictionary(
            uniqueKeysWithValues: all.filter { !wanted.contains($0) }.map { ($0, "it was not asked for") })
        var failed = wanted
        for attempt in 1...Self.attempts where !failed.isEmpty {
            if attempt > 1 {
                Console.show("trying \(failed.listed) again, because \(reasons[failed[0]] ?? "")")
                try await Task.sleep(for: .seconds(5))
                site = try await SiteData.whole(client)
            }
            failed = await save(failed, site, client, to: archive, &contents, &reasons)
        }
        contents.leftOut = reasons.sorted { $0.key < $1.key }.filter { name, _ in
            !contents.parts.contains { $0.part.name.contains(name) }
        }.map { BackupContents.Omission(data: $0, reason: $1) }
        try finish(archive, contents)
        for omission in contents.leftOut {
            let apps = Set(table.known.filter { $0.name == omission.data && $0.name.kind != .image }.flatMap(\.apps))
                .sorted()
            let owners = apps.isEmpty ? "" : " of \(apps.joined(separator: ", "))"
            Console.show("left out: \(omission.data)\(owners), because \(omission.reason)")
        }
        for device in site.devices where !nothing {
            if let problem = device.problem {
                Console.show("\(device.name) \(problem): none of its data is in the file")
            }
        }
        for app in site.apps {
            for mount in app.specification.volumes where mount.kind == .remote {
                Console.show("left out: \(mount.source) of \(app.name), because it is on another computer")
            }
        }
        print("Saved \(contents.parts.count) volume(s) and folder(s), \(Amount.bytes(archive.size)) in all.")
        return !contents.leftOut.contains {
            failed.contains($0.data) || named.contains($0.data) && $0.data.kind != .folder
        }
    }

    /// - Returns: what another attempt may save.
    private func save(
        _ names: [DataName], _ site: SiteData, _ client: DataClient, to archive: BackupFile,
        _ contents: inout BackupContents, _ reasons: inout [DataName: String]
    ) async -> [DataName] {
        var (failed, sources) = ([DataName](), [String: [DataName]]())
        for name in names {
            switch site.backupSource(of: name, hasKey: client.operatorClient != nil) {
            case .device(let device): sources[device, default: []].append(name)
            case .never(let reason): reasons[name] = reason
            case .notNow(let reason):
                reasons[name] = reason
                failed.append(name)
            }
        }
        for device in site.devices {
            let own = sources[device.name] ?? []
            for group in site.groups(of: own.filter { name in !own.contains { $0 != name && $0.contains(name) } }) {
                let start = archive.size
                do {
                    contents.parts += try await save(group, of: device, site, client, to: archive, beside: contents)
                } catch {
                    try? archive.cut(at: start)
                    let lacking = own.filter { name in group.contains { $0.contains(name) } }
                    for name in lacking { reasons[name] = "it could not be saved from \(device.name): \(error)" }
                    failed += lacking
                }
            }
        }
        return failed
    }

    /// Saves data of one device as it all was at one moment.
    private func save(
        _ group: [DataName], of device: SiteData.Device, _ site: SiteData, _ client: DataClient, to archive: BackupFile,
        beside contents: BackupContents
    ) async throws -> [BackupContents.Part] {
        let stored = group.flatMap(device.parts)
        var parts: [BackupContents.Part] = []
        for each in stored {
            let users = site.users(of: each.part.name).map(\.name)
            parts.append(
                BackupContents.Part(
                    part: each.part, folder: Self.folder(for: each.part, taken: (contents.parts + parts).map(\.folder)),
                    device: device.name, apps: users.isEmpty ? each.app.map { [$0] } ?? [] : users, savedAt: 0))
        }
        let bytes = stored.reduce(0) { $0 + min(max($1.bytes ?? 0, 0), 1 << 50) }
        guard bytes < archive.freeBytes - ArchiveReceiver.reserve else { throw ArchiveReceiver.full(archive) }
        let titles = parts.map(\.part.title).joined(separator: ", ")
        let progress = TransferProgress("saving \(titles) from \(device.name)", total: bytes)
        var receiver = ArchiveReceiver(archive, folders: parts.map(\.folder))
        for try await frame in try await client.read(parts.map { .init($0.part, folder: $0.folder) }, on: device.id) {
            try receiver.receive(frame)
            if frame.kind == .archive { progress.add(frame.content.count) }
            if frame.kind == .end, let pause = Int(String(decoding: frame.content, as: UTF8.self)), pause > 0 {
                Console.show("  its apps were paused for \(pause) ms")
            }
        }
        let now = try await SiteData(client.planner)
        guard group.allSatisfy({ site.home(of: $0) == nil || now.home(of: $0) == site.home(of: $0) }) else {
            throw Problem(409, "moved", "it has moved meanwhile")
        }
        let ranges = try receiver.finish()
        for index in parts.indices {
            parts[index].savedAt = WallClock.nowMilliseconds()
            parts[index].digest = try BackupChunks(file: archive, ranges: ranges[parts[index].folder] ?? [])
                .computeDigest()
        }
        return parts
    }

    static func folder(for part: DataPart, taken: [String]) -> String {
        guard part.name.kind != .volume else { return "volumes/\(part.name.name)" }
        let words = (part.name.name + (part.target ?? "")).split { !$0.isASCII || !($0.isLetter || $0.isNumber) }
        let base =
            (part.name.kind == .folder ? "folders/" : "unnamed/") + ("_" + words.joined(separator: "_")).suffix(80)
        var folder = base
        for number in 2..<taken.count + 2 where taken.contains(folder) { folder = "\(base)-\(number)" }
        return folder
    }

    private func finish(_ archive: BackupFile, _ contents: BackupContents) throws {
        try archive.append(file: BackupContents.name, Array(try JSON.pretty(contents).utf8))
        try archive.append(BackupFile.ending)
    }
}

/// Adds the archives of a device to a backup, and checks that they have nothing but the folders that were asked for.
struct ArchiveReceiver {
    /// Bytes that stay free on the backup's disk, which may be that of the chain.
    static let reserve: Int64 = 64 << 20

    private let archive: BackupFile
    private let folders: [String]
    private var start: Int64
    private var members: [BackupFile.Member] = []
    /// The number of members that were sent while the apps ran, and the names of those that count.
    private var live: Int?
    private var unchanged: [UInt8] = []

    init(_ archive: BackupFile, folders: [String]) {
        self.archive = archive
        self.folders = folders
        start = archive.size
    }

    static func full(_ archive: BackupFile) -> Problem {
        Problem(507, "disk-full", "the disk of the backup has only \(Amount.bytes(archive.freeBytes)) free")
    }

    mutating func receive(_ frame: DataFrame) throws {
        switch frame.kind {
        case .archive:
            guard archive.freeBytes > Self.reserve else { throw Self.full(archive) }
            try archive.append(frame.content)
        case .archiveEnd:
            let end = try archive.eachMember(from: start) { member in
                guard folders.contains(member.folder), member.link?.starts(with: (member.folder + "/").utf8) != false
                else {
                    throw Problem(502, "invalid-archive", "the device has sent files that were not asked for")
                }
                members.append(member)
            }
            try archive.cut(at: end)
            start = end
        case .unchanged:
            live = live ?? members.count
            unchanged += frame.content
        case .end, .failure: break
        }
    }

    /// Covers the members that don't count.
    ///
    /// - Returns: by folder, where the others are.
    func finish() throws -> [String: [Range<Int64>]] {
        let names = Set(unchanged.split(separator: 0))
        var (ranges, superseded, found) = ([String: [Range<Int64>]](), [Range<Int64>](), Set<ArraySlice<UInt8>>())
        var isWhole = archive.size == start
        for (index, member) in members.enumerated() {
            let isLive = index < live ?? 0
            guard !isLive || names.contains(member.name[...]) else {
                superseded.extend(member.range)
                continue
            }
            ranges[member.folder, default: []].extend(member.range)
            if isLive { found.insert(member.name[...]) }
            if isLive, let link = member.link, !found.contains(link[...]) { isWhole = false }
        }
        // That happens if a folder is renamed while tar reads it.
        guard isWhole, found.count == names.count, ranges.count == folders.count else {
            throw Problem(409, "incomplete", "some of its files have not arrived")
        }
        for range in superseded { try archive.supersede(range) }
        return ranges
    }
}

extension SiteData {
    enum BackupSource: Equatable {
        case device(String)
        case never(String)
        /// It should be in the backup, and something has gone wrong.
        case notNow(String)
    }

    func backupSource(of name: DataName, hasKey: Bool) -> BackupSource {
        if let record = record(name), record.isLost { return .never("it was lost with \(record.node)") }
        let holders = devices.filter { !$0.parts(of: name).isEmpty }
        guard let device = device(home(of: name)) ?? (holders.count == 1 ? holders[0] : nil) else {
            return .never("the cluster doesn't know which device has its newest state")
        }
        if name.kind == .folder, let source = device.facts?.networkSource(of: name.name) {
            return .never("it is on \(source)")
        }
        guard device.carries(name) else { return .never("it is not below POISE_DATA on \(device.name)") }
        if device.parts(of: name).contains(where: { $0.bytes == nil }) {
            return .never("Docker mounts it from elsewhere")
        }
        guard hasKey || device.name == here else {
            return .never("it is on \(device.name), and this device doesn't have the operator's key")
        }
        if let problem = device.problem { return .notNow("\(device.name) \(problem)") }
        return device.parts(of: name).isEmpty ? .notNow("it is missing on \(device.name)") : .device(device.name)
    }

    /// Data that belongs together, because an app uses both or because one lies in the other.
    func groups(of names: [DataName]) -> [[DataName]] {
        var groups: [(names: [DataName], apps: Set<String>)] = []
        for name in names {
            var new = (names: [name], apps: Set(users(of: name).map(\.name) + (record(name)?.formerApps ?? [])))
            let apps = new.apps
            groups.removeAll { group in
                guard !group.apps.isDisjoint(with: apps) || group.names.contains(where: name.overlaps) else {
                    return false
                }
                new = (group.names + new.names, group.apps.union(new.apps))
                return true
            }
            groups.append(new)
        }
        return groups.map { $0.names.sorted() }
    }
}

extension OperatorOptions {
    func clientIfKeyExists(_ common: CommonOptions) throws -> OperatorClient? {
        access(try file(common).path, F_OK) == 0 ? try OperatorClient(self, common) : nil
    }
}
