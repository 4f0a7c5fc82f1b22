import ArgumentParser
import ConsensusCore
import ElectionSimulation
import Glibc

/// `simulate elections`.
struct ElectionsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "elections",
        abstract: "Simulate elections with faults, and check that each engine keeps its guarantee.",
        discussion: """
            Each seed is a site of one to nine nodes. For ten seconds messages are lost, nodes crash, the network splits, clocks \
            are wrong and members lie, join and leave. After the last fault a leader must be elected, and replaced in time when it \
            dies. The last line says how many seeds have failed. With --mutant the command succeeds if some fail.
            """)

    @OptionGroup var range: SeedRange
    @Option(help: "The engines, separated by commas. All by default.") var engine: String?
    @Option(help: "Simulate nodes with this bug: \(names(ElectionMutant.self)).") var mutant: String?
    @Flag(help: "Print the messages of each seed.") var verbose = false
    @Flag(help: "Use Ed25519 and RFC 9381 instead of hashes, which are faster.") var realKeys = false

    func run() async throws {
        let mutant = try mutant.map { try value($0, of: ElectionMutant.self, option: "--mutant") }
        let engines = try (engine?.split(separator: ",").map(String.init) ?? ElectionEngines.names).map(
            ElectionEngines.named)
        var (seeds, failed) = (0, 0)
        for engine in engines {
            let results = await range.run(printsTranscripts: verbose) { [realKeys, verbose] seed in
                Conformance.check(
                    engine, seed: seed, mutant: mutant, hasRealKeys: realKeys, hasTranscript: verbose)
            }
            results.printFailures("\(engine.name), ") { seed in
                "make simulate SUITE=elections ENGINE=\(engine.name)\(mutant.map { " MUTANT=\($0.rawValue)" } ?? "") "
                    + "SEEDS=1 FROM=\(seed) VERBOSE=1"
            }
            let failures = results.count { $0.violation != nil }
            print("\(failures == 0 ? "✓" : "✗") \(engine.name): \(results.count) seeds, \(failures) failed")
            print("  from the last fault to a leader: \(distribution(results.compactMap(\.recovery)))")
            print("  from its end to the next leader: \(distribution(results.compactMap(\.replacement)))")
            seeds += results.count
            failed += failures
        }
        print("\(seeds) seeds, \(failed) failed\(mutant != nil && failed > 0 ? ", as they should" : "")")
        if (failed > 0) != (mutant != nil) { throw ExitCode(1) }
    }
}

extension Conformance.Result: SeedResult {
    var violations: [String] { violation.map { [$0] } ?? [] }
}

/// `simulate mutants`.
struct MutantsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mutants",
        abstract: "Check that `simulate elections` notices each bug that is made on purpose.",
        discussion: "Fails if a bug is noticed in none of the seeds.")

    @OptionGroup var range: SeedRange

    func run() async throws {
        var missed = 0
        for mutant in ElectionMutant.allCases {
            for name in mutant.engines {
                let engine = try ElectionEngines.named(name)
                let results = await range.run { Conformance.check(engine, seed: $0, mutant: mutant) }
                if !results.printDetection(of: "\(name), \(mutant.rawValue)") { missed += 1 }
            }
        }
        if missed > 0 { throw ExitCode(1) }
    }
}
