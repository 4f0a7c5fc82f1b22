import Contracts
import Logging
import MigratorCore
import MigratorStorage
import Runtime

/// Lets the new clients of an app wait while one version has stopped and the next doesn't listen yet.
///
/// A client of TCP repeats its first packet until it gets an answer. So this drops such packets while the earlier
/// version stops, and then all that would tell the client to give up. Both end by themselves.
struct WaitingClients: NetworkObject {
    private static let table = "ip poise_updates"
    /// Seconds: Docker's usual time to stop, and how long the next version may take until it listens.
    private static let (usualStopTime, startTime): (Int64, Int64) = (10, 120)
    /// For the requests that the earlier version has accepted. Many programs end at once when they get the signal.
    private static let drainTime = Duration.seconds(2)

    private static let rules = """
        table \(table) {
            set stopping { type ipv4_addr; flags timeout; }
            set starting { type ipv4_addr; flags timeout; }
        }
        flush table \(table)
        table \(table) {
            chain openings {
                type filter hook postrouting priority filter;
                ip daddr @stopping tcp flags & (syn | ack) == syn drop
            }
            chain refusals {
                type filter hook prerouting priority raw - 1;
                ip saddr @starting tcp flags & (rst | ack) == rst | ack tcp sequence 0 drop
            }
            chain errors {
                type filter hook output priority filter;
                icmp type destination-unreachable icmp code host-unreachable ct reply ip saddr @starting drop
            }
        }

        """

    /// - Parameters:
    ///   - placement: the clients wait only if it has the container's next version on this device.
    ///   - stop: ends the earlier version.
    func hold<T>(of container: AppContainer, _ placement: Placement?, during stop: () async throws -> T) async throws
        -> T
    {
        guard container.state == .running, !container.isOnTrial, !container.isSetAside,
            let next = placement?.apps.first(where: { $0.specification.name == container.app }),
            next.node == placement?.here, next.replaces != nil, container.incarnation < next.incarnation,
            next.specification.network == .site, next.specification.networkOwner == nil
        else { return try await stop() }
        let address = next.address
        let seconds = max(next.specification.options.stopTime, Self.usualStopTime) + Self.startTime
        await Self.run(Self.rules + Self.set("stopping", address, seconds) + Self.set("starting", address, seconds))
        let result: Result<T, any Error>
        do {
            try await Self.drain(address)
            result = .success(try await stop())
        } catch { result = .failure(error) }
        await Self.run(Self.set("stopping", address, nil) + Self.set("starting", address, Self.startTime))
        return try result.get()
    }

    private static func drain(_ address: IPv4Address) async throws {
        let question = ["conntrack", "--dump", "--proto", "tcp", "--state", "ESTABLISHED", "--reply-src", "\(address)"]
        let end = ContinuousClock.now + drainTime
        while .now < end, (try? await runBlocking { try SystemProgram.run(question) })?.contains("ESTABLISHED") == true
        {
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    /// - Parameter seconds: nil removes the address. It can only be deleted if it is there.
    private static func set(_ name: String, _ address: IPv4Address, _ seconds: Int64?) -> String {
        let element = "element \(table) \(name) { \(address)"
        return "add \(element) }\ndelete \(element) }\n" + (seconds.map { "add \(element) timeout \($0)s }\n" } ?? "")
    }

    /// The update goes on without it. It also runs in a task that was cancelled.
    private static func run(_ script: String) async {
        do {
            _ = try await Task { try await runBlocking { try SystemProgram.run("nft", "-f", "-", input: script) } }
                .value
        } catch { Logger(label: "network").warning("clients can't wait for an update: \(error)") }
    }

    /// Only the first update on this device makes it.
    func apply(_ change: NetworkChange) {}

    func remove() throws { try removeTable(Self.table) }
}
