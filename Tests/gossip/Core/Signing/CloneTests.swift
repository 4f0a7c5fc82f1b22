import Contracts
import GossipCore
import Testing

/// Two devices with one key. The first three nodes are a site; the fourth has a copy of the disk of node 1.
@Suite struct CloneTests {
    private var network: GossipNetwork
    private var height: UInt64 = 0

    init() throws { network = try GossipNetwork(seed: 1, count: 3) { [($0 + 1) % 3] } }

    /// - Returns: whether the node has signed it.
    @discardableResult
    private mutating func vote(by node: Int, at height: UInt64, for block: Digest? = nil) -> Bool {
        let vote = Vote(genesis: .zero, height: height, round: 0, step: .precommit, block: block)
        let id = network.request(node) { .sign($0, SigningRequest(purpose: .vote, bytes: vote.encoded)) }
        if case .signed = network.answers[id] { return true } else { return false }
    }

    /// One block a second, for which these nodes vote and report.
    private mutating func work(_ seconds: Int, _ nodes: [Int] = [0, 1, 2]) {
        for _ in 0..<seconds {
            height += 1
            for node in nodes {
                network.schedule(node, .load(GossipNetwork.sample(network.now)), after: 0)
                vote(by: node, at: height)
            }
            network.run(for: 1_000)
        }
    }

    private mutating func copyDisk() {
        work(5)
        network.copyDisk(of: 1)
    }

    private func kind(_ node: Int) -> KeyConflict.Kind? { network.nodes[node].machine.info.conflict?.kind }
    private func check(_ node: Int) -> HealthCheck? { network.nodes[node].machine.checks(now: network.now)["identity"] }

    private func address(knownTo node: Int) -> String? {
        let peers = network.nodes[node].machine.peerStates(now: network.now)
        return peers.first { $0.id == GossipNetwork.key(1).nodeID && $0.connected }?.address
    }

    private mutating func claim() -> Bool {
        let id = network.request(3) { .claimKey($0) }
        if case .done = network.answers[id] { return true } else { return false }
    }

    /// Also a copy of this very moment, whose ledger lacks nothing.
    @Test(arguments: [0, 20]) mutating func aCloneBesideItsOriginalIsHeld(age: Int) throws {
        copyDisk()
        work(age)
        try network.restart(3, peers: [0])
        let other = Digest(of: [1], domain: "test")
        vote(by: 3, at: height + 1, for: other)
        work(20, [0, 1, 2, 3])
        #expect(kind(3) == .clone && kind(1) == nil && check(3)?.status == .fail)
        let (hasVoted, hasClaimed) = (vote(by: 3, at: height + 1), claim())
        #expect(!hasVoted && !hasClaimed)
        for node in 0..<3 {
            #expect(check(node)?.status == .warn && check(node)?.output?.contains("10.0.0.3") == true)
            #expect(!network.nodes[node].delivered.contains { (try? Vote(encoded: $0.payload.bytes))?.block == other })
            let report = try Report(encoded: try #require(network.nodes[node].newestReport).payload.bytes)
            #expect(report.run?.conflicts.map(\.kind) == [.clone])
        }
        network.crash(3)
        work(10)
        #expect((0..<3).allSatisfy { check($0)?.status == .pass })

        // It remembers what it is, however long it is alone.
        network.crash(1)
        try network.restart(3, peers: [0])
        work(200, [0, 2])
        #expect(kind(3) == .clone)
        let isClaimed = claim()
        work(10, [0, 2, 3])
        #expect(isClaimed && kind(3) == nil && address(knownTo: 0) == GossipNetwork.address(3))
    }

    @Test mutating func aCloneThatStartsFirstAfterAPowerCutIsHeld() throws {
        copyDisk()
        work(15)
        for node in 0..<3 { network.crash(node) }
        for node in [3, 0] { try network.restart(node, peers: [0, 2]) }
        network.run(for: 60_000)
        #expect(kind(3) == .older && address(knownTo: 0) == nil)
        try network.restart(1, peers: [0])
        work(30, [0, 1])
        #expect(kind(3) == .clone && kind(1) == nil && address(knownTo: 0) == GossipNetwork.address(1))
    }

    @Test(arguments: 0..<20) mutating func ofTwoEqualDisksThatStartTogetherOneIsHeard(delay: Int64) throws {
        copyDisk()
        network.crash(1)
        network.run(for: 20_000)
        try network.restart(1, peers: [0])
        network.run(for: delay * delay)
        try network.restart(3, peers: [0])
        work(30, [0, 1, 2, 3])
        #expect(Set([kind(1), kind(3)]) == [nil, .clone])
        let runs = network.nodes[0].delivered.filter { $0.kind == .report && $0.sender == GossipNetwork.key(1).nodeID }
            .compactMap { try? Report(encoded: $0.payload.bytes).run?.id }
        // The one before the copy, and one after it.
        #expect(Set(runs).count == 2)
        #expect(address(knownTo: 2) == GossipNetwork.address(kind(1) == nil ? 1 : 3))
    }

    @Test mutating func aRestoredDiskGoesOnAfterWhatTheLostOneHasSigned() throws {
        copyDisk()
        for _ in 0..<3 {
            // Each start skips sequence numbers.
            try network.restart(1, peers: [0])
            work(10)
        }
        network.crash(1)
        try network.restart(3, peers: [0])
        network.run(for: 190_000)
        #expect(kind(3) == .restored && check(3)?.status == .warn && check(0)?.status == .pass)
        let hasVotedTwice = vote(by: 3, at: height, for: Digest(of: [1], domain: "test"))
        #expect(!hasVotedTwice)
        work(5, [0, 2, 3])
        let scores = network.nodes[0].machine.scores(now: network.now)
        #expect(scores.contains { $0.report.gossipAddress == GossipNetwork.address(3) })
        try network.restart(3, peers: [0])
        work(5, [0, 2, 3])
        #expect(kind(3) == nil)
    }

    @Test mutating func aDeviceWithAnotherAddressIsNoClone() throws {
        copyDisk()
        network.crash(1)
        try network.restart(3, peers: [0])
        work(30, [0, 2, 3])
        #expect(kind(3) == nil && check(0)?.status == .pass && address(knownTo: 0) == GossipNetwork.address(3))
    }

    @Test mutating func aVoteThatThisKeyHasNotSignedHoldsNobody() throws {
        work(5)
        let vote = Vote(genesis: .zero, height: 900, round: 0, step: .precommit, block: nil)
        let own = GossipNetwork.key(1).nodeID
        let forged = SignedVote(voter: own, vote: vote, signature: GossipNetwork.key(0).sign(vote.encoded))
        var info = network.nodes[0].machine.info(for: own, now: network.now)
        info.caller?.votes = [Base64Bytes(forged.encoded)]
        network.schedule(1, .identified(address: GossipNetwork.address(0), info, roundTrip: 1), after: 0)
        work(1)
        #expect(kind(1) == nil)
    }

    @Test mutating func theEndOfGossipDoesNotReplaceAShutdown() throws {
        func phase() throws -> RunPhase? {
            let newest = network.nodes[0].machine.scores(now: network.now).first { $0.report.name == "pi1" }
            return newest?.report.run?.phase
        }
        work(5)
        for (told, reported) in [(RunPhase.ending, RunPhase.ending), (.moving, .moving), (.ending, .moving)] {
            network.schedule(1, .phase(told), after: 0)
            network.run(for: 50)
            #expect(try phase() == reported)
        }
        network.run(for: GossipLimits.shutdownTime)
        work(3)
        #expect(try phase() == .running)
    }
}
