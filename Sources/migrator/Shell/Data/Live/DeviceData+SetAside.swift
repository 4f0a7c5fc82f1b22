import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

/// Earlier states of volumes and folders. They stay on their file system: those of volumes in Docker's data folder,
/// others in ``DataFolders/ownFolder``.
extension DeviceData {
    var replacedVolumes: String { "\(dockerRoot)/poise-replaced-volumes" }

    /// Also volumes that an earlier version of Poise has set aside.
    var setAsideData: [SetAsideData] {
        let known = ledger.setAside
        let others = Folder.names(replacedVolumes).flatMap { folder -> [SetAsideData] in
            guard let dash = folder.lastIndex(of: "-"), let number = UInt64(folder[dash...].dropFirst()) else {
                return []
            }
            var status = stat()
            guard lstat("\(replacedVolumes)/\(folder)", &status) == 0 else { return [] }
            return Folder.names("\(replacedVolumes)/\(folder)").map { name in
                SetAsideData(
                    name: .volume(name), id: AppIncarnation(app: String(folder[..<dash]), incarnation: number),
                    cause: .replaced, place: "\(replacedVolumes)/\(folder)/\(name)",
                    time: Int64(status.st_mtim.tv_sec) * 1_000)
            }
        }
        return known.filter { DataFolders.kind(at: $0.place) != nil }
            + others.filter { other in !known.contains { $0.place == other.place } }
    }

    /// A volume is empty afterwards, and a folder is missing. What was set aside for the same reason before stays as it
    /// is.
    func setAside(
        _ name: DataName, for id: AppIncarnation, _ cause: SetAsideData.Cause, owing owed: SetAsideData.OwedPaths? = nil
    ) async throws {
        guard name.kind == .folder else { return try await setAsideVolume(name, for: id, cause, owed) }
        let real = try folders.locate(name.name)
        guard DataFolders.kind(at: folders.host + real) != nil else { return }
        let folder = try folders.makeOwnFolder("\(id.app)-\(id.incarnation)-\(cause.rawValue)", for: name.name)
        let kept = "\(folder)/\(DataFolders.shortName(name.name))"
        guard DataFolders.kind(at: folders.host + kept) == nil else { return }
        try note(name, for: id, cause, at: folders.host + kept) { $0.owe(owed) }
        try folders.rename(real, to: kept)
        try change { $0.pieces.removeAll { name.contains($0.name) } }
    }

    /// Sets aside data whose app runs elsewhere. Such files may become a standby, and the mounts of a replaced container
    /// follow them. So it is killed first: a paused one would write into them when it is woken to stop.
    func retire(_ name: DataName, for id: AppIncarnation, _ cause: SetAsideData.Cause) async throws {
        for user in try await users(of: name) where cause != .exchanged && AppContainer(user)?.isSetAside == true {
            try await docker.signal(user.Id, "KILL")
        }
        try await setAside(name, for: id, cause)
    }

    private func setAsideVolume(
        _ name: DataName, for id: AppIncarnation, _ cause: SetAsideData.Cause, _ owed: SetAsideData.OwedPaths?
    ) async throws {
        guard let place = try await volume(name)?.Mountpoint, place.hasPrefix(dockerRoot + "/") else { return }
        let kept = "\(replacedVolumes)/\(id.app)-\(id.incarnation)/\(name.name)"
        if DataFolders.kind(at: kept) == nil, DataFolders.kind(at: place) != nil {
            try releaseSingleFiles(in: name)
            try Folder.make(DataFolders.parent(kept))
            try note(name, for: id, cause, at: kept) { $0.owe(owed) }
            guard rename(place, kept) == 0 else { throw FileError("set aside", place) }
            try change { $0[name] = nil }
        }
        guard mkdir(place, 0o755) == 0 else {
            guard errno == EEXIST else { throw FileError("make", place) }
            return
        }
        var status = stat()
        guard lstat(kept, &status) == 0 else { return }
        guard chown(place, status.st_uid, status.st_gid) == 0, chmod(place, status.st_mode & 0o7777) == 0 else {
            throw FileError("set the owner of", place)
        }
    }

    /// Before the files are moved, so that none are ever lost sight of.
    func note(
        _ name: DataName, for id: AppIncarnation, _ cause: SetAsideData.Cause, at place: String,
        details: (inout SetAsideData) -> Void
    ) throws {
        try change { ledger in
            var entry = SetAsideData(
                name: name, id: id, cause: cause, place: place, time: WallClock.nowMilliseconds(), piece: ledger[name])
            details(&entry)
            ledger.setAside.removeAll { $0.place == place }
            ledger.setAside.append(entry)
            if cause == .moved, name.kind == .folder {
                ledger.formerFolders = ledger.formerFolders?.union([name]) ?? [name]
            }
        }
    }

    /// Undoes ``setAside(_:for:_:owing:)``. What a volume has got since is removed. A folder that exists again stays.
    func putBack(_ entry: SetAsideData) async throws {
        if entry.name.kind == .volume {
            // Somebody may have removed the volume meanwhile.
            let place = try await makeVolume(entry.name.name, app: entry.id.app).Mountpoint
            try await runBlocking { try FileTree.remove(place) }
        } else if let place = try await path(of: entry.name), folders.hasFiles(place) {
            return
        }
        // First: it may say that the files are stale.
        try change { $0[entry.name] = entry.piece }
        try await move(entry.place, into: entry.name, app: entry.id.app)
        try await remove(entry)
    }

