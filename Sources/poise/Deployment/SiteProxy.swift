import ArgumentParser
import Compose
import Contracts
import Glibc
import Identity
import PlannerAPI
import Runtime
import Transport

/// The app that offers other apps by HTTPS: Caddy, with a configuration that names none of them. So a new name ends no
/// connection, and no text of a user becomes a part of it. migrator's `WebNames` answers its questions.
enum SiteProxy {
    /// Devices lead clients from the internet to this port if the proxy would not see their address.
    private static let publicPort = 8_443
    private static let letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"
    /// Caddy takes orders here, from inside its container, while it has domains.
    private static let adminAddress = "127.0.0.1:7707"
    static let entrypoint = ["sh", "-c", start]
    /// Caddy would go on serving the stored certificates of an earlier authority. A stolen device may also have had the
    /// keys of all others. So they are deleted. `ProxyDomain` reads the lines that `certify` prints. An authorization
    /// that stayed active would hide a wrong token until the next renewal. deSEC often needs more than lego's 60 s.
    private static let start = """
        set -e; umask 077; cd /data
        issuer=$(printenv AUTHORITY | openssl x509)
        if [ "$issuer" != "$(cat issuer.crt 2>/dev/null)" ]; then rm -rf certificates acme lego; fi
        echo "$issuer" >issuer.crt
        printenv AUTHORITY | openssl pkey >authority.key
        printenv ACME_ROOT >acme-root.crt || true
        unset AUTHORITY
        export SSL_CERT_FILE=/data/acme-root.crt DESEC_PROPAGATION_TIMEOUT=240
        certify() (
            . "\(WebProxy.domainFolder)$1"
            file=lego/certificates/$1.pem step=run result=ok
            if [ -e "$file" ] && [ "$(cat "lego/$1" 2>/dev/null)" = "$ATTEMPT" ]; then step=renew; fi
            if log=$(lego --accept-tos --pem --path lego --server "$ACME" --email "$EMAIL" --dns "$PROVIDER" \\
                ${RESOLVER:+--dns.resolvers "$RESOLVER"} --domains "$1" --domains "*.$1" \\
                $step --always-deactivate-authorizations true 2>&1); then
                echo "$ATTEMPT" >"lego/$1"
                if ! cmp -s "$file" "domains/$1.pem"; then
                    cp "$file" domains/
                    until caddy reload --force --config /etc/caddy.json --address \(adminAddress); do sleep 1; done
                fi
            else
                result=$(echo "$log" | tail -n 2 | tr '\\n' ' ')
            fi
            echo "certificate of $1 ($ATTEMPT): $result"
        )
        rm -rf domains; mkdir domains
        names=$(ls \(WebProxy.domainFolder) 2>/dev/null) || true
        for name in $names; do cp "lego/certificates/$name.pem" domains/ 2>/dev/null || true; done
        if [ -n "$names" ]; then
            while :; do
                for name in $names; do certify "$name" || true; done
                sleep 3600
            done &
        fi
        exec caddy run --config /etc/caddy.json
        """

    /// The version that this device's settings make of the site's proxy, or the first one.
    ///
    /// - Parameter change: gets the files of its domains.
    static func next(_ planner: SiteClient, _ secret: SiteSecret, domains change: ([AppFile]) -> [AppFile] = { $0 })
        async throws
        -> AppSpecification
    {
        let head = try await planner.head()
        let earlier = try await planner.specification(of: WebProxy.name)
        let authority = try authority(of: head.site, earlier: earlier, secret)
        let domains = earlier.flatMap(secret.decrypt)?.files.filter { $0.path.hasPrefix(WebProxy.domainFolder) }
        return try specification(authority: authority, network: head.network, domains: change(domains ?? [])) { name in
            getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
        }
    }

