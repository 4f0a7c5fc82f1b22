import Contracts
import PlannerCore
import Runtime
import Transport

/// The names of a site's topics at a broker.
struct BrokerTopics {
    let site: String

    /// The values of the site. Those of devices and apps lie below it.
    var root: String { "poise/\(site)" }
    /// They match all topics of the site.
    var filters: [String] { ["\(root)/#", configuration("+", "+")] }

    func status(_ device: String) -> String { "\(root)/\(device)/status" }
    /// Where a device takes orders: texts such as `restart counter`.
    func orders(_ device: String) -> String { "\(root)/\(device)/order" }
    func configuration(_ kind: String, _ id: String) -> String {
        "homeassistant/\(kind)/poise_\(site.replacing(".", with: "_"))/\(id)/config"
    }

    /// Whether a topic that ``filters`` match has the form of one that a device publishes.
    func isPublished(_ topic: String) -> Bool {
        let parts = topic.split(separator: "/")
        return parts.count != 4
            ? parts.count < 4 || parts[0] == "homeassistant" : parts[2] == "apps" || parts[3] == "status"
    }
}

/// What a device publishes, so that Home Assistant shows the site by itself (its MQTT discovery): texts by their topics.
///
/// Each device publishes its own state. One of them also publishes the site and the apps, so an app stays the same thing when it moves,
/// and when its device is lost. All that a device has published is unavailable when its connection ends.
struct HomeAssistantEntities {
    /// Seconds after which a value is too old. The broker may have lost its power with the devices, and then still says that they are online.
    private static let lifetime = Document.number(180)

    let now: SiteSnapshot
    let here: NodeStatus
    let topics: BrokerTopics
    let things: Things
    /// What programs may order: see ``Delegation``.
    private let rights: Delegation.Actions

    init(_ now: SiteSnapshot, site: String, here: NodeStatus) {
        (self.now, self.here, topics, things) = (now, here, BrokerTopics(site: site), Things(now: now, site: site))
        rights = now.state.automationRights?.actions ?? []
    }

    /// Whether this device publishes the site and the apps: it is the first of those that are connected to the broker.
    ///
    /// - Parameter isOnline: whether the broker says so at a device's status topic.
    func isPublisher(_ isOnline: (String) -> Bool) -> Bool {
        // A device that is cut off still sees the site as it was. It must not write over what a device with new blocks knows.
        let isStopped = now.problems.first?.kind == .stopped
        let candidates = now.devices.filter { device in
            device.id == here.id || !device.absent && isOnline(topics.status(device.name))
        }
        guard !isStopped || candidates.allSatisfy({ $0.id == here.id || $0.reachable }) else { return false }
        return candidates.first { $0.id == here.id || $0.reachable }?.id == here.id
    }

    /// One of Home Assistant's devices, with its entities.
    private struct Thing {
        let id, topic, status: String
        let device: Document
        var entities: [(kind: String, field: String, title: String, more: [String: Document])] = []
    }

    private func thing(_ kind: String, _ name: String, _ topic: String, model: String, from publisher: String) -> Thing
    {
        let id = things.id(kind, name)
        var device: Document = [
            "identifiers": .list([.text(id)]), "name": .text(name), "manufacturer": "Poise", "model": .text(model),
        ]
        if kind == "device" { device["sw_version"] = .text(poiseVersion) }
        return Thing(id: id, topic: topic, status: topics.status(publisher), device: device)
    }

