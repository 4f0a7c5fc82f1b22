public import ConsensusCore

/// The parts of etcd that elections use. Requests take effect at once, one after the other.
public struct SimulatedEtcd: Sendable {
    private struct Lease {
        var seconds: Int64
        var end: Int64
    }

    /// The shortest lease in seconds that etcd grants by default.
    public static let shortestLease: Int64 = 2

    private var revision: UInt64 = 1
    private var lastLease: Int64 = 0
    private var leases: [Int64: Lease] = [:]
    public private(set) var entries: [String: EtcdEntry] = [:]

    public init() {}

    /// - Parameter now: simulated time.
    public mutating func perform(_ call: EtcdCall, now: Int64) -> EtcdReply {
        expire(now: now)
        switch call.request {
        case .grant(let seconds):
            lastLease += 1
            let seconds = max(seconds, Self.shortestLease)
            leases[lastLease] = Lease(seconds: seconds, end: now + seconds * 1_000)
            return .lease(lastLease, seconds: seconds)
        case .keepAlive(let lease):
            guard let seconds = leases[lease]?.seconds else { return .lease(lease, seconds: 0) }
            leases[lease]?.end = now + seconds * 1_000
            return .lease(lease, seconds: seconds)
        case .campaign(let key, let value, let lease):
            // etcd refuses an unknown lease. Here nothing changes, and the caller sees that in the answer.
            if entries[key] == nil, leases[lease] != nil { put(value, under: key, lease: lease) }
            return .entry(entries[key])
        case .read(let key): return .entry(entries[key])
        case .revoke(let lease):
            end(lease)
            return .done
        case .remove(let key, let createRevision):
            if entries[key]?.createRevision == createRevision {
                revision += 1
                entries[key] = nil
            }
            return .done
        }
    }

    /// - Parameter lease: 0 for none.
    public mutating func put(_ value: [UInt8], under key: String, lease: Int64 = 0) {
        revision += 1
        let created = entries[key]?.createRevision ?? revision
        entries[key] = EtcdEntry(value: value, createRevision: created, lease: lease)
    }

    private mutating func expire(now: Int64) {
        for (lease, state) in leases.sorted(by: { $0.key < $1.key }) where state.end <= now { end(lease) }
    }

    private mutating func end(_ lease: Int64) {
        guard leases.removeValue(forKey: lease) != nil else { return }
        let bound = entries.filter { $0.value.lease == lease }.map(\.key)
        if !bound.isEmpty { revision += 1 }
        for key in bound { entries[key] = nil }
    }
}
