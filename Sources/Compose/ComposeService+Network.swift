import Contracts
import Runtime
import YAML

/// How the app is reached, and how it reaches others.
extension ComposeService {
    /// `db:database` gives another app a second name. Like `depends_on`, it also has that one start first.
    mutating func links(_ entry: YAMLNode.Entry) {
        for link in section.texts(entry.value, entry.key) {
            let parts = link.split(separator: ":").map(String.init)
            guard let name = parts.first else { continue }
            if parts.count == 2 { links.append(Link(app: context.app(name), alias: parts[1])) }
            linkedApps.append(context.app(name))
        }
    }

    /// `service:vpn`, or `container:` and the `container_name` of another service.
    mutating func networkMode(_ entry: YAMLNode.Entry) {
        guard let text = entry.value.text, !text.isEmpty else { return }
        let parts = text.split(separator: ":", maxSplits: 1).map(String.init)
        switch parts.first {
        case "service" where parts.count == 2: app.networkOwner = context.app(parts[1])
        case "container" where parts.count == 2: networkContainer = parts[1]
        default: app.network = section.value(entry.value, entry.key, AppFields.network) ?? app.network
        }
    }

    mutating func addAlias(_ name: String) {
        if name != app.service, !app.aliases.contains(name) { app.aliases.append(name) }
    }

    mutating func networks(_ node: YAMLNode) {
        guard case .map = node.content else {
            for name in Set(section.oneOrMore(node, "networks")).sorted() {
                join(name, aliases: [], node.line)
                if context.localNetworks[name] != nil { leaveOutNetwork(name, node.line) }
            }
            return
        }
        for network in section.map(node, "networks") {
            var aliases: [String] = []
            if let local = context.localNetworks[network.key] { join(local, network) }
            for option in section.settings(network.value, "`\(network.key)` of networks") {
                switch option.key {
                case "aliases": aliases = section.texts(option.value, "aliases")
                case "ipv4_address", "mac_address":
                    guard context.localNetworks[network.key] == nil else { break }
                    if option.key == "ipv4_address", let text = option.value.text { fixedAddresses[text] = option.line }
                    fallthrough
                default: section.leaveOut(option, in: "networks.")
                }
            }
            for name in aliases { addAlias(name) }
            join(network.key, aliases: aliases, network.line)
        }
    }

    private mutating func join(_ key: String, aliases: [String], _ line: Int) {
        guard var network = context.network(key) else {
            return section.addError(
                line, "the network `\(key.prefix(80))` is not declared",
                "add it under `networks:` at the top of the file")
        }
        network.aliases = aliases.filter { $0 != app.service }
        networks.joined.append(network)
    }

    /// `db.shop` or `shop-db-1` lets the app connect to that app of another project.
    mutating func externalLinks(_ entry: YAMLNode.Entry) {
        for link in section.texts(entry.value, entry.key).map({ $0.lowercased() }) {
            // Stored apps have the name with and without its alias, and any difference would replace their containers.
            let names = [String(link.prefix { $0 != ":" }), link]
            for name in names where !networks.links.contains(name) { networks.links.append(name) }
        }
    }

    /// An app in the default network alone has no field for it, and so stays as earlier versions have made it.
    private mutating func completeNetworks(_ line: Int) {
        if networks.joined.isEmpty, let standard = context.network("default") { networks.joined = [standard] }
        // An alias in each of its networks needs no mention.
        let common = app.aliases.filter { alias in networks.joined.allSatisfy { $0.aliases.contains(alias) } }
        for index in networks.joined.indices { networks.joined[index].aliases.removeAll(where: common.contains) }
        networks.joined.sort { $0.name < $1.name }
        let isTooLarge = max(networks.joined.count, networks.links.count) > AppNetworks.limit
        if isTooLarge || networks.links.contains(where: { $0.utf8.count > AppNetworks.nameLimit }) {
            section.addError(
                line, "`networks` or `external_links` is too long", "each may have \(AppNetworks.limit) names")
        }
        app.options.networks = networks == AppNetworks(defaultOf: context.project) ? nil : networks
    }

    /// `name:address`, `name=address`, or a map
    mutating func hosts(_ node: YAMLNode) {
        if case .map = node.content {
            for pair in section.pairs(node, "extra_hosts") { app.options.hosts[pair.key] = pair.value ?? "" }
            return
        }
        for text in section.texts(node, "extra_hosts") {
            let parts = text.split(maxSplits: 1) { $0 == ":" || $0 == "=" }.map(String.init)
            guard parts.count == 2 else {
                section.addWarning(node.line, "`\(text.prefix(80))` of `extra_hosts` is left out", "write NAME=ADDRESS")
                continue
            }
            if let other = app.options.hosts.updateValue(parts[1], forKey: parts[0]), other != parts[1] {
                section.addWarning(
                    node.line, "the address \(other.prefix(80)) of `extra_hosts` is left out", "a name has one address")
            }
        }
    }

