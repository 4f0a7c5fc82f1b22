import Contracts
import Testing

@testable import PlannerCore

@Suite struct GlobalServiceTests {
    /// Three nodes, of which the first two have the app of a global service.
    private func chain(_ constraints: [PlacementConstraint] = []) throws -> (chain: TestChain, names: [String]) {
        var chain = try TestChain.reporting(nodes: 3)
        var agent = AppSpecification(name: "agent", image: "agent:1", move: .never, constraints: constraints)
        agent.options.global = GlobalService(service: "agent")
        let names = (0..<3).map { chain.state.name(of: chain.id($0)) }
        try chain.perform(.submit(names.prefix(2).compactMap(agent.instance).map { SubmittedApp(specification: $0) }))
        try chain.pass(2_000)
        return (chain, names)
    }

    @Test func aDeviceThatIsBackGetsItsApp() throws {
        var (chain, names) = try chain()
        #expect(chain.state.apps.count == 2)
        try chain.pass(20_000, silent: [2])
        try chain.pass(10_000)
        #expect(chain.state.apps["agent-\(names[2])"]?.node == chain.id(2) && chain.state.apps.count == 3)
        let image = NeededImage(name: "agent:1", nodes: (0..<3).map(chain.id).sorted())
        #expect(chain.state.neededImages == [image])
        try chain.expectSnapshotRestoresState()
    }

    @Test func aDeviceThatMayNotRunItGetsNone() throws {
        let third = try chain().names[2]
        var (chain, names) = try chain([PlacementConstraint(.hostname, isEqual: false, third)])
        try chain.perform(.undrain(chain.id(2)))
        #expect(chain.state.apps.count == 2)
        var service = try #require(chain.state.apps["agent-\(names[0])"]?.specification)
        service.constraints.removeLast()
        #expect(chain.state.devices(for: service) == names.prefix(2).sorted())
    }

    @Test func anAppEndsWithItsDeviceAndOneThatWasRemovedStaysAway() throws {
        var (chain, names) = try chain()
        try chain.perform(.undrain(chain.id(2)))
        try chain.perform(.remove(app: "agent-\(names[0])"))
        try chain.pass(3_000)
        try chain.perform(.dismiss(chain.id(2)))
        #expect(chain.state.apps.names == ["agent-\(names[1])"])
    }
}
