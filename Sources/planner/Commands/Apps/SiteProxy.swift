import ArgumentParser
import Compose
import Contracts
import Glibc
import PlannerAPI
import Runtime
import Transport

/// The app that offers other apps by HTTPS: Caddy, with a configuration that names none of them. So a new name ends no connection, and no
/// text of a user becomes a part of it. migrator's `WebNames` answers its questions.
enum SiteProxy {
    private static let start = """
        umask 077 && printenv AUTHORITY | openssl x509 >/data/authority.crt && printenv AUTHORITY | openssl pkey >/data/authority.key \
        && printenv ACME_ROOT >/data/acme-root.crt; unset AUTHORITY; SSL_CERT_FILE=/data/acme-root.crt exec caddy run --config /etc/caddy.json
        """

    /// - Parameters:
    ///   - earlier: the site's present one. Its authority stays.
    ///   - settings: the device's.
    static func specification(of site: String, earlier: AppSpecification?, settings: (String) -> String?) throws
        -> AppSpecification
    {
        var app = AppSpecification(
            name: SiteAuthority.proxy, image: "poise/proxy:\(settings("POISE_TAG") ?? "dev")",
            entrypoint: ["sh", "-c", start],
            labels: [AppSpecification.projectLabel: "poise"],
            volumes: [VolumeMount(kind: .volume, source: "poise_proxy", target: "/data")],
            ports: [80, 443].map { PortMapping(published: $0, target: $0) }, restart: .always, recovery: .fresh,
            protection: try Protection(label: "1m"))
        app.environment[SiteAuthority.variable] =
            try earlier?.environment[SiteAuthority.variable]
            ?? SiteAuthority(of: site, names: WebName.privateEndings).text
        app.environment["ACME_ROOT"] = settings("POISE_ACME_ROOT")
        app.environment["HOME"] = "/data"
        app.files = [
            AppFile(path: "/etc/caddy.json", content: Array(try configuration(acme: settings("POISE_ACME")).utf8))
        ]
        return app
    }

    /// Certificates of the own authority last two years, so a device whose clock is wrong after a power cut issues good ones, too.
    private static func configuration(acme: String?) throws -> String {
        func quoted(_ value: some Encodable) throws -> String {
            String(decoding: try JSON.encode(value), as: UTF8.self)
        }
        let own = WebName.privateEndings.flatMap { ending in (1...4).map { String(repeating: "*.", count: $0) + ending }
        }
        // Also as the intermediate one: with `sign_with_root`, Caddy 2.6 signs with a key of its own.
        let authority = #"{"certificate": "/data/authority.crt", "private_key": "/data/authority.key"}"#
        return """
            {"admin": {"disabled": true}, "storage": {"module": "file_system", "root": "/data"}, "apps": {
              "pki": {"certificate_authorities": {"local": {
                "install_trust": false, "root": \(authority), "intermediate": \(authority)}}},
              "tls": {"automation": {"on_demand": {"ask": "http://127.0.0.1:7705/"}, "policies": [
                {"subjects": \(try quoted(own)), "on_demand": true, "issuers": [{"module": "internal", "lifetime": "800d"}]},
                {"on_demand": true, "issuers": [{"module": "acme", "ca": \(try quoted(acme ?? "https://acme-v02.api.letsencrypt.org/directory"))}]}]}},
              "http": {"grace_period": "5s", "servers": {
                "apps": {"listen": [":443"], "protocols": ["h1", "h2"], "tls_connection_policies": [{}], "routes": [{"handle": [{
                  "handler": "reverse_proxy", "load_balancing": {"try_duration": "5s"},
                  "dynamic_upstreams": {"source": "srv", "name": "{http.request.host}.apps.poise.internal", "refresh": "2s"}}]}]},
                "plain": {"listen": [":80"], "routes": [{"handle": [{"handler": "static_response", "status_code": 308,
                  "headers": {"Location": ["https://{http.request.host}{http.request.uri}"]}}]}]},
                "ask": {"listen": ["127.0.0.1:7705"], "routes": [{"handle": [{"handler": "reverse_proxy", "dynamic_upstreams": {
                  "source": "a", "name": "{http.request.uri.query.domain}.known.poise.internal", "port": "7706", "refresh": "2s"}}]}]},
                "yes": {"listen": ["127.0.0.1:7706"], "routes": [{"handle": [{"handler": "static_response"}]}]}}}}}

            """
    }
}

