import Glibc
import MigratorStorage
import Runtime

/// Where Docker keeps images and writable layers. With the containerd image store that may be any folder of any disk.
enum LayerDisk {
    /// A path of the device, and the place where migrator finds it.
    typealias Location = (path: String, place: String)

    /// Nil with overlay2, which keeps them in Docker's data folder.
    static let containerd: Location? = ContainerdFolder.find().flatMap { path in
        let place = Self.place(of: path)
        return access(place, F_OK) == 0 ? (path, place) : nil
    }

    /// Docker's data folder and `/var/lib/containerd` are mounted under their own paths. Other folders are reached
    /// through the device's root.
    static func place(of path: String) -> String {
        guard access(path, F_OK) != 0 else { return path }
        let device = DataFolders()
        return (try? device.resolve(path)).map { device.host + $0 } ?? path
    }

    /// All folders that a new container or image is written to.
    static func locations(dockerRoot: String) -> [Location] {
        [(dockerRoot, dockerRoot)] + [containerd].compactMap(\.self)
    }

    /// The one of the ``locations(dockerRoot:)`` with the fewest free bytes.
    static func fullest(dockerRoot: String) -> (path: String, free: Int64) {
        let all = locations(dockerRoot: dockerRoot).map { (path: $0.path, free: Folder.free($0.place)) }
        return all.min { $0.free < $1.free } ?? (dockerRoot, 0)
    }
}
