/// The host name and the time under which restic stores a snapshot.
///
/// restic stores a snapshot before anybody knows whether it is complete and consistent. So a backup is first a draft,
/// and counts only when a second snapshot with its real label refers to the same files. A draft has another host name,
/// so it takes no backup's place in the retention. It is dated back, so that neither `restic restore latest` nor an
/// older version of Poise prefers it.
public struct SnapshotLabel: Hashable, Sendable {
    /// No app's name has a colon.
    private static let draftPrefix = "draft:"
    /// Fifty years in milliseconds. Drafts keep their order, so restic compares the files with the newest one.
    private static let draftAge: Int64 = 18_262 * 86_400_000

    /// restic keeps the backups of each host apart. So this is the app, whichever device it runs on.
    public let host: String
    /// Milliseconds since 1970 by the site's clock. This device's own may be wrong.
    public let time: Int64

    public init(host: String, time: Int64) {
        self.host = host
        self.time = time
    }

    public var draft: SnapshotLabel { SnapshotLabel(host: Self.draftPrefix + host, time: max(0, time - Self.draftAge)) }

    public static func isDraft(host: String) -> Bool { host.hasPrefix(draftPrefix) }
}