    /// What depends on several keys.
    ///
    /// - Parameters:
    ///   - lines: of the service's keys.
    ///   - line: of the service.
    mutating func completeNetwork(_ lines: [String: Int], _ line: Int) {
        completeNetworks(line)
        if app.options.hosts.values.contains("host-gateway"), app.constraints.isEmpty, app.network != .host {
            section.addWarning(
                lines["extra_hosts"] ?? line, "`host-gateway` is the device that runs the app at that moment",
                "published ports answer there. Reach an app with `network_mode: host` by its name, and another "
                    + "program by its device's address")
        }
        if app.network == .host, !app.ports.isEmpty {
            app.ports = []
            section.addWarning(
                lines["ports"] ?? line, "`ports` is left out",
                "with `network_mode: host` the app is reached at the ports that it opens on its node")
        }
        if let address = networks.joined.compactMap({ context.portAddresses[$0.name] }).first {
            app.ports = app.ports.map { $0.bound(to: $0.address ?? address) }
        }
        if app.ports.count > AppSpecification.listLimit { app.ports = app.ports.folded }
        for range in app.ports where range.last != nil {
            let inner = app.ports.first { $0.last == nil && range.range.contains($0.target) }
            guard let inner, inner.transport == range.transport else { continue }
            section.addError(
                lines["ports"] ?? line, "port \(inner.target) is published as \(inner.published), and in a large range",
                "write two ranges without it")
        }
        if portModes == [.host] {
            app.publishing = .host
        } else if portModes.contains(.host), app.publishing == .site, app.options.global == nil {
            section.addError(
                lines["ports"] ?? line, "only some ports have `mode: host`",
                "all ports of an app are published in the same way: give it to all, or to none")
        }
        guard app.networkOwner != nil || networkContainer != nil else { return }
        for key in ["dns", "extra_hosts", "hostname"] {
            guard let line = lines[key] else { continue }
            section.addWarning(line, "`\(key)` is left out", "it comes with the network of the other service")
        }
    }

    mutating func port(_ node: YAMLNode) {
        let entry =
            if case .map = node.content { longPort(node) } else {
                section.value(node, "an entry of ports", ComposePorts.parse)
            }
        guard let entry else { return }
        if let port = entry.unpublished {
            return section.addWarning(
                node.line, "port \(port) is not published",
                "other apps reach it. For other computers write \(port):\(port)")
        }
        if let address = entry.ipv6Address {
            return section.addWarning(
                node.line,
                "port \(entry.mappings.first?.published ?? 0) is not published at the IPv6 address \(address.prefix(48))",
                "write an IPv4 address, such as 127.0.0.1, or none for all addresses")
        }
        portModes.insert(entry.publishing)
        // Templates often repeat an entry.
        for mapping in entry.mappings where !app.ports.contains(mapping) {
            if app.ports.contains(where: mapping.overlaps) {
                section.addError(
                    node.line, "port \(mapping.publishedPort) is published twice", "choose another node port")
            }
            app.ports.append(mapping)
        }
    }

    private mutating func longPort(_ node: YAMLNode) -> ComposePorts.Entry? {
        var (published, target, transport, address) = ("", "", "tcp", "")
        var publishing = PortPublishing.site
        for entry in section.settings(node, "an entry of ports") {
            switch entry.key {
            case "target": target = section.text(entry.value, "target") ?? ""
            case "published": published = section.text(entry.value, "published") ?? ""
            case "protocol": transport = section.text(entry.value, "protocol") ?? ""
            case "host_ip": address = section.text(entry.value, "host_ip") ?? ""
            // `docker compose config` writes it.
            case "mode" where entry.value.text == "ingress": break
            case "mode" where entry.value.text == "host": publishing = .host
            case "mode": section.addError(entry.line, "a port has an unknown `mode`", "there are `ingress` and `host`")
            default:
                section.addUnsupportedKey(
                    entry, supported: ["target", "published", "host_ip", "protocol", "mode"], in: "ports.")
            }
        }
        guard !target.isEmpty else {
            section.addError(node.line, "a port has no `target`", "write the container's port")
            return nil
        }
        if published.isEmpty { return ComposePorts.Entry(unpublished: target) }
        return section.check(node.line) { () throws(InputError) in
            var entry = try ComposePorts.Entry(
                ComposePorts.parse(published: published, target: target, transport: transport), address: address)
            entry.publishing = publishing
            return entry
        }
    }
}
