import CSystemCalls
import Glibc
import OCICore

/// Finds the paths of files that an app uses, where CRIU doesn't. Another device knows a file only by its path.
///
/// - A watch (inotify) knows only its file's inode. CRIU can't get the path from that for the files of the image.
/// - A file or a socket may have got another name since the app has opened it. CRIU would restore the old one.
final class FileNames {
    /// The new name of files that have lost their first one, by that.
    private(set) var newNames: [String: String] = [:]
    /// Those that have no other name in the container, by their first one.
    private(set) var unreachable: [String: UnreachableFile] = [:]
    private let process: Int32
    /// A search may read all folders of the image. So this file has the paths that were found, and an empty one for
    /// those that weren't.
    private let cacheFile: String
    private var cached: [String: String] = [:]
    private var used: [String: String] = [:]

    private var root: String { "/proc/\(process)/root" }

    init(of process: Int32, _ call: RuncCall) {
        (self.process, cacheFile) = (process, call.path(.fileNames))
        let parts = ((try? files.bytes(cacheFile)) ?? []).split(separator: 0, omittingEmptySubsequences: false).map {
            String(rawBytes: $0)
        }
        for index in stride(from: 1, to: parts.count, by: 2) { cached[parts[index - 1]] = parts[index] }
    }

    /// Those that have files.
    private var mounts: [Mount] {
        get throws {
            try files.mounts(of: process).filter {
                !["proc", "sysfs", "cgroup", "cgroup2", "devpts", "mqueue"].contains($0.type)
            }
        }
    }

    /// Of those that have one.
    func paths(of watched: [Inode]) throws -> [Inode: String] {
        var all: [Inode: String] = [:]
        for (device, inodes) in Dictionary(grouping: watched, by: \.device) {
            for (inode, path) in try find(Set(inodes.map(\.number)), on: device) {
                all[Inode(device: device, number: inode)] = path
            }
        }
        return all
    }

    /// Another name of a file whose first name is deleted.
    func otherName(of link: String, old: String) throws -> String? {
        guard let status = files.status(of: link), status.names > 0, !old.hasPrefix("/proc/"), !old.hasPrefix("/sys/"),
            let mount = try mounts.filter({ old.isWithin($0.path) }).max(by: { $0.path.count < $1.path.count }),
            // CRIU saves the files of a tmpfs itself, with all their names.
            mount.type != "tmpfs" || status.isSocket
        else { return nil }
        let near = [old.parentFolder].filter { $0 != "/" && files.status(of: root + $0)?.isFolder == true }
        let new = try find([status.inode], on: mount.deviceNumber, first: near)[status.inode]
        guard !status.isSocket else { return new }
        let isSame = unreachable[old].map { $0.status.identity == status.identity } ?? true
        guard isSame, newNames[old] == nil || newNames[old] == new else {
            throw RuntimeError("two files that the app has open had the same name")
        }
        newNames[old] = new
        if new == nil, status.isRegular { unreachable[old] = try UnreachableFile(at: link, status, of: process) }
        return new
    }

    /// Whether the name that a socket was given still leads to its file.
    func isBound(_ socket: SocketFile) throws -> Bool {
        guard socket.bound.hasPrefix("/") else { return socket.path.parts("/").last == socket.bound.parts("/").last }
        let (folder, withinRoot) = (try Descriptor(path: root + "/"), UInt64(0x10))
        let how = UInt64(Linux.onlyPath).nativeBytes.padded(to: 16) + withinRoot.nativeBytes
        guard let file = try? Descriptor(systemCall(SYS_openat2, folder.number, socket.bound, how, how.count), "")
        else { return false }
        return withExtendedLifetime((folder, file)) { files.status(of: file.path)?.inode == socket.inode }
    }

    /// - Parameter first: folders in which to look before all others.
    private func find(_ inodes: Set<UInt64>, on device: UInt64, first: [String] = []) throws -> [UInt64: String] {
        var paths: [UInt64: String] = [:]
        for inode in inodes {
            var status = stat()
            guard let path = cached["\(device) \(inode)"],
                path.isEmpty || lstat((root + path).forC, &status) == 0 && status.st_ino == inode
            else { continue }
            paths[inode] = path
        }
        if paths.count < inodes.count {
            paths.merge(try search(inodes.subtracting(paths.keys), on: device, first: first)) { $1 }
        }
        for inode in inodes { used["\(device) \(inode)"] = paths[inode] ?? "" }
        cached = cached.count > 2 * used.count + 1_000 ? used : cached.merging(used) { $1 }
        try files.write(cached.map { "\($0)\0\($1)\0" }.joined(), to: cacheFile)
        return paths.filter { !$0.value.isEmpty }
    }

    private func search(_ inodes: Set<UInt64>, on device: UInt64, first: [String]) throws -> [UInt64: String] {
        let devices = Dictionary(try mounts.map { ($0.path, $0.deviceNumber) }) { $1 }
        // A mounted file is found at once, and /usr has most files of an image.
        let own = devices.filter { $0.value == device }.keys.map {
            (files.status(of: root + $0)?.isFolder == true ? 1 : 0, $0)
        }.sorted(by: <)
        var (missing, paths) = (inodes, [UInt64: String]())
        for folder in first + own.flatMap({ $1 == "/" ? ["/", "/usr"] : [$1] }) where !missing.isEmpty {
            files.walk(root + folder) { whole, status in
                let path = whole.after(root) ?? ""
                if folder == "/", path == "/usr" { return false }
                if devices[path] ?? device == device, let inode = missing.remove(UInt64(status.st_ino)) {
                    paths[inode] = path
                }
                return missing.isEmpty ? nil : true
            }
        }
        return paths
    }
}

extension CheckpointImage {
    init(file: String, magicSize: Int = 8) throws {
        guard let image = CheckpointImage(try files.bytes(file), magicSize: magicSize) else {
            throw RuntimeError("a file of the checkpoint is damaged")
        }
        self = image
    }

    /// Changes each message of a file.
    static func change(_ file: String, magicSize: Int = 8, _ body: (inout ProtobufMessage) -> Void) throws {
        try changeAll(file, magicSize: magicSize) { messages in
            for index in messages.indices { body(&messages[index]) }
        }
    }

    /// Changes the list of a file's messages.
    static func changeAll(_ file: String, magicSize: Int = 8, _ body: (inout [ProtobufMessage]) -> Void) throws {
        let old = try CheckpointImage(file: file, magicSize: magicSize)
        var new = old
        body(&new.messages)
        if new != old { try new.write(to: file) }
    }

    func write(to file: String) throws { try files.replace(file, by: encoded, mode: 0o644) }
}