    /// - Parameter place: on the same file system as the piece, which must be missing or empty.
    private func move(_ place: String, into name: DataName, app: String) async throws {
        if name.kind == .volume {
            let folder = try await makeVolume(name.name, app: app).Mountpoint
            guard rename(place, folder) == 0 else { throw FileError("restore", folder) }
            return try OpenFile(open(DataFolders.parent(folder), O_RDONLY | O_CLOEXEC), folder).writeToDisk()
        }
        let real = try folders.locate(name.name)
        if !folders.hasFiles(folders.host + real) { try folders.remove(real) }
        try folders.make(DataFolders.parent(real))
        try folders.rename(String(place.dropFirst(folders.host.count)), to: real)
    }

    /// It differs after each start of migrator.
    private static let scratchPrefix = "scratch-\(Hex.encode(Entropy.bytes(4)))-"

    /// Removes the copies that were being read or unpacked when migrator ended. None of them is the only state of any
    /// data.
    func removeEarlierScratchFolders() throws {
        func isEarlier(_ name: some StringProtocol) -> Bool {
            name.hasPrefix("scratch-") && !name.hasPrefix(Self.scratchPrefix)
        }
        for name in Folder.names(dockerRoot) where name.hasPrefix("poise-") && isEarlier(name.dropFirst(6)) {
            try FileTree.remove("\(dockerRoot)/\(name)")
        }
        for own in try ownFolders() {
            for name in Folder.names(folders.host + own) where isEarlier(name) { try folders.remove("\(own)/\(name)") }
        }
    }

    /// The real paths of Poise's own folders below `POISE_DATA`. They need not exist.
    func ownFolders() throws -> [String] {
        let paths = (folders.roots + folders.mounts.entries.map(\.point)).map { "\($0)/any" }
        return try paths.filter(folders.isCarried).map(folders.ownFolder)
    }

    /// A new, empty folder from which ``replace(_:with:app:at:as:)`` can take files.
    func scratchFolder(for name: DataName) async throws -> String {
        let own = Self.scratchPrefix + Hex.encode(Entropy.bytes(8))
        guard name.kind == .volume else { return folders.host + (try folders.makeOwnFolder(own, for: name.name)) }
        try Folder.make("\(dockerRoot)/poise-\(own)")
        return "\(dockerRoot)/poise-\(own)"
    }

    /// Gives a piece of data other files. Those that it has are set aside. If the others are from before an update or
    /// from a backup, ``returnExcludedPaths(to:)`` must follow.
    ///
    /// - Parameters:
    ///   - time: milliseconds since 1970, which name the kept state.
    ///   - excluded: the paths that a backup lacks.
    func replace(
        _ name: DataName, with place: String, app: String, at time: UInt64 = UInt64(WallClock.nowMilliseconds()),
        as cause: SetAsideData.Cause = .exchanged, excluded: [String]? = nil
    ) async throws {
        if let reason = try await refusal(inUse: name) { throw DataFolders.refusal(reason) }
        if let app = ledger.app(withSingleFilesIn: name) { try await collectSingleFiles(of: app) }
        try releaseSingleFiles(in: name)
        if let present = try await path(of: name) {
            let excluded = excluded ?? ledger.setAside.first { $0.place == place }?.excluded
            let owed = excluded.map { SetAsideData.OwedPaths($0, to: DataFolders.stamp(at: place), then: cause) }
            if folders.hasFiles(present) || owed != nil || cause == .updated {
                let id = AppIncarnation(app: app, incarnation: time)
                try await setAside(name, for: id, owed == nil ? cause : .exchanged, owing: owed)
            } else if name.kind == .volume {
                try FileTree.remove(present)
            }
        }
        try await move(place, into: name, app: app)
        try noteReplacement(of: name, with: place)
    }

    func noteReplacement(of name: DataName, with place: String) throws {
        try releaseSingleFiles(in: name, as: .restored)
        if ledger.setAside.contains(where: { $0.place == place }) { unlink(Self.linkRecord(of: place).path) }
        try change { ledger in
            ledger.endArrivals(at: [name])
            ledger.setAside.removeAll { $0.place == place }
            ledger[name] = nil
        }
    }

    func remove(_ entry: SetAsideData) async throws {
        // A state that is half removed must not be brought back. A full disk may have no room for this folder.
        let scratch =
            entry.cause == .updated && DataFolders.kind(at: entry.place) != nil
            ? try? await scratchFolder(for: entry.name) : nil
        try await runBlocking { [folders] in
            if let scratch {
                rename(entry.place, "\(scratch)/removed")
                try FileTree.remove(scratch)
            }
            if entry.name.kind == .folder {
                try folders.remove(String(entry.place.dropFirst(folders.host.count)))
            } else {
                try FileTree.remove(entry.place)
            }
            unlink(Self.linkRecord(of: entry.place).path)
            rmdir(DataFolders.parent(entry.place))
        }
        try change { $0.setAside.removeAll { $0.place == entry.place } }
    }

    /// Removes what an earlier version of Poise has set aside for this move. The ledger counts the age of all else.
    func removeUnrecorded(_ id: AppIncarnation) async throws {
        for entry in setAsideData where entry.id == id && !ledger.setAside.contains(entry) { try await remove(entry) }
    }

    /// Removes what has been kept for long enough.
    ///
    /// - Parameter now: monotonic milliseconds.
    func removeExpired(at now: Int64) async throws {
        let elapsed = agesCountedAt.withLock { last in
            guard now - last >= DataLedger.ageInterval else { return Int64(0) }
            defer { last = now }
            return now - last
        }
        try change { $0.addAge(elapsed) }
        for entry in ledger.expired { try await remove(entry) }
    }
}

extension SetAsideData {
    /// It will lack the paths that its successor gets, and so needs them again if it is brought back.
    fileprivate mutating func owe(_ paths: OwedPaths?) {
        owed = paths
        excluded = paths?.paths
        // What a rollback sets aside has the only newer writes.
        if paths?.cause ?? cause == .updated { neededUntilAge = DataForUpdate.lifetime }
    }
}
