public import ConsensusCore

/// What an engine costs, and how soon it replaces a leader that has died. There are no other faults.
public struct ElectionFigures: Codable, Sendable {
    /// Milliseconds that every message takes.
    public static let delay = 10

    public var engine: String
    public var nodes: Int
    /// Of all nodes, from the leader's death until a quorum acknowledges the next leader.
    public var electionMessages: Double
    public var electionBytes: Double
    /// Of all nodes, in a second without an election.
    public var idleMessages: Double
    public var idleBytes: Double
    /// One-way delays from the leader's death until a quorum acknowledges the next leader.
    public var recoveryMedian: Int64
    public var recoveryP99: Int64
    /// One-way delays from the first candidacy until then; nil for engines without candidates.
    public var votingMedian: Int64?

    public static func measure(_ engine: any Election.Type, nodes: Int, rounds: Int) -> ElectionFigures {
        var recoveries: [Int64] = []
        var votings: [Int64] = []
        var election = (messages: 0, bytes: 0)
        var idle = (messages: 0, bytes: 0, seconds: 0)
        for round in 0..<rounds {
            var faults = ElectionFaults.none
            faults.network.delay = delay...delay
            var site = SimulatedElection(engine, seed: UInt64(round), count: nodes, faults: faults, heartbeat: 500)
            site.run(for: 30_000) { $0.agreedLeadership != nil }
            site.run(for: 1_500)
            let before = (site.messages, site.bytes)
            site.run(for: 5_000)
            idle.messages += site.messages - before.0
            idle.bytes += site.bytes - before.1
            idle.seconds += 5
            // The leader dies at any moment between two heartbeats.
            site.run(for: Int64(round * 37 % 250))
            site.run(for: 30_000) { $0.quorumLeadership != nil }
            guard let old = site.quorumLeadership?.leader, let leader = site.index(of: old) else { continue }
            let (died, start) = (site.now, (site.messages, site.bytes))
            site.lastCandidacy = nil
            site.kill(leader)
            site.run(for: 30_000) { $0.quorumLeadership.map { $0.leader != old } ?? false }
            guard site.quorumLeadership != nil else { continue }
            recoveries.append((site.now - died) / Int64(delay))
            if let candidacy = site.lastCandidacy { votings.append((site.now - candidacy) / Int64(delay)) }
            election.messages += site.messages - start.0
            election.bytes += site.bytes - start.1
        }
        recoveries.sort()
        votings.sort()
        let count = Double(max(1, recoveries.count))
        let seconds = Double(max(1, idle.seconds))
        return ElectionFigures(
            engine: engine.name, nodes: nodes, electionMessages: Double(election.messages) / count,
            electionBytes: Double(election.bytes) / count, idleMessages: Double(idle.messages) / seconds,
            idleBytes: Double(idle.bytes) / seconds, recoveryMedian: quantile(recoveries, 50) ?? 0,
            recoveryP99: quantile(recoveries, 99) ?? 0, votingMedian: quantile(votings, 50))
    }

    /// - Parameter sorted: in ascending order.
    private static func quantile(_ sorted: [Int64], _ percent: Int) -> Int64? {
        sorted.isEmpty ? nil : sorted[min(sorted.count - 1, sorted.count * percent / 100)]
    }
}
