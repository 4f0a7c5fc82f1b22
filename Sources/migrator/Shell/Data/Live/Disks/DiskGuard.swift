import Contracts
import Glibc
import Logging
import MigratorCore
import Runtime

/// Owns copies that can give way when their disk runs full.
protocol CopyKeeper: Sendable {
    /// It is called several times a second while a disk is nearly full, so it must be cheap.
    func keptCopies() async -> [KeptCopy]
    /// Returns when the files are removed.
    func giveUp(_ copy: KeptCopy) async throws
}

enum DiskRoom {
    static func space(at path: String) throws -> DiskSpace {
        var status = statvfs()
        guard statvfs(path, &status) == 0 else { throw FileError("measure the disk of", path) }
        let unit = Int64(status.f_frsize)
        return DiskSpace(size: Int64(status.f_blocks) * unit, free: Int64(status.f_bavail) * unit)
    }

    /// - Throws: `Problem` 507 if Poise's own copies may not grow by `bytes` on the file system of `path`.
    static func check(_ path: String, for what: String, bytes: Int64 = 0) throws {
        let space = try space(at: path)
        guard space.roomForCopies <= bytes else { return }
        throw Problem(
            507, "disk-full", "there is no room for \(what): the disk has only \(space.free / 1_000_000) MB free")
    }
}

/// Removes Poise's own copies from a disk that runs full, before a write of an app fails. `DiskSpace` decides which.
struct DiskGuard: Sendable {
    /// XFS and Btrfs free the blocks of a removed file in the background.
    private static let settlingTime = Duration.milliseconds(250)
    /// Milliseconds for which a copy that could not be removed is passed over.
    private static let backOff: Int64 = 60_000

    let keepers: [any CopyKeeper]
    private let log = Logger(label: "disk")

    init(keepers: [any CopyKeeper]) { self.keepers = keepers }

    /// Until the task is cancelled.
    func run() async throws {
        var failures: [KeptCopy: Int64] = [:]
        while true {
            let now = MonotonicClock.nowMilliseconds()
            failures = failures.filter { now - $0.value < Self.backOff }
            var owners: [KeptCopy: any CopyKeeper] = [:]
            for keeper in keepers {
                for copy in await keeper.keptCopies() where failures[copy] == nil { owners[copy] = keeper }
            }
            let spaces = Dictionary(uniqueKeysWithValues: owners.keys.map { ($0, try? DiskRoom.space(at: $0.place)) })
            let known = spaces.compactMapValues { $0 }
            guard let copy = DiskSpace.nextToGiveWay(of: known) else {
                let interval = known.values.map(\.checkInterval).min() ?? DiskSpace.checkIntervals.upperBound
                try await Task.sleep(for: .milliseconds(interval))
                continue
            }
            log.warning("the disk is nearly full, so what is kept of \(copy.name) gives way (\(copy.kind))")
            do { try await owners[copy]?.giveUp(copy) } catch {
                log.warning("what is kept of \(copy.name) can't be removed: \(error)")
                failures[copy] = now
            }
            // Many small copies must go quickly, but a more useful kind only if that was not enough.
            let isLastOfKind = DiskSpace.nextToGiveWay(of: known.filter { $0.key != copy })?.kind != copy.kind
            try await Task.sleep(for: isLastOfKind ? Self.settlingTime : Self.settlingTime / 10)
        }
    }
}
