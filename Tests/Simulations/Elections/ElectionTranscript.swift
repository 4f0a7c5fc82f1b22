public import ConsensusCore

/// The messages of three nodes that elect a leader, lose it, and elect another one before it is back.
public func electionTranscript(of engine: any Election.Type) -> String {
    var site = SimulatedElection(engine, seed: 3, count: 3, faults: .none, hasTranscript: true)
    site.run(for: 10_000) { $0.agreedLeadership != nil }
    site.run(for: 300)
    if let leader = site.index(of: site.quorumLeadership?.leader) { site.crash(leader) }
    site.run(for: 10_000) { $0.agreedLeadership != nil }
    return (site.transcript ?? []).joined(separator: "\n") + "\n"
}
