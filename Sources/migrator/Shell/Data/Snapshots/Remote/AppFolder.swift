import Contracts
import MigratorCore
import MigratorStorage
import Runtime

/// One of an app's folders, as the source of a replica.
struct AppFolder: Sendable {
    /// The folder's name between devices: `layer`, or `volume:` and the mount's path.
    var part: String
    var path: String
    /// The volume, by Docker's name for it, or the path of the device. Nil for the writable layer.
    var data: DataName?
    /// The open folder that `path` names, if any. Nobody can put a link in its place.
    var handle: OpenFile?
    /// The app's single files, if this is their volume. They are brought up to date before it is read.
    var links: SingleFileLinks?

    /// Gives data that several apps of a group use to only the first of them.
    static func distribute(_ byApp: [[AppFolder]]) -> [[AppFolder]] {
        var left = Set(DataName.outermost(byApp.joined().compactMap(\.data)))
        return byApp.map { folders in folders.filter { $0.data.map { left.remove($0) != nil } ?? true } }
    }
}
