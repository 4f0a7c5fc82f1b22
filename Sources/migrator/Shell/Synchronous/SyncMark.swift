import Contracts
import Glibc
import MigratorStorage
import Runtime

/// Remembers up to which time a standby has all changes of one of an app's folders. See `RestingFiles`.
///
/// It lies in memory, so it outlasts migrator and not the device. Without it all files are compared.
struct SyncMark: Sendable {
    private static let root = "\(ContainerRuntime.folder)/in-sync"

    private let file: DurableFile
    /// Tells the standby and the folder from earlier ones.
    private let prefix: String

    init(app: String, part: String, folder: FileIdentity, standby: NodeID) {
        file = DurableFile(path: "\(Self.root)/\(app)-\(CopyFolder.name(of: part))")
        prefix = "\(standby) \(folder) "
    }

    /// - Parameter time: milliseconds since 1970.
    func write(_ time: Int64) {
        try? Folder.make(Self.root)
        if (try? file.write(Array("\(prefix)\(time)".utf8))) == nil { unlink(file.path) }
    }

    /// Nil also if the clock has gone back since.
    var time: Int64? {
        let text = String(decoding: (try? file.read()) ?? [], as: UTF8.self)
        guard text.hasPrefix(prefix), let time = Int64(text.dropFirst(prefix.count)) else { return nil }
        return time <= WallClock.nowMilliseconds() ? time : nil
    }
}