    /// - Parameters:
    ///   - network: that of the site's apps.
    ///   - settings: the device's.
    static func specification(
        authority: SiteAuthority, network: IPv4Network, domains: [AppFile] = [], settings: (String) -> String?
    ) throws
        -> AppSpecification
    {
        var app = AppSpecification(
            name: SiteAuthority.proxy, image: "poise/proxy:\(settings("POISE_TAG") ?? "dev")",
            entrypoint: entrypoint,
            labels: [AppSpecification.projectLabel: "poise", WebProxy.publicPortLabel: "\(publicPort)"],
            volumes: [VolumeMount(kind: .volume, source: "poise_proxy", target: "/data")],
            ports: [80, WebProxy.port].map { PortMapping(published: $0, target: $0) }, restart: .always,
            recovery: .fresh,
            protection: try Protection(label: "1m"))
        app.environment[SiteAuthority.variable] = authority.text
        app.environment["ACME_ROOT"] = settings("POISE_ACME_ROOT")
        app.environment["HOME"] = "/data"
        let further = try networks(in: settings("POISE_WEB_CLIENTS") ?? "")
        let clients = WebName.privateNetworks + ["\(network)"] + further
        let acme = settings("POISE_ACME") ?? letsEncrypt
        app.environment["ACME"] = acme
        app.files = domains
        let text = try configuration(acme: acme, privateClients: clients, domains: WebProxy.domains(of: app))
        app.files.append(AppFile(path: "/etc/caddy.json", content: Array(text.utf8)))
        return app
    }

    /// That of the site's present proxy, or a new one.
    static func authority(of site: String, earlier: AppSpecification?, _ secret: SiteSecret) throws -> SiteAuthority {
        guard let earlier else { return try SiteAuthority(of: site, names: WebName.privateEndings) }
        guard let text = secret.decrypt(earlier)?.environment[SiteAuthority.variable] else {
            throw InputError(
                "\(WebProxy.name) has no CA that this operator's key can read",
                "after `poise down \(WebProxy.name)` the next `poise up` makes a new one")
        }
        return try SiteAuthority(text: text).withRoot(names: WebName.privateEndings)
    }

    private static func networks(in list: String) throws -> [String] {
        try list.split { ", ".contains($0) }.map { text in
            let parts = text.split(separator: "/")
            guard parts.count == 2, let base = IPv4Address(String(parts[0])), let prefix = UInt8(parts[1]), prefix <= 32
            else {
                throw InputError(
                    "POISE_WEB_CLIENTS has `\(text.prefix(40))`", "write networks such as 198.51.100.0/24, with commas")
            }
            return "\(base)/\(prefix)"
        }
    }

    private static func quoted(_ value: some Encodable) throws -> String {
        String(decoding: try JSON.encode(value), as: UTF8.self)
    }

    /// A matcher for a placeholder that holds a name with one of these endings, however it is spelled.
    private static func has(_ placeholder: String, endings: [String]) -> String {
        let choice = endings.joined(separator: "|").replacing(".", with: "[.]")
        return #""vars_regexp": {"{\#(placeholder)}": {"pattern": "(?i)(^|[.])(\#(choice))[.]*$"}}"#
    }

    /// The handlers that pass a request on to the app that the name server finds in this zone.
    ///
    /// Apps believe these headers from a proxy, so no client may set them. Caddy itself replaces `X-Forwarded-For`.
    /// Each request gets a new connection, because only those reach the next version of an app, or wait for it.
    ///
    /// - Parameters:
    ///   - connect: how long one attempt to connect may take. The kernel repeats its first packet after 31 s.
    ///   - wait: how long further attempts are made, also to other replicas. Caddy can't repeat a request's body.
    private static func handlers(zone: String, connect: String = "35s", wait: String) -> String {
        """
        [{"handler": "map", "source": "{http.reverse_proxy.upstream.host}", "destinations": ["{chain}", "{client}"],
          "mappings": [{"input_regexp": "[.]hidden[.]poise[.]", "outputs": ["X-Forwarded-For", "X-Real-IP"]}],
          "defaults": ["X-Poise-None", "X-Poise-None"]},
         {"handler": "reverse_proxy", "load_balancing": {"try_duration": "\(wait)"},
          "transport": {"protocol": "http", "dial_timeout": "\(connect)", "keep_alive": {"enabled": false}},
          "headers": {"request": {"set": {"X-Real-IP": ["{http.request.remote.host}"]},
            "delete": ["{chain}", "{client}", "Forwarded", "X-Client-IP", "True-Client-IP"]}},
          "dynamic_upstreams": {
            "source": "srv", "name": "{http.request.host}.\(zone).poise.internal", "refresh": "2s"}}]
        """
    }

