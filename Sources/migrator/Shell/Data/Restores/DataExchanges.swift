import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// The journal of an exchange of data. Each phase is on the disk before its first step, and can be repeated.
struct PreparedExchange: Codable, Sendable {
    enum Phase: Codable, Equatable {
        case prepared, applying, done
        case undoing(reason: String)
        case failed(reason: String)
    }

    struct Step: Codable {
        var part: DataPart
        /// The volume or folder that gets the files.
        var name: DataName
        var app: String
        /// Where the files wait, on the same file system.
        var source: String
        /// The record of a source that was set aside.
        var entry: SetAsideData?
        /// It recognizes the files after they were renamed. See ``DataFolders/stamp(at:)``.
        var stamp: String?
        /// The paths that stay as they are, because a backup lacks them.
        var excluded: [String]?
        /// The number of the state that it sets aside, if that is not ``PreparedExchange/time``.
        var keptAs: UInt64?
    }

    var phase = Phase.prepared
    var steps: [Step] = []
    /// By app: the folder with its single files.
    var files: [String: String] = [:]
    /// The scratch folders around the sources, which are removed at the end.
    var folders: [String] = []
    /// Milliseconds since 1970. They name the states that it sets aside.
    var time = UInt64(WallClock.nowMilliseconds())
    /// True if the states that it sets aside are for another rollback. Then ``time`` is their number.
    var isRollback: Bool?
}

