import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// Brings one of an app's folders to another device. One task at a time may use it.
protocol FolderSender: AnyObject, Sendable {
    /// One round while the app runs.
    ///
    /// - Parameter progress: gets the bytes that are done, and those of the whole round.
    /// - Returns: the bytes of the changes.
    func precopy(progress: (Int64, Int64) -> Void) async throws -> Int64
    /// Reads the last changes into memory, while the app is paused.
    func capture(room: inout Int64) async throws
    /// Sends the last changes. Unless they were captured, the app must still be paused.
    func finish() async throws -> PartDigest
    /// The other device has made the folder a part of a complete standby.
    func committed()
    /// Whether the other device has the folder in a standby already.
    var isUpdate: Bool { get }
}

/// Sends the changes of a folder to its replica, for moves and for standbys alike.
///
/// A batch is kept until the other device has confirmed it. So after a failure the same sender goes on where it was.
/// If either side has restarted, or the replica has another history, it starts from the replica's listing.
final class ReplicaSender: FolderSender, @unchecked Sendable {
    /// Bytes. To compress fewer takes longer than to send them.
    private static let compressedSize = 256 << 10
    /// So many batches aren't compressed after one that didn't shrink.
    private static let incompressibleRun = 16

    private var peer: any ReplicaPeer
    private var folder: AppFolder
    private var scanner: ChangeScanner?
    /// The replica's state after the last batch that it has confirmed.
    private var confirmed: PartDigest
    private var unsent: [ChangeBatch] = []
    private var stream = StreamProgress.committed
    private var isCaptured = false
    private var uncompressedBatches = 0
    private(set) var isUpdate = false
    private var mark: SyncMark?
    /// See `ReplicaStatus.isTrusted`.
    private var isTrusted = false
    /// Keeps snapshots and rounds apart. Rounds are possible from the commit of one snapshot until the next begins.
    private let use = Mutex((isForSnapshot: true, isInRound: false))
    private let comparison = Mutex<AwaitedComparison?>(nil)

    init(_ folder: AppFolder, to peer: any ReplicaPeer) {
        self.folder = folder
        self.peer = peer
        confirmed = PartDigest(part: folder.part, bytes: 0, digest: .zero)
    }

    /// Must be called before each snapshot, and after each failure.
    func open(_ folder: AppFolder, to peer: any ReplicaPeer, _ status: ReplicaStatus, mark: SyncMark? = nil) {
        self.mark = mark
        isTrusted = status.isTrusted
        self.folder = folder
        self.peer = peer
        isUpdate = status.isStaged
        isCaptured = false
        if let first = unsent.first, status.state == confirmed.digest.following(first.bytes) {
            // Only the confirmation was lost.
            confirmed.digest = confirmed.digest.following(unsent.removeFirst().bytes)
            stream = status.isUnderWay ? .underWay : .ended
        }
        var root = stat()
        let isSameFolder = stat(folder.path, &root) == 0 && FileIdentity(root) == scanner?.identity
        let resumption = status.resumption(after: confirmed.digest, stream, wasStaged: scanner?.isStaged == true)
        switch isSameFolder ? resumption : .compare {
        case .resume: if stream == .ended { stream = .underWay }
        case .resumeAfterCommit: noteCommit()
        case .compare: forgetReplica()
        }
    }

    func committed() {
        noteCommit()
        use.withLock { $0.isForSnapshot = false }
        comparison.withLock { $0 = nil }
    }

    private func noteCommit() {
        scanner?.committed()
        scanner?.isStaged = true
        stream = .committed
    }

    private func forgetReplica() {
        scanner = nil
        unsent = []
    }

    func precopy(progress: (Int64, Int64) -> Void) async throws -> Int64 {
        let scanner = try await currentScanner(progress)
        let before = scanner.bytes
        // The rest of a round that has failed.
        try await send(scanner, .paced, progress)
        try await begin(scanner, isLive: true)
        try await send(scanner, .paced, progress)
        if scanner.bytes > before { try await peer.flush(at: confirmed.digest) }
        return scanner.bytes - before
    }

