import ConsensusCore
import FoundationEssentials
import Simulation
import Testing

/// Whole sites with all five services. `POISE_SEEDS` says how many; `make simulate SUITE=site` runs more of them faster.
struct SiteSimulationTests {
    private static let seeds = ProcessInfo.processInfo.environment["POISE_SEEDS"].flatMap(UInt64.init) ?? 24

    /// Parts of the seeds, which run side by side.
    private static let parts: [[UInt64]] = (0..<8).map { part in (1...seeds).filter { $0 % 8 == part } }

    private static func violations(_ seed: UInt64, _ options: SimulatedSite.Options) -> [String] {
        SimulatedSite(seed: seed, options: options).run().violations
    }

    @Test(arguments: parts) func sitesStaySafeAndRecoverFromFaultsAndLiars(seeds: [UInt64]) {
        var moves = 0
        for seed in seeds {
            let outcome = SimulatedSite(seed: seed).run()
            moves += outcome.moves
            let violations = outcome.violations.joined(separator: "\n")
            #expect(
                violations.isEmpty,
                "seed \(seed): \(violations)\nmake simulate SUITE=site SEEDS=1 FROM=\(seed) CARE=false VERBOSE=1")
        }
        if seeds.count > 10 { #expect(moves > seeds.count, "too few apps have moved for this to prove much") }
    }

