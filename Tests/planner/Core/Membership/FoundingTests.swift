import Contracts
import Identity
import Testing

@testable import PlannerCore
@testable import Simulation

/// No block before the expected keys have signed one genesis.
@Suite struct FoundingTests {
    private func founding(on member: Member, expect: Int, record: FoundingRecord? = nil) -> Founding {
        let configuration = PlannerConfiguration(
            here: member.id, name: member.name, vrf: member.vrf, site: "lab", operatorKey: .zero,
            parameters: SiteParameters(), expect: expect)
        return Founding(configuration, record: record)
    }

    private func report(of member: Member) -> Report {
        let load = LoadMatrix(timestamp: 0, device: Score(), apps: [], services: [], capacity: .test, facts: .test)
        return Report(name: member.name, gossipAddress: "", migratorAddress: "", vrf: member.vrf, load: load)
    }

    @Test func nothingHappensBeforeAllAreThere() {
        let site = PlannerSite(devices: 4, seed: 5)
        site.switchOff(3)
        site.run(until: 40_000)
        #expect(site.devices.allSatisfy { $0.disk.genesis == nil && $0.disk.blocks.isEmpty })
        #expect(site.planner(0)?.foundingStatus.pendingReason?.contains("3 of 4") == true)
        site.switchOn(3)
        #expect(site.run(for: 70_000) { $0.heights.allSatisfy { $0 > 3 } })
        #expect(Set(site.devices.compactMap { $0.planner.machine?.genesis?.hash }).count == 1)
    }

    @Test func tooManyNodesAreNamed() {
        let site = PlannerSite(devices: 3, seed: 5)
        for device in site.devices { device.configure = { $0.expect = 2 } }
        site.run(until: 20_000)
        let reason = site.planner(0)?.foundingStatus.pendingReason ?? ""
        #expect(site.heights == [0, 0, 0])
        #expect(reason.contains("3 nodes are there but 2 are expected") && reason.contains("pi3"), "\(reason)")
    }

    @Test func anotherGenesisIsNamed() {
        let site = PlannerSite(devices: 2, seed: 5)
        site.devices[1].configure = { $0.parameters.moveDeadline = 60_000 }
        site.run(until: 20_000)
        let reason = site.planner(0)?.foundingStatus.pendingReason ?? ""
        #expect(site.heights == [0, 0])
        #expect(reason.contains("pi2") && reason.contains("signed another genesis"), "\(reason)")
    }

    /// A report has the first format until all services of its device run.
    @Test func foundersWaitForEachOthersServices() throws {
        let key = try #require(SigningKey(seed: [UInt8](repeating: 1, count: 32)))
        let member = Member(id: key.nodeID, name: "pi1", vrf: key.vrf.publicKey)
        var (founding, report) = (founding(on: member, expect: 1), report(of: member))
        report.load.facts = .test(readingUpTo: SiteFormat.first)
        for second in 0..<300 as Range<Int64> { _ = founding.receive(report, of: member.id, at: second * 1_000) }
        #expect(founding.record == nil)
        // A monitor of the user's own may keep the contract of the last release.
        report.load.facts = .test(readingUpTo: SiteFormat.oldestPeer)
        _ = founding.receive(report, of: member.id, at: 300_000)
        #expect(founding.record?.genesis.format == SiteFormat.newest)
    }

    /// Whoever proposes the genesis could else give a node a key of draws that is not its own.
    @Test func aGenesisWithAnothersKeyOfDrawsIsNotSigned() throws {
        let keys = (1...3 as ClosedRange<UInt8>).compactMap { SigningKey(seed: [UInt8](repeating: $0, count: 32)) }
        let members = keys.enumerated().map {
            Member(id: $1.nodeID, name: "pi\($0 + 1)", vrf: $1.vrf.publicKey)
        }
        var fresh = founding(on: members[0], expect: 3)
        _ = fresh.receive(report(of: members[1]), of: members[1].id, at: 1)
        for (wrong, isSigned) in [(0, false), (1, false), (2, true), (3, true)] {
            var proposed = members
            if wrong < 3 { proposed[wrong].vrf = .zero }
            let genesis = Genesis(
                site: "lab", operatorKey: .zero, parameters: SiteParameters(), members: proposed)
            let signed = SignedGenesis(genesis: genesis, signature: keys[2].sign(genesis.signedBytes))
            var founding = fresh
            // Of the third node nothing was heard yet: its own signature vouches for its key.
            #expect(founding.receive(signed, from: members[2].id).isEmpty == !isSigned, "\(wrong)")
            #expect((founding.record != nil) == isSigned)
        }
    }