    func capture(room: inout Int64) async throws {
        let scanner = try await beginLastRound()
        while !scanner.isFinished {
            try await addBatch(from: scanner)
            room -= Int64(unsent.last?.bytes.count ?? 0)
            guard room > 0 else {
                forgetReplica()
                throw Problem(
                    409, "refused", "this device has too little free memory for the last changes of the files")
            }
        }
        isCaptured = true
    }

    func finish() async throws -> PartDigest {
        let scanner = isCaptured ? try await currentScanner { _, _ in } : try await beginLastRound()
        let bytes = try await send(scanner, isCaptured ? .paced : .urgent) { _, _ in }
        confirmed = PartDigest(part: folder.part, bytes: bytes, digest: confirmed.digest)
        stream = .ended
        return confirmed
    }

    private func beginLastRound() async throws -> ChangeScanner {
        let scanner = try await currentScanner { _, _ in }
        try await send(scanner, .urgent) { _, _ in }
        try await begin(scanner, isLive: false)
        return scanner
    }

    private func begin(_ scanner: ChangeScanner, isLive: Bool) async throws {
        try await scan { [folder] in
            try folder.links?.refresh()
            try scanner.begin(isLive: isLive)
        }
    }

    private func currentScanner(_ progress: (Int64, Int64) -> Void) async throws -> ChangeScanner {
        if let scanner { return scanner }
        let resting = try await runBlocking { [folder, mark = isTrusted ? mark : nil] in
            try mark?.takeRestingFiles(in: folder.path)
        }
        let basis = TreeBasis(resting: resting ?? RestingFiles())
        let awaited = resting.flatMap { AwaitedComparison(bytes: $0.otherBytes, at: MonotonicClock.nowMilliseconds()) }
        comparison.withLock { $0 = $0 ?? awaited }
        confirmed.digest = try await peer.list(into: basis) {
            noteProgress()
            progress(basis.listedBytes, basis.totalBytes)
        }
        let new = try await runBlocking { [folder] in try ChangeScanner(folder.path, since: basis) }
        new.isStaged = isUpdate
        scanner = new
        stream = .underWay
        return new
    }

    private func noteProgress() { comparison.withLock { $0?.noteProgress(at: MonotonicClock.nowMilliseconds()) } }

    /// When its `AwaitedComparison` last got on; nil if it has none. Any thread may ask.
    var comparedAt: Int64? { comparison.withLock { $0?.progressAt } }

    /// Sends the rest of the round. The next batch is read while one is on its way.
    ///
    /// - Returns: the bytes that were sent.
    @discardableResult
    private func send(
        _ scanner: ChangeScanner, _ pace: ChangeBatch.Pace, _ progress: (Int64, Int64) -> Void
    ) async throws -> Int64 {
        var bytes: Int64 = 0
        while !unsent.isEmpty || !scanner.isFinished {
            try Task.checkCancellation()
            noteProgress()
            progress(min(scanner.comparedBytes, scanner.expectedBytes), scanner.expectedBytes)
            guard let batch = unsent.first else {
                try await addCompressedBatch(from: scanner)
                continue
            }
            let peer = peer
            let earlier = confirmed.digest
            async let state = peer.send(batch, after: earlier, pace)
            if unsent.count == 1, !scanner.isFinished { try await addCompressedBatch(from: scanner) }
            confirmed.digest = try await state
            bytes += Int64(unsent.removeFirst().bytes.count)
            stream = .underWay
        }
        return bytes
    }

    /// - Returns: false if the scanner has worked for a while without finding a change.
    @discardableResult
    private func addBatch(from scanner: ChangeScanner) async throws -> Bool {
        let bytes = try await scan {
            let end = MonotonicClock.nowMilliseconds() + 500
            var bytes: [UInt8] = []
            while !scanner.isFinished, bytes.count < ChangeBatch.size, MonotonicClock.nowMilliseconds() < end {
                bytes += try scanner.next()
            }
            return bytes
        }
        if !bytes.isEmpty { unsent.append(ChangeBatch(bytes: bytes)) }
        return !bytes.isEmpty
    }

