import Contracts
import Testing

@testable import GossipCore

struct ReportScheduleTests {
    private static func load(apps: Int, services: Int) -> LoadMatrix {
        LoadMatrix(
            timestamp: 0, device: Score(cpu: apps + services),
            apps: [AppScore(app: "web", incarnation: 1, score: Score(cpu: apps))],
            services: [AppScore(app: "gossip", incarnation: 0, score: Score(cpu: services))],
            capacity: Capacity(cpuMillicores: 2_000, ramBytes: 1, diskBytesPerSecond: 1, networkBytesPerSecond: 1),
            facts: Facts(
                architecture: "aarch64", kernel: "6.12", engineVersion: "28.0", storageDriver: "overlay2",
                checkpoints: true, pageSize: 4_096))
    }

    /// The seconds in which a device of a quiet site reports.
    private static func reports(interval: Int64 = 60_000, pause: Int64 = 0, _ sample: (_ second: Int64) -> LoadMatrix)
        throws -> [Int64]
    {
        var (builder, schedule) = (ReportBuilder(), ReportSchedule())
        let site = QuietSite(devices: [], absentAfter: 5_000, reportInterval: interval)
        return try (0..<130).filter { second in
            for half in [0, 500] as [Int64] { try builder.add(sample(second), now: second * 1_000 + half) }
            guard let load = builder.load(now: second * 1_000 + 600, isSmoothed: true) else { return false }
            let report = Report(name: "pi1", gossipAddress: "a:1", migratorAddress: "a:2", vrf: .zero, load: load)
            return schedule.take(report, site, pause: pause, now: second * 1_000 + 600)
        }
    }

    @Test func healthChecksOfTheServicesAreNoNews() throws {
        let sent = try Self.reports { Self.load(apps: 50_000, services: $0 % 30 >= 28 ? 90_000 : 5_000) }
        #expect(sent == [0, 60, 120])
    }

    @Test func aBusierAppIsNewsAtOnce() throws {
        let sent = try Self.reports { Self.load(apps: $0 < 20 ? 50_000 : 400_000, services: 0) }
        #expect(sent == [0, 20, 21, 22, 23, 83])
    }

    @Test func anAwaitedDeviceReportsEachSecond() throws {
        #expect(try Self.reports(interval: 0) { _ in Self.load(apps: 0, services: 0) }.count == 130)
    }

    @Test func aDockerThatIsOftenSlowIsNoFailure() throws {
        var builder = ReportBuilder()
        for time: Int64 in [0, 4_000, 4_500, 5_000, 9_000, 9_500, 10_000] {
            try builder.add(Self.load(apps: 0, services: 0), now: time)
        }
        #expect(builder.hasRecentSample(now: 17_000) && !builder.hasRecentSample(now: 18_000))
    }

    @Test func inASlowSiteOnlyNewFactsDontWait() throws {
        let sent = try Self.reports(interval: 0, pause: 10_000) { second in
            var load = Self.load(apps: Int(second) * 5_000, services: 0)
            load.facts.checkpoints = second < 25
            return load
        }
        #expect(sent.prefix(5) == [0, 10, 20, 25, 35])
    }
}
