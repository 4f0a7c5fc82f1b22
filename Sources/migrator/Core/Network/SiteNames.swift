import Contracts

/// The names by which apps reach each other. The service `db` of the Compose project `shop` is `db.shop` for all apps, and also `db` for
/// those of its project. While the site isolates its networks, an app knows only the apps that it may connect to,
/// and their short names in the networks that it shares with them.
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
        var networks: [AppNetworks.Network]
        var usesHostNetwork: Bool
        /// See ``AppSpecification/composeContainerName``.
        var containerName: String?
        /// See ``AppNetworks/links``.
        var links: [String]

        /// Its names in all projects.
        var longNames: [String] {
            [name] + (fullName == name ? [] : [fullName]) + (service == fullName ? [] : [service])
        }

        /// As Docker's name server has them for the containers in these networks.
        func names(in common: [String]) -> [String] {
            let aliases = shortNames.filter { alias in
                let lists = networks.filter { $0.aliases.contains(alias) }
                return lists.isEmpty || lists.contains { common.contains($0.name) }
            }
            return aliases + (hostname.flatMap { aliases.contains($0) ? nil : [$0] } ?? [])
        }
    }

    public let range: IPv4Network
    /// In ascending order of address.
    let apps: [App]
    /// The services that have several apps.
    private let replicated: Set<String>

    private let policy: NetworkPolicy?

    init(_ placement: Placement, _ policy: NetworkPolicy? = nil) {
        self.policy = policy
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
                asksNameServer: specification.network != .host && specification.options.nameServers.isEmpty,
                networks: specification.networks.joined, usesHostNetwork: specification.network == .host,
                containerName: specification.composeContainerName, links: specification.networks.links)
        }
    }

    public func address(ofApp name: String) -> IPv4Address? { apps.first { $0.name == name }?.address }

    /// Whether the name server may ask other servers for an app. An `internal` network has no way out.
    public func forwardsQuestions(of app: IPv4Address) -> Bool { policy?.members[app]?.isInternal != true }

    /// The apps that the viewer knows, with their names. Of two with one name, the first counts.
    private func known(to viewer: App?) -> [(app: App, names: [String])] {
        guard let policy, let viewer, !viewer.usesHostNetwork, policy.members[viewer.address] != nil else {
            return apps.map { app in
                var names = app.longNames + (app.project == viewer?.project ? app.shortNames : [])
                if app.name == viewer?.name, let hostname = app.hostname, !names.contains(hostname) {
                    names.append(hostname)
                }
                return (app, names)
            }
        }
        let reached = apps.filter { policy.allows(viewer.address, $0.address) }
        return (reached.filter { $0.project == viewer.project } + reached.filter { $0.project != viewer.project }).map {
            app in
            let common = policy.commonNetworks(viewer.address, app.address)
            return (app, app.longNames + (common.isEmpty ? [] : app.names(in: common)))
        }
    }

    /// The further names that Docker's name server would have for an app. They count only if no app has them otherwise.
    private func dockerNames(of app: App, for viewer: App?) -> [String] {
        let own = [app.containerName].compactMap(\.self)
        guard let viewer else { return own }
        let common = viewer.networks.map(\.name).filter(app.networks.map(\.name).contains)
        let inNetworks = common.flatMap { network in
            (own + app.names(in: [network])).flatMap { [$0, "\($0).\(network)"] }
        }
        let linkable = (app.longNames + own + app.shortNames).map { $0.lowercased() }
        let linked = viewer.links.map { $0.split(separator: ":", maxSplits: 1).map(String.init) }
            .filter { $0.first.map(linkable.contains) == true }
        return own + inNetworks + linked.compactMap(\.last)
    }

    /// The names as an app sees them, which also knows its own host name.
    public func entries(for viewer: String) -> [(address: IPv4Address, names: [String])] {
        known(to: apps.first { $0.name == viewer }).map { ($0.app.address, $0.names) }
    }

    /// For a one-off container, whose app may be stopped or not in the cluster at all.
    public func entries(forOneOff viewer: AppSpecification) -> [(address: IPv4Address, names: [String])] {
        guard address(ofApp: viewer.name) == nil else { return entries(for: viewer.name) }
        return apps.map { ($0.address, $0.longNames + ($0.project == viewer.project ? $0.shortNames : [])) }
    }

    /// Those for the app's file /etc/hosts.
    public func fixedEntries(for viewer: String) -> [(address: IPv4Address, names: [String])] {
        guard let own = apps.first(where: { $0.name == viewer }) else { return entries(for: viewer) }
        guard own.asksNameServer else { return entriesWithoutNameServer(for: own) }
        guard !replicated.isEmpty else { return entries(for: viewer) }
        // Only the later replicas have a name for themselves alone. Each app finds itself by its host name.
        return known(to: own).compactMap { app, all in
            guard replicated.contains(app.service) else { return (app.address, all) }
            let alone: [String?] = app.service == app.fullName ? [] : [app.name, app.fullName, app.shortNames.first]
            let kept: [String?] = alone + (app == own ? [app.hostname ?? app.shortNames.first ?? app.name] : [])
            let names = all.filter { kept.contains($0) }
            return names.isEmpty ? nil : (app.address, names)
        }
    }

    private func entriesWithoutNameServer(for viewer: App) -> [(address: IPv4Address, names: [String])] {
        let all = known(to: viewer)
        var taken = Set(all.flatMap(\.names))
        return all.map { app, names in
            (app.address, names + dockerNames(of: app, for: viewer).filter { taken.insert($0).inserted })
        }
    }

    /// The addresses that a name has for the app with the address `viewer`: one, or those of the replicas that work.
    public func addresses(of name: String, for viewer: IPv4Address) -> [IPv4Address] {
        let asking = apps.first { $0.address == viewer }
        let all = known(to: asking)
        func isMeant(_ names: [String]) -> Bool { names.contains { $0.lowercased() == name } }
        var named = all.filter { isMeant($0.names) }.map(\.app)
        if named.isEmpty { named = all.map(\.app).filter { isMeant(dockerNames(of: $0, for: asking)) } }
        let replicas = named.filter { $0.service == named[0].service }
        return (replicas.contains(where: \.isReady) ? replicas.filter(\.isReady) : replicas).map(\.address)
    }

    /// The content of a container's /etc/hosts.
    ///
    /// - Parameter present: its present content. Lines with addresses outside the site network are kept, and those of
    ///   `host-gateway`.
    public func hostsFile(for viewer: String, replacing present: String) -> String {
        let others = present.split(separator: "\n").filter { line in
            let address = line.split(whereSeparator: \.isWhitespace).first.flatMap { IPv4Address(String($0)) }
            return address.map { !range.contains($0) || $0 == range.gateway } ?? true
        }
        let own = fixedEntries(for: viewer).map { "\($0.address)\t\($0.names.joined(separator: " "))" }
        return (others.map(String.init) + own).joined(separator: "\n") + "\n"
    }
}
