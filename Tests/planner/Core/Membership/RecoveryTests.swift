import Contracts
import Identity
import Machine
import Testing

@testable import PlannerCore
@testable import Simulation

/// The operator's way back from a permanent loss of quorum.
struct RecoveryTests: RecoveryScenario {
    /// Those left decide again, what ran on the lost ones runs anew, and the whole chain holds for whoever checks it.
    @Test func thoseLeftGoOn() throws {
        for seed in 0..<8 as Range<UInt64> {
            let site = site(seed, hasSnapshots: seed % 4 < 2)
            if seed % 2 == 1 { site.disturb(loss: 30, duplication: 30, delay: 80, crashes: 5) }
            lose(site)
            site.endDisturbance()
            site.run(for: 6_000)
            let before = try #require(site.state(0))
            let genesis = try draft(site)
            #expect(genesis.parameters.quorum == .crash, "two can't tolerate a liar")
            let recovery = try recovery(genesis)
            #expect(recover(site, recovery) == nil)
            #expect(recover(site, recovery) == nil, "once more changes nothing")
            let goesOn = site.run(for: 60_000) { site in
                [0, 1].allSatisfy { site.heights[$0] > before.height }
            }
            #expect(goesOn, "seed \(seed): \(site.heights)")
            let after = try #require(site.state(1))
            #expect(after.genesis == genesis.hash)
            #expect(after.members == before.members.filter { ["pi1", "pi2"].contains($0.name) })
            #expect(after.nextIncarnation >= before.nextIncarnation)
            let allRun = site.run(for: 60_000) { site in before.apps.names.allSatisfy { runs($0, site) } }
            let phases = site.planner(0)?.appStatuses.map { "\($0.name) \($0.phase) \($0.reason)" } ?? []
            #expect(allRun, "seed \(seed): \(phases.joined(separator: ", "))")
            #expect(site.violations == [], "seed \(seed)")
            #expect(site.verifyChains() == nil, "seed \(seed)")
        }
    }

    /// It learns what happened from those who went on, and that it is no member.
    @Test func whoComesBackStopsAndFollows() throws {
        for seed in 10..<16 as Range<UInt64> {
            let site = site(seed, hasSnapshots: seed % 2 == 0)
            lose(site)
            #expect(recover(site, try recovery(try draft(site))) == nil)
            site.run(for: 60_000)
            site.switchOn(2, 3)
            let follows = site.run(for: 30_000) { site in
                [2, 3].allSatisfy {
                    site.heights[$0] + 2 >= site.heights[0] && site.devices[$0].planner.newestPlacement != nil
                }
            }
            #expect(follows, "seed \(seed): \(site.heights)")
            for index in [2, 3] {
                let placement = try #require(site.devices[index].planner.newestPlacement)
                let here = site.devices[index].id
                #expect(!placement.apps.contains { $0.node == here || $0.move?.to == here }, "seed \(seed)")
                #expect(site.state(index)?.nodes[here] == nil)
            }
            #expect(site.violations == [], "seed \(seed)")
            #expect(site.verifyChains() == nil, "seed \(seed)")
        }
    }

    /// One that was off lags; it gets the blocks of the old chain, then goes on with the new one.
    @Test func aSurvivorThatLagsCatchesUp() throws {
        for hasSnapshots in [true, false] {
            let site = site(20, hasSnapshots: hasSnapshots)
            site.switchOff(1)
            site.run(for: 30_000)
            lose(site)
            site.switchOn(1)
            #expect(site.run(for: 20_000) { $0.heights[1] == $0.heights[0] })
            site.run(for: 3_000)
            let recovery = try recovery(try draft(site))
            // It hears of it when it is up again.
            site.switchOff(1)
            #expect(recover(site, recovery) == nil)
            site.switchOn(1)
            let height = site.heights[0]
            #expect(site.run(for: 60_000) { $0.heights[1] > height + 2 })
            #expect(site.violations == [] && site.verifyChains() == nil)
        }
    }

    /// Killed at any moment, also between what is stored and what is sent, it goes on under the new name after a start.
    @Test func aStartGoesOnUnderTheNewName() throws {
        let site = site(30)
        lose(site)
        let recovery = try recovery(try draft(site))
        site.switchOff(1)
        #expect(recover(site, recovery) == nil)
        site.switchOff(0)
        site.switchOn(0, 1)
        let height = site.heights[0]
        #expect(site.run(for: 60_000) { $0.heights[0] > height + 2 && $0.heights[1] > height + 2 })
        site.switchOff(0, 1)
        site.switchOn(0, 1)
        let later = site.heights[0]
        #expect(site.run(for: 60_000) { $0.heights[0] > later + 2 })
        #expect(site.violations == [] && site.verifyChains() == nil)
    }