    /// Few founders repeat their signatures each second, so they need no answer.
    @Test(arguments: [QuietSite.meshLimit, QuietSite.meshLimit + 1])
    func manyFoundersAnswerOneWhoseSignatureIsMissing(founders: Int) {
        let keys = (0...UInt8(founders)).compactMap { SigningKey(seed: [UInt8](repeating: $0, count: 32)) }
        let nodes = keys.enumerated().map { Member(id: $1.nodeID, name: "pi\($0 + 1)", vrf: $1.vrf.publicKey) }
        let genesis = Genesis(site: "lab", operatorKey: .zero, parameters: SiteParameters(), members: nodes.dropLast())
        var record = FoundingRecord(genesis: genesis)
        for key in keys.prefix(2) { _ = record.add(key.sign(genesis.signedBytes), of: key.nodeID) }
        var founding = founding(on: nodes[0], expect: founders, record: record)
        let (signer, missing, stranger) = (nodes[1], nodes[2], nodes[founders])
        let answered = [signer, missing, stranger].flatMap { node in
            founding.receive(report(of: node), of: node.id, at: 1).compactMap { action -> NodeID? in
                if case .effect(.publish(let request)) = action, request.kind == .genesis { request.to } else { nil }
            }
        }
        #expect(answered == (founders > QuietSite.meshLimit ? [missing.id] : []))
    }

    @Test func badParametersAreNamed() {
        let site = PlannerSite(
            devices: 1, seed: 1, parameters: SiteParameters(blockInterval: 30_000, absentAfter: 15_000))
        site.run(until: 10_000)
        #expect(site.planner(0)?.foundingStatus.pendingReason?.contains("three times") == true)
    }

    /// A member that signed and then was away adopts what the others have founded meanwhile.
    @Test func aLateMemberCatchesUp() {
        for seed in 0..<10 as Range<UInt64> {
            let site = PlannerSite(devices: 3, seed: seed)
            let others = site.run(for: 20_000) { site in
                let record = try? site.devices[0].disk.genesis.map { try FoundingRecord(encoded: $0) }
                return record?.signature(of: site.devices[2].id) != nil
            }
            #expect(others, "seed \(seed)")
            site.switchOff(2)
            site.run(for: 20_000)
            site.switchOn(2)
            let caughtUp = site.run(for: 30_000) { site in
                site.heights[2] > 0 && site.heights[2] >= (site.heights.max() ?? 0)
            }
            #expect(caughtUp, "seed \(seed): \(site.heights)")
            #expect(site.violations == [], "seed \(seed)")
        }
    }

    @Test func aLongAbsentNodeCatchesUpQuickly() {
        let site = PlannerSite(devices: 3, seed: 8)
        site.run(until: 10_000)
        site.switchOff(2)
        site.run(until: 300_000)
        let behind = site.heights[0] - site.heights[2]
        #expect(behind > 200)
        site.switchOn(2)
        let before = site.now
        var told: Set<UInt64> = []
        let hasAll = site.run(for: 60_000) { site in
            if let placement = site.devices[2].planner.newestPlacement { told.insert(placement.height) }
            return site.heights[2] >= site.heights[0]
        }
        #expect(hasAll && site.now - before < 8_000, "\(behind) blocks took \(site.now - before) ms")
        // Its migrator hears of the state before and of the newest, and of none between.
        #expect(told.count <= 12, "\(told.sorted())")
        #expect(site.verifyChains() == nil)
    }
}
