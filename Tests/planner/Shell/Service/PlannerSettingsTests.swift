import Contracts
import Runtime
import Testing

@testable import planner

@Suite struct PlannerSettingsTests {
    private static let key = String(repeating: "ab", count: 32)

    private func settings(_ environment: [String: String], _ flags: [String] = []) throws -> PlannerSettings {
        try PlannerSettings(
            PlannerOptions.parse(flags),
            Settings(
                config: nil,
                environment: environment.merging(["POISE_OPERATOR": Self.key]) { given, _ in given }))
    }

    private func failure(_ environment: [String: String], _ flags: [String] = []) -> String {
        do { return "accepted: \(try settings(environment, flags))" } catch { return "\(error)" }
    }

    @Test func hasTheDefaultsOfTheGenesis() throws {
        let settings = try settings(["POISE_NAME": "pi1", "POISE_EXPECT": "4"])
        #expect(settings.name == "pi1" && settings.expect == 4 && settings.site == "poise")
        #expect(
            settings.parameters.withoutServiceDefaults
                == SiteParameters(quorum: .byzantine, quietInterval: 60_000, voters: 7))
        #expect(settings.parameters.encryption == true && settings.parameters.isolation == true)
        #expect(settings.operatorKey.description == Self.key)
        #expect(settings.parameters.strategy == "headroom")
        #expect(settings.network.description == "10.99.0.0/16")
        let small = try self.settings(["POISE_NAME": "pi1", "POISE_EXPECT": "3"])
        #expect(
            small.parameters.withoutServiceDefaults == SiteParameters(quorum: .crash, quietInterval: 60_000, voters: 7))
        let other = try self.settings(["POISE_NAME": "pi1", "POISE_EXPECT": "4", "POISE_QUORUM": "crash"])
        #expect(other.parameters.withoutServiceDefaults == SiteParameters(quietInterval: 60_000, voters: 7))
    }

    @Test func anIdleIntervalKeepsItsMeaning() throws {
        let own = ["POISE_NAME": "pi1", "POISE_EXPECT": "3"]
        #expect(try !settings(own, ["--idle-interval-ms", "2000"]).parameters.isQuiet)
        #expect(try settings(own, ["--idle-interval-ms", "2000", "--quiet-interval-ms", "9000"]).parameters.isQuiet)
        #expect(
            try settings(own, ["--quiet-interval-ms", "0", "--voters", "0"]).parameters.withoutServiceDefaults
                == SiteParameters())
        #expect(failure(own, ["--voters", "3"]).contains("the number of voters is 3, neither 0 nor in 4...1000"))
        #expect(failure(own, ["--quiet-interval-ms", "10"]).contains("the quiet interval is 10"))
    }

    @Test func prefersOptionsToTheEnvironment() throws {
        let settings = try settings(
            [
                "POISE_NAME": "pi1", "POISE_EXPECT": "4", "POISE_SITE": "home", "POISE_BLOCK_INTERVAL_MS": "500",
                "POISE_ABSENT_AFTER_MS": "9000", "POISE_MOVE_DEADLINE_MS": "60000",
                "POISE_DECLARED_DEMAND_MILLICORES": "250", "POISE_MARGIN_PPM": "0", "POISE_COOL_DOWN_MS": "5000",
            ], ["--name", "pi2", "--expect", "3", "--block-interval-ms", "200"])
        #expect(settings.name == "pi2" && settings.expect == 3 && settings.site == "home")
        #expect(
            settings.parameters.withoutServiceDefaults
                == SiteParameters(
                    blockInterval: 200, idleInterval: 3_000, absentAfter: 9_000, moveDeadline: 60_000,
                    declaredDemand: 250, margin: 0,
                    coolDown: 5_000, quietInterval: 60_000, voters: 7))
    }

    @Test func appsHavePrivateAddresses() throws {
        func network(_ text: String) throws -> String {
            try settings(["POISE_NAME": "pi1", "POISE_EXPECT": "1", "POISE_NETWORK": text]).network.description
        }
        #expect(try network("192.168.50.0/24") == "192.168.50.0/24")
        for wrong in ["8.8.8.0/24", "10.99.0.1/16", "10.99.0.0/30", "172.32.0.0/16", "all"] {
            #expect(throws: SettingError.self, "\(wrong)") { try network(wrong) }
        }
    }

    @Test(
        arguments: [
            ([:], "POISE_NAME (or --name) is not set: it is this node's name in the cluster, such as pi1"),
            (
                ["POISE_NAME": "Pi 1"],
                "POISE_NAME (or --name) is \"Pi 1\": allowed are 1 to 63 of a-z, 0-9 and hyphens, with no hyphen at either end"
            ),
            (
                ["POISE_NAME": "pi1", "POISE_OPERATOR": "me"],
                "POISE_OPERATOR (or --operator) is \"me\": allowed are 64 hex digits, as `poise operator show` prints them"
            ),
            (
                ["POISE_NAME": "pi1"],
                "POISE_EXPECT (or --expect) is not set: it is the number of nodes that found the cluster, 1 to 1000"
            ),
            (
                ["POISE_NAME": "pi1", "POISE_EXPECT": "0"],
                "POISE_EXPECT is \"0\": allowed are whole numbers from 1 to 1000"
            ),
            (
                ["POISE_NAME": "pi1", "POISE_EXPECT": "1", "POISE_SITE": "-"],
                "POISE_SITE (or --site) is \"-\": allowed are 1 to 63 of a-z, 0-9 and hyphens, with no hyphen at either end"
            ),
            (
                ["POISE_NAME": "pi1", "POISE_EXPECT": "1", "POISE_STRATEGY": "magic"],
                "POISE_STRATEGY is \"magic\": allowed is balance, headroom, paper"
            ),
            (
                ["POISE_NAME": "pi1", "POISE_EXPECT": "1", "POISE_BLOCK_INTERVAL_MS": "99"],
                "POISE_BLOCK_INTERVAL_MS is \"99\": allowed are whole numbers from 100 to 60000"
            ),
        ] as [([String: String], String)])
    func reportsAWrongSetting(_ environment: [String: String], _ expected: String) {
        #expect(failure(environment) == expected)
    }
}

extension SiteParameters {
    /// These parameters without the defaults that the service adds to those of ``SiteParameters/init``.
    fileprivate var withoutServiceDefaults: SiteParameters {
        var plain = self
        (plain.strategy, plain.moveBudget, plain.isolation, plain.encryption) = ("balance", nil, nil, nil)
        return plain
    }
}