extension ComposeFile.Content {
    /// Gives apps their usual names, and adds the proxy if they need it.
    ///
    /// - Throws: ``InputError`` if another app or host has one of the names or addresses.
    mutating func fitAccess(to planner: SiteClient, _ migrator: LocalClient) async throws {
        guard apps.contains(where: { $0.webName != nil || $0.localAddress != nil }) else { return }
        let (head, present) = (try await planner.head(), try await planner.placement().apps.map(\.specification))
        for (index, app) in apps.enumerated() {
            guard let name = app.webName else { continue }
            guard head.address != nil else {
                throw InputError(
                    "\(app.name) has the label `poise.web`, and the site has no address for its name",
                    "give it one first, such as: poise configure --address 192.168.7.100")
            }
            guard name.host.isEmpty else { continue }
            let host = WebName.usualHost(
                of: app.replicatedService ?? app.options.global?.service ?? app.service, in: head.site)
            guard let usual = WebName("\(host):\(name.port)") else {
                throw InputError("\(host) can't be a name", "choose one, such as `poise.web: notes.local:\(name.port)`")
            }
            apps[index].labels[WebName.label] = "\(usual)"
        }
        // What has left the project's file is about to be removed.
        try Self.checkAccess(of: apps, beside: present.filter { project == nil || $0.project != project })
        for address in apps.compactMap(\.localAddress?.address)
        where !present.contains(where: { $0.localAddress?.address == address }) {
            guard address != head.address else {
                throw InputError("\(address) is the site's address", "give the app another one")
            }
            try await migrator.send("POST", "/network/address-checks?address=\(address)")
        }
        guard apps.contains(where: { $0.webName != nil }), !apps.contains(where: { $0.name == SiteAuthority.proxy })
        else { return }
        let earlier = try await planner.specification(of: SiteAuthority.proxy)
        let proxy = try SiteProxy.specification(of: head.site, earlier: earlier) { name in
            getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
        }
        apps.append(proxy)
        let known = SiteAuthority.names(of: present, devices: [])
        for name in SiteAuthority.names(of: apps, devices: []) where earlier != nil && !known.contains(name) {
            Console.show(
                "note: \(name) is a new name. Browsers need the file of `poise trust` again, unless they have that of --later-names"
            )
        }
    }

    /// Only the apps of one service may have the same name, and no two the same address.
    static func checkAccess(of apps: [AppSpecification], beside others: [AppSpecification]) throws(InputError) {
        var owners: [String: (service: String, app: String)] = [:]
        for app in others.filter({ other in !apps.contains { $0.name == other.name } }) + apps {
            let service = "\(app.replicatedService ?? app.options.global?.service ?? app.service).\(app.project ?? "")"
            let claims = [(app.webName?.host, service), (app.localAddress?.address.description, app.name)]
            for case (let claim?, let owner) in claims {
                if let first = owners.updateValue((owner, app.name), forKey: claim), first.service != owner {
                    throw InputError(
                        "\(first.app) and \(app.name) would both be \(claim)",
                        "give one of them another name or address")
                }
            }
        }
    }
}

struct TrustCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "trust", abstract: "Print the certificate of the site's authority, so that browsers stop warning.",
        discussion: """
            Install it on each computer and phone. It signs the names of `poise.web` and the page. It can vouch only for private \
            addresses, and for the names that the site has now. So install it again after you have added a name or a device.
            """)

    @Flag(
        help: ArgumentHelp(
            "Print one that you install only once. It can vouch for all names that end in "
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
                "the site has no authority yet", "it gets one with the first app that has the label `poise.web`")
        }
        let (head, apps) = (try await planner.head(), try await planner.placement().apps.map(\.specification))
        let names = SiteAuthority.names(of: apps, devices: head.members.map(\.name))
        print(
            try laterNames ? authority.certificate() : authority.certificate(limitedTo: names),
            terminator: "")
        fflush(nil)
        if !laterNames {
            Console.show(
                "It is for \(names.joined(separator: ", ")). With --later-names it is also for names that you add later."
            )
        }
        Console.show(
            "Save this as poise.crt, and install it as an authority. A phone gets it from the link at the bottom of the page."
        )
    }
}
