import Contracts
import Testing

@testable import PlannerCore

struct CommitteeTests {
    private func voters(_ chain: TestChain) -> [Int] { chain.keys.indices.filter { chain.state.isVoter(chain.id($0)) } }

    @Test func onlyVotersBuildAndCertify() throws {
        let chain = try TestChain.quiet(nodes: 12, voters: 7)
        let voters = voters(chain)
        let others = chain.keys.indices.filter { !voters.contains($0) }
        #expect(voters.count == 7 && chain.state.quorum.votes == 4)
        #expect(throws: Refusal.self) { try Validity.check(chain.block(builder: others[0]), after: chain.state) }
        let block = chain.block(builder: voters[0])
        func verify(_ signers: [Int]) throws {
            try Chain.verify(chain.certify(block, by: signers).certificate, of: block.id, height: 2, chain.state)
        }
        try verify(Array(voters.prefix(4)))
        #expect(throws: Refusal.self) { try verify(others) }
    }

    @Test func absentVotersAreReplacedOneByOneAfterAMinute() throws {
        var chain = try TestChain.quiet(nodes: 12, voters: 7)
        let first = voters(chain)
        let lost = Set(first.suffix(2))
        for node in lost.sorted() { try chain.callInVain(node) }
        #expect(voters(chain) == first)
        for left in [1, 0] {
            try chain.grow(reports: chain.reports(silent: lost), after: 60_000)
            #expect(voters(chain).count == 7 && lost.intersection(voters(chain)).count == left)
            #expect(chain.state.membersSince == chain.state.height, "the election begins anew")
        }
        #expect(Set(first).subtracting(lost).isSubset(of: voters(chain)))
    }

    @Test func newMembersGetNoSeatWhileOlderOnesAreThere() throws {
        for seed in 0..<UInt8(20) {
            var chain = try TestChain.quiet(nodes: 12, voters: 4)
            let newcomers = chain.keys.indices.filter { !voters(chain).contains($0) }.suffix(3).map(chain.id)
            for node in newcomers {
                var record = NodeRecord(since: 1, at: chain.state.time)
                let report = try #require(chain.state.nodes[node]?.report)
                record.apply(report, base: Resources(), sequence: 1, at: chain.state.time)
                chain.state.nodes[node] = record
            }
            chain.state.seed = Digest(unchecked: [UInt8](repeating: seed, count: 32))
            chain.state.committee.removeLast()
            chain.state.settleCommittee()
            #expect(chain.state.committee.count == 4 && Set(newcomers).isDisjoint(with: chain.state.committee))
        }
    }

    @Test func aSnapshotProvesEachCommittee() throws {
        let founded = TestChain(nodes: 9, parameters: SiteParameters(quietInterval: 60_000, voters: 4))
        var (test, chain) = (founded, try Chain(founded.record))
        func commit(_ step: (inout TestChain) throws -> Void) throws {
            let signers = voters(test)
            try step(&test)
            try chain.append(test.certify(try #require(test.last), by: signers))
        }
        try commit { try $0.grow(reports: $0.reports()) }
        let lost = try #require(voters(test).last)
        try commit { try $0.call(lost) }
        try commit { try $0.grow(after: 2_501) }
        for _ in 0..<2 { try commit { try $0.grow(after: 60_000) } }
        var snapshot = try CertifiedSnapshot(encoded: try #require(chain.snapshot).encoded)
        #expect(snapshot.links.map(\.members) == [[]] && snapshot.links[0].committee == test.state.committee)
        #expect(try snapshot.verify(genesis: test.genesis.hash).state == test.state)
        snapshot.links[0].committee = founded.state.committee
        #expect(throws: ChainError.self) { try snapshot.verify(genesis: test.genesis.hash) }
    }

    @Test func theOperatorChoosesWhetherAllVote() throws {
        var chain = try TestChain.quiet(nodes: 9)
        for (size, expected) in [(7, 7), (4, 4), (nil, 9)] as [(Int?, Int)] {
            var parameters = chain.state.parameters
            parameters.voters = size
            try chain.grow([.other(chain.order(.configure(parameters, from: chain.state.height + 3)))])
            try chain.grow()
            #expect(chain.state.quorum.members == expected)
        }
    }
}
