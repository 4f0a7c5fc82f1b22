import Contracts
import Simulation
import Testing

@Suite struct HandoffSearchTests {
    @Test(arguments: [IsolationPolicy.run, .freeze])
    func aMoveWithAnyFaultLeavesOneCopyWithTheMemory(policy: IsolationPolicy) async {
        let result = await HandoffSearch(policy: policy).run(faults: 1)
        if let finding = result.findings.first { Issue.record("\(finding)") }
        #expect(result.moves > 100, "only \(result.moves) moves")
    }

    @Test(arguments: [(IsolationPolicy.run, HandoffSearch.Company.live), (.freeze, .cold)])
    func aGroupMovesAsAWholeOrNotAtAll(policy: IsolationPolicy, company: HandoffSearch.Company) async {
        let search = HandoffSearch(policy: policy, company: company)
        #expect(await search.run(faults: 0).completed == 1)
        let result = await search.run(faults: 1)
        if let finding = result.findings.first { Issue.record("\(finding)") }
        #expect(result.completed > 50 && result.completed < result.moves)
    }

    @Test(arguments: HandoffSearch.Company.allCases)
    func aJournalMayBeLostAtAnyStep(company: HandoffSearch.Company) async {
        var search = HandoffSearch(policy: .run, company: company)
        search.losesJournals = true
        let result = await search.run(faults: 1)
        if let finding = result.findings.first { Issue.record("\(result.findings.count) findings, such as \(finding)") }
        #expect(result.completed > 20 && result.completed < result.moves)
    }

    /// The copy takes longer than a move may take, so the chain must give it more time, again and again.
    @Test func aLargeAppArrives() async {
        let search = HandoffSearch(policy: .run, isLarge: true)
        #expect(await search.run(faults: 0).completed == 1)
        #expect(await HandoffSearch(policy: .run, company: .live, isLarge: true).run(faults: 0).completed == 1)
        let result = await search.run(faults: 1)
        if let finding = result.findings.first { Issue.record("\(finding)") }
    }

    /// A migrator that forgets its moves does no harm in a move with one fault: it thaws the original. The simulated sites notice it.
    @Test(arguments: [SimulatedSite.Mutant.failedRestoreRuns, .memoryNotRestored])
    func brokenRulesAreNoticed(mutant: SimulatedSite.Mutant) async {
        #expect(await !HandoffSearch(policy: .run, mutant: mutant).run(faults: 1).findings.isEmpty)
    }
}
