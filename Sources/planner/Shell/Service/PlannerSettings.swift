import ArgumentParser
import Contracts
import PlannerCore
import PlannerStorage
import Runtime

/// The options of `planner run`.
struct PlannerOptions: ParsableArguments {
    @OptionGroup var site: SiteOptions

    @Option(
        help:
            "Join an existing cluster with this invitation (POISE_INVITATION). `poise invite` creates one."
    )
    var invitation: String?

    @Option(
        help: "How many nodes found the cluster (POISE_EXPECT; required). The first block waits for all of them.")
    var expect: Int?

    @Option(
        help:
            "The range from which each app gets its own address, the same on all nodes (POISE_NETWORK; default 10.99.0.0/16). It can't be changed later. No device may use these addresses for anything else."
    )
    var network: String?

    @Option(help: "The placement strategy: headroom, balance or paper (POISE_STRATEGY; default headroom).")
    var strategy: String?

    @Option(
        help:
            "How many nodes must agree: byzantine, more than two thirds, or crash, more than half (POISE_QUORUM; default byzantine for 4 nodes and more)."
    )
    var quorum: String?

    @Option(
        help:
            "Whether a new cluster keeps the networks of Compose files apart: on or off (POISE_ISOLATION; default on)."
    )
    var isolation: String?

    @Option(
        help:
            "Whether a new cluster encrypts the traffic of apps between devices: on or off (POISE_ENCRYPTION; default on)."
    )
    var encryption: String?

    @Option(help: "Milliseconds between two blocks (POISE_BLOCK_INTERVAL_MS; default 1000).")
    var blockIntervalMs: Int?

    @Option(
        help:
            "Milliseconds between two blocks that only hold reports, such as while an app starts or moves (POISE_IDLE_INTERVAL_MS; default 3000)."
    )
    var idleIntervalMs: Int?

    @Option(
        help:
            "Milliseconds between two blocks while nothing happens; with 0 the idle interval always holds (POISE_QUIET_INTERVAL_MS; default 60000, or 0 if the idle interval is set). It spares the SD card."
    )
    var quietIntervalMs: Int?

    @Option(help: "How many nodes vote at most, from 4; 0 for all (POISE_VOTERS; default 7).")
    var voters: Int?

    @Option(
        help:
            "Milliseconds without a report after which a node is absent and its apps start elsewhere (POISE_ABSENT_AFTER_MS; default 5000)."
    )
    var absentAfterMs: Int?

    @Option(
        help: "Milliseconds that a move may take after its pre-copy (POISE_MOVE_DEADLINE_MS; default 120000).")
    var moveDeadlineMs: Int?

    @Option(
        help:
            "The CPU time that an app is assumed to need until it is measured, in thousandths of a core (POISE_DECLARED_DEMAND_MILLICORES; default 100)."
    )
    var declaredDemandMillicores: Int?

    @Option(
        help:
            "How much a move must improve the balance, in parts per million of a node (POISE_MARGIN_PPM; default 69000)."
    )
    var marginPpm: Int?

    @Option(
        help: "Milliseconds after a move before the same app moves again (POISE_COOL_DOWN_MS; default 60000).")
    var coolDownMs: Int?

    @Option(
        help:
            "The size of the chain on disk, in bytes, beyond which old blocks are deleted (POISE_CHAIN_BYTES; default 268435456, at least 16777216)."
    )
    var chainBytes: Int?
}

/// The validated settings of the service.
struct PlannerSettings: Sendable, Equatable {
    var name: String
    var site: String
    var operatorKey: PublicKey
    /// If this node joins an existing site.
    var invitation: InvitationToken?
    /// How many nodes found the site.
    var expect: Int
    /// For the genesis. All founding nodes must have the same.
    var parameters: SiteParameters
    /// The addresses of the apps, for the genesis.
    var network: IPv4Network
    /// Old blocks are deleted when the chain is larger.
    var chainBytes: Int

