import Contracts
import Runtime
import Synchronization
import Transport

/// The progress of the long copies that this device is making, for the commands and the dashboard.
final class TransferProgress: Sendable {
    typealias Kind = TransferStatus.Kind

    private struct Key: Hashable {
        var app: String
        var kind: Kind
    }

    private struct Entry {
        var done: Int64 = 0
        var total: Int64 = 0
        var rate = TransferRate()
    }

    private let entries = Mutex<[Key: Entry]>([:])

    /// Cheap enough to call for every block.
    ///
    /// - Parameters:
    ///   - done: bytes so far.
    ///   - total: bytes in all; 0 if that is not known.
    func update(_ app: String, _ kind: Kind, done: Int64, total: Int64) {
        let key = Key(app: app, kind: kind)
        entries.withLock { entries in
            var entry = entries[key] ?? Entry()
            entry.done = done
            entry.total = total
            entry.rate.record(done, at: MonotonicClock.nowMilliseconds())
            entries[key] = entry
        }
    }

    /// Call it after a failure, too.
    func end(_ app: String, _ kind: Kind) {
        entries.withLock { $0[Key(app: app, kind: kind)] = nil }
    }

    /// Sorted by app.
    var all: [TransferStatus] {
        let now = MonotonicClock.nowMilliseconds()
        let current = entries.withLock { $0 }
        let list = current.map { key, entry in
            TransferStatus(
                app: key.app, kind: key.kind, doneBytes: entry.done, totalBytes: entry.total,
                bytesPerSecond: entry.rate.bytesPerSecond(at: now))
        }
        return list.sorted { ($0.app, $0.kind.rawValue) < ($1.app, $1.kind.rawValue) }
    }
}

/// Tells the progress of this device and of others.
struct ProgressRoutes: Sendable {
    /// So many devices are asked at most.
    private static let deviceLimit = 32

    let transfers: TransferProgress
    let placements: PlacementReader
    let client: HTTPClient

    func add(to router: ServiceRouter, _ remoteRouter: ServiceRouter) {
        router.get("transfers") { request, _ in
            guard let names = request.text("devices") else { return try Response.json(transfers.all) }
            return try Response.json(try await collect(from: Set(names.split(separator: ",").map(String.init))))
        }
        remoteRouter.get("transfers") { _, _ in try Response.json(transfers.all) }
    }

    private func collect(from names: Set<String>) async throws -> [TransferStatus] {
        let placement = try await placements.current()
        let nodes = placement.nodes.filter { names.contains($0.name) }.prefix(Self.deviceLimit)
        let all = await withTaskGroup(of: [TransferStatus].self) { group in
            for node in nodes {
                group.addTask { node.id == placement.here ? transfers.all : (try? await ask(node)) ?? [] }
            }
            return await group.reduce(into: [TransferStatus]()) { $0 += $1 }
        }
        return all.sorted { $0.app < $1.app }
    }

    private func ask(_ node: PlacedNode) async throws -> [TransferStatus] {
        let request = ClientRequest("GET", try node.migrator, "/transfers", timeout: .seconds(2))
        return try await client.send(request).successful().decode()
    }
}
