public import Contracts

/// The names of apps with the label `poise.web`. They all have the site's address, where the proxy answers.
///
/// The proxy's configuration names no app. It asks the name server whether a name exists, and where its app is.
public struct WebNames: Hashable, Sendable {
    /// Endings of the proxy's questions, as its configuration has them.
    private static let known = ".known.poise.internal"
    private static let apps = ".apps.poise.internal"
    /// The same for a client from the internet, and a name in one of the user's own domains.
    private static let publicApps = ".public.poise.internal"
    private static let addresses = ".address.poise.internal"
    /// The same for an app to which the proxy sends no `X-Forwarded-For`.
    private static let hidden = ".hidden.poise.internal"
    /// More don't fit into a short answer.
    private static let replicaLimit = 8

    private struct Target: Hashable, Sendable {
        var host: String
        var port: UInt16
    }

    /// The site's.
    public let address: IPv4Address?
    private let targets: [String: [Target]]
    /// Those of apps with the label `poise.web.public`.
    private let publicNames: Set<String>

    init(_ placement: Placement) {
        address = placement.address
        let named = placement.apps.flatMap { app in app.specification.webNames.map { (name: $0, app: app) } }
        publicNames = Set(named.filter { $0.app.specification.labels[WebName.publicLabel] == "on" }.map(\.name.host))
        targets = Dictionary(grouping: named, by: \.name.host).mapValues { all in
            let replicas = all.filter {
                $0.app.specification.fullServiceName == all[0].app.specification.fullServiceName
            }
            let ready = replicas.filter(\.app.isReady)
            return (ready.isEmpty ? replicas : ready).prefix(Self.replicaLimit).map { name, app in
                let owner = placement.apps.first { $0.specification.name == app.specification.networkOwner }
                let ending = app.specification.labels[WebName.forwardedForLabel] == "off" ? Self.hidden : Self.addresses
                return Target(host: "\((owner ?? app).address)\(ending)", port: name.port)
            }
        }
    }

    public var names: some Collection<String> { targets.keys }

    /// - Parameter isOfApp: whether an app has asked.
    /// - Returns: nil if other name servers may know the name.
    public func answer(_ query: NameQuery, isOfApp: Bool) -> [UInt8]? {
        func before(_ ending: String) -> String? {
            query.name.hasSuffix(ending) ? String(query.name.dropLast(ending.count)) : nil
        }
        // A client of ACME looks for the zone of a name, and for its servers.
        if isOfApp, query.isAboutZone { return nil }
        if let address, targets[query.name] != nil { return query.answer(address) }
        guard isOfApp else { return nil }
        if let name = before(Self.known) {
            // The proxy then asks itself, and always gets a yes.
            return targets[name] == nil ? query.unknown : query.answer(IPv4Address(0x7F00_0001))
        }
        if let name = before(Self.publicApps), !publicNames.contains(name) { return query.unknown }
        if let name = before(Self.apps) ?? before(Self.publicApps) {
            return targets[name].map { query.answer(services: $0.map { ($0.host, $0.port) }) } ?? query.unknown
        }
        let target = before(Self.addresses) ?? before(Self.hidden)
        return target.map { IPv4Address($0).map(query.answer) ?? query.unknown }
    }
}
