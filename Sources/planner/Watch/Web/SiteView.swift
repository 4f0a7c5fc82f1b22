import Contracts
import PlannerAPI
import PlannerCore
import Runtime

/// What the page shows: `GET /site`.
struct SiteView: Encodable {
    /// A device with its condition, and where its own page is.
    struct Device: Encodable {
        var status: NodeStatus
        /// As the others reach it.
        var address: String?
        /// In use, in parts per million.
        var processor: Int?
        var memory: Int?
        var condition: DeviceCondition?
    }

    /// A problem, and what it is about.
    struct Finding: Encodable {
        var id, text, remedy: String
        var since: Int64?
        var app, device: String?
        var isWarning: Bool
    }

    /// An order that makes sense for an app now.
    struct Button: Encodable {
        var name, title: String
        var rights: [String]
    }

    var site: String
    /// The device that answers.
    var here: String
    var head: ChainHead
    var devices: [Device]
    var apps: [AppStatus]
    var data: [DataStatus]
    var problems: [Finding]
    /// By the names of apps.
    var buttons: [String: [Button]] = [:]
    var links: [String: String] = [:]
    /// What keys may order, by the keys.
    var rights: [String: [String]]

    /// - Throws: `Problem` 503 if the site isn't founded.
    init(_ service: any LocalSite) async throws {
        let now = try await service.snapshot()
        (site, here) = (service.siteName, service.deviceName)
        (head, apps, data) = (ChainHead(now.state, site: service.siteName), now.apps, now.state.dataStatuses)
        devices = now.devices.map { status in
            let report = now.state.nodes[status.id]?.report
            return Device(
                status: status, address: report.flatMap { Self.host(of: $0.gossipAddress) },
                processor: report?.load.device.cpu, memory: report?.load.usedMemory, condition: report?.load.condition)
        }
        problems = now.problems.map {
            Finding(
                id: $0.id, text: $0.text, remedy: $0.remedy, since: $0.since, app: $0.app, device: $0.device,
                isWarning: $0.isWarning)
        }
        rights = Dictionary(uniqueKeysWithValues: now.state.delegations.map { ("\($0.key)", $0.actions.names) })
        for app in now.apps {
            buttons[app.name] = NamedOrder.buttons(for: app).map {
                Button(name: $0.name, title: $0.title, rights: $0.right.names)
            }
            links[app.name] = now.state.apps[app.name]?.specification.labels["poise.url"] ?? app.link
        }
    }

    private static func host(of address: String) -> String? {
        address.lastIndex(of: ":").map { String(address[..<$0]) }
    }
}

extension LoadMatrix {
    /// In parts per million. A monitor that reports no condition tells only what containers use.
    var usedMemory: Int? { condition?.memoryUsed.map(Int.init) ?? device.ram }
}
