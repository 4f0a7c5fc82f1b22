/// A volume that begins with files of the app's version: the copy of a folder beside the Compose file. The apps of a
/// global service have such copies, and so do those with `poise.restart: fresh` and those from before format 6.
public struct ShippedFolder: Sendable {
    /// Stands for the content of a folder.
    public static let folderFingerprint = "folder"

    public let volume: DataName
    /// The path in the container.
    public let target: String
    /// The app's files that belong to it. Since format 6 that is one pack.
    public private(set) var entries: [AppFile] = []
    /// Paths below the target at which something else is mounted.
    private let hidden: [String]

    fileprivate init(_ mount: VolumeMount, at target: String, of app: AppSpecification) {
        volume = DataName(kind: .volume, name: mount.source)
        self.target = target
        let mounted = app.volumes.map(\.target) + app.files.filter { !$0.isChangeable }.map(\.path)
        hidden = mounted.filter { $0 != mount.target && DataName.isBelow($0, target) }
        entries = app.files.filter { $0.isChangeable && contains($0.path) }
    }

    /// Whether a path in the container lies in the volume.
    public func contains(_ path: String) -> Bool {
        func isIn(_ folder: String) -> Bool { path == folder || DataName.isBelow(path, folder) }
        return isIn(target) && !hidden.contains(where: isIn)
    }
}

extension AppSpecification {
    public var shippedFolders: [ShippedFolder] {
        let folders = files.filter { $0.isFolder && $0.isChangeable }.map(\.path)
        return volumes.filter { $0.kind == .volume }.compactMap { mount in
            let target = folders.first { $0 == mount.target || $0 + "/" == mount.target }
            return target.map { ShippedFolder(mount, at: $0, of: self) }
        }
    }
}
