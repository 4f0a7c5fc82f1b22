import Contracts
import Machine
import Testing

@testable import GossipCore

struct NeighbourhoodTests {
    private static func site(_ count: Int, seed: UInt64, absent: Int = 0) -> QuietSite {
        var random = SplitMix64(seed: seed)
        let devices = (0..<count).map { index in
            let id = NodeID(unchecked: (0..<NodeID.count).map { _ in UInt8(random.next(below: 256)) })
            return QuietSite.Device(id: id, address: "pi\(index):7700", isVoter: false, isAbsent: index < absent)
        }
        return QuietSite(devices: devices.sorted { $0.id < $1.id }, absentAfter: 5_000, reportInterval: 60_000)
    }

    /// Lets a device choose each second, while those in `alive` answer.
    /// - Returns: it, and when it has called whom.
    private static func run(
        _ own: NodeID, _ site: QuietSite, alive: (NodeID, Int64) -> Bool, seconds: Int64
    ) -> (Neighbourhood, calls: [(node: NodeID, at: Int64)]) {
        var hood = Neighbourhood(own: own, site)
        var calls: [(NodeID, Int64)] = []
        for now in stride(from: Int64(0), through: seconds * 1_000, by: 250) {
            for node in hood.choose(at: now, patience: { _ in 0 }) where hood.takeCall(node, .silence, at: now) {
                calls.append((node, now))
            }
            for node in hood.chosen where hood.takePing(node, at: now) && alive(node, now) {
                _ = hood.heard(node, at: now)
            }
        }
        return (hood, calls)
    }

    @Test func theAddressOfADeviceThatHasLeftMayBeANewOnes() {
        let site = Self.site(30, seed: 1)
        let hood = Neighbourhood(own: site.devices[0].id, site)
        #expect(hood.needs(address: "attic:7700", lastOf: Self.site(1, seed: 2).devices[0].id))
        #expect(!hood.needs(address: "attic:7700", lastOf: site.devices[9].id))
    }

    @Test func allAreNeighboursUpToEight() {
        for (count, expected) in [(2, 1...1), (9, 8...8), (10, 2...4), (200, 2...4)] {
            let site = Self.site(count, seed: 1)
            let (hood, calls) = Self.run(site.devices[0].id, site, alive: { _, _ in true }, seconds: 10)
            #expect(expected.contains(hood.chosen.count) && calls.isEmpty)
        }
    }

    @Test(arguments: UInt64(1)...8) func theRestStaysConnectedWhenManyAreGone(seed: UInt64) {
        let site = Self.site(60, seed: seed, absent: 20)
        let present = site.devices.filter { !$0.isAbsent }.map(\.id)
        // Some more have just failed.
        let alive = Set(present.enumerated().filter { !$0.offset.isMultiple(of: 3) }.map(\.element))
        var (links, called): ([NodeID: Set<NodeID>], Set<NodeID>) = ([:], [])
        for own in alive {
            let (hood, calls) = Self.run(own, site, alive: { node, _ in alive.contains(node) }, seconds: 30)
            links[own] = hood.chosen.intersection(alive)
            called.formUnion(calls.map(\.node))
        }
        var reached = Set(alive.sorted().prefix(1))
        for _ in alive { reached.formUnion(reached.flatMap { links[$0] ?? [] }) }
        #expect(reached == alive && links.values.allSatisfy { $0.count <= 4 })
        #expect(called == Set(present).subtracting(alive))
    }

    @Test func aSilentNeighbourIsCalledAfterHalfTheTimeToAbsenceAndThenEverLessOften() {
        let site = Self.site(2, seed: 1)
        let (_, calls) = Self.run(site.devices[0].id, site, alive: { $1 <= 3_000 }, seconds: 60)
        #expect(calls.map(\.at) == [5_500, 8_000, 13_000, 23_000, 43_000])
    }

    @Test func aDeviceThatIsCutOffDoesNotCallEverybody() {
        let site = Self.site(200, seed: 1)
        let (hood, calls) = Self.run(site.devices[0].id, site, alive: { _, _ in false }, seconds: 120)
        #expect(Set(calls.map(\.node)).count <= 12 && hood.chosen.count <= 16)
    }
}
