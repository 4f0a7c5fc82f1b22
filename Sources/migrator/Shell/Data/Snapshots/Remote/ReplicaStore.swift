import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// The files that other devices send here, for standbys and for moves.
///
/// Both use the same replicas. A move borrows them: they are renamed into its container, and back if it fails. So a
/// move to the standby copies nothing, and the standby is whole during all of it.
final class ReplicaStore: Sendable {
    struct StreamID: Hashable, Sendable {
        var app: String
        var part: String
        /// The incarnation that moves here; nil for the update of a standby.
        var move: UInt64?
    }

    private struct Stream {
        let replica: Replica
        var status: ReplicaStatus
    }

    let data: DeviceData
    let log = Logger(label: "copies")
    /// The replicas of apps that have moved here, until they are on the disk.
    let unflushed = Mutex<[AppIncarnation: [Replica]]>([:])
    /// Of synchronous standbys.
    let rounds = Mutex(StandbyRounds())
    /// The apps whose standby here is a default one.
    let guests = Mutex((apps: Set<String>(), wear: GuestWear()))
    private let turns = ActiveUploads()
    private let streams = Mutex<[StreamID: Stream]>([:])

    init(data: DeviceData) { self.data = data }

    func folder(_ app: String) -> ReplicaFolder { ReplicaFolder(app: app, dockerRoot: data.dockerRoot) }

    /// The apps of which anything is here.
    var apps: [String] {
        Set([ReplicaFolder.root(data.dockerRoot), ReplicaFolder.memoryRoot].flatMap(Folder.names)).sorted()
    }

    /// Ends what is being done to the app's replicas, and then runs `body`. That finds all rounds on the disk.
    func exclusively<T: Sendable>(_ app: String, _ body: @escaping @Sendable () async throws -> T) async throws -> T {
        try await turns.run(AppIncarnation(app: app, incarnation: 0)) { [self] in
            await writeRoundsNow(of: app, closes: true)
            return try await body()
        }
    }

    /// Runs `body` alone, too, but waits for what is being done. Nothing cancels it.
    func afterOthers(_ app: String, _ body: @escaping @Sendable () async throws -> Void) async throws {
        try await turns.run(AppIncarnation(app: app, incarnation: 0), isPolite: true, body)
    }

    /// Further batches of these streams are refused.
    ///
    /// - Returns: their replicas by part.
    @discardableResult
    func closeStreams(of app: String, where isChosen: (StreamID) -> Bool = { _ in true }) -> [String: Replica] {
        streams.withLock { streams in
            let chosen = streams.keys.filter { $0.app == app && isChosen($0) }
            return chosen.reduce(into: [:]) { $0[$1.part] = streams.removeValue(forKey: $1)?.replica }
        }
    }

    func state(of id: StreamID) -> Digest? { streams.withLock { $0[id]?.status.state } }

    /// Completes an interrupted commit, and clears away what belongs to no open stream. Call it exclusively.
    ///
    /// - Parameter move: the incarnation of the move that wants the replicas; nil for a standby's update.
    func recover(_ app: String, for move: UInt64?) async throws {
        closeStreams(of: app) { $0.move != move }
        if let loan = folder(app).places.loan, loan.incarnation != move {
            // That move has ended without giving the files back, so they are the app's own.
            try await removeNow(app)
        }
        do { try await folder(app).finishChanges() } catch let error where !(error is CancellationError) {
            // The app still runs on its device, so the standby can be made anew.
            log.warning("the standby of \(app) is damaged and made anew: \(error)")
            try folder(app).dropRecord()
        }
        let folder = folder(app)
        try Folder.make(folder.path)
        if try folder.record()?.folders.allSatisfy({ ReplicaFolder.exists(folder.files($0)) }) == false {
            closeStreams(of: app)
            try folder.dropRecord()
        }
        let open = streams.withLock { $0.keys.filter { $0.app == app }.map(\.part) }
        try await runBlocking { try folder.removeIncomplete(keeping: open) }
    }

