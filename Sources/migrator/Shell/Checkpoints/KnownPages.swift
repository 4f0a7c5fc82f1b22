import Dispatch
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// The memory pages of a checkpoint that a standby has, and how they differ from the next one.
final class KnownPages: Sendable {
    private static let threadLimit = 16
    private static let leastPagesForThread = 1_024

    private struct File {
        let file: PagesFile
        let index: PageIndex
    }

    private let files: [String: File]

    /// - Parameter folder: the checkpoint's. It may be removed afterwards.
    init(_ folder: String) throws {
        var files: [String: File] = [:]
        for name in Folder.names(folder) where name.hasPrefix("pages-") {
            let file = try PagesFile("\(folder)/\(name)")
            file.load(0..<file.count)
            files[name] = File(file: file, index: PageIndex(file.pages))
        }
        self.files = files
    }

    /// Writes into the folder `delta` what has changed in a new checkpoint: all small files, and the new pages.
    func writeChanges(in checkpoint: String, to delta: String) throws {
        try Folder.remove(delta)
        try Folder.make(delta)
        for name in Folder.names(checkpoint) {
            guard let known = files[name] else {
                guard link("\(checkpoint)/\(name)", "\(delta)/\(name)") == 0 else {
                    throw FileError("link", "\(delta)/\(name)")
                }
                continue
            }
            let new = try PagesFile("\(checkpoint)/\(name)")
            let changes = Self.compare(new, with: known.index)
            try withExtendedLifetime(new) {
                try PageDeltaFile.write(changes, of: new.pages, to: "\(delta)/\(name)\(PageDeltaFile.suffix)")
            }
        }
    }

    private static func compare(_ new: PagesFile, with index: PageIndex) -> PageDelta {
        let threads = min(threadLimit, 1 + new.count / leastPagesForThread)
        let found = Mutex([PageDelta](repeating: PageDelta(), count: threads))
        DispatchQueue.concurrentPerform(iterations: threads) { thread in
            let places = new.count * thread / threads..<new.count * (thread + 1) / threads
            new.load(places)
            let part = PageDelta(since: index, new.pages, places: places)
            found.withLock { $0[thread] = part }
        }
        return found.withLock { $0.reduce(into: PageDelta()) { $0.append($1) } }
    }
}