    /// A server for HTTPS. The header `Host` chooses the app, so the rules for private names look at that.
    ///
    /// - Parameter privateClients: a matcher for those that may have private names; nil if none may.
    private static func server(port: Int, privateClients: String?, domains: [String]) -> String {
        let refusal =
            #"[{"handler": "static_response", "status_code": 403, "body": "This name is for private networks only."}]"#
        // A relay in the local network that passes on one public name by SNI has a private address, too.
        let ownName = has("http.request.tls.server_name", endings: WebName.privateEndings)
        let unless = privateClients.map { #", "not": [{\#($0), \#(ownName)}]"# } ?? ""
        let isForeign = privateClients.map { #", "not": [{\#($0)}]"# } ?? ""
        // The zone `public` has only the apps with that label, and Caddy's error for any other is 503.
        let ofDomains = """
            {"match": [{\(has("http.request.host", endings: domains))\(isForeign)}], "terminal": true, "handle": [
              {"handler": "subroute", "routes": [{"handle": \(handlers(zone: "public", wait: "0s"))}], \
            "errors": {"routes": [
                {"match": [{"vars": {"{http.error.status_code}": ["503"]}}], "handle": \(refusal)},
                {"handle": [{"handler": "static_response", "status_code": 502}]}]}}]},
            """
        return """
            {"listen": [":\(port)"], "protocols": ["h1", "h2"], "tls_connection_policies": [{}],
              "strict_sni_host": \(!domains.isEmpty), "automatic_https": {"disable_redirects": true}, "routes": [
              {"match": [{\(has("http.request.host", endings: WebName.privateEndings))\(unless)}], "terminal": true,
                "handle": \(refusal)},
              \(domains.isEmpty ? "" : ofDomains)
              {"match": [{"method": ["GET", "HEAD"]}], "terminal": true,
                "handle": \(handlers(zone: "apps", connect: "3s", wait: "30s"))},
              {"handle": \(handlers(zone: "apps", wait: "5s"))}]}
            """
    }

    /// Certificates of the own authority last two years, so a device whose clock is wrong after a power cut issues good
    /// ones, too.
    private static func configuration(acme: String, privateClients: [String], domains: [String]) throws -> String {
        let clients = #""remote_ip": {"ranges": \#(try quoted(privateClients))}"#
        let admin =
            domains.isEmpty ? #"{"disabled": true}"# : #"{"listen": "\#(adminAddress)", "config": {"persist": false}}"#
        let own = WebName.privateEndings.flatMap { ending in (1...4).map { String(repeating: "*.", count: $0) + ending }
        }
        // Also as the intermediate one: with `sign_with_root`, Caddy 2.6 signs with a key of its own.
        let authority = #"{"certificate": "/data/issuer.crt", "private_key": "/data/authority.key"}"#
        return """
            {"admin": \(admin), "storage": {"module": "file_system", "root": "/data"}, "apps": {
              "pki": {"certificate_authorities": {"local": {
                "install_trust": false, "root": \(authority), "intermediate": \(authority)}}},
              "tls": {"certificates": {"load_folders": ["/data/domains"]},
                "automation": {"on_demand": {"ask": "http://127.0.0.1:7705/"}, "policies": [
                {"subjects": \(try quoted(own)), "on_demand": true, "issuers": [{"module": "internal", \
            "lifetime": "800d"}]},
                {"on_demand": true, "issuers": [{"module": "acme", "ca": \(try quoted(acme))}]}]}},
              "http": {"grace_period": "5s", "servers": {
                "apps": \(server(port: Int(WebProxy.port), privateClients: clients, domains: domains)),
                "public": \(server(port: publicPort, privateClients: nil, domains: domains)),
                "plain": {"listen": [":80"], "routes": [{"handle": [{"handler": "static_response", "status_code": 308,
                  "headers": {"Location": ["https://{http.request.host}{http.request.uri}"]}}]}]},
                "ask": {"listen": ["127.0.0.1:7705"], "routes": [{"handle": [{"handler": "reverse_proxy", \
            "dynamic_upstreams": {
                  "source": "a", "name": "{http.request.uri.query.domain}.known.poise.internal", "port": \
            "7706", "refresh": "2s"}}]}]},
                "yes": {"listen": ["127.0.0.1:7706"], "routes": [{"handle": [{"handler": "static_response"}]}]}}}}}

            """
    }
}

extension ComposeFile.Content {
    /// Gives apps their usual names, and adds the proxy if they need it.
    ///
    /// - Throws: ``InputError`` if another app or host has one of the names or addresses.
    mutating func fitAccess(to planner: SiteClient, _ migrator: LocalClient, _ secret: SiteSecret) async throws {
        guard apps.contains(where: { $0.webName != nil || $0.localAddress != nil }) else { return }
        let head = try await planner.head()
        let placement = try await planner.placement()
        let present = placement.apps.map(\.specification)
        for (index, app) in apps.enumerated() {
            guard let name = app.webName else { continue }
            guard head.address != nil else {
                throw InputError(
                    "\(app.name) has the label `poise.web`, and the cluster has no virtual IP for its name",
                    "give it one first, such as: poise configure --address 192.168.7.100")
            }
            let host = WebName.usualHost(
                of: app.replicatedService ?? app.options.global?.service ?? app.service, in: head.site)
            let label = app.webNames.map { $0.host.isEmpty ? "\(host):\($0.port)" : "\($0)" }.joined(separator: ",")
            guard WebName.list(label) != nil else {
                throw InputError("\(host) can't be a name", "choose one, such as `poise.web: notes.local:\(name.port)`")
            }
            apps[index].labels[WebName.label] = label
        }
        for (index, app) in apps.enumerated() where app.webName != nil && app.isHomeAssistant {
            try fitHomeAssistant(at: index, earlier: await planner.specification(of: app.name), placement.network)
        }
        // What has left the project's file is about to be removed.
        let staying = present.filter { project == nil || $0.project != project || leavesAlone($0.name) }
        try Self.checkAccess(of: apps, beside: staying)
        try await fitLocalAddresses(to: placement, head, planner, migrator)
        guard apps.contains(where: { $0.webName != nil }), !apps.contains(where: { $0.name == SiteAuthority.proxy })
        else { return }
        let earlier = try await planner.specification(of: SiteAuthority.proxy)
        apps.append(try await SiteProxy.next(planner, secret))
        let known = SiteAuthority.names(of: present, devices: [])
        for name in SiteAuthority.names(of: apps, devices: []) where earlier != nil && !known.contains(name) {
            Console.show(
                "note: \(name) is a new name. Browsers need the file of `poise trust` again, unless they "
                    + "have that of --later-names"
            )
        }
    }

    /// Every device has an address in the cluster's own network, so that needs no `parent`. It has the default route.
    private mutating func fitLocalAddresses(
        to placement: Placement, _ head: ChainHead, _ planner: SiteClient, _ migrator: LocalClient
    ) async throws {
        let devices = placement.nodes.compactMap {
            IPv4Address(String(($0.migratorAddress ?? "").prefix { $0 != ":" }))
        }
        func isOfCluster(_ own: LocalAddress) -> Bool { devices.contains(where: own.network.contains) }
        let taken = placement.apps.flatMap(\.specification.localAddresses).map(\.address)
        for (index, app) in apps.enumerated() where app.localAddress != nil {
            let others = app.localAddresses.filter { !isOfCluster($0) }
            apps[index].localAddresses = app.localAddresses.filter(isOfCluster).map(\.withoutParent) + others
            for own in app.localAddresses where !taken.contains(own.address) {
                guard own.address != head.address else {
                    throw InputError("\(own.address) is the cluster's virtual IP", "give the app another one")
                }
                let isElsewhere = others.contains(own)
                let query = "address=\(own.address)" + (isElsewhere ? "&any-network=true" : "")
                try await migrator.send("POST", "/network/address-checks?\(query)")
                guard isElsewhere, try await planner.nodes(for: app).isEmpty else { continue }
                let parent = own.parent.map { ", or \($0) without an address" } ?? ", or name a `parent` without one"
                throw InputError(
                    "no device may run \(app.name) with its address in \(own.network)",
                    "give one an Ethernet interface or VLAN with an address in that network\(parent). It also needs "
                        + "POISE_HOST_NETWORK=yes, and all else that the service asks for")
            }
        }
    }

    /// Home Assistant answers 400 to `X-Forwarded-For` until it trusts the proxy. Without that header it takes every
    /// client for a local one, which is right only for a private name. One that gets the header may rely on it.
    ///
    /// - Throws: ``InputError`` if a new name would switch the header on. Since 2026.8 the setting is only in Home
    ///   Assistant's own pages, which the user could then no longer open.
    mutating func fitHomeAssistant(at index: Int, earlier: AppSpecification?, _ network: IPv4Network) throws {
        let app = apps[index]
        let label = WebName.forwardedForLabel
        let hadName = earlier?.webName != nil
        let wasOff = hadName && earlier?.labels[label] == "off"
        let notPrivate = app.webNames.first { !$0.isPrivate }
        let rule = """
            Home Assistant answers 400 under all its names unless it trusts X-Forwarded-For from the proxies \
            \(network) (Settings > System > Network; before 2026.8 `http:` in configuration.yaml)
            """
        let wayIn = "To reach that setting, give it only a name in .local, and the label `\(label): off`"
        switch (app.labels[label], notPrivate) {
        case (nil, nil) where !hadName || wasOff:
            apps[index].labels[label] = "off"
        case (nil, let name?) where wasOff:
            throw InputError(
                "service `\(app.service)`: with the name \(name.host), \(rule)",
                "change that setting first, and then add the label `\(label): on`")
        case (nil, _):
            warnings.append("service `\(app.service)`: \(rule). If it does, add the label `\(label): on`. \(wayIn)")
        case (let value?, _) where value != "off" && (!hadName || wasOff):
            warnings.append("service `\(app.service)`: \(rule). \(wayIn)")
        default:
            break
        }
    }

    /// Only the apps of one service may have the same name, and no two the same address.
    static func checkAccess(of apps: [AppSpecification], beside others: [AppSpecification]) throws(InputError) {
        var owners: [String: (service: String, app: String)] = [:]
        for app in others.filter({ other in !apps.contains { $0.name == other.name } }) + apps {
            let service = "\(app.replicatedService ?? app.options.global?.service ?? app.service).\(app.project ?? "")"
            let hosts = app.webNames.map { ($0.host, service) }
            for (claim, owner) in hosts + app.localAddresses.map({ ("\($0.address)", app.name) }) {
                if let first = owners.updateValue((owner, app.name), forKey: claim), first.service != owner {
                    throw InputError(
                        "\(first.app) and \(app.name) would both be \(claim)",
                        "give one of them another name or address")
                }
            }
        }
    }
}

extension AppSpecification {
    fileprivate var isHomeAssistant: Bool {
        imageBaseName == "home-assistant" || imageBaseName.hasSuffix("homeassistant")
    }
}

struct TrustCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "trust", abstract: "Print the cluster's CA certificate, so that browsers stop warning.",
        discussion: """
            Install the certificate on each computer and phone. The CA signs the names of `poise.web` and the \
            dashboard. The certificate is valid only for private addresses, and for the names that the cluster has \
            now. So install it again after you have added a name or a device. Java and Android ignore that limit, and \
            would accept any name: give them the one of --later-names.
            """)

