import Contracts
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// Whole changes of files that travel in one request.
struct ChangeBatch: Sendable {
    /// How the other device writes a batch.
    enum Pace: String, Sendable {
        /// No faster than its disk takes it.
        case paced
        /// An app is paused, so the disk isn't waited for.
        case urgent
        /// The answer comes when this batch and all earlier ones are on the disk.
        case durable
    }

    /// The bytes after which a batch ends, and the most that one can have.
    static let size = 2 << 20
    static let limit = 8 << 20

    var bytes: [UInt8]
    var isCompressed = false
}

/// The replica of one folder on another device.
protocol ReplicaPeer: Sendable {
    /// Drops the changes that are not committed, and describes what the replica has.
    ///
    /// - Returns: its new state.
    func list(into basis: TreeBasis, progress: () -> Void) async throws -> Digest
    /// - Returns: the new state.
    func send(_ batch: ChangeBatch, after state: Digest, _ pace: ChangeBatch.Pace) async throws -> Digest
    func flush(at state: Digest) async throws
}

/// The client of ``ReplicaRoutes``.
struct RemoteReplica: ReplicaPeer {
    /// Milliseconds for which a batch is tried again, and for which a busy disk is waited for.
    private static let batchTime: Int64 = 90_000
    private static let diskTime: Int64 = 600_000

    let client: HTTPClient
    let target: Endpoint
    /// For a move the incarnation at the target, and for a standby the one that runs.
    let id: AppIncarnation
    let part: String
    let isMove: Bool

    private func path(_ route: String) -> String {
        "/replicas/\(id.app)/\(id.incarnation)\(route)?name=\(ClientRequest.escaped(part))&move=\(isMove)"
    }

    func open() async throws -> ReplicaStatus {
        try await client.send(ClientRequest("POST", target, path(""), timeout: .seconds(120))).successful().decode()
    }

    func list(into basis: TreeBasis, progress: () -> Void) async throws -> Digest {
        let request = ClientRequest(
            "POST", target, path("/listing"), body: basis.key + basis.resting.marks, timeout: nil,
            stall: .milliseconds(Self.diskTime))
        for try await chunk in try await client.stream(request).successful().body {
            try await runBlocking { try basis.receive(chunk) }
            progress()
        }
        try basis.finish()
        return Digest.zero.following(basis.key)
    }

    func send(_ batch: ChangeBatch, after state: Digest, _ pace: ChangeBatch.Pace) async throws -> Digest {
        let next = batch.bytes.isEmpty ? state : state.following(batch.bytes)
        let query = "&after=\(state)&state=\(next)&pace=\(pace.rawValue)&zstd=\(batch.isCompressed)"
        let request = ClientRequest("PUT", target, path("/changes") + query, body: batch.bytes, timeout: .seconds(30))
        try await client.send(request, repeatingFor: Self.batchTime)
        return next
    }

    func flush(at state: Digest) async throws { _ = try await send(ChangeBatch(bytes: []), after: state, .durable) }
}
