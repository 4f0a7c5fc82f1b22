import Contracts
import Glibc
import MigratorStorage
import Runtime

/// What `find` tells of a file.
struct ListedFile {
    /// Relative to the folder that was listed, with a slash before it; empty for that folder itself.
    var path: [UInt8]
    var isFolder: Bool
    var size: Int64
    var diskBytes: Int64
    /// Seconds since 1970 of the last change of its inode, and of its content.
    var changedAt: Int64
    var modifiedAt: Int64
    /// Differs after any change, also of the path. Only valid in this process.
    var fingerprint: Int

    /// Calls `body` for `root` and all that is in it, without sockets. Folders come before their content.
    ///
    /// - Parameter isLive: whether files may vanish meanwhile. Then it is no error if some can't be read.
    static func each(in root: String, isLive: Bool, _ body: (ListedFile) -> Void) async throws {
        let find = try ChildProcess(
            "/usr/bin/find",
            [root, "-ignore_readdir_race", "!", "-type", "s", "-printf", #"%y %s %b %Cs %Ts %i:%C@ %P\0"#], .output)
        var input: [UInt8] = []
        while case let chunk = try await find.read(), !chunk.isEmpty {
            input += chunk
            let lines = input.split(separator: 0, omittingEmptySubsequences: false)
            for line in lines.dropLast() { if let file = ListedFile(line) { body(file) } }
            input = Array(lines.last ?? [])
        }
        guard try await find.finish() == 0 || isLive else {
            throw ProcessError(find.errorMessages ?? "find has failed")
        }
    }

    private init?(_ line: ArraySlice<UInt8>) {
        let fields = line.split(separator: 0x20, maxSplits: 6, omittingEmptySubsequences: false)
        guard fields.count == 7 else { return nil }
        func number(_ index: Int) -> Int64 { Int64(String(decoding: fields[index], as: UTF8.self)) ?? 0 }
        path = fields[6].isEmpty ? [] : [0x2F] + fields[6]
        isFolder = fields[0].first == 0x64
        (size, diskBytes, changedAt, modifiedAt) = (number(1), number(2) * 512, number(3), number(4))
        var hasher = Hasher()
        for field in [fields[1], fields[5], fields[6]] { field.withUnsafeBytes { hasher.combine(bytes: $0) } }
        fingerprint = hasher.finalize()
    }
}

/// Sends folders as they all were at one moment, and pauses their apps only to save what has changed during the transfer.
///
/// The files are listed, and sent while the apps run. In the pause they are listed again. The receiver keeps of the first archives only the
/// files that are the same in both lists. All others are packed on this device's disk, and sent when the apps run again.
struct DataReader: Sendable {
    struct Source: Sendable {
        var path: String
        /// Its name in the archives.
        var folder: String

        var parent: String { "/" + path.split(separator: "/").dropLast().joined(separator: "/") }
        var name: String { String(path.split(separator: "/").last ?? "") }
    }

    /// What differs from the first list.
    private struct Changes: Sendable {
        /// Names that each end with a zero byte: for tar, and as the archives have them.
        var changed: [UInt8] = []
        var unchanged: [UInt8] = []
        var unchangedCount = 0
        var bytes: Int64 = 0
    }

    private struct FirstList: Sendable {
        var settled: Set<Int> = []
        var isQuiet = true
        /// Lines with the names of large files that would only be sent twice.
        var busy: [UInt8] = []
    }

    let sources: [Source]
    /// An empty folder on a disk.
    let scratch: String
    /// Pauses the apps, and tells whether there are any.
    let pause: @Sendable () async throws -> Bool
    /// Can be called at any time, and again.
    let resume: @Sendable () async -> Void
    let write: @Sendable ([UInt8]) async throws -> Void

    /// - Parameter isLive: whether apps may use the folders. Otherwise it is an error if a file changes.
    func run(isLive: Bool) async throws {
        do {
            for source in sources where !isLive { try await send(try tar(source, [], isLive: false)) }
            let paused = isLive ? try await sendAll() : 0
            try await send(DataFrame(.end, Array("\(paused)".utf8)))
        } catch {
            await resume()
            try await send(DataFrame(.failure, Array("\(error)".utf8)))
        }
    }

    /// - Returns: milliseconds for which apps were paused.
    private func sendAll() async throws -> Int64 {
        var lists: [FirstList] = []
        for source in sources {
            let list = try await showingLife { try await firstList(source) }
            lists.append(list)
            let file = try note(list.busy, "busy")
            try await send(try tar(source, ["--anchored", "--no-wildcards", "--exclude-from=\(file)"], isLive: true))
        }
        let first = lists
        if first.allSatisfy(\.isQuiet) {
            let now = try await showingLife { try await self.changes(since: first, isLive: true) }
            if zip(now, first).allSatisfy({ $0.changed.isEmpty && $0.unchangedCount == $1.settled.count }) { return 0 }
        }
        let hasApps = try await showingLife(pause)
        let began = MonotonicClock.nowMilliseconds()
        let changes = try await showingLife { try await self.changes(since: first, isLive: false) }
        let hasRoom = Folder.free(scratch) > changes.reduce(4 * Folder.reserve) { $0 + $1.bytes }
        var ended: Int64?
        if hasRoom {
            try await showingLife {
                for index in sources.indices {
                    try await pack(index, changes[index], to: "\(scratch)/\(index)").finish()
                }
            }
            await resume()
            ended = MonotonicClock.nowMilliseconds()
        }
        let names = changes.flatMap(\.unchanged)
        for start in stride(from: 0, through: names.count, by: 1 << 20) {
            try await send(DataFrame(.unchanged, Array(names[start...].prefix(1 << 20))))
        }
        for index in sources.indices {
            if hasRoom {
                try await send(try TarProcess(copying: "\(scratch)/\(index)"))
            } else {
                try await send(try pack(index, changes[index], to: "-"))
            }
        }
        await resume()
        return hasApps ? (ended ?? MonotonicClock.nowMilliseconds()) - began : 0
    }

    private func firstList(_ source: Source) async throws -> FirstList {
        let now = WallClock.nowMilliseconds() / 1_000
        // A write to a mapped file changes its time only if the page was on the disk before.
        _ = try await ChildProcess("/usr/bin/sync", ["--file-system", source.path], .output).finish()
        var list = FirstList()
        let name = Array(source.name.utf8)
        try await ListedFile.each(in: source.path, isLive: true) { file in
            // tar drops blanks at the end of a line.
            let isBusy =
                !file.isFolder && file.size > 1 << 20 && abs(file.modifiedAt - now) < 60 && !file.path.contains(0x0A)
                && (file.path.last ?? 0) > 0x20
            if isBusy { list.busy += name + file.path + [0x0A] }
            if isBusy || file.changedAt >= now - 1 {
                list.isQuiet = false
            } else {
                list.settled.insert(file.fingerprint)
            }
        }
        return list
    }

    private func changes(since lists: [FirstList], isLive: Bool) async throws -> [Changes] {
        var all: [Changes] = []
        for (source, list) in zip(sources, lists) {
            var changes = Changes()
            let (name, folder) = (Array(source.name.utf8), Array(source.folder.utf8))
            try await ListedFile.each(in: source.path, isLive: isLive) { file in
                if list.settled.contains(file.fingerprint) {
                    changes.unchanged += folder + file.path + [0]
                    changes.unchangedCount += 1
                } else {
                    changes.changed += name + file.path + [0]
                    changes.bytes += file.diskBytes + 2_048
                }
            }
            all.append(changes)
        }
        return all
    }

    private func pack(_ index: Int, _ changes: Changes, to output: String) throws -> TarProcess {
        let list = "--files-from=\(try note(changes.changed, "changed"))"
        // Programs that are no apps of the site may go on writing to a folder.
        return try tar(sources[index], ["--no-recursion", "--null", list], to: output, isWhole: false, isLive: true)
    }

    private func tar(
        _ source: Source, _ options: [String], to output: String = "-", isWhole: Bool = true, isLive: Bool
    ) throws -> TarProcess {
        let arguments = [
            "--create", "--format=posix", "--sparse", "--blocking-factor=1", "--no-unquote", "--file=\(output)",
            "--transform=flags=rh;s,^[^/]*,\(source.folder),", "--directory", source.parent,
        ]
        return try TarProcess(
            arguments + TarProcess.common + options + (isWhole ? ["--add-file=\(source.name)"] : []), .output,
            isLive: isLive)
    }

    /// Writes a file for tar, and returns its path.
    private func note(_ bytes: [UInt8], _ name: String) throws -> String {
        let path = "\(scratch)/\(name)"
        guard let file = fopen(path, "we") else { throw FileError("write", path) }
        let written = fwrite(bytes, 1, bytes.count, file)
        guard fclose(file) == 0, written == bytes.count else { throw FileError("write", path) }
        return path
    }

    private func send(_ frame: DataFrame) async throws { try await write(frame.bytes) }

    private func send(_ archive: TarProcess) async throws {
        while let chunk = try await archive.read() { try await send(DataFrame(.archive, chunk)) }
        try await send(DataFrame(.archiveEnd))
    }

    /// Lets the receiver tell long work from a device that is lost.
    private func showingLife<T: Sendable>(_ work: @escaping @Sendable () async throws -> T) async throws -> T {
        try await withThrowingTaskGroup(of: T?.self) { group in
            defer { group.cancelAll() }
            group.addTask { try await work() }
            while true {
                group.addTask {
                    try await Task.sleep(for: .seconds(5))
                    return nil
                }
                if let result = try await group.next(), let result { return result }
                try await send(DataFrame(.archive))
            }
        }
    }
}
