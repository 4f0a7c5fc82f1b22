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
    /// Seconds without the broker after which that is a problem.
    private static let patience: Int64 = 60_000

    private let service: any LocalSite
    private let address: BrokerAddress
    private let orders: AutomationOrders
    /// When the broker was there last, monotonic milliseconds.
    private let connectedAt = Mutex(MonotonicClock.nowMilliseconds())
    /// What the broker has from this device.
    private let published = Mutex<[String: String]>([:])
    private let log = Logger(label: "mqtt")

    init(_ service: any LocalSite, _ address: BrokerAddress, runDirectory: String) {
        (self.service, self.address) = (service, address)
        orders = AutomationOrders(service, runDirectory: runDirectory)
    }

    var check: HealthCheck? {
        let silence = MonotonicClock.nowMilliseconds() - connectedAt.withLock { $0 }
        guard silence > Self.patience else { return nil }
        return HealthCheck(
            .warn, "the MQTT broker at \(address.host):\(address.port) hasn't answered for \(silence / 1_000) s")
    }

    /// Publishes until the task is cancelled.
    func run() async throws {
        let (site, name) = (service.siteName, service.deviceName)
        let broker = try BrokerConnection(
            address, name: "poise-\(site)-\(name)", will: (HomeAssistantEntities.statusTopic(site, name), "offline"))
        while !broker.start() { try await Task.sleep(for: .seconds(10)) }
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                for await event in broker.events {
                    switch event {
                    case .connected:
                        self.published.withLock { $0 = [:] }
                        broker.subscribe(to: "poise/\(site)/\(name)/order")
                    case .message(_, let text): await self.obey(text)
                    }
                }
            }
            group.addTask {
                while true {
                    if broker.isConnected {
                        self.connectedAt.withLock { $0 = MonotonicClock.nowMilliseconds() }
                        try await self.publish(to: broker)
                    }
                    try await Task.sleep(for: Self.interval)
                }
            }
            try await group.next()
            group.cancelAll()
        }
    }

    private func entities() async -> HomeAssistantEntities? {
        guard let (state, devices) = try? await service.read({ ($0.state, $0.nodeStatuses) }), let state,
            let here = state.members.first(where: { $0.id == service.here })
        else { return nil }
        let site = service.siteName
        return HomeAssistantEntities(
            state: state, things: Things(state: state, devices: devices, site: site, base: ""), site: site, here: here,
            rights: state.automationRights?.actions ?? [])
    }

    /// Publishes what has changed, and removes what is gone.
    private func publish(to broker: BrokerConnection) async throws {
        guard let entities = await entities() else { return }
        let new = try entities.topics()
        let old = published.withLock { old in
            defer { old = new }
            return old
        }
        for (topic, text) in new where old[topic] != text { broker.publish(text, to: topic) }
        // An empty text removes a topic. If another device publishes the apps from now on, they must stay.
        guard entities.publishesApps else { return }
        for topic in old.keys where new[topic] == nil { broker.publish("", to: topic) }
    }

    private func obey(_ text: String) async {
        guard let action = await entities()?.action(text) else {
            return log.warning("the order \(text.prefix(80).debugDescription) names nothing")
        }
        do { try await orders.give(action) } catch { log.warning("\(text.prefix(80)): \(error)") }
    }
}
