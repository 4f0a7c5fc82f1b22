import Contracts

/// The names by which apps reach each other. The service `db` of the Compose project `shop` is `db.shop` for all apps, and also `db` for
/// those of its project.
///
/// They are written into the file /etc/hosts of each app's container, because an app's address never changes. A name that replicas share is
/// only in the name server, which chooses one for each question.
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
        /// The whole name of its service, which all replicas have.
        var service: String
        var isReady: Bool
        var asksNameServer: Bool
    }

    public let range: IPv4Network
    /// In ascending order of address.
    let apps: [App]
    /// The services that have several apps.
    private let replicated: Set<String>

    init(_ placement: Placement) {
        range = placement.network
        let replicas = placement.apps.map(\.specification).filter { $0.replicatedService != nil }
        let replicated = Set(replicas.map(\.fullServiceName))
        self.replicated = replicated
        apps = placement.apps.sorted { $0.address < $1.address }.map { app in
            let specification = app.specification
            let short = [specification.service] + specification.aliases
            return App(
                address: app.address, name: specification.name, fullName: specification.fullName,
                project: specification.project,
                shortNames: short.filter { $0 != specification.fullName }, hostname: specification.hostname,
                service: specification.fullServiceName,
                isReady: !replicated.contains(specification.fullServiceName) || app.isReady,
                asksNameServer: specification.network != .host && specification.options.nameServers.isEmpty)
        }
    }

    /// The names as an app sees them, which also knows its own host name.
    public func entries(for viewer: String) -> [(address: IPv4Address, names: [String])] {
        let project = apps.first { $0.name == viewer }?.project
        return apps.map { app in
            var names =
                [app.name] + (app.fullName == app.name ? [] : [app.fullName])
                + (app.service == app.fullName ? [] : [app.service]) + (app.project == project ? app.shortNames : [])
            if app.name == viewer, let hostname = app.hostname, !names.contains(hostname) { names.append(hostname) }
            return (app.address, names)
        }
    }

    /// Those for the app's file /etc/hosts.
    public func fixedEntries(for viewer: String) -> [(address: IPv4Address, names: [String])] {
        let all = entries(for: viewer)
        guard let own = apps.first(where: { $0.name == viewer }), own.asksNameServer, !replicated.isEmpty else {
            return all
        }
        // Only the later replicas have a name for themselves alone. Each app finds itself by its host name.
        return zip(apps, all).compactMap { app, entry in
            guard replicated.contains(app.service) else { return entry }
            let alone: [String?] = app.service == app.fullName ? [] : [app.name, app.fullName, app.shortNames.first]
            let kept: [String?] = alone + (app == own ? [app.hostname ?? app.shortNames.first ?? app.name] : [])
            let names = entry.names.filter { kept.contains($0) }
            return names.isEmpty ? nil : (entry.address, names)
        }
    }

    /// The addresses that a name has for the app with the address `viewer`: one, or those of the replicas that work.
    public func addresses(of name: String, for viewer: IPv4Address) -> [IPv4Address] {
        let viewer = apps.first { $0.address == viewer }?.name ?? ""
        let named = zip(apps, entries(for: viewer)).filter { $1.names.contains { $0.lowercased() == name } }.map(\.0)
        let replicas = named.filter { $0.service == named[0].service }
        return (replicas.contains(where: \.isReady) ? replicas.filter(\.isReady) : replicas).map(\.address)
    }

    /// The content of a container's /etc/hosts.
    ///
    /// - Parameter present: its present content. Lines with addresses outside the site network are kept.
    public func hostsFile(for viewer: String, replacing present: String) -> String {
        let others = present.split(separator: "\n").filter { line in
            let address = line.split(whereSeparator: \.isWhitespace).first.flatMap { IPv4Address(String($0)) }
            return address.map { !range.contains($0) } ?? true
        }
        let own = fixedEntries(for: viewer).map { "\($0.address)\t\($0.names.joined(separator: " "))" }
        return (others.map(String.init) + own).joined(separator: "\n") + "\n"
    }
}
