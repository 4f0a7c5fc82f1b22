import ArgumentParser
import Contracts
import Simulation

/// `simulate handoffs`.
struct HandoffsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "handoffs",
        abstract: "Try every combination of faults during one move.",
        discussion: """
            An app moves from one simulated device to another. Before each effect of the two migrators, the process may die or \
            the device lose its power. Each message between them may get lost or arrive twice. Afterwards one copy of the app \
            must run, with its memory. The same is tried with two apps that move together: they may never run on different devices.
            """)

    @Option(help: "How many faults a move has at most, 0 to 3. With each more, it takes some hundred times as long.")
    var faults = 2
    @Flag(help: "Each crash and power cut also takes migrator's journal.") var lostJournals = false

    func validate() throws {
        guard (0...3).contains(faults) else { throw ValidationError("--faults is \(faults). Allowed are 0 to 3.") }
    }

    func run() async throws {
        var failed = 0
        for policy in [IsolationPolicy.run, .freeze] {
            for company in HandoffSearch.Company.allCases {
                var search = HandoffSearch(policy: policy, company: company)
                search.losesJournals = lostJournals
                let result = await search.run(faults: faults)
                for finding in result.findings.prefix(3) { print("✗ \(finding)") }
                let title = policy.rawValue + (company == .alone ? "" : ", with a \(company.rawValue) app")
                print("\(title): \(result.moves) moves, \(result.findings.count) failed")
                failed += result.findings.count
            }
        }
        if failed > 0 { throw ExitCode(1) }
    }
}
