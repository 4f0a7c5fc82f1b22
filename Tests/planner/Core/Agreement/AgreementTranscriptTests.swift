import AgreementTranscripts
import TestSupport
import Testing

/// Small histories of agreement (docs/internals/agreement/*.txt). A change of the algorithm shows there as a difference that a person can read.
struct AgreementTranscriptTests {
    @Test(arguments: AgreementTranscript.allCases) func theHistoryIsAsDocumented(transcript: AgreementTranscript) throws
    {
        let path = "agreement/\(transcript.rawValue).txt"
        let expected = try documentation("internals/\(path)")
        #expect(transcript.text == expected, "docs/internals/\(path) differs: `make transcripts` writes it anew")
    }
}
