import CLinux
import Contracts
import Glibc
import Identity
import Machine
import MigratorCore
import Runtime
import Synchronization
import TestSupport
import Testing

@testable import MigratorStorage

/// An app's folder and its replica, without the network between them.
final class MirroredFolder {
    private final class Lead: Sendable { let milliseconds = Mutex<Int64>(5_000) }

    let directory = TemporaryDirectory()
    let source: String
    var files: String { directory.file("copy") }
    var options = ChangeScanner.Options()
    let replica: Replica
    private(set) var scanner: ChangeScanner?
    private let clockLead = Lead()

    /// Milliseconds by which the scanner's clock is ahead. With some seconds it trusts all timestamps.
    var lead: Int64 {
        get { clockLead.milliseconds.withLock { $0 } }
        set { clockLead.milliseconds.withLock { $0 = newValue } }
    }

    init(source: String? = nil, isStaged: Bool = true) throws {
        self.source = source ?? directory.file("source")
        replica = Replica(directory.file("copy"), isStaged: isStaged)
        replica.writer.isUrgent = true
        options.clock = { [clockLead] in WallClock.nowMilliseconds() + clockLead.milliseconds.withLock { $0 } }
        try Folder.make(self.source)
        try replica.begin()
    }

    /// - Returns: the bytes of the changes, and those that were read for them.
    @discardableResult
    func scan(isLive: Bool, meanwhile: () throws -> Void = {}) throws -> (sent: Int, read: Int64) {
        let scanner = try scanner ?? ChangeScanner(source, since: TreeBasis(of: files), options: options)
        scanner.isStaged = replica.isStaged
        self.scanner = scanner
        var sent = 0
        waitForNextTimestamp()
        try scanner.begin(isLive: isLive)
        while !scanner.isFinished {
            waitForNextTimestamp()
            try meanwhile()
            let bytes = try scanner.next()
            sent += bytes.count
            for piece in [bytes[..<(bytes.count / 3)], bytes[(bytes.count / 3)...]] {
                try replica.receive(Array(piece))
            }
        }
        try replica.endRound()
        waitForNextTimestamp()
        return (sent, scanner.readBytes)
    }

    func complete(isRepeated: Bool = false) throws {
        if replica.isStaged { try replica.apply(isRepeated: isRepeated) }
        replica.writer.close()
        scanner?.committed()
        try replica.begin()
    }

    /// As if both sides had restarted.
    func giveUp() throws {
        scanner = nil
        try replica.begin()
    }

    /// - Returns: the bytes that were sent.
    @discardableResult
    func copy() throws -> Int {
        let sent = try scan(isLive: true).sent + scan(isLive: false).sent
        try complete()
        #expect(try Self.describe(files) == Self.describe(source))
        return sent
    }

    /// With its own clock the scanner would not trust a timestamp that the next change can get, too.
    private func waitForNextTimestamp() {
        var (now, coarse) = (timespec(), timespec())
        clock_gettime(CLOCK_REALTIME, &now)
        repeat {
            usleep(500)
            clock_gettime(CLOCK_REALTIME_COARSE, &coarse)
        } while (coarse.tv_sec, coarse.tv_nsec) <= (now.tv_sec, now.tv_nsec)
    }

    func write(_ bytes: [UInt8], _ name: String, at offset: Int64 = 0) throws {
        let descriptor = open("\(source)/\(name)", O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK, 0o644)
        try OpenFile(descriptor, name).write(bytes, at: offset)
    }

    struct Description: Equatable {
        var kind: mode_t
        var attributes: FileAttributes
        var content: Digest
        /// The other names of a regular file.
        var names: Set<TreePath>
    }

    static func describe(_ folder: String) throws -> [TreePath: Description] {
        let tree = try FileTree(folder)
        var found: [(path: TreePath, status: stat)] = []
        try tree.list(isLive: false) { found.append(($0, $1)) }
        return try Dictionary(
            uniqueKeysWithValues: found.map { path, status in
                let place = try tree.place(path)
                var content = status.kind == S_IFLNK ? try place.linkTarget() : []
                if status.kind == S_IFREG {
                    content = [UInt8](repeating: 0, count: Int(status.st_size))
                    _ = try content.withUnsafeMutableBytes { try place.open(O_RDONLY).read(into: $0, at: 0) }
                }
                let names = found.filter { status.kind == S_IFREG && $0.status.st_ino == status.st_ino }.map(\.path)
                let digest = StreamingDigest()
                digest.update(content)
                let attributes = try place.attributes(status)
                return (
                    path,
                    Description(kind: status.kind, attributes: attributes, content: digest.finish(), names: Set(names))
                )
            })
    }
}

