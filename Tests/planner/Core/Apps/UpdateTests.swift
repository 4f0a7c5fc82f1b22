import Contracts
import Testing

@testable import PlannerCore

/// New versions of apps, and apps that wait for others.
@Suite struct UpdateTests {
    private func web(_ image: String, volume: Bool = false) -> AppSpecification {
        var app = AppSpecification.test("web")
        app.image = image
        if volume { app.volumes = [VolumeMount(kind: .volume, source: "data", target: "/data")] }
        return app
    }

    private func submit(_ apps: AppSpecification...) -> Ask { .submit(apps.map { SubmittedApp(specification: $0) }) }

    /// Three nodes, and `web`, which runs on the first.
    private func chain(volume: Bool = false) throws -> TestChain {
        var chain = TestChain(nodes: 3)
        try chain.grow(reports: chain.reports())
        let app = SubmittedApp(specification: web("web:1", volume: volume), preferredNode: chain.id(0))
        try chain.grow([.submit([app])])
        try chain.grow()
        try receive(.running, &chain)
        return chain
    }

    private func receive(_ outcome: Receipt.Outcome, _ chain: inout TestChain, of app: String = "web") throws {
        let record = try #require(chain.state.apps[app])
        let node = try #require((0..<3).first { chain.id($0) == record.node })
        let receipt = Receipt(app: app, incarnation: record.incarnation, outcome: outcome, reason: "no such image")
        try chain.grow([.receipt(receipt)], by: node)
    }

    @Test func aNewVersionStaysOnItsNodeWithItsAddress() throws {
        var chain = try chain()
        let before = try #require(chain.state.apps["web"])
        try chain.grow([submit(web("web:2"))])
        let updated = try #require(chain.state.apps["web"])
        #expect(updated.phase == .placed && updated.node == chain.id(0) && updated.incarnation > before.incarnation)
        #expect(updated.address == before.address && updated.specification.image == "web:2")
        // The device runs the earlier version until then.
        #expect(chain.state.placement(for: chain.id(0)).apps.first?.replaces == before.incarnation)
        #expect(try SiteState(snapshot: chain.state.snapshot, genesis: chain.genesis) == chain.state)
        try receive(.running, &chain)
        #expect(chain.state.apps["web"]?.phase == .running)
        #expect(chain.state.placement(for: chain.id(0)).apps.first?.replaces == nil)
    }

    @Test func theEarlierVersionGoesOnIfTheNewOneCantBeStarted() throws {
        var chain = try chain(volume: true)
        let before = try #require(chain.state.apps["web"])
        try chain.grow([submit(web("web:2", volume: true))])
        // A third version doesn't change which one ran last.
        try chain.grow([submit(web("web:3", volume: true))])
        try receive(.failed, &chain)
        let after = try #require(chain.state.apps["web"])
        #expect(after.phase == .running && after.incarnation == before.incarnation && after.node == before.node)
        #expect(after.specification.image == "web:1" && after.volumeNode == chain.id(0))
        #expect(after.reason == "the update failed, and the earlier version is back: no such image")
    }

    /// The new version may not work, and nobody can tell.
    @Test(arguments: [false, true]) func theEarlierVersionGoesOnWithoutDataIfTheNodeFallsSilent(_ volume: Bool) throws {
        var chain = try chain(volume: volume)
        try chain.grow([submit(web("web:2", volume: volume))])
        for _ in 0..<40 where chain.state.nodes[chain.id(0)]?.absent == false {
            try chain.grow(reports: chain.reports(silent: [0]))
        }
        let app = try #require(chain.state.apps["web"])
        // The new version may have converted its volumes, and waits for them.
        #expect(app.phase == .pending && app.specification.image == (volume ? "web:2" : "web:1"))
        #expect(app.volumeNode == (volume ? chain.id(0) : nil))
    }

    @Test func anEqualVersionChangesNothing() throws {
        var chain = try chain()
        let before = chain.state.apps["web"]
        try chain.grow([submit(web("web:1"))])
        #expect(chain.state.apps["web"] == before)
        // But it starts an app that has ended.
        try receive(.failed, &chain)
        #expect(chain.state.apps["web"]?.phase == .failed)
        try chain.grow([submit(web("web:1"))])
        #expect(chain.state.apps["web"]?.phase == .pending && chain.state.queue == ["web"])
    }

    @Test func anAppWaitsForItsDependencies() throws {
        var chain = try chain()
        var (database, shop) = (AppSpecification.test("db"), AppSpecification.test("shop"))
        database.dependencies = [AppDependency(app: "migration", condition: .completed)]
        shop.dependencies = [AppDependency(app: "db", condition: .healthy), AppDependency(app: "gone")]
        try chain.grow([submit(shop, database, .test("migration"))])
        #expect(chain.state.queue == ["migration"])
        #expect(chain.state.appStatuses.first { $0.name == "shop" }?.reason == "waits for db, which is pending")
        try chain.grow()
        try receive(.running, &chain, of: "migration")
        #expect(chain.state.queue == [])
        try receive(.completed, &chain, of: "migration")
        #expect(chain.state.queue == ["db"])
        try chain.grow()
        #expect(chain.state.queue == [])
        try receive(.running, &chain, of: "db")
        #expect(chain.state.queue == ["shop"])
    }

    @Test func appsThatShareVolumesStartOnOneNode() throws {
        for strategy in ["balance", "paper"] {
            var chain = TestChain(nodes: 3, parameters: SiteParameters(strategy: strategy))
            try chain.grow(reports: chain.reports())
            let names = ["cron", "php", "web"]
            let apps = names.map { name in
                var app = AppSpecification.test(name)
                app.volumes = [VolumeMount(kind: .volume, source: "files", target: "/files")]
                app.move = .never
                app.dependencies = names.filter { $0 != name }.map { AppDependency(app: $0, condition: .sameNode) }
                return SubmittedApp(specification: app)
            }
            try chain.grow([.submit(apps)])
            for _ in 0..<4 { try chain.grow(reports: chain.reports()) }
            let nodes = Set(chain.state.apps.values.map(\.node))
            #expect(nodes.count == 1 && !nodes.contains(nil), "\(strategy)")
        }
    }

    @Test func volumesAreRemovedOnlyIfTheOperatorSaysSo() throws {
        for isDiscarding in [false, true] {
            var chain = try chain(volume: true)
            let order = chain.order(.remove(app: "web", volumes: isDiscarding))
            try chain.grow([.other(order)])
            let discarded = chain.state.placement(for: chain.id(0)).discardedVolumes
            #expect(discarded.map(\.app) == (isDiscarding ? ["web"] : []))
            try chain.grow([submit(web("web:1", volume: true))])
            #expect(chain.state.apps["web"]?.volumeNode == (isDiscarding ? nil : chain.id(0)))
        }
    }
}
