import Contracts
import Identity
import Testing

@testable import PlannerCore
@testable import PlannerWatch

/// What a broker gets, and which texts from there are orders.
@Suite struct HomeAssistantEntitiesTests {
    private func entities(here: Int = 0, isStopped: Bool = false, reachable: [Int] = [0, 1]) -> HomeAssistantEntities {
        let keys = (1...2).map { SigningKey(seed: [UInt8](repeating: $0, count: 32))! }
        let members = keys.enumerated().map { Member(id: $1.nodeID, name: "pi\($0 + 1)", vrf: $1.vrf.publicKey) }
            .sorted { $0.id < $1.id }
        let genesis = Genesis(
            site: "home", operatorKey: keys[0].publicKey, parameters: SiteParameters(), network: .standard,
            members: members)
        let state = SiteState(genesis: genesis)
        let devices = state.nodeStatuses(reachable: Set(reachable.map { members[$0].id }))
        let now = SiteSnapshot(state, devices: devices, stop: .stop(idle: isStopped ? 60_000 : 0, reason: "no quorum"))
        return HomeAssistantEntities(now, site: "home", here: devices[here])
    }

    @Test func onlyWhatTheOperatorAllowsIsAnOrder() throws {
        let all = entities()
        #expect(all.action("restart web") == .restart(app: "web"))
        let device = try #require(all.now.state.members.first { $0.name == "pi2" })
        #expect(all.action("drain pi2") == .drain(device.id) && all.action("undrain pi2") == .undrain(device.id))
        for text in ["", "restart", "drain attic", "move web", "remove web", "restart web now", "dismiss pi2"] {
            #expect(all.action(text) == nil)
        }
        let rights = Delegation(key: .zero, name: Delegation.automation, actions: [.restart], expires: 1)
        #expect(rights.allows(.restart(app: "web")) && !rights.allows(.drain(device.id)))
        #expect(!rights.allows(.dismiss(device.id)) && !rights.allows(.move(app: "web", to: nil)))
    }

    @Test func theFirstDeviceAtTheBrokerPublishesTheApps() {
        #expect(entities().isPublisher { _ in true } && !entities(here: 1).isPublisher { _ in true })
        #expect(entities(here: 1).isPublisher { _ in false })
        // The other one is at the broker, but not heard here: it may be the one that has new blocks.
        #expect(!entities(isStopped: true, reachable: [0]).isPublisher { _ in true })
        #expect(entities(isStopped: true, reachable: [0]).isPublisher { _ in false })
    }

    @Test func onlyTopicsThatDevicesPublishAreEverRemoved() throws {
        let all = entities()
        let own = try Array(all.device(all.here).keys) + all.siteAndApps().keys + ["poise/home/apps/order"]
        #expect(own.allSatisfy { all.topics.isPublished($0) })
        #expect(!["poise/home/pi1/order", "poise/home/pi1/my/notes"].contains { all.topics.isPublished($0) })
    }

    @Test func anAppIsTheSameThingOnEachDevice() {
        let things = entities().things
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
