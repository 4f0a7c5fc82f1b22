import AgreementTranscripts
import ArgumentParser
import ConsensusCore
import ElectionSimulation
import Glibc

/// `simulate transcripts`.
struct TranscriptsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "transcripts", abstract: "Write small histories of elections and of agreement, to be read.")

    @Argument(help: "The directory of the transcripts.") var directory = "docs/internals"

    func run() throws {
        for name in ElectionEngines.names {
            try write(electionTranscript(of: try ElectionEngines.named(name)), to: "elections/\(name).txt")
        }
        for transcript in AgreementTranscript.allCases {
            try write(transcript.text, to: "agreement/\(transcript.rawValue).txt")
        }
    }

    private func write(_ text: String, to file: String) throws {
        let path = "\(directory)/\(file)"
        guard let file = fopen(path, "w") else { throw ValidationError("can't write \(path)") }
        fputs(text, file)
        guard fclose(file) == 0 else { throw ValidationError("can't write \(path)") }
        print("wrote \(path)")
    }
}
