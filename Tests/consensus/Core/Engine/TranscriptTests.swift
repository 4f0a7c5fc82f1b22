import ConsensusCore
import ElectionSimulation
import TestSupport
import Testing

/// One small history of each engine, to be read (docs/internals/elections/*.txt): three nodes elect, lose their leader and have
/// another. A change of a protocol shows there as a difference that a person can judge.
struct TranscriptTests {
    @Test(arguments: ElectionEngines.names) func threeNodesElectLoseAndReplaceALeader(name: String) throws {
        let transcript = try electionTranscript(of: ElectionEngines.named(name))
        let expected = try documentation("internals/elections/\(name).txt")
        #expect(
            transcript == expected, "docs/internals/elections/\(name).txt differs: `make transcripts` writes it anew")
    }
}
