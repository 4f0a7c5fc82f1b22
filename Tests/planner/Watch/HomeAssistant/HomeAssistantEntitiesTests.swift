import Contracts
import Identity
import PlannerCore
import Testing

@testable import PlannerWatch

/// What a broker gets, and which texts from there are orders.
@Suite struct HomeAssistantEntitiesTests {
    private func entities(_ rights: Delegation.Actions) -> HomeAssistantEntities {
        let keys = (1...2).map { SigningKey(seed: [UInt8](repeating: $0, count: 32))! }
        let members = keys.enumerated().map { Member(id: $1.nodeID, name: "pi\($0 + 1)", vrf: $1.vrf.publicKey) }
            .sorted { $0.id < $1.id }
        let genesis = Genesis(
            site: "home", operatorKey: keys[0].publicKey, parameters: SiteParameters(), network: .standard,
            members: members)
        let state = SiteState(genesis: genesis)
        return HomeAssistantEntities(
            state: state, things: Things(state: state, devices: [], site: "home", base: ""), site: "home",
            here: members[0], rights: rights)
    }

    @Test func onlyWhatTheOperatorAllowsIsAnOrder() throws {
        let all = entities([.restart, .drain])
        #expect(all.action("restart web") == .restart(app: "web"))
        let device = try #require(all.state.members.first { $0.name == "pi2" })
        #expect(all.action("drain pi2") == .drain(device.id) && all.action("undrain pi2") == .undrain(device.id))
        for text in ["", "restart", "drain attic", "move web", "remove web", "restart web now", "dismiss pi2"] {
            #expect(all.action(text) == nil)
        }
        let rights = Delegation(key: .zero, name: Delegation.automation, actions: [.restart], expires: 1)
        #expect(rights.allows(.restart(app: "web")) && !rights.allows(.drain(device.id)))
        #expect(!rights.allows(.dismiss(device.id)) && !rights.allows(.move(app: "web", to: nil)))
    }

    @Test func anAppIsTheSameThingOnEachDevice() {
        let things = entities([]).things
        let id = things.id("app", "web")
        #expect(id == things.id("app", "web") && id != things.id("device", "web") && id.count == 36)
        #expect(Array(id)[14] == "8" && Array(id)[19] == "8")
    }

    @Test(arguments: ["mqtt://localhost", "mqtts://me:secret@10.0.0.2:8884"]) func aBrokersAddressIsRead(text: String)
        throws
    {
        let address = try BrokerAddress(text)
        #expect(address.port == (address.hasTLS ? 8_884 : 1_883) && address.hasTLS == (address.password == "secret"))
    }

    @Test(arguments: ["localhost", "http://localhost", "mqtt://", "mqtt://host:0"]) func aWrongAddressIsRefused(
        text: String
    ) {
        #expect(throws: (any Error).self) { try BrokerAddress(text) }
    }
}