    /// - Throws: `SettingError`.
    init(_ options: PlannerOptions, _ settings: Settings) throws {
        let own = try SiteSettings(options.site, settings)
        guard let operatorKey = own.operatorKey else {
            throw SettingError(
                "POISE_OPERATOR (or --operator) is not set: it is the public half of the operator's key: `poise operator create` creates one"
            )
        }
        (name, site, self.operatorKey) = (own.name, own.site, operatorKey)
        let token = try settings.optional("invitation", flag: options.invitation)
        invitation = if let token { try Self.invitation(token, name: name, site: site) } else { nil }
        guard
            let expect = try settings.optionalInteger("expect", flag: options.expect, in: 1...Genesis.memberLimit)
                ?? (invitation == nil ? nil : 1)
        else {
            throw SettingError(
                "POISE_EXPECT (or --expect) is not set: it is the number of nodes that found the cluster, 1 to \(Genesis.memberLimit)"
            )
        }
        self.expect = expect
        network = try settings.parsed("network", flag: options.network, Self.network) ?? .standard
        chainBytes = try settings.integer(
            "chain-bytes", flag: options.chainBytes, default: ChainStore.defaultLimit, in: 16 << 20...1 << 42)
        let usual = SiteParameters()
        func number(_ key: String, _ flag: Int?, _ value: Int64, _ range: ClosedRange<Int>) throws -> Int64 {
            Int64(try settings.integer(key, flag: flag, default: Int(value), in: range))
        }
        let usualQuorum = QuorumRule.standard(members: expect)
        let rule = try settings.choice(
            "quorum", flag: options.quorum, default: usualQuorum.rawValue, of: QuorumRule.allCases.map(\.rawValue))
        let quorum = QuorumRule(rawValue: rule) ?? usualQuorum
        let blockInterval = try number(
            "block-interval-ms", options.blockIntervalMs, usual.blockInterval, 100...60_000)
        parameters = SiteParameters(
            strategy: try settings.choice(
                "strategy", flag: options.strategy, default: HeadroomStrategy.name, of: Strategies.names),
            quorum: quorum, blockInterval: blockInterval,
            idleInterval: try number(
                "idle-interval-ms", options.idleIntervalMs, max(blockInterval, usual.idleInterval),
                Int(blockInterval)...60_000),
            absentAfter: try number("absent-after-ms", options.absentAfterMs, usual.absentAfter, 3_000...3_600_000),
            moveDeadline: try number(
                "move-deadline-ms", options.moveDeadlineMs, usual.moveDeadline, 10_000...3_600_000),
            declaredDemand: try number(
                "declared-demand-millicores", options.declaredDemandMillicores, usual.declaredDemand, 1...64_000),
            margin: try number("margin-ppm", options.marginPpm, usual.margin, 0...1_000_000),
            coolDown: try number("cool-down-ms", options.coolDownMs, usual.coolDown, 0...3_600_000))
        // Whoever has set an idle interval expects blocks that often.
        let hasIdleInterval =
            try settings.optionalInteger("idle-interval-ms", flag: options.idleIntervalMs, in: 0...60_000) != nil
        let quiet = try number(
            "quiet-interval-ms", options.quietIntervalMs, hasIdleInterval ? 0 : SiteParameters.standardQuietInterval,
            0...600_000)
        let voters = try number(
            "voters", options.voters, Int64(SiteParameters.standardVoters), 0...Genesis.memberLimit)
        (parameters.quietInterval, parameters.voters) = (quiet == 0 ? nil : quiet, voters == 0 ? nil : Int(voters))
        let isolation = try settings.choice("isolation", flag: options.isolation, default: "on", of: ["on", "off"])
        let encryption = try settings.choice("encryption", flag: options.encryption, default: "on", of: ["on", "off"])
        parameters.isolation = isolation == "off" ? nil : true
        parameters.encryption = encryption == "off" ? nil : true
        do { _ = try SiteParameters(encoded: parameters.encoded) } catch {
            throw SettingError("POISE_QUIET_INTERVAL_MS or POISE_VOTERS is wrong: \(error)")
        }
    }

    private static func network(_ text: String) throws -> IPv4Network {
        let ranges = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"].compactMap(IPv4Network.init)
        guard let network = IPv4Network(text), ranges.contains(where: { $0.contains(network.base) }) else {
            throw SettingError(
                "\"\(text.prefix(80))\" is no private network: allowed are 8 to 29 bits of 10.0.0.0/8, 172.16.0.0/12 or 192.168.0.0/16, such as 10.99.0.0/16"
            )
        }
        return network
    }

    private static func invitation(_ text: String, name: String, site: String) throws -> InvitationToken {
        let token: InvitationToken
        do { token = try InvitationToken(text: text) } catch {
            throw SettingError(
                "POISE_INVITATION (or --invitation) is not an invitation (\(error)): copy the whole line that `poise invite` printed"
            )
        }
        guard token.invitation.name == name, token.invitation.site == site else {
            throw SettingError(
                "POISE_INVITATION is for \(token.invitation.name) of cluster \(token.invitation.site), but this node is \(name) of \(site): set POISE_NAME and POISE_SITE to the values of the invitation"
            )
        }
        return token
    }
}