    /// Of the two that went on one is lost as well.
    @Test func aChainCanBeRecoveredAgain() throws {
        for isAtOnce in [true, false] {
            let site = site(40)
            lose(site)
            #expect(recover(site, try recovery(try draft(site))) == nil)
            if !isAtOnce { site.run(for: 30_000) }
            site.switchOff(1)
            site.run(for: 10_000)
            #expect(recover(site, try recovery(try draft(site, without: ["pi2"]))) == nil)
            let height = site.heights[0]
            #expect(site.run(for: 30_000) { $0.heights[0] > height + 2 })
            // Together the three would be a quorum of the first chain, and could fork it before they hear of a recovery.
            site.switchOn(1, 2)
            #expect(site.run(for: 60_000) { site in (1...2).allSatisfy { site.heights[$0] > height + 2 } })
            site.switchOn(3)
            #expect(site.run(for: 60_000) { $0.heights[3] > height + 2 })
            #expect(site.violations == [] && site.verifyChains() == nil)
        }
    }

    @Test func whoIsInvitedAfterwardsSeesTheWholeChain() throws {
        for hasSnapshots in [true, false] {
            let site = site(50, hasSnapshots: hasSnapshots)
            lose(site)
            #expect(recover(site, try recovery(try draft(site))) == nil)
            site.run(for: 20_000)
            let invited = site.invite()
            let index = try #require(invited)
            #expect(site.run(for: 60_000) { $0.state(0)?.members.count == 3 })
            let height = site.heights[0]
            #expect(site.run(for: 60_000) { $0.heights[index] > height + 2 })
            #expect(site.violations == [] && site.verifyChains() == nil)
        }
    }

    /// Orders and joins that name the old chain must keep nobody from building or accepting the next block.
    @Test func whatWaitedBeforeIsVoid() throws {
        for seed in 55..<59 as Range<UInt64> {
            let site = site(seed)
            lose(site)
            let order = site.submit([Submission(specification: .test("late"))], at: Int(seed % 2))
            let invited = site.invite()
            let guest = try #require(invited)
            site.run(for: 20_000)
            #expect(recover(site, try recovery(try draft(site))) == nil)
            let height = site.heights[0]
            let goesOn = site.run(for: 60_000) { site in
                [0, 1].allSatisfy { site.heights[$0] > height + 5 }
            }
            #expect(goesOn, "seed \(seed): \(site.heights)")
            #expect(
                site.state(0)?.apps["late"] == nil
                    && site.answers[order] != .some(nil))
            #expect(site.planner(guest)?.joiningStatus?.contains("can't be used any more") == true)
            #expect(site.state(0)?.members.count == 2 && site.violations == [])
        }
    }

    /// The chain was recovered twice while it was away, and comes to it as a snapshot; its vote is needed.
    @Test func aSnapshotBringsRecoveriesAndTheVote() throws {
        let site = site(65, hasSnapshots: true)
        site.switchOff(3)
        site.run(for: 8_000)
        site.switchOff(2)
        site.run(for: 8_000)
        #expect(recover(site, try recovery(try draft(site))) == nil)
        site.run(for: 20_000)
        let invited = site.invite()
        let guest = try #require(invited)
        #expect(site.run(for: 60_000) { $0.state(guest)?.nodes.count == 3 })
        // Of three two decide. The one that is away is named as going on.
        site.run(for: 5_000)
        site.switchOff(1)
        site.run(for: 30_000)
        let away = site.heights[1]
        #expect(site.heights[0] > away + 5)
        site.switchOn(1)
        site.run(for: 20_000)
        site.switchOff(guest)
        let height = site.heights[0]
        #expect(site.run(for: 60_000) { $0.heights[0] > height + 3 }, "\(site.heights)")
        #expect(site.violations == [] && site.verifyChains() == nil)
    }

    /// A founding document of somebody else costs no signature and changes nothing.
    @Test func othersFoundingDocumentsAreNotRead() throws {
        let site = site(66)
        let known = try #require(site.devices[0].disk.genesis)
        let record = try FoundingRecord(encoded: known)
        #expect(try record.withRecoveries(of: known) == record)
        var other = FoundingRecord(genesis: record.genesis)
        #expect(try record.withRecoveries(of: other.encoded) == nil, "not all have signed it")
        other = FoundingRecord(genesis: Genesis(site: "lab", operatorKey: .zero, parameters: .lively, members: []))
        #expect(try record.withRecoveries(of: other.encoded) == nil)
        #expect(throws: ByteCodingError.self) { try record.withRecoveries(of: known + [0]) }
        #expect(throws: ByteCodingError.self) { try record.withRecoveries(of: known.dropLast(1) + []) }
        site.deliver(site.message(.genesis, other.encoded, of: 1), to: 0)
        #expect(site.devices[0].planner.counts["another-genesis"] == 1 && site.violations == [])
    }
}