    private func addCompressedBatch(from scanner: ChangeScanner) async throws {
        guard try await addBatch(from: scanner), let plain = unsent.last?.bytes, plain.count >= Self.compressedSize
        else { return }
        uncompressedBatches -= 1
        guard uncompressedBatches < 0 else { return }
        let compressed = try await Zstandard.compress(plain)
        if compressed.count < plain.count / 10 * 9 {
            unsent[unsent.count - 1] = ChangeBatch(bytes: compressed, isCompressed: true)
        } else {
            uncompressedBatches = Self.incompressibleRun
        }
    }

    /// A scanner that has failed no longer knows what the replica has.
    private func scan<T: Sendable>(_ body: @escaping @Sendable () throws -> T) async throws -> T {
        do { return try await runBlocking(body) } catch {
            forgetReplica()
            throw error
        }
    }
}

// MARK: - Rounds

/// To the replica, a round of a synchronous standby is a whole snapshot in one batch. So a snapshot can go on from any
/// round, also from one that has failed. These functions block, and need ``claimForRound(of:)``.
extension ReplicaSender {
    /// Milliseconds for which apps stay frozen while the changes of one folder are read.
    private static let roundTime: Int64 = 1_000

    /// Call it between snapshots.
    var obstacleToRounds: String? { scanner?.obstacleToRounds }

    /// Ends the rounds until the next commit.
    func claimForSnapshot() async throws {
        requireSnapshot()
        while use.withLock({ $0.isInRound }) { try await Task.sleep(for: .milliseconds(2)) }
    }

    func requireSnapshot() { use.withLock { $0.isForSnapshot = true } }

    /// - Returns: false if a snapshot must come first. Otherwise ``endRound()`` must follow.
    func claimForRound(of folder: FileIdentity) -> Bool {
        use.withLock { use in
            guard !use.isForSnapshot, !use.isInRound, scanner?.identity == folder else { return false }
            use.isInRound = true
            return true
        }
    }

    /// Changes that were read and not sent become a part of the next round, or of the next snapshot.
    func endRound() {
        if scanner == nil { requireSnapshot() }
        use.withLock { $0.isInRound = false }
    }

    /// False also if nobody can tell.
    fileprivate var hasNoChanges: Bool {
        guard let identity = FileIdentity(at: folder.path), claimForRound(of: identity) else { return false }
        defer { endRound() }
        return obstacleToRounds == nil && unsent.isEmpty && !hasChanges
    }

    var mayComeToRest: Bool { scanner?.mayComeToRest == true }
    var hasChanges: Bool { scanner?.hasChanges() ?? true }

    func writeBackDirtyPages() -> Bool { scanner?.writeBackDirtyPages() ?? true }

    func audit() throws { try withScanner { try $0.auditSomeBlocks() } }

    /// Call it when the standby has confirmed all rounds.
    func markProgress() { if let time = scanner?.replicatedUntil { mark?.write(time) } }

    var unsentBytes: Int { unsent.first?.bytes.count ?? 0 }

    /// Adds the newest changes to the round: see `ChangeScanner.readRound`.
    ///
    /// - Parameter room: the bytes that the round may still have.
    /// - Returns: false if they are too many for a round.
    func captureRound(isFrozen: Bool, room: inout Int) throws -> Bool {
        try withScanner { scanner in
            let end = MonotonicClock.nowMilliseconds() + Self.roundTime
            let bytes = try scanner.readRound(isFrozen: isFrozen) { [room] in
                $0 < room && MonotonicClock.nowMilliseconds() < end
            }
            room -= bytes.count
            if !bytes.isEmpty { unsent = [ChangeBatch(bytes: (unsent.first?.bytes ?? []) + bytes)] }
            guard !scanner.isFinished else { return true }
            scanner.continueLive()
            requireSnapshot()
            return false
        }
    }