/// Gives several pieces of data other files: all of them or none, also if the power fails in between.
actor DataExchanges {
    /// Milliseconds for which an exchange is kept that the chain doesn't ask for.
    private static let lifetime: Int64 = 86_400_000

    private let data: DeviceData
    private let restoredFiles: RestoredFiles
    private let folder: String
    private var running: Set<UInt64> = []
    /// Nil before the first placement.
    private var due: Set<UInt64>?
    /// Monotonic milliseconds.
    private var firstSeen: [UInt64: Int64] = [:]
    private let log = Logger(label: "data")

    init(data: DeviceData, restoredFiles: RestoredFiles, stateDirectory: String) {
        self.data = data
        self.restoredFiles = restoredFiles
        folder = "\(stateDirectory)/exchanges"
    }

    private func journal(_ id: UInt64) -> StateFile {
        StateFile("exchanges/\(id)", in: DataFolders.parent(folder), hasSpare: true)
    }

    private func read(_ id: UInt64) throws -> PreparedExchange? {
        try journal(id).read { try JSON.decode(PreparedExchange.self, from: $0) }
    }

    private func write(_ exchange: PreparedExchange, _ id: UInt64) throws {
        try journal(id).write(try JSON.encode(exchange))
    }

    private func syncFolder(of path: String) throws {
        try OpenFile(open(DataFolders.parent(path), O_RDONLY | O_CLOEXEC), path).writeToDisk()
    }

    func isPrepared(_ id: UInt64) throws -> Bool { try read(id) != nil }

    /// Takes over its scratch folders. They get other names, because migrator removes scratch folders when it starts.
    func prepare(_ draft: PreparedExchange, as id: UInt64) throws {
        guard try read(id) == nil else { throw Problem(409, "refused", "this exchange was prepared before") }
        func kept(_ path: String) -> String {
            guard let index = draft.folders.firstIndex(where: { (path + "/").hasPrefix($0 + "/") }) else { return path }
            let scratch = draft.folders[index]
            return "\(DataFolders.parent(scratch))/poise-exchange-\(id)-\(index)\(path.dropFirst(scratch.count))"
        }
        var exchange = draft
        exchange.folders = draft.folders.map(kept)
        exchange.files = draft.files.mapValues(kept)
        for (index, step) in draft.steps.enumerated() {
            exchange.steps[index].source = kept(step.source)
            exchange.steps[index].stamp = DataFolders.stamp(at: step.source)
        }
        try Folder.make(folder)
        try syncFolder(of: folder)
        try write(exchange, id)
        for scratch in draft.folders {
            guard rename(scratch, kept(scratch)) == 0 else { throw FileError("rename", scratch) }
            try syncFolder(of: scratch)
        }
    }

    /// Carries an exchange out, or goes on with it.
    ///
    /// - Parameter waitUntilUnused: returns when no container has the parts.
    /// - Throws: `Problem` `unfinished` if the data may be mixed, so that it must be called again. After any other
    ///   error the data is as it was before.
    func perform(
        _ id: UInt64, _ placement: Placement, waitUntilUnused: @Sendable ([DataPart]) async throws -> Void
    ) async throws {
        running.insert(id)
        defer { running.remove(id) }
        let failure: String?
        do { failure = try await finish(id, placement, waitUntilUnused) } catch {
            log.warning("an exchange of data is not finished: \(error)")
            throw Problem(503, "unfinished", "\(error)")
        }
        if let failure { throw Problem(409, "refused", failure) }
    }

    /// - Returns: why it has failed.
    private func finish(
        _ id: UInt64, _ placement: Placement, _ waitUntilUnused: @Sendable ([DataPart]) async throws -> Void
    ) async throws -> String? {
        guard var exchange = try read(id) else { return "the device no longer has the files" }
        if exchange.phase == .prepared {
            do {
                try await waitUntilUnused(exchange.steps.map(\.part))
                exchange.phase = .applying
                try write(exchange, id)
            } catch let error where !Task.isCancelled {
                // Nothing has changed yet. This works on a full disk, too.
                try await forget(id, exchange)
                return "\(error)"
            }
        }
        if exchange.phase == .applying {
            do {
                try await apply(exchange, placement)
                exchange.phase = .done
            } catch let error where !Task.isCancelled { exchange.phase = .undoing(reason: "\(error)") }
            try write(exchange, id)
        }
        if case .undoing(let reason) = exchange.phase {
            try await undo(exchange)
            exchange.phase = .failed(reason: reason)
            try write(exchange, id)
        }
        if exchange.phase == .done { try await data.returnExcludedPaths(to: exchange.steps.map(\.name)) }
        // The expiry tries it again.
        try? await removeFolders(of: exchange)
        guard case .failed(let reason) = exchange.phase else { return nil }
        return reason
    }

    /// Nil unless the step's files are in their place.
    private func arrival(of step: PreparedExchange.Step) async throws -> String? {
        guard DataFolders.kind(at: step.source) == nil, let place = try await data.path(of: step.name) else {
            return nil
        }
        return DataFolders.stamp(at: place) == step.stamp ? place : nil
    }

    private func apply(_ exchange: PreparedExchange, _ placement: Placement) async throws {
        for step in exchange.steps {
            if try await arrival(of: step) != nil {
                try data.noteReplacement(of: step.name, with: step.source)
            } else if DataFolders.kind(at: step.source) != nil {
                try await data.replace(
                    step.name, with: step.source, app: step.app, at: step.keptAs ?? exchange.time,
                    as: exchange.isRollback == true ? .updated : .exchanged, excluded: step.excluded)
            } else {
                throw Problem(404, "unknown-data", "this state of \(step.part.name) is not on the device any more")
            }
        }
        for (app, files) in exchange.files {
            try await restoredFiles.keep(for: app, placement) { @Sendable place in
                try Folder.make(DataFolders.parent(place))
                guard try await ChildProcess("/usr/bin/cp", ["--archive", files, place], .output).finish() == 0 else {
                    throw Problem(500, "disk-failed", "the files of \(app) can't be written: is the disk full?")
                }
            }
        }
    }

    private func undo(_ exchange: PreparedExchange) async throws {
        for app in exchange.files.keys { try restoredFiles.discard(for: app) }
        for step in exchange.steps.reversed() {
            if let place = try await arrival(of: step) {
                if let entry = step.entry, !data.ledger.setAside.contains(where: { $0.place == entry.place }) {
                    try data.change { $0.setAside.append(entry) }
                }
                guard rename(place, step.source) == 0 else { throw FileError("rename", place) }
                try syncFolder(of: step.source)
            }
            let id = AppIncarnation(app: step.app, incarnation: step.keptAs ?? exchange.time)
            if let earlier = data.setAsideData.first(where: { $0.name == step.name && $0.id == id }) {
                try await data.putBack(earlier)
            } else if step.name.kind == .volume, let volume = try await data.volume(step.name) {
                try Folder.make(volume.Mountpoint, mode: 0o755)
            }
        }
    }

    // MARK: Cleaning up

    private func removeFolders(of exchange: PreparedExchange) async throws {
        try await runBlocking {
            for folder in exchange.folders where DataFolders.kind(at: folder) != nil { try FileTree.remove(folder) }
        }
    }

    /// The journal goes first, so that files which are half removed are never put in place.
    private func forget(_ id: UInt64, _ exchange: PreparedExchange) async throws {
        try journal(id).remove()
        try syncFolder(of: journal(id).path)
        firstSeen[id] = nil
        try await removeFolders(of: exchange)
    }

    private var ids: [UInt64] { Folder.names(folder).compactMap { UInt64($0) } }

    private func isIdle(_ id: UInt64) -> Bool { due?.contains(id) == false && !running.contains(id) }

    /// Removes what a command has prepared for a part, and has not ordered.
    func discard(_ part: DataPart) async throws {
        for id in ids where isIdle(id) {
            guard let exchange = try read(id), exchange.phase == .prepared else { continue }
            if exchange.steps.contains(where: { $0.part == part }) { try await forget(id, exchange) }
        }
    }

    /// - Parameter due: the exchanges that the chain waits for.
    func removeExpired(besides due: Set<UInt64>) async {
        self.due = due
        let now = MonotonicClock.nowMilliseconds()
        for id in ids where isIdle(id) {
            let since = firstSeen[id] ?? now
            firstSeen[id] = since
            guard now - since > Self.lifetime else { continue }
            do { if let exchange = try read(id) { try await forget(id, exchange) } } catch {
                log.warning("the files of an old exchange of data are not removed: \(error)")
            }
        }
    }
}
