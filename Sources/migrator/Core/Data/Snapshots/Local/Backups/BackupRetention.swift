public import Contracts

/// Decides which backups a repository keeps.
public enum BackupRetention {
    private static let hour: Int64 = 3_600_000
    private static let day = 24 * hour
    /// Milliseconds from when an image was saved.
    private static let imageLifetime = 90 * day
    /// Milliseconds for which backups are kept that an app's present data doesn't descend from.
    private static let lineageLifetime = 366 * day
    private static let newestCount = 3

    /// The newest backup is kept of so many hours, days, weeks and months of UTC that have one.
    private static let periods: [(count: Int, number: @Sendable (Int64) -> Int64)] = [
        (24, { $0 / hour }), (7, { $0 / day }), (4, week), (12, month),
    ]

    /// 1970 began on a Thursday.
    @Sendable private static func week(of time: Int64) -> Int64 { (time / day + 3) / 7 }

    @Sendable private static func month(of time: Int64) -> Int64 {
        let date = LocalMinute(time / 60_000)
        return 12 * date.year + date.month
    }

    /// The backups of an app displace each other only if they are complete, and descend from the same data. A moment
    /// stays or goes as a whole. While another site uses the repository, all that they have in common stays.
    public static func expired(_ history: BackupHistory, at now: Int64) -> [BackupEntry] {
        var kept: Set<String> = []
        for subject in Set(history.entries.flatMap(\.subjects)) {
            let own = history.entries(of: subject)
            let present = own.last?.emptyStart(of: subject)
            for (start, lineage) in Dictionary(grouping: own, by: { $0.emptyStart(of: subject) }) {
                let complete = lineage.filter(history.isComplete)
                let newer = lineage.filter { $0.time > complete.last?.time ?? .min }
                let chosen = thinnedOut(complete) + thinnedOut(newer)
                kept.formUnion(chosen.filter { start == present || now - $0.time < lineageLifetime }.map(\.moment))
            }
        }
        return history.entries.filter { entry in
            !kept.contains(entry.moment) && (!history.isShared || entry.chainTag == history.chainTag)
        }
    }

    /// - Parameter entries: the oldest first.
    private static func thinnedOut(_ entries: [BackupEntry]) -> [BackupEntry] {
        var kept = Array(entries.suffix(newestCount))
        for (count, number) in periods {
            var seen: Set<Int64> = []
            let newest = entries.reversed().filter { seen.insert(number($0.time)).inserted }
            // Until all periods have a backup, the oldest one stands for the earlier ones.
            kept += (newest + entries.prefix(1)).prefix(count)
        }
        return kept
    }

    /// - Parameter needed: the tags of the images that apps have now.
    public static func expiredImages(_ images: [BackupEntry], needed: Set<String>, at now: Int64) -> [BackupEntry] {
        images.filter { needed.isDisjoint(with: $0.tags) && now - $0.time > imageLifetime }
    }
}
