import Contracts
import PlannerDocuments
import Runtime

/// The table of `poise ps`. What doesn't fit its width gets a line of its own.
struct AppsTable {
    static let width = 100
    private static let gap = 2
    private static let header = ["APP", "STATE", "NODE", "ADDRESS", "PORTS", "IMAGE", "LOAD", "STANDBY", "REASON"]
    private static let (ports, image, load, standby, reason) = (4, 5, 6, 7, 8)
    /// No cell is cut to fewer characters, even if the names of the apps leave no room.
    private static let shortestCell = 7
    /// Enough for a device's name and `in sync`.
    private static let shortestStandby = 24

    private var header = Self.header
    private var rows: [[String]]
    private(set) var notes: [String] = []

    var text: String { Table(header, rows, rightAligned: [Self.load]).text }

    private var isTooWide: Bool {
        let widths = header.indices.map { column in rows.reduce(header[column].count) { max($0, $1[column].count) } }
        return widths.reduce(0, +) + Self.gap * (widths.count - 1) > Self.width
    }

    init(_ apps: [AppStatus], isWhole: Bool = false) {
        let whole = apps.map { Self.cells(of: $0).map(Table.printable) }
        rows = whole
        guard isTooWide, !isWhole else { return }
        header.removeLast()
        var limit = Self.width
        while isTooWide, limit > Self.shortestCell {
            limit -= 1
            rows = whole.map { Self.cut($0, to: limit) }
        }
        for (cells, shown) in zip(whole, rows) {
            let app = cells[0]
            if !cells[Self.reason].isEmpty { notes.append("\(app): \(cells[Self.reason])") }
            if shown[Self.ports] != cells[Self.ports] { notes.append("\(app) publishes \(cells[Self.ports])") }
            if shown[Self.standby] != cells[Self.standby] {
                notes.append("\(app) has the standby \(cells[Self.standby])")
            }
        }
    }

    private static func cut(_ cells: [String], to limit: Int) -> [String] {
        var shown = cells
        for (column, length) in [(ports, limit), (standby, max(limit, shortestStandby))]
        where cells[column].count > length {
            shown[column] = cells[column].prefix(length - 1) + "…"
        }
        // Its end says more than its registry.
        if cells[image].count > limit { shown[image] = "…" + cells[image].suffix(limit - 1) }
        return shown
    }

    private static func cells(of app: AppStatus) -> [String] {
        let target = app.target.map { " → \($0)" } ?? ""
        let copies = app.copies.map { copy in
            let state = copy.isCurrent == true ? "in sync" : "\((copy.age + 500) / 1_000) s old"
            return "\(copy.node), \(state)" + (copy.unheldSocket.map { " except for clients of \($0)" } ?? "")
        }
        return [
            app.name, app.stateName, (app.node ?? "-") + target,
            (app.localAddress ?? app.address)?.description ?? "host", ports(of: app), app.image,
            app.cpuMillicores.map { "\($0)m" } ?? "-", copies.isEmpty ? "-" : copies.joined(separator: "; "),
            AppsCommand.shortened(app.reason, by: app.liveMoveRefusal),
        ]
    }

    /// As in a Compose file: `8080:80, 5353:53/udp`.
    private static func ports(of app: AppStatus) -> String {
        let ports = app.shortPorts.map { port in
            let numbers = port.last == nil ? "\(port.published):\(port.target)" : port.rangeText
            return port.addressPrefix + numbers + (port.transport == "tcp" ? "" : "/\(port.transport)")
        }
        guard !ports.isEmpty else { return "-" }
        return ports.joined(separator: ", ") + (app.publishing == .host ? " host" : "")
    }
}

extension AppStatus {
    /// For a table: many ports are shown as ranges.
    var shortPorts: [PortMapping] { ports.count > 4 ? ports.folded : ports }
}
