import Contracts

/// The names by which apps reach each other. The service `db` of the Compose project `shop` is `db.shop` for all apps, and also `db` for
/// those of its project.
///
/// They are written into the file /etc/hosts of each app's container. That is enough, because an app's address never changes.
public struct SiteNames: Hashable, Sendable {
    struct App: Hashable, Sendable {
        var address: IPv4Address
        var name: String
        /// The name before it was shortened.
        var fullName: String
        var project: String?
        /// Its names in its project.
        var shortNames: [String]
        var hostname: String?
    }

    public let range: IPv4Network
    /// In ascending order of address.
    let apps: [App]

    init(_ placement: Placement) {
        range = placement.network
        apps = placement.apps.sorted { $0.address < $1.address }.map { app in
            let specification = app.specification
            let short = [specification.service] + specification.aliases
            return App(
                address: app.address, name: specification.name, fullName: specification.fullName,
                project: specification.project,
                shortNames: short.filter { $0 != specification.fullName }, hostname: specification.hostname)
        }
    }

    /// The names as an app sees them, which also knows its own host name.
    public func entries(for viewer: String) -> [(address: IPv4Address, names: [String])] {
        let project = apps.first { $0.name == viewer }?.project
        return apps.map { app in
            var names =
                [app.name] + (app.fullName == app.name ? [] : [app.fullName])
                + (app.project == project ? app.shortNames : [])
            if app.name == viewer, let hostname = app.hostname, !names.contains(hostname) { names.append(hostname) }
            return (app.address, names)
        }
    }

    /// The address that a name has for the app with the address `viewer`.
    public func address(of name: String, for viewer: IPv4Address) -> IPv4Address? {
        let viewer = apps.first { $0.address == viewer }?.name ?? ""
        return entries(for: viewer).first { $0.names.contains { $0.lowercased() == name } }?.address
    }

    /// The content of a container's /etc/hosts.
    ///
    /// - Parameter present: its present content. Lines with addresses outside the site network are kept.
    public func hostsFile(for viewer: String, replacing present: String) -> String {
        let others = present.split(separator: "\n").filter { line in
            let address = line.split(whereSeparator: \.isWhitespace).first.flatMap { IPv4Address(String($0)) }
            return address.map { !range.contains($0) } ?? true
        }
        let own = entries(for: viewer).map { "\($0.address)\t\($0.names.joined(separator: " "))" }
        return (others.map(String.init) + own).joined(separator: "\n") + "\n"
    }
}