    @Flag(
        help: ArgumentHelp(
            "Print a certificate that you install only once. It is valid for all names that end in "
                + "\(WebName.privateEndings.map { ".\($0)" }.joined(separator: ", ")), also for those of other hosts."))
    var laterNames = false
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let planner = try SiteClient(common)
        let migrator = MigratorClient(HTTPClient(), runDirectory: try common.runDirectory(try common.settings()))
        guard
            let authority = try await SiteAuthority(
                in: try await planner.specification(of: SiteAuthority.proxy), migrator)
        else {
            throw InputError(
                "the cluster has no CA yet", "it gets one with the first app that has the label `poise.web`")
        }
        let (head, apps) = (try await planner.head(), try await planner.placement().apps.map(\.specification))
        let names = SiteAuthority.names(of: apps, devices: head.members.map(\.name))
        print(try laterNames ? authority.root : authority.certificate(limitedTo: names), terminator: "")
        fflush(nil)
        if !laterNames {
            Console.show(
                "It is for \(names.joined(separator: ", ")). With --later-names it is also for names that "
                    + "you add later."
            )
            Console.show("Java and Android would accept any name from it. Give them the one of --later-names.")
        }
        Console.show(
            "Save this as poise.crt, and install it as a CA certificate. A phone gets it from the link at "
                + "the bottom of the dashboard."
        )
    }
}
