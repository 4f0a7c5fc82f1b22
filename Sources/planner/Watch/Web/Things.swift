import Contracts
import Identity
import PlannerCore
import Runtime
import Transport

/// The descriptions of a site's devices and apps, and their values.
struct Things {
    let now: SiteSnapshot
    let site: String
    /// What the addresses begin with.
    var base = ""
    /// What lets this client hear the events of a thing, by its ID.
    var ticket: (String) -> String = { _ in "" }

    private var state: SiteState { now.state }
    private var devices: [NodeStatus] { now.devices }
    private var apps: [AppStatus] { now.apps }

    private static let context: Document = [
        "https://www.w3.org/2022/wot/td/v1.1",
        [
            "saref": "https://saref.etsi.org/core/", "sosa": "http://www.w3.org/ns/sosa/",
            "om": "http://www.ontology-of-units-of-measure.org/resource/om-2/",
        ],
    ]

    /// An app keeps its ID when it moves.
    func id(_ kind: String, _ name: String) -> String {
        let bytes = Digest(of: Array("\(state.site)/\(kind)/\(name)".utf8), domain: "poise/thing/1").bytes
        var digits = Array(Hex.encode(bytes.prefix(16)))
        // RFC 9562: version 8, for numbers of one's own.
        digits[12] = "8"
        digits[16] = "8"
        let text = String(digits)
        func part(_ from: Int, _ to: Int) -> Substring { text.dropFirst(from).prefix(to - from) }
        return "\(part(0, 8))-\(part(8, 12))-\(part(12, 16))-\(part(16, 20))-\(part(20, 32))"
    }

    var all: [Document] { devices.map(device) + apps.map(app) }

    func thing(_ id: String) -> Document? {
        devices.first { self.id("device", $0.name) == id }.map(device)
            ?? apps.first { self.id("app", $0.name) == id }.map(app)
    }

    func value(of property: String, in id: String) -> Document? {
        if let device = devices.first(where: { self.id("device", $0.name) == id }) {
            return deviceValues(device).first { $0.name == property }?.value
        }
        if let app = apps.first(where: { self.id("app", $0.name) == id }) {
            return appValues(app).first { $0.name == property }?.value
        }
        return nil
    }

    /// The device or app with this ID.
    func name(of id: String) -> String? {
        devices.first { self.id("device", $0.name) == id }?.name ?? apps.first { self.id("app", $0.name) == id }?.name
    }

    func action(_ name: String, of id: String) -> Order.Action? {
        if let device = devices.first(where: { self.id("device", $0.name) == id }) {
            return deviceActions(device).first { $0.name == name }?.order
        }
        return apps.first { self.id("app", $0.name) == id }.flatMap { app in
            appActions(app).first { $0.name == name }?.order
        }
    }

    // MARK: Descriptions

    private struct Action {
        var name: String
        var title: String
        var order: Order.Action
    }

    private func deviceActions(_ node: NodeStatus) -> [Action] {
        [
            Action(name: "drain", title: "Move its apps away", order: .drain(node.id)),
            Action(name: "undrain", title: "Give it apps again", order: .undrain(node.id)),
        ]
    }

    private func appActions(_ app: AppStatus) -> [Action] {
        NamedOrder.appButtons.map { Action(name: $0.name, title: $0.title, order: $0.action(app.name)) }
    }

    private struct Property {
        var name: String
        var title: String
        var type: String
        var unit: String?
        var meaning: String?
        var value: Document
    }

    private func deviceValues(_ node: NodeStatus) -> [Property] {
        let load = state.nodes[node.id]?.report?.load
        let condition = load?.condition
        return [
            Property(
                name: "present", title: "Whether the device answers", type: "boolean", meaning: "saref:OnOffState",
                value: .truth(node.present)),
            Property(
                name: "processorLoad", title: "CPU time in use", type: "number", unit: "om:percent",
                meaning: "sosa:ObservableProperty", value: .percent(load?.device.cpu)),
            Property(
                name: "memoryLoad", title: "Memory in use", type: "number", unit: "om:percent",
                meaning: "sosa:ObservableProperty",
                value: .percent(load?.usedMemory)),
            Property(
                name: "temperature", title: "Temperature of the CPU", type: "number", unit: "om:degreeCelsius",
                meaning: "saref:Temperature", value: condition?.temperature.map { .number(Double($0) / 1_000) } ?? .none
            ),
            Property(
                name: "apps", title: "Names of the apps that run there", type: "array",
                value: .list(node.apps.map { .text($0) })),
            problems { $0.device == node.name },
        ]
    }