    func part(of app: String) -> Round.Part {
        Round.Part(app: app, name: folder.part, earlier: confirmed.digest, changes: unsent.first?.bytes ?? [])
    }

    func confirmRound(_ state: Digest) {
        confirmed.digest = state
        unsent = []
        noteCommit()
    }

    private func withScanner<T>(_ body: (ChangeScanner) throws -> T) throws -> T {
        guard let scanner else { throw ReplicaStore.outOfStep }
        do { return try body(scanner) } catch {
            forgetReplica()
            throw error
        }
    }
}

/// A folder of an app that moves to its synchronous standby. The rounds do its pre-copy, so they go on until the pause.
final class RoundSender: FolderSender {
    private let open: @Sendable () async throws -> any FolderSender

    init(open: @escaping @Sendable () async throws -> any FolderSender) { self.open = open }

    var isUpdate: Bool { true }
    func precopy(progress: (Int64, Int64) -> Void) -> Int64 { 0 }
    func capture(room: inout Int64) {}
    func finish() async throws -> PartDigest { try await open().finish() }
    func committed() {}
}

/// The senders of this device. They outlast a snapshot, so that the next one, or a move to the same device, reads only
/// what has changed.
final class FolderSenders: Sendable {
    private struct Key: Hashable {
        var app: String
        var device: NodeID
        var part: String
    }

    private let senders = Mutex<[Key: ReplicaSender]>([:])

    func open(_ folder: AppFolder, to device: NodeID, _ remote: RemoteReplica) async throws -> any FolderSender {
        let key = Key(app: remote.id.app, device: device, part: folder.part)
        try await senders.withLock { $0[key] }?.claimForSnapshot()
        let status = try await remote.open()
        let sender = senders.withLock { $0[key] } ?? ReplicaSender(folder, to: remote)
        senders.withLock { $0[key] = sender }
        let mark = FileIdentity(at: folder.path).map {
            SyncMark(app: key.app, part: key.part, folder: $0, standby: device)
        }
        sender.open(folder, to: remote, status, mark: mark)
        return sender
    }

    /// See ``ReplicaSender/claimForRound(of:)``.
    func claimForRound(_ app: String, on device: NodeID, _ part: String, _ folder: FileIdentity) -> ReplicaSender? {
        let sender = senders.withLock { $0[Key(app: app, device: device, part: part)] }
        return sender?.claimForRound(of: folder) == true ? sender : nil
    }

    /// Whether a device has committed all of an app's folders as they are. It blocks.
    func haveNoChanges(_ app: String, for device: NodeID) -> Bool {
        let own = senders.withLock {
            $0.filter { $0.key.app == app && $0.key.device == device && $0.key.part != "layer" }
        }
        return !own.isEmpty && own.values.allSatisfy(\.hasNoChanges)
    }

    /// See ``ReplicaSender/comparedAt``.
    func comparedAt(_ apps: [String]) -> Int64? {
        senders.withLock { $0.filter { apps.contains($0.key.app) }.values.compactMap(\.comparedAt).max() }
    }

    /// Forgets the replicas that no app of this device sends to any more.
    func prune(_ placement: Placement) {
        let own = placement.appsWithResting.filter { $0.node == placement.here || $0.node == .zero }
        senders.withLock { senders in
            senders = senders.filter { key, _ in
                let placed = own.first { $0.specification.name == key.app }
                return placed?.copyTargets.contains(key.device) == true || placed?.move?.to == key.device
            }
        }
    }
}

extension [any FolderSender] {
    /// One round of all folders, whose progress adds up.
    ///
    /// - Returns: the bytes of each.
    func precopy(progress: (Int64, Int64) -> Void) async throws -> [Int64] {
        var bytes: [Int64] = []
        var finished: Int64 = 0
        for sender in self {
            var size: Int64 = 0
            let sent = try await sender.precopy { done, total in
                size = total
                progress(finished + done, finished + total)
            }
            bytes.append(sent)
            finished += size
        }
        return bytes
    }
}
