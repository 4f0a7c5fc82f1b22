import Contracts
import PlannerCore
import Runtime
import Transport

/// What a device publishes, so that Home Assistant shows the site by itself (its MQTT discovery): texts by their topics.
///
/// Each device publishes its own state. The first device that is present also publishes the apps, so an app stays the same thing when it moves,
/// and when its device is lost.
struct HomeAssistantEntities {
    let state: SiteState
    let things: Things
    let site: String
    let here: Member
    /// What programs may order: see ``Delegation``.
    let rights: Delegation.Actions

    /// Where this device takes orders: texts such as `restart counter`.
    var orderTopic: String { "poise/\(site)/\(here.name)/order" }
    static func statusTopic(_ site: String, _ device: String) -> String { "poise/\(site)/\(device)/status" }

    var publishesApps: Bool { state.members.first { state.nodes[$0.id]?.absent == false }?.id == here.id }

    /// - Throws: `EncodingError`.
    func topics() throws -> [String: String] {
        var all = try device()
        guard publishesApps else { return all }
        for app in state.appStatuses { all.merge(try self.app(app)) { $1 } }
        return all
    }

    private func device() throws -> [String: String] {
        guard let status = things.devices.first(where: { $0.id == here.id }) else { return [:] }
        let (name, id, topic) = (here.name, things.id("device", here.name), "poise/\(site)/\(here.name)")
        let load = state.nodes[here.id]?.report?.load
        let condition = load?.condition
        let problems = state.problems.filter {
            $0.id.hasSuffix("/\(name)") && !$0.id.hasPrefix("failed/") && !$0.id.hasPrefix("waiting/")
        }
        let values: Document = [
            "processor": .percent(load?.device.cpu),
            "memory": .percent(condition?.memoryUsed.map(Int.init) ?? load?.device.ram),
            "disk": .percent(condition?.diskUsed.map(Int.init)),
            "temperature": condition?.temperature.map { .number(Double($0 / 100) / 10) } ?? .none,
            "problem": .text(problems.isEmpty ? "OFF" : "ON"),
            "text": .text(problems.map(\.text).joined(separator: "; ")),
            "drained": .text(status.drained ? "ON" : "OFF"),
        ]
        var all = [topic: try Self.text(values), Self.statusTopic(site, name): "online"]
        let thing: Document = [
            "identifiers": .list([.text(id)]), "name": .text(name), "manufacturer": "Poise",
            "model": .text(load?.facts.architecture ?? ""), "sw_version": .text(poiseVersion),
        ]
        func add(_ kind: String, _ field: String, _ title: String, _ more: [String: Document]) throws {
            let entity: [String: Document] = [
                "name": .text(title), "unique_id": .text("\(id)-\(field)"), "device": thing,
                "state_topic": .text(topic),
                "value_template": .text("{{ value_json.\(field) }}"),
                "availability_topic": .text(Self.statusTopic(site, name)),
            ]
            all[configuration(kind, id, field)] = try Self.text(.map(entity.merging(more) { $1 }))
        }
        let percent: [String: Document] = ["unit_of_measurement": "%", "state_class": "measurement"]
        try add("sensor", "processor", "Processor", percent)
        try add("sensor", "memory", "Memory", percent)
        try add("sensor", "disk", "Disk", percent)
        if condition?.temperature != nil {
            try add(
                "sensor", "temperature", "Temperature",
                ["unit_of_measurement": "°C", "device_class": "temperature", "state_class": "measurement"])
        }
        try add(
            "binary_sensor", "problem", "Problem",
            ["device_class": "problem", "json_attributes_topic": .text(topic)])
        if rights.contains(.drain) {
            try add(
                "switch", "drained", "Without apps",
                [
                    "command_topic": .text(orderTopic), "payload_on": .text("drain \(name)"),
                    "payload_off": .text("undrain \(name)"), "state_on": "ON", "state_off": "OFF",
                ])
        }
        return all
    }

    private func app(_ app: AppStatus) throws -> [String: String] {
        let (id, topic) = (things.id("app", app.name), "poise/\(site)/apps/\(app.name)")
        let thing: Document = [
            "identifiers": .list([.text(id)]), "name": .text(app.name), "manufacturer": "Poise",
            "model": .text(app.image),
        ]
        var all = [
            topic: try Self.text([
                "state": .text(app.phase.rawValue), "device": app.node.map { .text($0) } ?? .none,
                "reason": .text(app.reason), "address": app.address.map { .text("\($0)") } ?? .none,
            ]),
            configuration("sensor", id, "state"): try Self.text([
                "name": "State", "unique_id": .text("\(id)-state"), "device": thing, "state_topic": .text(topic),
                "value_template": "{{ value_json.state }}", "json_attributes_topic": .text(topic),
                "icon": "mdi:application-cog",
            ]),
        ]
        if rights.contains(.restart) {
            all[configuration("button", id, "restart")] = try Self.text([
                "name": "Restart", "unique_id": .text("\(id)-restart"), "device": thing,
                "command_topic": .text(orderTopic), "payload_press": .text("restart \(app.name)"),
                "device_class": "restart",
            ])
        }
        return all
    }

    private func configuration(_ kind: String, _ id: String, _ field: String) -> String {
        "homeassistant/\(kind)/poise_\(site.replacing(".", with: "_"))/\(id)-\(field)/config"
    }

    private static func text(_ document: Document) throws -> String {
        String(decoding: try JSON.encode(document), as: UTF8.self)
    }

    /// An order that a program has written; nil if it is none.
    func action(_ order: String) -> Order.Action? {
        let words = order.split(separator: " ").map(String.init)
        guard words.count == 2 else { return nil }
        let device = state.members.first { $0.name == words[1] }?.id
        return switch words[0] {
        case "restart": .restart(app: words[1])
        case "drain": device.map { .drain($0) }
        case "undrain": device.map { .undrain($0) }
        default: nil
        }
    }
}
