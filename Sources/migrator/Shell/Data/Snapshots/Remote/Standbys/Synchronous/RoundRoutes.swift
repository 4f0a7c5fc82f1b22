import Contracts
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization
import Transport

/// The TCP route by which a synchronous standby gets its rounds.
struct RoundRoutes: Sendable {
    /// Milliseconds for which the standby keeps rounds in memory, as the kernel does with dirty pages. A block that
    /// changes again and again is written once in this time.
    private static let writeInterval: Int64 = 30_000
    /// Bytes of an app's rounds from which they are written sooner, and from which further ones wait for the disk.
    private static let writeSize = 8 << 20
    private static let memoryLimit = 32 << 20

    let peers: PeerAccess
    let store: ReplicaStore
    let images: StandbyImages

    /// Tries again while the device can't be reached or lacks the newest block, but not for long.
    static func send(_ round: Round, to standby: PlacedNode, _ client: HTTPClient) async throws {
        let end = MonotonicClock.nowMilliseconds() + SynchronousStandby.holdLimit
        let body = round.encoded
        while true {
            let time = Duration.milliseconds(max(1, end - MonotonicClock.nowMilliseconds()))
            do {
                try await client.send(ClientRequest("PUT", try standby.migrator, "/rounds", body: body, timeout: time))
                    .successful()
                return
            } catch {
                let mayPass = (error as? Problem).map { $0.isTemporary || $0.code == "not-committed" } ?? true
                guard mayPass, MonotonicClock.nowMilliseconds() + RetryTime.piece < end else { throw error }
                try await Task.sleep(for: .milliseconds(RetryTime.piece))
            }
        }
    }

    func add(to router: ServiceRouter) {
        router.put("rounds") { request, context in
            let body = try await request.bytes(limit: Round.byteLimit)
            do {
                let round = try Round(encoded: body)
                try await peers.checkReplicating(round.apps, from: context.client)
                try await receive(round)
            } catch let error as ByteCodingError { throw Problem(400, "invalid-changes", "\(error)") }
            return Response.empty()
        }
    }

    private func receive(_ round: Round) async throws {
        for app in round.apps {
            try await images.check(app)
            try store.checkRoom(forRoundsOf: app)
        }
        for app in round.apps where store.rounds.withLock({ $0.unwrittenBytes(of: app) }) > Self.memoryLimit {
            try await store.writeRounds(of: app)
        }
        var answer = try store.rounds.withLock { try $0.receive(round) }
        // A move's uploads close the standby again and again, but seldom within this loop.
        while case .notOpen(let apps) = answer {
            for app in apps { try await store.openForRounds(app) }
            answer = try store.rounds.withLock { try $0.receive(round) }
        }
        guard answer != .later else { throw Problem(503, "busy", "its migrator is stopping") }
        guard answer == .accepted else { throw ReplicaStore.outOfStep }
    }

    /// Writes the rounds to the disk.
    func run() async throws {
        var since: [String: Int64] = [:]
        while true {
            try await waitForNextCheck(in: .seconds(1))
            let now = MonotonicClock.nowMilliseconds()
            let waiting = store.rounds.withLock { rounds in
                rounds.appsWithUnwrittenRounds.map { (app: $0, bytes: rounds.unwrittenBytes(of: $0)) }
            }
            since = Dictionary(uniqueKeysWithValues: waiting.map { ($0.app, since[$0.app] ?? now) })
            for (app, bytes) in waiting
            where bytes >= Self.writeSize || now - since[app, default: now] >= Self.writeInterval {
                since[app] = nil
                await write(app)
            }
        }
    }

    /// Before migrator ends.
    func writeAll() async {
        for app in store.rounds.withLock({ $0.end() }) { await write(app) }
    }

    /// After a failure the next round is rejected, and the app's device sends a snapshot.
    private func write(_ app: String) async { try? await store.writeRounds(of: app) }
}

extension ReplicaStore {
    static let outOfStep = Problem(409, "unknown-copy", "its standby doesn't have the state that the changes continue")

    /// It is asked before a round is confirmed. What was confirmed is written however full the disk is by then.
    func checkRoom(forRoundsOf app: String) throws {
        try checkWear(of: app)
        for space in folder(app).folders.compactMap({ try? DiskRoom.space(at: $0) }) {
            try checkShare(of: app, on: space)
            if !space.hasRoomForRounds {
                throw Problem(409, "refused", "its disk has only \(space.free / 1_000_000) MB free")
            }
        }
    }

    func openForRounds(_ app: String) async throws {
        try await afterOthers(app) { [self] in
            try await folder(app).finishChanges()
            guard let record = try folder(app).record() else { throw Self.outOfStep }
            rounds.withLock { $0.open(app, at: record.parts) }
        }
    }

    func writeRounds(of app: String) async throws {
        try await afterOthers(app) { [self] in await writeRoundsNow(of: app, closes: false) }
    }

    /// Commits the rounds in memory as one snapshot. Call it exclusively. Nothing can cancel it.
    func writeRoundsNow(of app: String, closes: Bool) async {
        guard let unwritten = rounds.withLock({ $0.takeUnwritten(of: app, closes: closes) }) else { return }
        if case .failure(let error) = await Task(operation: { try await commit(unwritten, of: app) }).result {
            log.warning("the newest writes of \(app) can't be written to its standby: \(error)")
            rounds.withLock { $0.lose(app) }
        }
    }

    private func commit(_ unwritten: StandbyRounds.Unwritten, of app: String) async throws {
        let folder = folder(app)
        guard var record = try folder.record() else { throw Self.outOfStep }
        record.parts = unwritten.states
        noteWear(unwritten.bytes, of: app)
        closeStreams(of: app) { record.parts[$0.part] != nil }
        try await runBlocking {
            for part in unwritten.states.keys {
                let replica = folder.replica(part, isStaged: true)
                try replica.removeStaging()
                guard let merged = unwritten.changes[part] else { continue }
                try replica.begin()
                try replica.receive(merged.changes)
                try replica.endRound()
                try replica.flush()
            }
        }
        try await complete(app, as: record)
    }

    /// Ends the rounds of an app that is to start here, and writes those in memory.
    ///
    /// - Returns: whether the standby has every write that this device has confirmed.
    func takeOver(_ id: AppIncarnation) async throws -> Bool {
        rounds.withLock { $0.beginTakeover(of: id.app) }
        return try await exclusively(id.app) { [self] in
            var folder = folder(id.app)
            // The start may have to be repeated by another process.
            if rounds.withLock({ $0.isComplete(id.app) }) {
                try folder.changePlaces { $0.completeFor = id.incarnation }
            }
            return folder.places.completeFor == id.incarnation
        }
    }
}