    /// - Throws: `EncodingError`.
    private func texts(_ thing: Thing, _ values: Document, _ problems: [SiteProblem]) throws -> [String: String] {
        var values = values
        values["problem"] = .text(problems.isEmpty ? "OFF" : "ON")
        values["text"] = .text(problems.prefix(20).map(\.text).joined(separator: "; "))
        var all = [thing.topic: values]
        let problem: [String: Document] = ["device_class": "problem", "json_attributes_topic": .text(thing.topic)]
        for (kind, field, title, more) in thing.entities + [("binary_sensor", "problem", "Problem", problem)] {
            var entity = Document.map(more)
            (entity["name"], entity["unique_id"]) = (.text(title), .text("\(thing.id)-\(field)"))
            (entity["device"], entity["availability_topic"]) = (thing.device, .text(thing.status))
            if kind != "button" {
                entity["state_topic"] = .text(thing.topic)
                entity["value_template"] = .text("{{ value_json.\(field) }}")
            }
            if kind.hasSuffix("sensor") { entity["expire_after"] = Self.lifetime }
            all[topics.configuration(kind, "\(thing.id)-\(field)")] = entity
        }
        return try all.mapValues { String(decoding: try JSON.encode($0), as: UTF8.self) }
    }

    /// What this member publishes of itself.
    func device(_ status: NodeStatus) throws -> [String: String] {
        let (name, load) = (status.name, now.state.nodes[status.id]?.report?.load)
        let temperature = load?.condition?.temperature
        var thing = thing("device", name, "\(topics.root)/\(name)", model: load?.facts.architecture ?? "", from: name)
        let percent: [String: Document] = ["unit_of_measurement": "%", "state_class": "measurement"]
        thing.entities = ["Processor", "Memory", "Disk"].map { ("sensor", $0.lowercased(), $0, percent) }
        if temperature != nil {
            let degrees: [String: Document] = [
                "unit_of_measurement": "°C", "device_class": "temperature", "state_class": "measurement",
            ]
            thing.entities.append(("sensor", "temperature", "Temperature", degrees))
        }
        if rights.contains(.drain) {
            let orders: [String: Document] = [
                "command_topic": .text(topics.orders(name)), "payload_on": .text("drain \(name)"),
                "payload_off": .text("undrain \(name)"), "state_on": "ON", "state_off": "OFF",
            ]
            thing.entities.append(("switch", "drained", "Without apps", orders))
        }
        let values: Document = [
            "processor": .percent(load?.device.cpu), "memory": .percent(load?.usedMemory),
            "disk": .percent(load?.condition?.diskUsed.map(Int.init)),
            "temperature": temperature.map { .number(Double($0 / 100) / 10) } ?? .none,
            "drained": .text(status.drained ? "ON" : "OFF"),
        ]
        var all = try texts(thing, values, now.problems.filter { $0.device == name })
        all[thing.status] = "online"
        return all
    }

    func siteAndApps() throws -> [String: String] {
        let site = thing("site", topics.site, topics.root, model: "Site", from: here.name)
        let problems = now.problems.filter { !$0.isWarning }
        var all = try texts(site, ["count": .number(Double(problems.count))], problems)
        for app in now.apps { all.merge(try self.app(app)) { $1 } }
        return all
    }

    private func app(_ app: AppStatus) throws -> [String: String] {
        var thing = thing("app", app.name, "\(topics.root)/apps/\(app.name)", model: app.image, from: here.name)
        thing.entities = [
            ("sensor", "state", "State", ["json_attributes_topic": .text(thing.topic), "icon": "mdi:application-cog"])
        ]
        for button in NamedOrder.appButtons where rights.contains(button.right) {
            var order: [String: Document] = [
                "command_topic": .text(topics.orders(here.name)), "payload_press": .text("\(button.name) \(app.name)"),
            ]
            if button.right == .restart { order["device_class"] = "restart" }
            thing.entities.append(("button", button.name, button.title, order))
        }
        let values: Document = [
            "state": .text(app.state ?? ""), "device": app.node.map { .text($0) } ?? .none,
            "reason": .text(app.reason), "address": app.address.map { .text("\($0)") } ?? .none,
        ]
        return try texts(thing, values, now.problems.filter { $0.app == app.name })
    }

    /// An order that a program has written; nil if it is none.
    func action(_ order: String) -> Order.Action? {
        let words = order.split(separator: " ").map(String.init)
        guard words.count == 2, words[0] != "move" else { return nil }
        let device = now.devices.first { $0.name == words[1] }?.id
        return try? NamedOrder(kind: words[0], app: words[1], node: device).action()
    }
}
