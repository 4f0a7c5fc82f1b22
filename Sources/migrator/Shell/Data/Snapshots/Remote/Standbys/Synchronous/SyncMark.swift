import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// Remembers up to which time a standby has all changes of one of an app's folders. See `RestingFiles`.
///
/// It lies in memory, so it outlasts migrator and not the device. Without it all files are compared.
struct SyncMark: Sendable {
    private static let root = "\(ContainerRuntime.folder)/in-sync"

    /// For how long the files of a move are followed, if no sender takes that over.
    private static let followingTime = Duration.seconds(300)
    private static let followed = Mutex<[String: (time: Int64, files: RestingFiles)]>([:])

    private let file: DurableFile
    /// Tells the standby and the folder from earlier ones.
    private let prefix: String

    init(app: String, part: String, folder: FileIdentity, standby: NodeID) {
        file = DurableFile(path: "\(Self.root)/\(app)-\(ReplicaFolder.name(of: part))")
        prefix = "\(standby) \(folder) "
    }

    /// - Parameter time: milliseconds since 1970.
    func write(_ time: Int64) {
        try? Folder.make(Self.root)
        if (try? file.write(Array("\(prefix)\(time)".utf8))) == nil { unlink(file.path) }
    }

    private var key: String { prefix + file.path }

    /// Marks a folder that has arrived by a move, and is equal to the standby's. No app may run. It blocks.
    ///
    /// - Parameter follows: whether the kernel reports its changes from now on. That lengthens the pause, but the
    ///   clients of a synchronous app would wait longer for a comparison.
    static func begin(_ app: String, _ part: String, at folder: String, standby: NodeID, follows: Bool) {
        guard let identity = FileIdentity(at: folder) else { return }
        let mark = SyncMark(app: app, part: part, folder: identity, standby: standby)
        mark.write(WallClock.nowMilliseconds())
        if follows { mark.follow(folder) }
    }

    private func follow(_ folder: String) {
        guard let time, let files = try? RestingFiles(following: folder) else { return }
        Self.followed.withLock { $0[key] = (time, files) }
        Task {
            try await Task.sleep(for: Self.followingTime)
            Self.followed.withLock { if $0[key]?.time == time { $0[key] = nil } }
        }
    }

    /// For the next scanner of the folder, and no later one. It blocks.
    func takeRestingFiles(in folder: String) throws -> RestingFiles? {
        let followed = Self.followed.withLock { $0.removeValue(forKey: key) }
        guard let time else { return nil }
        return followed?.time == time ? followed?.files : try RestingFiles(in: folder, before: time)
    }

    /// Nil also if the clock has gone back since.
    private var time: Int64? {
        let text = String(decoding: (try? file.read()) ?? [], as: UTF8.self)
        guard text.hasPrefix(prefix), let time = Int64(text.dropFirst(prefix.count)) else { return nil }
        return time <= WallClock.nowMilliseconds() ? time : nil
    }
}

extension HandoffTarget {
    func noteStandby(of id: AppIncarnation, _ standby: NodeID?) {
        if let standby { received.withLock { $0[id, default: Received()].standby = standby } }
    }

    /// Notes that a third device has the files as they are now. The app has not run yet.
    func markStandby(of id: AppIncarnation) async throws {
        guard let standby = received.withLock({ $0[id]?.standby }) else { return }
        let folders = try containers.data.parts(of: try await createdContainer(id))
        try await runBlocking {
            for folder in folders {
                SyncMark.begin(id.app, folder.part, at: folder.path, standby: standby, follows: true)
            }
        }
    }
}
