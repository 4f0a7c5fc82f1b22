import Contracts
import Glibc
import MigratorCore
import Runtime

/// Reads how full the file systems with apps' data are. Its functions block.
struct DiskGauge: Sendable {
    /// A report changes when the percentage has changed by so much. Each change costs the site a block.
    private static let step = 2

    struct Reading: Equatable {
        var usage: DiskUsage
        var usedBytes: Int64
    }

    /// Paths of the device, and where migrator finds them.
    private var folders: [(path: String, place: String)] = []

    /// - Parameter written: the paths of the device that apps may write to.
    init(_ data: DataFolders, dockerRoot: String, written: [String]) {
        let mounts = data.mounts
        // To ask a NAS may take forever.
        func isLocal(_ path: String) -> Bool {
            mounts.entry(of: path).map { !$0.isShared && $0.type != "autofs" } ?? true
        }
        let roots = data.roots.filter(isLocal).compactMap { try? data.resolve($0) }
        let inner = mounts.entries.map(\.point).filter { point in
            roots.contains { point.hasPrefix($0 + "/") } && !point.hasPrefix(dockerRoot + "/")
        }
        let others = written.filter(isLocal).compactMap { try? data.resolve($0) }
        for path in [dockerRoot, dockerRoot + "/volumes"] { folders.append((path, path)) }
        if let layers = LayerDisk.containerd { folders.append(layers) }
        for path in roots + inner + others where isLocal(path) { folders.append((path, data.host + path)) }
    }

    /// One for each file system that can be written to.
    func read() -> [Reading] {
        var seen: Set<dev_t> = []
        return folders.compactMap { path, place in
            var file = stat()
            var disk = statvfs()
            guard stat(place, &file) == 0, statvfs(place, &disk) == 0, disk.f_flag & UInt(ST_RDONLY) == 0,
                disk.f_blocks > disk.f_bfree, seen.insert(file.st_dev).inserted
            else { return nil }
            // As in df, blocks that only root can use count as neither used nor free.
            let used = disk.f_blocks - disk.f_bfree
            let percent = UInt8(Double(used) * 100 / (Double(used) + Double(disk.f_bavail)))
            var name = path
            while name.utf8.count > DiskUsage.pathLimit { name.removeLast() }
            return Reading(
                usage: DiskUsage(path: name, percent: percent), usedBytes: Int64(clamping: used &* disk.f_frsize))
        }
    }

    /// The disks to report as full, given those that were reported last.
    static func fullDisks(_ disks: [DiskUsage], after reported: [DiskUsage]) -> [DiskUsage] {
        let steady = disks.map { disk -> DiskUsage in
            guard disk.percent < 100, let last = reported.first(where: { $0.path == disk.path }) else { return disk }
            return abs(Int(last.percent) - Int(disk.percent)) < step ? last : disk
        }
        let full = steady.filter { $0.percent >= DiskUsage.fullPercent }
        return full.prefix(DiskUsage.limit).sorted { $0.path < $1.path }
    }
}
