import Contracts
import Testing

@testable import PlannerCore

/// The order that deletes data from all devices.
@Suite struct DeletionTests {
    private let db = DataName(kind: .volume, name: "db")

    private var order: DeletionOrder { DeletionOrder(data: [db], sparesSingleFiles: true, appsWithSingleFiles: []) }

    private func site() throws -> TestChain {
        var chain = try TestChain.withData()
        var app = AppSpecification.with("web", "db", "photos")
        app.protection = .always
        try chain.up(app, on: 0)
        try chain.settle(blocks: 3)
        return chain
    }

    @Test func dataOfAnAppIsNotDeleted() throws {
        var chain = try site()
        try chain.perform(.run(.stop, apps: ["web"]))
        #expect(throws: Refusal.self) { try chain.state.check(order) }
    }

    @Test func everyDeviceLearnsOfItAndOtherDataKeepsItsStandby() throws {
        var chain = try site()
        let last = try #require(chain.state.apps["web"]?.incarnation)
        try chain.perform(.remove(app: "web"))
        try chain.perform(.data(.delete(order)))
        #expect(chain.state.dataStatuses.map(\.name.name) == ["photos"])
        #expect(chain.state.removedApps["web"]?.rest?.omitted == [db])
        let deletion = try #require(chain.state.placement(for: chain.id(1)).deletions?.first)
        #expect(deletion.name == db && deletion.node == chain.id(0) && deletion.apps == ["web"])
        #expect(last < deletion.number && deletion.number < chain.state.nextIncarnation)
        try chain.expectSnapshotRestoresState()
    }

    @Test func aVolumeStaysThatOfItsFirstProject() throws {
        var chain = try TestChain.withData()
        for project in ["shop", "blog"] {
            var app = AppSpecification.with("web.\(project)", "db")
            app.labels[AppSpecification.projectLabel] = project
            try chain.up(app)
            try chain.settle(blocks: 3)
            try chain.perform(.remove(app: app.name))
        }
        #expect(try chain.data("db").project == "shop")
    }
}