    /// Opens a stream of changes, unless it is open.
    ///
    /// - Parameter place: where the container of a move has the folder.
    func open(_ id: StreamID, of app: AppSpecification, at place: String?) async throws -> ReplicaStatus {
        try await exclusively(id.app) { [self] in
            try await recover(id.app, for: id.move)
            if let open = streams.withLock({ $0[id] }), ReplicaFolder.exists(open.replica.files) { return open.status }
            return try await runBlocking { [self] in
                var folder = folder(id.app)
                if let name = app.dataMounts.first(where: { "volume:\($0.target)" == id.part })?.data {
                    try chooseHome(of: id.part, name, id.app, &folder)
                }
                if let place, let move = id.move {
                    try lend(id.part, of: &folder, to: place, move: move, isSynchronous: app.isSynchronous)
                }
                let state = try folder.record()?.parts[id.part]
                var status = ReplicaStatus(state: state, isStaged: state != nil, isUnderWay: false)
                status.isTrusted = status.isStaged && rounds.withLock { $0.isTrusted(id.app) }
                let replica = folder.replica(id.part, isStaged: status.isStaged)
                try replica.begin()
                streams.withLock { [status] in $0[id] = Stream(replica: replica, status: status) }
                return status
            }
        }
    }

    /// Begins a stream anew, for a source that doesn't know what the replica has.
    func list(_ id: StreamID, key: [UInt8], resting: Set<RestingFiles.Mark> = []) async throws -> TreeListing {
        try await withStream(id) { stream in
            try stream.replica.begin()
            // An earlier stream, or the app itself, may have left pages that are only in memory.
            if !stream.status.isStaged { try PacedWriter.flush(tree: stream.replica.files) }
            stream.status.state = Digest.zero.following(key)
            stream.status.isUnderWay = true
            return try TreeListing(
                stream.replica.files, key: key, resting: stream.status.isTrusted ? resting : [])
        }
    }

    /// Takes a batch, unless it has arrived before.
    func receive(
        _ changes: [UInt8], in id: StreamID, from earlier: Digest, to state: Digest, _ pace: ChangeBatch.Pace
    ) async throws {
        guard [earlier, state].contains(self.state(of: id)) else { throw Self.unknown(id) }
        try await withStream(id) { [self] stream in
            let replica = stream.replica
            if stream.status.state != state {
                guard stream.status.state == earlier else { throw Self.unknown(id) }
                let isTransfer = id.app.hasPrefix(DataTransfer.replicaApp)
                try Folder.checkRoom(replica.files, for: isTransfer ? "the data" : "the files of \(id.app)")
                if id.move == nil, !isTransfer {
                    try DiskRoom.check(replica.files, for: "the standby of \(id.app)")
                    try checkShare(of: id.app, on: try DiskRoom.space(at: replica.files))
                    if stream.status.isStaged { noteWear(changes.count, of: id.app) }
                }
                replica.writer.isUrgent = pace == .urgent
                try replica.receive(changes)
                try replica.endRound()
                stream.status.state = state
                stream.status.isUnderWay = true
            }
            if pace == .durable { try replica.flush() }
        }
    }

    /// If `body` fails, nobody knows the replica's state, and the stream is closed.
    private func withStream<T: Sendable>(
        _ id: StreamID, _ body: @escaping @Sendable (inout Stream) throws -> T
    ) async throws -> T {
        try await exclusively(id.app) { [self] in
            try await runBlocking { [self] in
                guard var stream = streams.withLock({ $0[id] }) else { throw Self.unknown(id) }
                do {
                    let result = try body(&stream)
                    streams.withLock { [stream] in $0[id] = stream }
                    return result
                } catch {
                    closeStreams(of: id.app) { $0 == id }
                    try? stream.replica.removeStaging()
                    throw error
                }
            }
        }
    }

    private static func unknown(_ id: StreamID) -> Problem {
        Problem(409, "unknown-copy", "this device doesn't have that state of \(id.part) of \(id.app): open it again")
    }

    /// Makes the open streams the app's standby. Call it exclusively.
    func commit(_ app: String, as record: StandbyRecord) async throws {
        let replicas = closeStreams(of: app)
        try await runBlocking { for replica in replicas.values { try replica.flush() } }
        try await complete(app, as: record)
        rounds.withLock { $0.noteSnapshot(of: app) }
    }

    /// Commits what has been staged and flushed. Call it exclusively.
    func complete(_ app: String, as record: StandbyRecord) async throws {
        do { try await folder(app).complete(record) } catch let problem as Problem
            where [400, 507].contains(problem.status)
        {
            // It would fail again and again. The app's own device still has all.
            try folder(app).dropRecord()
            throw problem
        }
    }

    /// Removes all that is here of the app. Call it exclusively.
    func removeNow(_ app: String) async throws {
        closeStreams(of: app)
        rounds.withLock { $0.lose(app) }
        unflushed.withLock { $0 = $0.filter { $0.key.app != app } }
        try await runBlocking { [self] in
            var folder = folder(app)
            try folder.remove()
        }
    }
}
