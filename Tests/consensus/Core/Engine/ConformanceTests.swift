import ConsensusCore
import ElectionSimulation
import FoundationEssentials
import Testing

/// All engines keep their guarantees. `POISE_SEEDS` says how many seeds; `make simulate SUITE=elections` runs more of them faster.
struct ConformanceTests {
    static let seeds: UInt64 = ProcessInfo.processInfo.environment["POISE_SEEDS"].flatMap(UInt64.init) ?? 50

    @Test(arguments: ElectionEngines.names) func enginesKeepTheirGuarantees(name: String) throws {
        let engine = try ElectionEngines.named(name)
        for seed in 0..<Self.seeds {
            let result = Conformance.check(engine, seed: seed)
            #expect(result.violation == nil, "\(name), seed \(seed): \(result.violation ?? "")")
        }
    }

    @Test(arguments: ["raft", "paxos", "poet"]) func alsoWithRealSignatures(name: String) throws {
        let engine = try ElectionEngines.named(name)
        for seed in 0..<max(3, Self.seeds / 25) {
            let result = Conformance.check(engine, seed: seed, hasRealKeys: true)
            #expect(result.violation == nil, "\(name), seed \(seed): \(result.violation ?? "")")
        }
    }

    /// In this seed a node has rejected the leader, and waits long between its tries when the leader dies.
    @Test func aFailedCandidateDoesNotBlockAnother() {
        #expect(Conformance.check(RaftElection.self, seed: 78_001_423).violation == nil)
    }

    @Test func theSameSeedGivesTheSameHistory() throws {
        for name in ElectionEngines.names {
            let engine = try ElectionEngines.named(name)
            let transcripts = (0..<2).map { _ in Conformance.check(engine, seed: 11, hasTranscript: true).transcript }
            #expect(transcripts[0] == transcripts[1] && transcripts[0].count > 50, "\(name)")
        }
    }

    @Test(arguments: ElectionMutant.allCases) func bugsAreNoticed(mutant: ElectionMutant) throws {
        for name in mutant.engines {
            let engine = try ElectionEngines.named(name)
            let seed = (0..<2_000).first { Conformance.check(engine, seed: $0, mutant: mutant).violation != nil }
            #expect(seed != nil, "\(name) with \(mutant.rawValue)")
        }
    }
}
