import Contracts
import Identity
import PlannerCore
import SimulationKernel

/// What a quiet site without apps costs each of its devices.
public struct IdleCosts: Codable, Sendable {
    public var devices: Int
    /// Of each device in a second, on average. Bytes are those that gossip sends, without TCP and TLS.
    public var bytes: Double
    public var signaturesMade: Double
    public var signaturesChecked: Double
    /// Of the site in a minute.
    public var blocks: Double
    /// The most connections of a device.
    public var peers: Int
}

extension SimulatedSite {
    /// Milliseconds in which a site must come to rest.
    private static let settlingLimit: Int64 = 300_000

    /// - Parameter minutes: for how long it measures once the site is at rest.
    /// - Returns: nil if a rule was broken, or the site has not come to rest.
    public static func idleCosts(devices: Int, minutes: Int) -> IdleCosts? {
        var options = Options.calm(devices: devices)
        (options.isQuiet, options.parameters, options.snapshotInterval) = (
            true, SiteParameters(), SnapshotSchedule.interval
        )
        // It sends nothing to other devices while there are no apps.
        options.services.remove(.migrator)
        let (site, cache) = (SimulatedSite(seed: 1, options: options), SodiumCache())
        defer { site.end() }
        return cache.use { site.measureIdle(Int64(minutes) * 60_000, cache) }
    }

    private func measureIdle(_ duration: Int64, _ cache: SodiumCache) -> IdleCosts? {
        found()
        // The statuses and the connections of the start must have ended, too.
        var restsSince: Int64 = 0
        while time.now - restsSince < 20_000 {
            run(until: time.now + 1_000)
            guard checker.violations.isEmpty, time.now < Self.settlingLimit else { return nil }
            if checker.chain?.state.isAtRest != true { restsSince = time.now }
        }
        let (height, verifications) = (checker.chain?.state.height ?? 0, cache.verifications)
        blockLog = BlockLog()
        run(until: time.now + duration)
        guard checker.violations.isEmpty, let log = blockLog, let last = checker.chain?.state.height else { return nil }
        func each(_ count: Int) -> Double { Double(count) / Double(devices.count) / Double(duration) * 1_000 }
        let peers = devices.map { $0.gossip.machine?.peerStates(now: $0.now).count(where: \.connected) ?? 0 }
        return IdleCosts(
            devices: devices.count, bytes: each(log.all.bytes), signaturesMade: each(log.signatures),
            signaturesChecked: each(cache.verifications - verifications),
            blocks: Double(last - height) * 60_000 / Double(duration), peers: peers.max() ?? 0)
    }

    /// Gives all devices a signed genesis. A real site of this size has grown by invitations, which would take the simulation hours.
    private func found() {
        foundedChain = try? Chain(genesis: found(by: devices, with: parameters, format: SiteFormat.newest))
        for device in devices {
            device.gossip.peers = []
            addresses[device.id] = device.gossipAddress
        }
    }

    /// With what the chain of a site that has grown would know: all addresses, and a report of each device.
    func withAddresses(_ quiet: QuietSite) -> QuietSite {
        var quiet = quiet
        if quiet.devices.contains(where: { $0.address == nil }) {
            quiet.reportInterval = SiteParameters.standardQuietInterval
        }
        for index in quiet.devices.indices { quiet.devices[index].address = addresses[quiet.devices[index].id] }
        return quiet
    }
}