@Suite struct ChangeScannerTests {
    private struct PowerCut: Error {}

    private func noise(_ count: Int, _ random: inout SplitMix64) -> [UInt8] {
        (0...count / 8).map { _ in random.next() }.withUnsafeBytes {
            Array(UnsafeRawBufferPointer(rebasing: $0[..<count]))
        }
    }

    /// Does something that an app could do. Many tries fail, as the file is missing or of another kind.
    private func change(_ folder: MirroredFolder, _ random: inout SplitMix64) {
        func name() -> String {
            (0...random.next(in: 0...3) / 2).map { _ in ["a", "b", "c"][random.next(in: 0...2)] }.joined(separator: "/")
        }
        let first = name()
        let (path, other) = ("\(folder.source)/\(first)", "\(folder.source)/\(name())")
        let position =
            random.next(in: 0...40) == 0 ? random.next(in: 1_000_000...5_000_000) : random.next(in: 0...30_000)
        switch random.next(in: 0...15) {
        case 0...4: try? folder.write(noise(random.next(in: 1...9_000), &random), first, at: Int64(position))
        case 5: try? folder.write([UInt8](repeating: 0, count: 9_000), first, at: Int64(position))
        case 6: truncate(path, random.next(in: 0...1) == 0 ? position : position & ~4_095)
        case 7, 8: rename(path, other)
        case 9: link(path, other)
        case 10: mkdir(path, 0o755)
        case 11: if unlink(path) != 0 { try? FileTree.remove(path) }
        case 12: _ = random.next(in: 0...1) == 0 ? symlink("nowhere", path) : mkfifo(path, 0o600)
        case 13: chmod(path, 0o700 | mode_t(random.next(in: 0...0o77)))
        case 14: lsetxattr(path, "user.\(random.next(in: 0...1))", noise(4, &random), 4, 0)
        default: lremovexattr(path, "user.0")
        }
    }

    /// The replica would fail, because a FIFO can't have such an attribute.
    @Test func aFIFODoesNotGetTheAttributesOfAFileThatTookItsName() throws {
        let folder = try MirroredFolder()
        let path = "\(folder.source)/entry"
        try #require(mkfifo(path, 0o600) == 0)
        let place = try #require(try FileTree(folder.source).place(.root).content().first)
        let fifo = try #require(try place.status())
        try folder.write([1], "file")
        try #require(lsetxattr("\(folder.source)/file", "user.a", "b", 1, 0) == 0)
        try #require(rename("\(folder.source)/file", path) == 0)
        #expect(#expect(throws: FileError.self) { try place.attributes(fifo) }?.isOfChangedTree == true)
        #expect(try place.attributes(try #require(try place.status())).extended.count == 1)
    }

    /// The app changes its files also during the scans. Some copies fail, and the power fails while changes are made.
    @Test(arguments: 0..<32 as Range<UInt64>) func aCopyIsAsTheFolderWasInThePause(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let folder = try MirroredFolder(isStaged: seed & 1 == 0)
        folder.options.usesKernelEvents = seed & 2 == 0
        func changeSome() { for _ in 0..<random.next(in: 0...6) { change(folder, &random) } }
        try folder.copy()
        for round in 0..<12 {
            let before = try MirroredFolder.describe(folder.files)
            folder.lead = random.next(in: 0...3) == 0 ? 0 : 5_000
            for _ in 0..<random.next(in: 0...2) {
                changeSome()
                try folder.scan(isLive: true, meanwhile: changeSome)
            }
            changeSome()
            try folder.scan(isLive: false)
            let wanted = try MirroredFolder.describe(folder.source)
            let isUntouched = try MirroredFolder.describe(folder.files) == before
            try #require(isUntouched || !folder.replica.isStaged, "seed \(seed), round \(round)")
            if random.next(in: 0...5) == 0 {
                try folder.giveUp()
                continue
            }
            let cuts = folder.replica.isStaged ? random.next(in: 0...3) : 0
            for cut in 0..<cuts {
                var steps = random.next(in: 0...20)
                try? folder.replica.apply(isRepeated: cut > 0) {
                    steps -= 1
                    if steps < 0 { throw PowerCut() }
                }
            }
            try folder.complete(isRepeated: cuts > 0)
            let isEqual = try MirroredFolder.describe(folder.files) == wanted
            try #require(isEqual, "seed \(seed), round \(round)")
        }
    }

