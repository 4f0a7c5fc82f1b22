import Dispatch
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// The memory pages of a checkpoint that the target has, and how they differ from the next one.
final class KnownPages: Sendable {
    private struct File {
        let file: PagesFile
        let index: PageIndex
    }

    /// What has been compared of the next checkpoint.
    private struct Comparison {
        var checkpoint = ""
        var changes: [String: PageDelta] = [:]
    }

    /// The checkpoint's, if it stays as long as this. The runtime then compares the pages of large memory itself.
    let folder: String?
    private let files: [String: File]
    private let comparison = Mutex(Comparison())

    /// - Parameters:
    ///   - folder: the checkpoint's.
    ///   - isOwn: whether this removes the folder in the end. Otherwise anybody may do so at any time.
    init(_ folder: String, isOwn: Bool = false) throws {
        var files: [String: File] = [:]
        for name in Folder.names(folder) where name.hasPrefix("pages-") {
            let file = try PagesFile("\(folder)/\(name)")
            file.load(0..<file.count)
            files[name] = File(file: file, index: PageIndex(file.pages))
        }
        (self.files, self.folder) = (files, isOwn ? folder : nil)
    }

    deinit { if let folder { try? Folder.remove(folder) } }

    /// Compares the pages of the next checkpoint while CRIU writes it, until the task is cancelled. So little is left to compare when it is
    /// complete. The app stands still all the time.
    func compare(whileWriting checkpoint: String) async {
        comparison.withLock { $0 = Comparison(checkpoint: checkpoint) }
        repeat {
            try? await Task.sleep(for: .milliseconds(5))
            try? await runBlocking { [self] in
                // CRIU needs the other processors.
                for name in files.keys { _ = try? compare(name, in: checkpoint, threads: 1) }
            }
        } while !Task.isCancelled
    }

    /// Writes into the folder `delta` what has changed in a new checkpoint: all small files, and the new pages.
    func writeChanges(in checkpoint: String, to delta: String) throws {
        try Folder.remove(delta)
        try Folder.make(delta)
        for name in Folder.names(checkpoint) {
            guard files[name] != nil else {
                guard link("\(checkpoint)/\(name)", "\(delta)/\(name)") == 0 else {
                    throw FileError("link", "\(delta)/\(name)")
                }
                continue
            }
            let (new, changes) = try compare(name, in: checkpoint, threads: 16)
            try withExtendedLifetime(new) {
                try PageDeltaFile.write(changes, of: new.pages, to: "\(delta)/\(name)\(PageDeltaFile.suffix)")
            }
        }
    }

    /// Compares the pages of a file that have not been compared yet.
    private func compare(_ name: String, in checkpoint: String, threads most: Int) throws -> (PagesFile, PageDelta) {
        let new = try PagesFile("\(checkpoint)/\(name)")
        var changes = comparison.withLock { $0.checkpoint == checkpoint ? $0.changes[name] : nil } ?? PageDelta()
        let start = changes.pages
        let found = Mutex<[Int: PageDelta]>([:])
        let count = new.count - start
        let threads = min(most, 1 + count / 1_024)
        DispatchQueue.concurrentPerform(iterations: threads) { [index = files[name]!.index] thread in
            let places = start + count * thread / threads..<start + count * (thread + 1) / threads
            new.load(places)
            let part = PageDelta(since: index, new.pages, places: places)
            found.withLock { $0[thread] = part }
        }
        let parts = found.withLock { $0 }
        for thread in 0..<threads { changes.append(parts[thread]!) }
        comparison.withLock { [changes] in if $0.checkpoint == checkpoint { $0.changes[name] = changes } }
        return (new, changes)
    }
}
