import Contracts
import Runtime

/// A folder that no app writes to, and that is too large for a version, is data. The first app that mounts it has its
/// place in the ``ProjectTree``. Each further app gets a place of its own, so that they can run on different devices:
/// `ROOT/attic+web-2.shop/home/pi/shop/media`. The user's folder keeps each of them in step.
enum ReaderCopies {
    private static let mark: Character = "+"

    /// `attic+web-2.shop` and `/home/pi/shop/media`; nil for data outside of the tree.
    private static func parts(of name: DataName) -> (top: Substring, rest: Substring)? {
        guard ProjectTree.contains(name.name) else { return nil }
        let inner = name.name.dropFirst(ProjectTree.root.count + 1)
        let top = inner.prefix { $0 != "/" }
        return (top, inner[top.endIndex...])
    }

    /// - Parameter app: nil for the first place.
    private static func name(_ name: DataName, for app: String?) -> DataName {
        guard let (top, rest) = parts(of: name) else { return name }
        let owner = app.map { "\(mark)\($0)" } ?? ""
        return DataName(kind: .folder, name: "\(ProjectTree.root)/\(top.prefix { $0 != mark })\(owner)\(rest)")
    }

    static func copy(of original: DataName, for app: String) -> DataName { name(original, for: app) }
    static func original(of copy: DataName) -> DataName { name(copy, for: nil) }
    static func isCopy(_ name: DataName) -> Bool { parts(of: name)?.top.contains(mark) == true }

    /// How many copies a device can take. They leave half of its free room, and each counts as at least a pack's limit.
    static func room(on device: SiteData.Device?, for bytes: Int64) -> Int {
        Int((device?.inventory?.freeBytes ?? 0) / 2 / max(bytes, Int64(FilePack.byteLimit)))
    }

    /// Where the ``SyncRecord`` has the copies that one folder keeps in step. Each has its own last sync.
    static func key(computer: String, stamp: String) -> TreePath {
        TreePath(below: "\(computer)\(mark)/\(stamp)") ?? .root
    }

    /// Nil if the data is no copy.
    static func key(of name: DataName, _ folder: UserFolder) -> TreePath? {
        guard isCopy(name) else { return nil }
        return TreePath(below: name.name).map(key(computer: folder.computer, stamp: folder.stamp).appending)
    }

    /// Removes the copies of apps that have left the file and the cluster, if the user's folder has just shipped the
    /// same files to another place.
    static func removeUnused(of paths: ProjectPaths, _ client: DataClient) async throws {
        let shipped = paths.mounts.filter { $0.data != nil && paths.location(of: $0) != nil }.map(\.name)
        let candidates = paths.site.records.filter { record in
            isCopy(record.name) && record.anchors?[paths.known.project] != nil
                && shipped.contains(original(of: record.name))
                && !paths.apps.keys.contains { copy(of: record.name, for: $0) == record.name }
        }
        guard !candidates.isEmpty else { return }
        let site = try await SiteData(client.planner)
        for record in candidates.compactMap({ site.record($0.name) }) where site.users(of: record.name).isEmpty {
            guard !record.isLost, site.device(record.node)?.isAbsent == false else { continue }
            try await client.order(.forget([record.name], on: record.nodeID))
            try await client.change(.remove, [DataRequest.Item(DataPart(name: record.name))], on: record.nodeID)
        }
    }
}

extension PathMount {
    /// The place that it has if its app gets one of the ``ReaderCopies``.
    var readerCopy: DataName { ReaderCopies.copy(of: name, for: app) }
}