    @Test func onlyChangedBlocksAreSentAndThePauseReadsOnlyWhatHasChangedSince() throws {
        var random = SplitMix64(seed: 1)
        let folder = try MirroredFolder()
        let table = noise(5 << 20, &random)
        try folder.write(table, "table")
        try folder.write(noise(10_000, &random), "log")
        #expect(try folder.copy() > 5 << 20)
        #expect(try folder.copy() == 0)

        try folder.write([1, 2, 3], "table", at: 3_000_000)
        #expect(try folder.scan(isLive: true).sent < 4_300)
        try folder.write([1], "log", at: 10_000)
        #expect(try folder.scan(isLive: false).read == 10_001)
        try folder.complete()

        // As a database uses a file of its log again, and as an editor replaces a file.
        rename("\(folder.source)/table", "\(folder.source)/renamed")
        #expect(try folder.copy() < 1_000)
        try folder.write(table, "draft")
        rename("\(folder.source)/draft", "\(folder.source)/renamed")
        #expect(try folder.copy() < 5_000)
    }

    @Test func whatAnInterruptedStreamHasBroughtIsNotSentAgain() throws {
        var random = SplitMix64(seed: 2)
        let folder = try MirroredFolder(isStaged: false)
        try folder.write(noise(6 << 20, &random), "table")
        var pieces = 0
        #expect(throws: PowerCut.self) {
            try folder.scan(isLive: true) {
                pieces += 1
                if pieces > 4 { throw PowerCut() }
            }
        }
        try folder.giveUp()
        #expect(try folder.copy() < 3 << 20)
        try folder.giveUp()
        #expect(try folder.copy() < 200)
    }

    @Test(arguments: [false, true], [false, true])
    func aFileWithANameOutsideTheReplicaIsKeptButNeverChanged(isStaged: Bool, keepsItsTime: Bool) throws {
        let folder = try MirroredFolder(isStaged: isStaged)
        let photo = [UInt8](repeating: 1, count: 9_000)
        var time = utimbuf(actime: 5, modtime: 5)
        try folder.write(photo, "photo")
        utime("\(folder.source)/photo", &time)
        try folder.copy()
        link("\(folder.files)/photo", folder.directory.file("kept"))
        try folder.giveUp()
        #expect(try folder.copy() < 200)
        try folder.write([2], "photo")
        if keepsItsTime { utime("\(folder.source)/photo", &time) }
        try folder.copy()
        #expect(folder.directory.read("kept") == photo)
    }

    @Test func aListingThatBreaksOffIsRefused() throws {
        let folder = try MirroredFolder()
        try folder.write([1], "a")
        let whole = try #require(try TreeListing(folder.source, key: TreeBasis().key).next())
        for length in 0..<whole.count {
            let basis = TreeBasis()
            try basis.receive(Array(whole[..<length]))
            #expect(throws: ByteCodingError.self) { try basis.finish() }
        }
    }

    @Test func holesAreNeitherReadNorWritten() throws {
        let folder = try MirroredFolder()
        try folder.write([1], "sparse", at: 64 << 20)
        #expect(try folder.scan(isLive: true).read <= 1 << 20)
        try folder.copy()
        #expect(try #require(try FileTree(folder.files).place(.root).content().first?.status()).st_blocks < 100)
    }

    /// Only the first of these changes gives the file a new timestamp by itself.
    @Test func changesOfAMappedFileAreFound() throws {
        let folder = try MirroredFolder()
        try folder.write([UInt8](repeating: 1, count: 8_192), "mapped")
        let file = try OpenFile(open("\(folder.source)/mapped", O_RDWR), "mapped")
        let memory = try #require(mmap(nil, 8_192, PROT_READ | PROT_WRITE, MAP_SHARED, file.descriptor, 0))
        defer { munmap(memory, 8_192) }
        for round: UInt8 in 1...3 {
            memory.storeBytes(of: 2 * round, as: UInt8.self)
            try folder.scan(isLive: true)
            memory.storeBytes(of: 2 * round + 1, as: UInt8.self)
            try folder.scan(isLive: false)
            try folder.complete()
            #expect(folder.directory.read("copy/mapped").first == 2 * round + 1)
        }
    }

    @Test func aNameNeedNotBeText() throws {
        let folder = try MirroredFolder()
        close(open((Array("\(folder.source)/".utf8) + [0xE4, 0x0A]).terminated, O_CREAT | O_WRONLY, 0o600))
        try folder.copy()
        try FileTree.remove(folder.files)
        #expect(access(folder.files, F_OK) != 0)
        try FileTree.remove(folder.source)
    }
}
