import ArgumentParser
import PlannerCore
import Simulation

/// `simulate site`.
struct SiteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "site",
        abstract: "Simulate whole sites with faults and liars, and check that they stay safe and recover.",
        discussion: """
            Each seed is a site of simulated devices with all five services. Messages are lost, the network splits, processes \
            are killed, devices lose their power, Docker fails, and as many devices lie as the site tolerates. \
            docs/internals/simulation.md says what must hold. The last line says how many seeds have failed. With --mutant, or with one \
            liar too many, the command succeeds if some fail.
            """)

    @OptionGroup var range: SeedRange
    @Option(help: "Break one safety rule on purpose: \(names(SimulatedSite.Mutant.self)).")
    var mutant: String?
    @Option(help: "How many devices lie: a number, or f+1 for two of four, which is one too many.")
    var liars: String?
    @Option(help: "What the liars do, separated by commas: \(names(Liar.Behaviour.self)).")
    var behaviours: String?
    @Option(help: "How many devices found the site, 1 to 30.") var devices: Int?
    @Option(help: "What goes wrong: \(names(SiteFaults.self)).") var faults: String?
    @Flag(help: "In each site, not in one of four, the operator keeps changing apps that have data.") var data = false
    @Option(help: "Whether the sites have chores, rollouts and witnesses: true or false. By default one of six has.")
    var care: Bool?
    @Option(help: "Whether the sites are quiet: true or false. By default three of four are.") var quiet: Bool?
    @Flag(help: "Each site has an app with poise.protect: always, whose confirmed writes are checked.")
    var always = false
    @Flag(help: "The same without a label, with fences and the strategy headroom.") var defaults = false
    @Flag(help: "The sites have the strategy headroom, not balance.") var headroom = false
    @Flag(help: "Print the history of each seed.") var verbose = false

    private var hasTooManyLiars: Bool { liars == "f+1" }

    private func options() throws -> SimulatedSite.Options {
        var options = hasTooManyLiars ? .tooManyLiars : SimulatedSite.Options()
        if !hasTooManyLiars { options.isQuiet = quiet }
        if let mutant { options = try value(mutant, of: SimulatedSite.Mutant.self, option: "--mutant").options }
        if let faults { options.faults = try value(faults, of: SiteFaults.self, option: "--faults") }
        if let liars, !hasTooManyLiars {
            guard let number = Int(liars), (0...100).contains(number) else {
                throw ValidationError("--liars is \"\(liars)\". Allowed are 0 to 100, and f+1.")
            }
            options.liars = number
        }
        if let devices {
            guard (1...30).contains(devices) else {
                throw ValidationError("--devices is \(devices). Allowed are 1 to 30.")
            }
            options.devices = devices
        }
        if let behaviours {
            options.behaviours = try behaviours.split(separator: ",").map {
                try value(String($0), of: Liar.Behaviour.self, option: "--behaviours")
            }
        }
        if data { options.hasDataChanges = true }
        options.hasCare = care
        if headroom { options.strategy = HeadroomStrategy.name }
        options.hasTranscript = verbose
        return defaults ? options.withDefaults() : always ? options.withLedger() : options
    }

    func run() async throws {
        let results = await SiteResult.simulate(range, try options())
        let failed = results.count { !$0.violations.isEmpty }
        if mutant != nil || hasTooManyLiars {
            let isNoticed = results.printDetection(of: mutant ?? "one liar too many") {
                !$0.violations.isEmpty && (mutant != nil || $0.outcome.isForked)
            }
            print("\(results.count) seeds, \(failed) failed\(isNoticed ? ", as they should" : "")")
            if !isNoticed { throw ExitCode(1) }
        } else {
            let settings = (data ? "DATA=1 " : "") + (care.map { "CARE=\($0) " } ?? "") + (always ? "ALWAYS=1 " : "")
            let strategy = defaults ? "DEFAULTS=1 " : headroom ? "HEADROOM=1 " : ""
            results.printFailures("") { "make simulate SUITE=site SEEDS=1 FROM=\($0) \(settings)\(strategy)VERBOSE=1" }
            Self.printFigures(results.map(\.outcome))
            print("\(results.count) seeds, \(failed) failed")
            if failed > 0 { throw ExitCode(1) }
        }
    }

    private static func printFigures(_ outcomes: [SimulatedSite.Outcome]) {
        func sum(_ figure: (SimulatedSite.Outcome) -> Int) -> Int { outcomes.reduce(0) { $0 + figure($1) } }
        print("\(outcomes.count { $0.liars > 0 }) sites with liars, \(sum(\.blocks)) blocks, \(sum(\.moves)) moves")
        print("\(sum(\.dataChecks)) times an app has started or arrived on data that it had to find")
        let witnesses = outcomes.count(where: \.hasWitness)
        print("\(sum(\.chores)) chores, \(sum(\.rolledOut)) devices restarted or updated, \(witnesses) witnesses")
        if sum(\.confirmedWrites) > 0 {
            print(
                "\(sum(\.confirmedWrites)) writes confirmed by the ledger, \(sum(\.takeovers)) failovers")
        }
        print("from the last fault to the next block: \(distribution(outcomes.map(\.firstBlock)))")
        print("from the last fault to full recovery: \(distribution(outcomes.map(\.recovery)))")
    }
}

struct SiteResult: SeedResult {
    var seed: UInt64
    var outcome: SimulatedSite.Outcome
    var violations: [String] { outcome.violations }
    var transcript: [String] { outcome.transcript }

    static func simulate(_ range: SeedRange, _ options: SimulatedSite.Options) async -> [SiteResult] {
        await range.run(printsTranscripts: options.hasTranscript) { seed in
            SiteResult(seed: seed, outcome: SimulatedSite(seed: seed, options: options).run())
        }
    }
}

/// `simulate site-mutants`.
struct SiteMutantsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "site-mutants",
        abstract: "Check that `simulate site` notices each safety rule that is broken on purpose.",
        discussion: "Fails if a broken rule, or one liar more than a site tolerates, is noticed in none of the seeds.")

    @OptionGroup var range: SeedRange

    func run() async throws {
        var sites = SimulatedSite.Mutant.allCases.map { ($0.rawValue, $0.options) }
        sites.append(("one liar too many", .tooManyLiars))
        var missed = 0
        for (name, options) in sites where !(await SiteResult.simulate(range, options).printDetection(of: name)) {
            missed += 1
        }
        print("\(sites.count) broken sites, \(missed) not noticed")
        if missed > 0 { throw ExitCode(1) }
    }
}
