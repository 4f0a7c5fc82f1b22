public import ConsensusCore

/// Checks that an engine keeps its guarantee. Each seed is one simulation.
public enum Conformance {
    public struct Result: Sendable {
        public var seed: UInt64
        /// The first guarantee that was broken.
        public var violation: String?
        /// Milliseconds from the last fault until there was a leader.
        public var recovery: Int64?
        /// Milliseconds from the end of this leader until there was another one.
        public var replacement: Int64?
        public var transcript: [String]
    }

    /// Simulates ten seconds with faults. After them a leader must be elected, and stay. When it dies, or is reported as failed,
    /// another one must be elected in the time that the engine guarantees.
    public static func check(
        _ engine: any Election.Type, seed: UInt64, mutant: ElectionMutant? = nil, hasRealKeys: Bool = false,
        hasTranscript: Bool = false
    ) -> Result {
        var site = SimulatedElection(
            engine, seed: seed, count: 1 + Int(seed % 7), spares: Int(seed / 7 % 3), faults: mutant?.faults ?? .all,
            mutant: mutant, hasRealKeys: hasRealKeys, hasTranscript: hasTranscript)
        var result = Result(seed: seed, transcript: [])
        site.run(for: 10_000)
        if site.violation == nil { result.recovery = recover(&site) }
        if site.violation == nil { keepLeader(&site) }
        if site.violation == nil {
            result.replacement = replaceLeader(&site, byBlame: seed % 3 == 0, leaderKnows: seed % 2 == 1)
        }
        result.violation = site.violation
        result.transcript = site.transcript ?? []
        return result
    }

    /// Milliseconds in which the engine guarantees a new leader.
    private static func limit(_ site: SimulatedElection) -> Int64 {
        site.engine.guarantee.timeoutsToRecover * site.timeout
    }

    private static func recover(_ site: inout SimulatedElection) -> Int64? {
        site.heal()
        let start = site.now
        // Late messages still arrive, and some nodes lack blocks.
        site.run(for: 2 * limit(site)) { $0.quorumLeadership != nil }
        guard site.violation == nil else { return nil }
        guard site.quorumLeadership != nil else {
            site.report("no leader \(2 * limit(site)) ms after the last fault")
            return nil
        }
        let recovery = site.now - start
        // After this time all late messages have arrived and all paused nodes have continued.
        site.run(for: 8 * site.timeout)
        return recovery
    }

    private static func keepLeader(_ site: inout SimulatedElection) {
        // The other engines elect a leader for each height.
        guard [.votes, .lookedUp].contains(site.engine.guarantee.proof) else { return }
        site.run(for: limit(site)) { $0.quorumLeadership != nil }
        guard let first = site.quorumLeadership else { return site.report("no leader without faults") }
        site.run(for: 3 * site.timeout) { $0.quorumLeadership?.term != first.term }
        guard site.violation == nil, site.quorumLeadership?.term != first.term else { return }
        site.report("\(first.leader?.short ?? "") did not stay leader in term \(first.term) without faults")
    }

    /// - Parameters:
    ///   - byBlame: the leader is reported as failed instead of killed.
    ///   - leaderKnows: its own planner reports it too.
    private static func replaceLeader(
        _ site: inout SimulatedElection, byBlame: Bool, leaderKnows: Bool
    ) -> Int64? {
        site.run(for: limit(site)) { $0.quorumLeadership != nil }
        guard site.violation == nil, let old = site.quorumLeadership, let leader = site.index(of: old.leader) else {
            site.report("no leader without faults")
            return nil
        }
        let start = site.now
        if byBlame {
            // If nobody else can lead, a leader that does not know of its failure goes on.
            guard site.engine.guarantee.proof != .computed, site.canLoseMember || leaderKnows else { return nil }
            site.blame(old, by: site.leaderships.indices.filter { $0 != leader || leaderKnows })
        } else {
            guard site.canLoseMember else { return nil }
            site.kill(leader)
        }
        // A leader that was reported may lead again in a later term.
        func isReplaced(_ site: SimulatedElection) -> Bool {
            site.majorityLeadership.map { $0.leader != old.leader || byBlame && $0.term != old.term } ?? false
        }
        site.run(for: limit(site), until: isReplaced)
        if site.violation == nil, !isReplaced(site) {
            let event = byBlame ? "was reported as failed" : "died"
            site.report("no new leader \(limit(site)) ms after \(old.leader?.short ?? "") \(event)")
        }
        return site.violation == nil ? site.now - start : nil
    }
}
