/// Where the cluster has the folders and files beside Compose files that are data. Since format 6.
///
/// The tree mirrors the computers of its users: `./data` of the project in `/home/pi/shop` on `attic` is
/// `ROOT/attic/home/pi/shop/data`. So paths nest as they do for the user, and each is data like a folder below
/// `POISE_DATA`.
public enum ProjectTree {
    /// On each device a link into Docker's data folder.
    public static let root = "/var/lib/poise-folders"

    public static func contains(_ path: String) -> Bool { DataName.isBelow(path, root) }

    /// `attic:/home/pi/shop/data`; nil for a path outside of the tree.
    public static func title(of path: String) -> String? {
        guard contains(path) else { return nil }
        let rest = path.utf8.dropFirst(root.utf8.count + 1)
        let computer = rest.prefix { $0 != UInt8(ascii: "/") }
        return String(decoding: Array(computer) + ":".utf8 + rest.dropFirst(computer.count), as: UTF8.self)
    }
}

extension AppSpecification {
    /// The label with its ``anchor``.
    public static let anchorLabel = "poise.folder"

    /// The place of its project's folder in the ``ProjectTree``, if it has data there.
    public var anchor: String? { labels[Self.anchorLabel] }
}