    private func appValues(_ app: AppStatus) -> [Property] {
        [
            Property(
                name: "state", title: "What the app does", type: "string", meaning: "saref:State",
                value: .text(app.state ?? "")),
            Property(
                name: "device", title: "The device that runs it", type: "string", meaning: "sosa:isHostedBy",
                value: app.node.map { .text($0) } ?? .none),
            Property(
                name: "processorLoad", title: "CPU cores in use", type: "number",
                meaning: "sosa:ObservableProperty",
                value: app.cpuMillicores.map { .number(Double($0) / 1_000) } ?? .none),
            Property(
                name: "memory", title: "Memory in use", type: "number", unit: "om:byte",
                meaning: "sosa:ObservableProperty", value: .number(Double(app.memoryBytes ?? 0))),
            problems { $0.app == app.name },
        ]
    }

    private func problems(where isOwn: (SiteProblem) -> Bool) -> Property {
        Property(
            name: "problems", title: "What is wrong", type: "array",
            value: .list(now.problems.filter(isOwn).map { .text($0.text) }))
    }

    private func device(_ node: NodeStatus) -> Document {
        describe(
            id("device", node.name), node.name, "A device of the cluster \(site).", ["saref:Device", "sosa:Platform"],
            deviceValues(node), deviceActions(node))
    }

    private func app(_ app: AppStatus) -> Document {
        let own = describe(
            id("app", app.name), app.name,
            "An app of the cluster \(site). It keeps this name when it moves to another device.",
            ["saref:Service"], appValues(app), appActions(app))
        guard let offer = state.apps[app.name].flatMap({ AppOffer($0.specification, site: base) }) else { return own }
        return offer.completing(own)
    }

    private func describe(
        _ id: String, _ title: String, _ text: String, _ types: [String], _ properties: [Property], _ actions: [Action]
    ) -> Document {
        // Not all clients know the field `base`.
        let path = "\(base)things/\(id)"
        var all: [String: Document] = [:]
        for property in properties {
            var entry: [String: Document] = [
                "title": .text(property.title), "type": .text(property.type), "readOnly": .truth(true),
                "forms": [
                    [
                        "href": .text("\(path)/properties/\(property.name)"), "contentType": "application/json",
                        "op": "readproperty",
                    ]
                ],
            ]
            if let unit = property.unit { entry["unit"] = .text(unit) }
            if let meaning = property.meaning { entry["@type"] = .text(meaning) }
            all[property.name] = .map(entry)
        }
        var fields: [String: Document] = [
            "id": .text("urn:uuid:\(id)"), "title": .text(title), "description": .text(text),
            "@type": .list(types.map { .text($0) }), "properties": .map(all),
            "events": [
                "happened": [
                    "title": "It moves, fails, falls silent or is back",
                    "data": [
                        "type": "object",
                        "properties": [
                            "time": ["type": "integer", "description": "milliseconds since 1970"],
                            "text": ["type": "string"],
                        ],
                    ],
                    "forms": [
                        events("\(path)/events/happened?ticket=\(ticket(id))", security: "ticket"),
                        events("\(path)/events/happened", security: "token"),
                    ],
                ]
            ],
        ]
        let allowed = actions.filter { state.automationRights?.allows($0.order) == true }.map { action in
            let form: Document = [
                "href": .text("\(path)/actions/\(action.name)"), "contentType": "application/json",
                "op": "invokeaction",
            ]
            return (action.name, ["title": .text(action.title), "forms": [form]] as Document)
        }
        if !allowed.isEmpty { fields["actions"] = .map(Dictionary(allowed) { $1 }) }
        return secured(fields)
    }

    /// The type is that of an event's data.
    private func events(_ address: String, security: Document) -> Document {
        [
            "href": .text(address), "contentType": "application/json", "subprotocol": "sse", "op": "subscribeevent",
            "security": security,
        ]
    }

    /// A description of the list of all things, as WoT Discovery expects it.
    var directory: Document {
        secured([
            "id": .text("urn:uuid:\(id("directory", site))"), "title": .text("Things of the cluster \(site)"),
            "@type": "ThingDirectory",
            "properties": [
                "things": [
                    "title": "All devices and apps", "type": "array", "readOnly": .truth(true),
                    "forms": [
                        ["href": .text("\(base)things"), "contentType": "application/ld+json", "op": "readproperty"]
                    ],
                ]
            ],
        ])
    }

    private func secured(_ fields: [String: Document]) -> Document {
        .map(
            fields.merging([
                "@context": Self.context, "security": "token",
                "securityDefinitions": [
                    "token": ["scheme": "bearer", "in": "header", "name": "Authorization"],
                    "ticket": ["scheme": "nosec", "description": "The address works as long as the token does."],
                ],
            ]) { $1 })
    }
}