    @Test(arguments: parts) func quietSitesDoTheSame(seeds: [UInt64]) {
        var options = SimulatedSite.Options()
        options.isQuiet = true
        for seed in seeds {
            let violations = Self.violations(seed, options)
            #expect(
                violations.isEmpty,
                "simulate site --quiet true --care false --seeds 1 --from \(seed) --verbose: \(violations)")
        }
    }

    @Test func choresAndRolloutsAreDoneBesideAWitness() {
        var options = SimulatedSite.Options()
        options.hasCare = true
        options.isQuiet = nil
        let outcomes = [3, 6, 7].map { SimulatedSite(seed: $0, options: options).run() }
        #expect(outcomes.flatMap(\.violations) == [])
        #expect(outcomes.contains { $0.hasWitness && $0.rolledOut > 0 && $0.chores > $0.rolledOut })
    }

    /// In seed 10 a device comes back with the ledger still running, when its successor is no longer held.
    /// In seed 144 a device is cut off just when the chain stops counting its network as slow.
    /// In seed 200274 an app is about to return from a device that is cut off before it has confirmed its fence.
    /// In seed 200354 a device learns that an app was replaced while it is restarting that app.
    /// In seed 200454 the blocks that tell a device of replaced apps also end its fence.
    /// In seed 205332 its migrator was down meanwhile, and doesn't know of that fence.
    @Test func sitesWithoutLabelsLoseNoWriteAndAreHeardOnce() {
        let outcomes = [4, 5, 10, 26, 30, 32, 144, 200_274, 200_354, 200_454, 205_332].map {
            SimulatedSite(seed: $0, options: SimulatedSite.Options().withDefaults()).run()
        }
        #expect(outcomes.flatMap(\.violations) == [])
        #expect(outcomes.contains { $0.takeovers > 0 })
    }

    @Test func aMissingFenceIsNoticed() {
        let options = SimulatedSite.Options().withDefaults(bug: .noFence)
        #expect((0..<200).contains { Self.violations($0, options).contains { $0.contains("the outside hears") } })
    }

    @Test(arguments: SynchronousLedger.Bug.allCases.filter { $0 != .noFence })
    func aWriteThatIsLostDespiteAlwaysIsNoticed(bug: SynchronousLedger.Bug) {
        let options = SimulatedSite.Options().withLedger(bug: bug)
        #expect((0..<200).contains { Self.violations($0, options).contains { $0.hasSuffix("confirmed writes") } })
    }

    /// In the first two seeds the standby merges a start of the app and a client's write that have the same number.
    /// In the third, one block confirms the first start and orders an update, which is rolled back.
    /// In the fourth, the standby's device catches up and gets two placements at once.
    /// In the fifth, the app moves back to a device that has missed its failover, and still holds its old packets.
    @Test(arguments: [91_000_434, 91_000_282, 386, 1_532, 92_000_249] as [UInt64])
    func theLedgerSurvivesRareCoincidences(seed: UInt64) {
        var options = SimulatedSite.Options().withLedger()
        options.isQuiet = nil
        #expect(Self.violations(seed, options) == [])
    }

    /// In the first seed an update fails while that of another app with the same volume waits.
    /// In the second, the target's migrator is down from the restore until after the move's deadline.
    /// In the next two, the target misses the blocks in which an app arrives, is removed and is submitted again.
    /// In the fifth, an app is removed during its restore, and the source then reports the undone move.
    /// In the sixth, the target loses its migrator after the restore, and is cut off just before the deadline.
    @Test(arguments: [97_000_017, 97_000_298, 97_001_257, 97_001_865, 98_100_345, 98_100_518] as [UInt64])
    func aChangingProjectSurvivesRareCoincidences(seed: UInt64) {
        var options = SimulatedSite.Options().withLedger()
        options.isQuiet = nil
        options.hasDataChanges = true
        #expect(Self.violations(seed, options) == [])
    }

    /// In this seed a device leaves before the site has the newest format, and then nothing else happens.
    @Test func aQuietSiteGetsItsNewFormatSoon() {
        var options = SimulatedSite.Options()
        options.isQuiet = nil
        options.hasCare = nil
        #expect(Self.violations(1_060, options) == [])
    }

    @Test func anIdleDeviceCostsTheSameInALargerSite() throws {
        let small = try #require(SimulatedSite.idleCosts(devices: 20, minutes: 5))
        let large = try #require(SimulatedSite.idleCosts(devices: 60, minutes: 5))
        #expect(small.blocks <= 1.2 && large.blocks <= 1.2 && large.blocks > 0)
        #expect(large.peers <= 10, "four neighbours, and six other voters")
        #expect(large.bytes < 1.5 * small.bytes && large.signaturesChecked < 1.5 * small.signaturesChecked)
    }

    /// In this seed a device goes back to an older version while the liar that holds the format back is removed.
    @Test func theFormatIsNotRaisedByAnOutdatedReport() {
        #expect(SimulatedSite(seed: 89_001_325).run().violations == [])
    }

    /// In this seed one of 13 founders misses signatures, and the others begin without it.
    @Test func aLateFounderOfALargeSiteCatchesUp() {
        #expect(SimulatedSite(seed: 9_323).run().violations == [])
    }

    @Test func withoutFaultsThereIsOneLeader() {
        for seed in 1...UInt64(5) {
            var options = SimulatedSite.Options()
            options.devices = Int(seed)
            options.liars = 0
            options.faults = .none
            options.hasFixedMembers = true
            options.election = RaftElection.self
            let outcome = SimulatedSite(seed: seed, options: options).run()
            #expect(outcome.violations.isEmpty, "seed \(seed): \(outcome.violations)")
            #expect(outcome.terms == 1, "seed \(seed): \(outcome.terms) terms")
        }
    }

    /// Apps are started anew elsewhere, and return to the copy that went on running.
    @Test func noAppLosesItsMemoryWhenGossipIsAway() {
        var options = SimulatedSite.Options()
        options.liars = 0
        options.faults = .gossipOutages
        options.hasFixedMembers = true
        for seed in 0..<UInt64(12) {
            let violations = Self.violations(seed, options)
            #expect(violations.isEmpty, "seed \(seed): \(violations)")
        }
    }

    /// No device signs a second vote or forgets its lock, and each gets its chain again.
    @Test(arguments: 2...5) func devicesRebuildTheirLostFiles(devices: Int) {
        var options = SimulatedSite.Options()
        options.devices = devices
        options.liars = 0
        options.faults = .damagedFiles
        options.hasFixedMembers = true
        for seed in 0..<UInt64(2) {
            let violations = Self.violations(seed + 2 * UInt64(devices), options)
            #expect(violations.isEmpty, "seed \(seed + 2 * UInt64(devices)): \(violations)")
        }
    }

    @Test func theSameSeedGivesTheSameHistory() {
        var options = SimulatedSite.Options()
        options.hasTranscript = true
        let transcripts = [5, 5, 6].map { SimulatedSite(seed: $0, options: options).run().transcript }
        #expect(transcripts[0] == transcripts[1])
        #expect(transcripts[0] != transcripts[2])
    }

    /// `simulate site-mutants` says in how many seeds each is noticed.
    @Test(arguments: [
        (SimulatedSite.Mutant.lockIgnored, "has precommitted"),
        (.votesNotStored, " and "),
        (.quorumTooSmall, "certificate-below-quorum"),
        (.planUnchecked, "wrong-plan"),
        (.certificateUnchecked, "certificate"),
        (.transactionsUnchecked, " contains "),
        (.otherBlockStored, "block 3"),
        (.endlessLease, "runs twice"),
        (.incarnationIgnored, " and runs on"),
        (.failedRestoreRuns, "runs twice"),
        (.memoryNotRestored, "lost its memory"),
    ])
    func aBrokenSafetyRuleIsNoticed(mutant: SimulatedSite.Mutant, violation: String) {
        let isNoticed = (0..<UInt64(60)).contains { seed in
            Self.violations(seed, mutant.options).contains { $0.contains(violation) }
        }
        #expect(isNoticed, "\(mutant.rawValue) is noticed in none of 60 seeds")
    }

    @Test func oneLiarTooManyForksTheChain() {
        let isForked = (0..<UInt64(20)).contains { SimulatedSite(seed: $0, options: .tooManyLiars).run().isForked }
        #expect(isForked, "two liars of four have forked the chain in none of 20 seeds")
    }

    /// One liar of four could stop the chain for ever before members showed their locks.
    @Test func hiddenLocksDoNotStopTheChain() {
        var options = SimulatedSite.Options()
        options.devices = 4
        options.liars = 1
        options.behaviours = [.hideLocks]
        for seed in 0..<UInt64(6) {
            let violations = Self.violations(seed, options)
            #expect(violations.isEmpty, "seed \(seed): \(violations)")
        }
    }
}
