import Contracts

/// Where the chains of other nodes stand, by their own statuses.
struct Peers: Sendable {
    struct Peer: Sendable {
        var height: UInt64
        var head: Digest
        /// When its status arrived, monotonic milliseconds.
        var at: Int64
    }

    /// Milliseconds for which a status counts.
    static let statusLifetime: Int64 = 5_000

    private var all: [NodeID: Peer] = [:]

    subscript(node: NodeID) -> Peer? { all[node] }

    mutating func receive(_ status: ChainStatus, from node: NodeID, at now: Int64) {
        all[node] = Peer(height: status.height, head: status.head, at: now)
    }

    /// Those that have sent a status lately.
    func active(at now: Int64) -> [NodeID: Peer] { all.filter { now - $0.value.at <= Self.statusLifetime } }

    /// Active nodes that have blocks after `height`, in ascending order.
    func ahead(of height: UInt64, at now: Int64) -> [NodeID] {
        active(at: now).filter { $0.value.height > height }.keys.sorted()
    }
}
