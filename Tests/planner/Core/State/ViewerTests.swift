import Contracts
import Identity
import Testing

@testable import PlannerCore

/// Who may see the site, and who may act for the operator.
@Suite struct ViewerTests {
    private static let browser = SigningKey(seed: [UInt8](repeating: 9, count: 32))!

    private func viewer(_ number: UInt8, until expires: Int64) -> Ask {
        let id = Digest(unchecked: [UInt8](repeating: number, count: 32))
        return .other(.viewer(Viewer(id: id, name: "phone \(number)", expires: expires)))
    }

    @Test func aMemberLetsSomebodyInAndOutAgain() throws {
        var chain = try TestChain.reporting(nodes: 3)
        let later = chain.state.time + 86_400_000
        try chain.grow([viewer(2, until: later), viewer(1, until: chain.state.time + 5_000)], by: 1)
        #expect(chain.state.viewers.map(\.name) == ["phone 1", "phone 2"])
        #expect(try SiteState(snapshot: chain.state.snapshot, genesis: chain.genesis) == chain.state)
        // Another member ends it. The first one's time is over by itself.
        try chain.grow([viewer(2, until: 0)], by: 2, after: 5_000)
        #expect(chain.state.viewers.isEmpty)
        #expect(throws: Refusal.self) {
            try chain.state.check(
                chain.transaction(viewer(3, until: 0)), sender: chain.id(0), sequence: .max, at: chain.state.time)
        }
        #expect(throws: Refusal.self) {
            let tooLong = viewer(3, until: chain.state.time + 2 * Viewer.longestTime)
            try chain.state.check(chain.transaction(tooLong), sender: chain.id(0), sequence: .max, at: chain.state.time)
        }
    }

    @Test func sitesWithAnEarlierVersionKnowNoViewers() throws {
        var chain = try TestChain.reporting(nodes: 2, format: 1)
        #expect(throws: Refusal.self) { try chain.grow([viewer(1, until: chain.state.time + 60_000)]) }
    }

    /// - Throws: ``Refusal`` if no block can have it now.
    private func check(_ ask: Ask, _ chain: inout TestChain) throws {
        let transaction = chain.transaction(ask)
        try chain.state.authenticate(transaction, sender: chain.id(0))
        try chain.state.check(transaction, sender: chain.id(0), sequence: .max, at: chain.state.time + 1)
    }

    /// An order that the browser has signed.
    private func order(_ act: Order.Action, _ chain: inout TestChain) -> Ask {
        chain.sequence += 1
        let order = Order(genesis: chain.genesis.hash, sequence: chain.sequence, action: act)
        return .other(.order(SignedOrder(order: order, signature: Self.browser.sign(order.signedBytes))))
    }

    @Test func aKeyActsForTheOperatorWithinItsRights() throws {
        var chain = try TestChain.reporting(nodes: 2)
        #expect(throws: Refusal.self) { try check(order(.drain(chain.id(1)), &chain), &chain) }
        let rights = Delegation(
            key: Self.browser.publicKey, name: "phone", actions: [.drain], expires: chain.state.time + 60_000)
        try chain.grow([.other(chain.order(.delegate(rights)))])
        try chain.grow([order(.drain(chain.id(1)), &chain)])
        #expect(chain.state.nodes[chain.id(1)]?.isDrained == true)
        // It may not remove a device, give rights, or do anything after its time.
        #expect(throws: Refusal.self) { try check(order(.dismiss(chain.id(1)), &chain), &chain) }
        #expect(throws: Refusal.self) { try check(order(.delegate(rights), &chain), &chain) }
        try chain.pass(61_000)
        #expect(chain.state.delegations.isEmpty)
        #expect(throws: Refusal.self) { try check(order(.undrain(chain.id(1)), &chain), &chain) }
    }

    /// Otherwise no block could be built while such an order waits.
    @Test func anOrderWaitsInVainWhenItsKeyHasLostItsRights() throws {
        var chain = try TestChain.reporting(nodes: 2)
        var rights = Delegation(
            key: Self.browser.publicKey, name: "phone", actions: [.drain], expires: chain.state.time + 60_000)
        try chain.grow([.other(chain.order(.delegate(rights)))])
        rights.expires = 0
        let revocation = chain.transaction(.other(chain.order(.delegate(rights))), by: 0)
        let waiting = chain.transaction(order(.drain(chain.id(1)), &chain), by: 0)
        let block = chain.block(transactions: [revocation, waiting])
        chain.state = try Validity.check(block, after: chain.state)
        #expect(block.body.transactions == [revocation] && chain.state.delegations.isEmpty)
    }

    /// An app behind a VPN must not keep the network of a container that is gone.
    @Test func anAppFollowsTheOneWhoseNetworkItUses() throws {
        var chain = try TestChain.reporting(nodes: 1)
        var browser = AppSpecification.test("browser")
        browser.networkOwner = "vpn"
        browser.dependencies = [AppDependency(app: "vpn", condition: .sameNode)]
        func run(_ name: String) throws {
            let app = try #require(chain.state.apps[name])
            #expect(app.phase == .placed)
            try chain.grow([.receipt(Receipt(app: name, incarnation: app.incarnation, outcome: .running))])
        }
        try chain.grow([.submit([SubmittedApp(specification: .test("vpn")), SubmittedApp(specification: browser)])])
        for _ in 0..<3 { try chain.grow() }
        try run("vpn")
        for _ in 0..<3 { try chain.grow() }
        try run("browser")
        let before = chain.state.apps["browser"]?.incarnation ?? 0
        let image = ImageDigests(content: Digest(of: [1], domain: "x"), registry: nil)
        try chain.grow([.other(chain.order(.update(app: "vpn", image: image)))])
        #expect(chain.state.apps["browser"]?.phase == .running)
        try run("vpn")
        #expect(chain.state.apps["browser"]?.phase == .placed && chain.state.apps["browser"]?.incarnation ?? 0 > before)
    }

    @Test func anAppGetsANewerImage() throws {
        var chain = try TestChain.reporting(nodes: 1)
        try chain.run("web", on: 0)
        let image = ImageDigests(content: Digest(of: [1], domain: "x"), registry: nil)
        let update = Order.Action.update(app: "web", image: image)
        try chain.grow([.other(chain.order(update))])
        let app = try #require(chain.state.apps["web"])
        #expect(
            app.phase == .placed && app.specification.imageDigests == image && app.specification.image == "counter:1")
        try chain.grow([.receipt(Receipt(app: "web", incarnation: app.incarnation, outcome: .running))])
        #expect(throws: Refusal.self) {
            try chain.state.check(Order(genesis: chain.genesis.hash, sequence: 1 << 40, action: update))
        }
    }

    @Test func anAppIsStartedAnew() throws {
        var chain = try TestChain.reporting(nodes: 2)
        try chain.grow([.submit([SubmittedApp(specification: .test("web"))])])
        try chain.grow()
        let placed = try #require(chain.state.apps["web"])
        let home = try #require(chain.keys.firstIndex { $0.nodeID == placed.node })
        try chain.grow(
            [.receipt(Receipt(app: "web", incarnation: placed.incarnation, outcome: .running))], by: home)
        try chain.grow([.other(chain.order(.restart(app: "web")))])
        let restarted = try #require(chain.state.apps["web"])
        #expect(restarted.phase == .placed && restarted.node == placed.node && restarted.address == placed.address)
        // It keeps its container, as with Docker Compose.
        #expect(restarted.incarnation == placed.incarnation && restarted.startOrder == chain.state.height)
        #expect(throws: Refusal.self) { try check(.other(chain.order(.restart(app: "web"))), &chain) }
    }
}
