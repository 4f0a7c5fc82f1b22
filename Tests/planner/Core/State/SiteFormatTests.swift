import Contracts
import Testing

@testable import PlannerCore

/// A site whose devices get a new version of Poise one after the other.
@Suite struct SiteFormatTests {
    private func chain(readingUpTo formats: [UInt32]) throws -> TestChain {
        var chain = TestChain(nodes: formats.count, format: 1)
        for (index, format) in formats.enumerated() { chain.facts[index] = .test(readingUpTo: format) }
        try chain.grow(reports: chain.reports())
        return chain
    }

    /// An app that the first format can't describe.
    private var newApp: AppSpecification {
        var app = AppSpecification.test("web")
        app.volumes = [VolumeMount(kind: .tmpfs, source: "", target: "/run", options: "exec,size=64m")]
        return app
    }

    @Test func aNewClusterBeginsInTheNewestFormat() throws {
        let chain = TestChain(nodes: 2)
        #expect(try Chain(genesis: chain.record.encoded).state.format == SiteFormat.newest)
    }

    /// Otherwise each start would replay the blocks of earlier formats, and none of them could be deleted.
    @Test func aRaiseIsFollowedByOneSnapshot() throws {
        var site = TestChain(nodes: 2, format: 5)
        var chain = try Chain(genesis: site.record.encoded)
        func snapshotAfterNextBlock() throws -> StoredSnapshot? {
            let block = try site.grow(reports: site.reports())
            try chain.append(site.certify(block))
            return chain.nextSnapshot(interval: 500)
        }
        #expect(try snapshotAfterNextBlock()?.height == 1)
        #expect(try snapshotAfterNextBlock() == nil)
        site.facts = [0: .test, 1: .test]
        let snapshot = try #require(try snapshotAfterNextBlock())
        chain = try Chain(snapshot: snapshot.bytes, founding: site.record)
        #expect(chain.state == site.state && chain.state.format == SiteFormat.newest)
        #expect(try snapshotAfterNextBlock() == nil)
    }

    @Test func theLastDeviceRaisesTheFormat() throws {
        var chain = try chain(readingUpTo: [2, 1, 2])
        #expect(chain.state.format == 1 && chain.state.members(holdingBack: 2) == ["pi2"])
        // One goes back, and one reads more than this version.
        chain.facts = [0: .test(readingUpTo: 1), 1: .test(readingUpTo: 2), 2: .test(readingUpTo: 9)]
        try chain.grow(reports: chain.reports())
        #expect(chain.state.format == 1 && chain.state.members(holdingBack: 2) == ["pi1"])
        chain.facts[0] = .test(readingUpTo: 2)
        try chain.grow(reports: chain.reports())
        #expect(chain.state.format == 2 && chain.state.members(holdingBack: 2) == [])
        #expect(try SiteState(snapshot: chain.state.snapshot, genesis: chain.genesis) == chain.state)
        // There is no way back.
        chain.facts[0] = .test(readingUpTo: 1)
        try chain.grow(reports: chain.reports())
        #expect(chain.state.format == 2)
    }

    @Test func aSilentDeviceHoldsTheFormatBack() throws {
        var chain = TestChain(nodes: 3, format: 2)
        try chain.grow(reports: chain.reports(silent: [1]))
        try chain.grow(reports: chain.reports(silent: [1]))
        #expect(chain.state.format == 1 && chain.state.members(holdingBack: 2) == ["pi2"])
    }

    @Test func aDeviceCanGoBackWhileTheLastOldOneIsRemoved() throws {
        var chain = try chain(readingUpTo: [3, 3, 1])
        try chain.perform(.dismiss(chain.id(2)))
        #expect(chain.state.members.count == 2 && chain.state.format == 1)
        chain.facts[1] = .test(readingUpTo: 1)
        for _ in 0...SiteState.formatDelay { try chain.grow(reports: chain.reports(silent: [2])) }
        #expect(chain.state.format == 1)
        chain.facts[1] = .test(readingUpTo: 3)
        try chain.grow(reports: chain.reports(silent: [2]))
        #expect(chain.state.format == 3)
    }

    /// As the released version computes it.
    @Test func theSecondFormatComesWithTheRemoval() throws {
        var chain = try chain(readingUpTo: [2, 3, 1])
        try chain.perform(.dismiss(chain.id(2)))
        #expect(chain.state.format == 2)
    }

    @Test func newSettingsWaitForTheFormat() throws {
        var chain = try chain(readingUpTo: [2, 1, 2])
        guard case .order(let signed) = chain.order(.submit([SubmittedApp(specification: newApp)])) else { return }
        #expect(throws: Refusal.self) { try chain.state.check(formatOf: signed.order) }
        #expect(throws: Refusal.self) { try chain.grow([.submit([SubmittedApp(specification: newApp)])]) }
        chain.facts[1] = .test(readingUpTo: 2)
        try chain.grow(reports: chain.reports())
        try chain.state.check(formatOf: signed.order)
        try chain.grow([.submit([SubmittedApp(specification: newApp)])])
        #expect(chain.state.apps["web"]?.specification == newApp)
        #expect(try SiteState(snapshot: chain.state.snapshot, genesis: chain.genesis) == chain.state)
    }

    /// A block of a later format than this version reads is refused with what to do.
    @Test func aLaterFormatIsRefused() throws {
        var chain = try chain(readingUpTo: [2, 2])
        for index in 0..<2 { chain.facts[index] = .test(readingUpTo: SiteFormat.newest + 1) }
        let refusal = #expect(throws: Refusal.self) { try chain.grow(reports: chain.reports()) }
        #expect(refusal?.detail.contains("install the version that the other devices have") == true)
    }

    /// A new property must be in the list of fields, or be listed here.
    @Test func eachPropertyIsEncoded() throws {
        func names(_ value: Any) -> Set<String> { Set(Mirror(reflecting: value).children.compactMap(\.label)) }
        let chain = TestChain(nodes: 1)
        let fromGenesis = ["site", "operatorKey", "network"]
        #expect(names(chain.state).count == SiteState.fields.reduce(0) { $0 + $1.fields.count } + fromGenesis.count)
        let app = AppRecord(specification: newApp, address: IPv4Address(0), preferredNode: nil, since: 0)
        let fromSpecification = [
            "shared", "name", "movesLive", "isMovable", "mayRunAnywhere", "hasVolumes", "isBoundToVolumes",
            "networkOwner",
            "hostPorts",
        ]
        let withSecondField = ["why"]
        #expect(names(app).subtracting(fromSpecification).count + withSecondField.count == AppRecord.fields.count)
        #expect(names(NodeRecord()).subtracting(["report"]).count == NodeRecord.fieldsInTree.count)
    }
}
