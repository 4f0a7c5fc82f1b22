import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime

/// A large file that a target has received completely. If an upload is interrupted, the next one leaves it out.
struct ArrivedFile: Codable, Sendable {
    /// Begins with `./`.
    var path: String
    var attributes: Attributes
    /// Milliseconds since its first part was written.
    var age: Int64
    /// Nil from an earlier version, which counts from the last part. Such a file is sent again.
    var isAgeFromStart: Bool? = true

    /// tar sets the time of the last change when a file is complete, so it is different for a file that isn't.
    struct Attributes: Codable, Equatable, Sendable {
        var size: Int64
        /// Nanoseconds since 1970.
        var modified: Int64
        var mode: UInt32
        var owner: UInt32
        var group: UInt32
    }

    /// Bytes. To send a smaller file again doesn't take long.
    static let minimumSize: Int64 = 1 << 20
    /// For a response of a few megabytes.
    private static let limit = 20_000

    /// Blocks until all folders are read.
    static func list(_ folder: String, minimumSize: Int64 = minimumSize) -> [ArrivedFile] {
        // After a power cut the content of a file may be incomplete.
        let uptime = MonotonicClock.nowMilliseconds()
        var files: [ArrivedFile] = []
        var folders = ["."]
        while let relative = folders.popLast(), files.count < limit {
            for name in Folder.names("\(folder)/\(relative)") {
                let path = "\(relative)/\(name)"
                guard let status = FileStatus("\(folder)/\(path)") else { continue }
                if status.kind == S_IFDIR { folders.append(path) }
                guard status.isPlainFile, status.attributes.size >= minimumSize,
                    let birth = FileOrigin("\(folder)/\(path)")?.birth
                else { continue }
                let age = WallClock.nowMilliseconds() &- Int64(truncatingIfNeeded: birth.seconds) &* 1_000
                guard 0..<uptime ~= age else { continue }
                files.append(ArrivedFile(path: path, attributes: status.attributes, age: age))
            }
        }
        return Array(files.prefix(limit))
    }

    /// Whether the source's file in `folder` is still the one that was sent.
    func isUnchanged(in folder: String, now: Int64) -> Bool {
        guard isAgeFromStart == true, let status = FileStatus("\(folder)/\(path)"), status.isPlainFile,
            status.attributes == attributes
        else { return false }
        // Rights and extended attributes can change without the file's content. The file was read before it was written.
        let readAt = now - age - Self.longestTransfer
        return status.changed < readAt && !isInRenamedFolder(below: folder, since: Int(readAt / 1_000))
    }

    /// Then another file with the same size and time may have had this path.
    private func isInRenamedFolder(below root: String, since time: Int) -> Bool {
        var way = root
        let folders: [stat?] = path.utf8.split(separator: UInt8(ascii: "/")).dropLast().map { name in
            way += "/" + String(decoding: name, as: UTF8.self)
            var status = stat()
            return lstat(way, &status) == 0 ? status : nil
        }
        return zip(folders.dropFirst(), folders).contains { RenameWatch.mayBeRenamed($0, in: $1, since: time) }
    }

    /// Milliseconds between the reading of a small part of a file and its writing on the other device.
    static let longestTransfer: Int64 = 120_000
}

private struct FileStatus {
    var kind: mode_t
    var attributes: ArrivedFile.Attributes
    /// Milliseconds since 1970 at the last change of content or attributes.
    var changed: Int64
    /// Whether it is a regular file without another name.
    var isPlainFile: Bool

    init?(_ path: String) {
        var status = stat()
        guard lstat(path, &status) == 0 else { return nil }
        kind = status.st_mode & S_IFMT
        attributes = ArrivedFile.Attributes(
            size: Int64(status.st_size),
            modified: Int64(status.st_mtim.tv_sec) * 1_000_000_000 + Int64(status.st_mtim.tv_nsec),
            mode: status.st_mode, owner: status.st_uid, group: status.st_gid)
        changed = Int64(status.st_ctim.tv_sec) * 1_000 + Int64(status.st_ctim.tv_nsec) / 1_000_000
        isPlainFile = kind == S_IFREG && status.st_nlink == 1
    }
}

/// A temporary file with the paths of files that tar leaves out.
final class Exclusions {
    let path: String

    /// - Returns: nil if there are none.
    init?(
        _ files: [ArrivedFile], in folder: String, now: Int64 = WallClock.nowMilliseconds(),
        temporary: String = ContainerRuntime.folder
    ) throws {
        // tar reads a path from each line, without the spaces at its end.
        let paths = files.lazy.filter { file in
            file.path.hasPrefix("./") && !file.path.contains(where: \.isNewline)
                && file.path.last?.isWhitespace == false
                && file.isUnchanged(in: folder, now: now)
        }.map(\.path)
        let lines = paths.joined(separator: "\n")
        guard !lines.isEmpty else { return nil }
        path = "\(temporary)/exclusions-\(Hex.encode(Entropy.bytes(8)))"
        try DurableFile(path: path).write(Array((lines + "\n").utf8))
    }

    deinit { unlink(path) }
}
