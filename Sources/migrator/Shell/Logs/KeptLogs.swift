import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import Runtime

/// The last output of containers that were removed from this device: one file of ``OutputFrame``s for each.
struct KeptLogs: Sendable {
    /// Of one container.
    static let byteLimit = 1 << 20
    static let lineLimit = 10_000
    /// Of all containers. The oldest files go first.
    static let totalLimit: Int64 = 32 << 20
    static let fileLimit = 500
    /// Seconds since the container was removed.
    static let ageLimit = 7 * 86_400

    let folder: String

    /// Call it before a container is removed. It never fails: a log must not keep an app from moving.
    func keep(_ id: String, _ docker: DockerClient) async {
        do {
            let found = try await docker.containers(labels: [ContainerNames.appLabel]).first { $0.Id == id }
            guard let source = found.flatMap(LogSource.init) else { return }
            let reader = try await docker.log(of: id, LogQuery(tail: Self.lineLimit + 1), timeout: .seconds(20))
            var (lines, bytes) = (ArraySlice<OutputFrame>(), 0)
            var isCut = false
            while let frames = try await reader.next() {
                lines += frames
                bytes += frames.reduce(0) { $0 + $1.content.count + 8 }
                while bytes > Self.byteLimit || lines.count > Self.lineLimit {
                    bytes -= lines.removeFirst().content.count + 8
                    isCut = true
                }
            }
            guard !lines.isEmpty else { return }
            let notice = "only the end of this log of \(source.app) was kept"
            let all = ((isCut ? [OutputFrame(.notice, text: notice)] : []) + lines).flatMap(\.bytes)
            try await runBlocking { try write(all, of: source) }
        } catch let problem as Problem where problem.status == 501 {
            // The app has `logging: {driver: none}`.
        } catch { Logger(label: "logs").warning("the log of the container \(id.prefix(12)) is not kept: \(error)") }
    }

    func write(_ bytes: [UInt8], of source: LogSource) throws {
        try Folder.make(folder)
        try Folder.checkRoom(folder, for: "a log")
        try DurableFile(path: path(of: source)).write(bytes)
        prune()
    }

    var sources: [LogSource] {
        Folder.names(folder).compactMap { name in
            let parts = name.split(separator: "@").map(String.init)
            guard parts.count == 3, let created = Int64(parts[2]) else { return nil }
            return LogSource(app: parts[0], id: parts[1], created: created, state: "removed")
        }
    }

    private func path(of source: LogSource) -> String { "\(folder)/\(source.app)@\(source.id)@\(source.created)" }

    func read(_ source: LogSource, _ query: LogQuery) throws -> [OutputFrame] {
        var frames = OutputFrames()
        // A damaged one must not hide the app's other logs.
        let all = (try? frames.append(try DurableFile(path: path(of: source)).read() ?? [])) ?? []
        guard query.since > 0 || query.tail != nil else { return all }
        let lines = all.filter { $0.kind != .notice }
        let wanted = lines.drop { $0.time ?? 0 < query.since }.suffix(query.tail ?? .max)
        return wanted.count == lines.count ? all : Array(wanted)
    }

    /// Removes what is beyond the limits.
    func prune(now: Int = time(nil)) {
        let files = Folder.names(folder).map { name in
            var status = stat()
            lstat("\(folder)/\(name)", &status)
            return (path: "\(folder)/\(name)", time: status.st_mtim.tv_sec, size: Int64(status.st_size))
        }
        var total: Int64 = 0
        for (index, file) in files.sorted(by: { $0.time > $1.time }).enumerated() {
            total += file.size
            if total > Self.totalLimit || index >= Self.fileLimit || now - file.time > Self.ageLimit {
                unlink(file.path)
            }
        }
    }
}
