import Contracts
import GossipCore
import Identity
import Machine
import SimulationKernel
import Testing

/// What holds of every site, whatever the network does.
@Suite struct GossipNetworkTests {
    /// Feeds every node samples for `seconds`, with or without apps (reports above and below the size that is asked about).
    private func feed(_ network: inout GossipNetwork, seconds: Int, apps: Int) {
        for node in network.nodes.indices {
            for tick in 0..<seconds * 2 {
                let at = Int64(tick * 500 + node * 37)
                let cpu = network.random.next(in: 0...1_000_000)
                network.schedule(node, .load(GossipNetwork.sample(network.now + at, apps: apps, cpu: cpu)), after: at)
            }
        }
    }

    /// Nodes never stop reporting, so the newest reports get the time to arrive.
    private func expectConverged(_ network: inout GossipNetwork, _ seed: UInt64) {
        let newest = network.nodes.map(\.newestReport?.sequence)
        network.run(for: 2_000)
        for (index, node) in network.nodes.enumerated() where node.isUp {
            let pool = Dictionary(
                uniqueKeysWithValues: node.machine.nodeStates(now: network.now).map { ($0.id, $0.message.sequence) })
            for (other, source) in network.nodes.enumerated() where source.isUp {
                #expect(
                    pool[GossipNetwork.key(other).nodeID] ?? 0 >= newest[other] ?? .max,
                    "seed \(seed): pi\(index) lacks the newest report of pi\(other)")
            }
        }
    }

    private func expectDeliveredOnce(_ network: GossipNetwork, _ seed: UInt64) {
        for (index, node) in network.nodes.enumerated() {
            let signatures = node.delivered.map(\.signature)
            #expect(Set(signatures).count == signatures.count, "seed \(seed): pi\(index) delivered a message twice")
            #expect(
                network.published.isSuperset(of: signatures), "seed \(seed): pi\(index) delivered what nobody published"
            )
        }
    }

    @Test func poolsConvergeAfterLossDuplicationAndCuts() throws {
        for seed in seeds(100) {
            var choice = SplitMix64(seed: seed ^ 0xC0FFEE)
            let count = choice.next(in: 2...5)
            // each knows only the one before it: the rest is learned
            var network = try GossipNetwork(seed: seed, count: count) { $0 == 0 ? [] : [$0 - 1] }
            network.conditions = NetworkConditions(
                loss: choice.next(in: 0...300), duplication: choice.next(in: 0...300),
                delay: 1...choice.next(in: 5...900))
            feed(&network, seconds: 18, apps: choice.next(in: 0...4))
            network.run(for: 4_000)
            if count > 2 { network.cuts = [[0, 1]] }
            network.run(for: 6_000)
            network.cuts = []
            network.conditions = NetworkConditions(delay: 1...5)
            network.run(for: 14_000)
            expectConverged(&network, seed)
            expectDeliveredOnce(network, seed)
        }
    }

    @Test func aNodeThatCrashesComesBackWithRisingSequences() throws {
        for seed in seeds(60) {
            var choice = SplitMix64(seed: seed ^ 0xDEAD)
            var network = try GossipNetwork(seed: seed, count: 3) { [($0 + 1) % 3] }
            network.conditions.loss = choice.next(in: 0...100)
            feed(&network, seconds: 16, apps: 2)
            network.run(for: Int64(choice.next(in: 2_500...6_000)))
            let before = network.nodes[1].newestReport
            network.crash(1)
            network.run(for: Int64(choice.next(in: 0...6_000)))
            try network.restart(1, peers: [2])
            feed(&network, seconds: 10, apps: 2)
            network.conditions = NetworkConditions(delay: 1...5)
            network.run(for: 16_000)
            let after = try #require(network.nodes[1].newestReport, "seed \(seed)")
            if let before { #expect(after.sequence > before.sequence, "seed \(seed)") }
            expectConverged(&network, seed)
            expectDeliveredOnce(network, seed)
        }
    }

    /// On a full network of n nodes the paper's flood sends a message (n - 1)² times at most.
    @Test func aFloodCostsNoMoreThanThePapersBound() throws {
        var asked = 0
        var sent = 0
        for seed in seeds(60) {
            var choice = SplitMix64(seed: seed ^ 0xF100D)
            let count = choice.next(in: 2...6)
            var network = try GossipNetwork(seed: seed, count: count) { me in (0..<count).filter { $0 != me } }
            network.conditions = NetworkConditions(
                loss: 0, duplication: choice.next(in: 0...200), delay: 1...choice.next(in: 2...40))
            network.run(for: 1_000)
            let kinds: [MessageKind] = [.vote, .transaction, .election, .genesis]
            for _ in 0..<20 {
                let kind = kinds[choice.next(in: 0...kinds.count - 1)]
                let payload = [UInt8](repeating: 7, count: choice.next(in: 0...1_500))
                _ = network.request(choice.next(in: 0...count - 1)) {
                    .publish($0, PublishRequest(kind: kind, payload: payload))
                }
                network.run(for: Int64(choice.next(in: 0...50)))
            }
            network.run(for: 2_000)
            expectDeliveredOnce(network, seed)
            #expect(network.published.count == 20, "seed \(seed)")
            for signature in network.published {
                let bodies = network.copies[signature, default: 0]
                #expect(bodies <= (count - 1) * (count - 1), "seed \(seed): \(bodies) bodies among \(count)")
                sent += bodies
                asked += (count - 1) * (count - 1)
                for (index, node) in network.nodes.enumerated() {
                    #expect(
                        node.delivered.contains { $0.signature == signature }, "seed \(seed): pi\(index) missed one")
                }
            }
        }
        #expect(sent < asked, "asking saved nothing")
    }

    @Test func whatIsForgedOrReplayedIsNeverDeliveredNorRelayed() throws {
        for seed in seeds(100) {
            var forger = SplitMix64(seed: seed ^ 0xBAD)
            var network = try GossipNetwork(seed: seed, count: 3) { me in (0..<3).filter { $0 != me } }
            feed(&network, seconds: 6, apps: 1)
            network.run(for: 2_500)
            for _ in 0..<40 {
                let forged = forge(&forger, network)
                let to = forger.next(in: 0...2)
                _ = network.request(to) { .received($0, forged) }
                network.run(for: Int64(forger.next(in: 0...60)))
            }
            network.run(for: 4_000)
            expectDeliveredOnce(network, seed)
            #expect(
                network.published.isSuperset(of: network.copies.keys),
                "seed \(seed): a message nobody published was relayed")
            expectConverged(&network, seed)
        }
    }

    /// A batch of messages that were seen, changed in one place, of an outsider with another's name, or of another site.
    private func forge(_ random: inout SplitMix64, _ network: GossipNetwork) -> Batch {
        let site = GossipMachine.siteDigest(GossipNetwork.site)
        let known = network.nodes[random.next(in: 0...2)].delivered
        let from = GossipNetwork.key(random.next(in: 0...2)).nodeID
        func one() -> SignedMessage {
            guard !known.isEmpty, random.next(in: 0...3) > 0 else {
                let outsider = SigningKey(seed: [UInt8](repeating: 0xEE, count: 32))!
                let bytes = SignedMessage.signedBytes(site: site, kind: .vote, sequence: 9, payload: [1])
                return SignedMessage(
                    kind: .vote, sender: from, sequence: 9, payload: [1], signature: outsider.sign(bytes))
            }
            var message = known[random.next(in: 0...known.count - 1)]
            switch random.next(in: 0...5) {
            case 0: break
            case 1: message.sequence += UInt64(random.next(in: 1...5))
            case 2: message.kind = .transaction
            case 3: message.sender = from == message.sender ? GossipNetwork.key(9).nodeID : from
            case 4:
                var bytes = message.payload.bytes + [0]
                bytes[random.next(in: 0...bytes.count - 1)] ^= 1
                message.payload = Base64Bytes(bytes)
            default:
                var bytes = message.signature.bytes
                bytes[random.next(in: 0...63)] ^= UInt8(1 << random.next(in: 0...7))
                message.signature = Signature(unchecked: bytes)
            }
            return message
        }
        let deliveries = (0..<random.next(in: 1...4)).map { _ in Delivery(relay: true, message: one()) }
        return Batch(
            site: random.next(in: 0...5) == 0 ? GossipMachine.siteDigest("cellar") : site, from: from,
            deliveries: deliveries)
    }

    @Test func aNodeThatLeavesIsForgottenAndOneThatCrashesIsNot() throws {
        var network = try GossipNetwork(seed: 1, count: 3) { me in (0..<3).filter { $0 != me } }
        feed(&network, seconds: 10, apps: 0)
        network.run(for: 4_000)
        network.crash(2)
        network.run(for: 10)
        _ = network.request(1) { .publish($0, PublishRequest(kind: .leave, payload: [])) }
        network.run(for: 5_000)
        let names = network.nodes[0].machine.scores(now: network.now).map(\.report.name)
        #expect(names == ["pi0", "pi2"])
        #expect(network.nodes[1].machine.checks(now: network.now)["report"]?.status == .warn)
    }

    @Test func aMessageForOneNodeReachesItAlone() throws {
        var network = try GossipNetwork(seed: 1, count: 3) { me in (0..<3).filter { $0 != me } }
        network.run(for: 1_000)
        let request = network.request(0) {
            .publish($0, PublishRequest(kind: .blocks, payload: [1, 2, 3], to: GossipNetwork.key(2).nodeID))
        }
        network.run(for: 1_000)
        guard case .published(let message) = network.answers[request] else {
            Issue.record("not published")
            return
        }
        #expect(network.nodes.map { $0.delivered.contains(message) } == [false, false, true])
        #expect(network.copies[message.signature] == 1)
    }

    @Test func twoNodesOfOneNameAreAWarning() throws {
        var network = try GossipNetwork(seed: 1, count: 2) { [1 - $0] }
        network.run(for: 1_000)
        #expect(network.nodes[0].machine.checks(now: network.now)["names"]?.status == .pass)
        var info = network.nodes[1].machine.info
        info.id = GossipNetwork.key(7).nodeID
        info.name = "pi0"
        info.gossipAddress = "10.0.0.7:7700"
        network.schedule(0, .hinted(address: info.gossipAddress), after: 0)
        network.schedule(0, .identified(address: info.gossipAddress, info, roundTrip: 1), after: 1)
        network.run(for: 100)
        #expect(network.nodes[0].machine.checks(now: network.now)["names"]?.status == .warn)
    }
}
