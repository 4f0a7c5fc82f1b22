import Contracts
import Identity
import Logging
import PlannerCore
import Runtime
import Synchronization
import Transport

/// Keeps the site's state at an MQTT broker, and takes orders from there if the operator allows it.
final class HomeAssistantBridge: Sendable {
    private static let interval = Duration.seconds(5)
    /// Milliseconds without the broker after which that is a problem.
    private static let timeout: Int64 = 60_000
    /// Rounds after which values are published again, before Home Assistant lets them expire.
    private static let refreshRounds = 12
    /// Rounds for which a topic must belong to nothing before it is removed. This device may be some blocks behind the one that has published it.
    private static let strayRounds = 3

    private let service: any LocalSite
    private let address: BrokerAddress
    private let orders: AutomationOrders
    /// Why there is no connection, and since when: monotonic milliseconds.
    private let failure = Mutex<(reason: String, since: Int64)?>(nil)
    private let log = Logger(label: "mqtt")

    init(_ service: any LocalSite, _ address: BrokerAddress, runDirectory: String) {
        (self.service, self.address) = (service, address)
        orders = AutomationOrders(service, runDirectory: runDirectory)
    }

    var check: HealthCheck? {
        guard let (reason, since) = failure.withLock({ $0 }) else { return nil }
        let time = MonotonicClock.nowMilliseconds() - since
        guard time > Self.timeout else { return nil }
        return HealthCheck(
            .warn, "the MQTT broker at \(address.host):\(address.port) hasn't answered for \(time / 1_000) s: \(reason)"
        )
    }

    /// Publishes until the task is cancelled.
    func run() async throws {
        let (topics, name) = (BrokerTopics(site: service.siteName), service.deviceName)
        let broker = try BrokerConnection(
            address, name: "poise-\(topics.site)-\(name)", will: (topics.status(name), "offline"),
            filters: topics.filters, orderTopic: topics.orders(name))
        defer { broker.close() }
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { for await text in broker.orders { await self.obey(text) } }
            group.addTask {
                var strays: [String: Int] = [:]
                for round in 0... {
                    let (reason, now) = (broker.failure, MonotonicClock.nowMilliseconds())
                    self.failure.withLock { old in old = reason.map { [old] in ($0, old?.since ?? now) } }
                    if reason == nil { try await self.publish(to: broker, round, &strays) }
                    try await Task.sleep(for: Self.interval)
                }
            }
            try await group.next()
            group.cancelAll()
        }
    }

    private func entities() async -> HomeAssistantEntities? {
        guard !service.isHeld, let now = try? await service.snapshot(),
            let here = now.devices.first(where: { $0.id == service.here })
        else { return nil }
        return HomeAssistantEntities(now, site: service.siteName, here: here)
    }

    /// Publishes what the broker lacks, and removes what is gone.
    ///
    /// - Parameter strays: for how many rounds topics have belonged to nothing.
    private func publish(to broker: BrokerConnection, _ round: Int, _ strays: inout [String: Int]) async throws {
        guard let entities = await entities() else { return }
        let isPublisher = entities.isPublisher { broker.keeps("online", at: $0) }
        let own = try entities.device(entities.here).merging(isPublisher ? entities.siteAndApps() : [:]) { $1 }
        for (topic, text) in own {
            let isDue = round.isMultiple(of: Self.refreshRounds) && !topic.hasSuffix("/config")
            if isDue || !broker.keeps(text, at: topic) { broker.publish(text, to: topic) }
        }
        // A device that is cut off doesn't know what is gone.
        guard isPublisher, entities.now.standstill < 10_000 else { return strays = [:] }
        let all = Set(try entities.now.devices.flatMap { try entities.device($0).keys } + own.keys)
        let found = broker.topics.filter { !all.contains($0) && entities.topics.isPublished($0) }
        strays = Dictionary(uniqueKeysWithValues: found.map { [strays] in ($0, strays[$0, default: 0] + 1) })
        for (topic, rounds) in strays where rounds >= Self.strayRounds { broker.publish("", to: topic) }
    }

    private func obey(_ text: String) async {
        guard let action = await entities()?.action(text) else {
            return log.warning("the order \(text.prefix(80).debugDescription) names nothing")
        }
        do { try await orders.give(action) } catch { log.warning("\(text.prefix(80).debugDescription): \(error)") }
    }
}
