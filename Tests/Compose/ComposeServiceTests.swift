import Contracts
import Identity
import Testing

@testable import Compose

/// Restarts, logging, long names, global services, and apps that share something.
@Suite struct ComposeServiceTests {
    private func read(_ services: String, _ more: String = "", project: String = "shop") throws -> ComposeFile.Content {
        let text = "{services: {\(services)}, volumes: {data: }, \(more)}"
        return try ComposeFile(
            name: "f", bytes: Array(text.utf8), project: project, folder: ProjectFolder(path: "/nowhere")
        ).read()
    }

    private func errors(_ services: String) -> String {
        do { return "accepted: \(try read(services).apps.map(\.name))" } catch { return "\(error)" }
    }

    @Test(arguments: [
        ("restart: 'on-failure:2'", RestartPolicy.onFailure, RestartLimits(attempts: 2) as RestartLimits?),
        ("restart: 'on-failure:0'", .onFailure, nil),
        ("deploy: {restart_policy: {condition: none}}, restart: always", .never, RestartLimits()),
        ("restart: 'no'", .never, RestartLimits()), ("init: true", .never, nil),
        (
            "deploy: {restart_policy: {max_attempts: 3, delay: 5s, window: 2m}}", .always,
            RestartLimits(attempts: 3, delay: 5_000, window: 120_000)
        ),
    ]) func restartsHaveLimits(_ keys: String, _ policy: RestartPolicy, _ limits: RestartLimits?) throws {
        let app = try read("web: {image: a, \(keys)}").apps[0]
        #expect(app.restart == policy && app.options.restartLimits == limits)
        #expect(try AppSpecification(encoded: app.encoded) == app)
    }

    @Test(arguments: [
        ("restart: 'on-failure:x'", "no number of restarts"),
        ("restart: always, labels: {poise.schedule: '@daily'}", "must end"),
        ("labels: {poise.schedule: '0 0 30 2 *'}", "as for cron"),
        ("labels: {poise.backup: 10s}", "from 1m to 31d"),
        ("labels: {poise.backup.exclude: cache}", "paths in the container"),
        ("labels: {poise.update: weekly}", "`nightly`"),
        ("deploy: {restart_policy: {condition: often}}", "`often` is unknown"),
        ("deploy: {mode: global, replicas: 2}", "has replicas"), ("deploy: {mode: replicated-job}", "`deploy.mode`"),
        ("deploy: {mode: global}, network_mode: 'service:db'", "one is global"),
        ("ports: [{target: 1, published: 1, mode: host}, '2:2']", "only some ports"),
        ("networks: [front]", "`front` is not declared"),
    ]) func whatCantBeFollowedIsRefused(_ keys: String, _ error: String) {
        #expect(errors("db: {image: b}, web: {image: a, \(keys)}").contains(error))
    }

    @Test(arguments: [
        ("stop_grace_period: 2h", "an hour"),
        ("volumes: ['/mnt:/mnt:rslave']", "`rslave`"), ("extra_hosts: [a=1.1.1.1, a=2.2.2.2]", "1.1.1.1"),
        ("extra_hosts: ['host:host-gateway']", "the device that runs the app"), ("logging: {driver: loki}", "plugin"),
        ("deploy: {update_config: {tomorrow: 1}}", "`deploy.update_config.tomorrow`"),
        ("network_mode: 'service:db', hostname: x", "`hostname`"),
    ]) func valuesThatAreNotFollowedAreNamed(_ keys: String, _ warning: String) throws {
        let warnings = try read("db: {image: b}, web: {image: a, \(keys)}").warnings
        #expect(warnings.count == 1 && warnings[0].contains(warning), "\(warnings)")
    }

    @Test func networksHaveTheNamesThatDockerGivesThem() throws {
        let content = try read(
            "db: {image: b, networks: [default]}, web: {image: a, networks: {back: {aliases: [www]}, proxy: , old: }}",
            "networks: {back: {internal: true}, proxy: {external: true}, old: {external: {name: edge}}}")
        let expected: [AppNetworks.Network] = [
            .init(name: "edge"), .init(name: "proxy"), .init(name: "shop_back", isInternal: true, aliases: ["www"]),
        ]
        #expect(content.apps[0].options.networks == nil && content.apps[1].networks.joined == expected)
        #expect(content.networkWarnings(isIsolated: true, beside: []).count == 2)
        #expect(content.networkWarnings(isIsolated: false, beside: []).joined().contains("--isolation on"))
    }

    @Test func whatDockerComposeAddsByItselfGivesNoWarning() throws {
        let content = try read(
            """
            db: {image: b, networks: {default: null}, deploy: {resources: {}, placement: {}}},
            web: {image: a, links: [db], depends_on: {db: {condition: service_started, restart: true, required: true}},
              volumes: [{type: bind, source: /srv//a/, target: /a, bind: {create_host_path: true}}]}
            """, "networks: {default: {name: shop_default, ipam: {}}}")
        #expect(content.warnings == [] && content.apps[1].volumes.map(\.source) == ["/srv/a"])
    }

    @Test func optionsOfLoggingAreSecret() throws {
        let app = try read("web: {image: a, logging: {driver: splunk, options: {splunk-token: s3cret}}}").apps[0]
        let secret = SiteSecret(operatorKey: try #require(SigningKey(seed: [UInt8](repeating: 1, count: 32))))
        let encrypted = secret.encrypt(app)
        #expect(app.options.logging == AppLogging(driver: "splunk", options: ["splunk-token": "s3cret"]))
        #expect(SiteSecret.isEncrypted(encrypted) && encrypted != app && secret.decrypt(encrypted) == app)
    }

    @Test(arguments: [(10, 60), (60, 10), (51, 20), (100, 128)]) func longNamesAreShortened(_ own: Int, _ other: Int)
        throws
    {
        let (service, project) = (String(repeating: "s", count: own), String(repeating: "p", count: other))
        let apps = try read(
            "\(service)1: {image: a, scale: 2, hostname: a_b}, \(service)2: {image: a, depends_on: [\(service)1]}",
            project: project
        ).apps
        #expect(apps.map(\.service) == ["1", "1-2", "2"].map { service + $0 } && apps[0].hostname == "a_b")
        #expect(Set(apps.map(\.name)).count == 3 && apps[2].dependencies.map(\.app) == [apps[0].name, apps[1].name])
        #expect(apps[0].fullName == "\(service)1.\(project)")
        for app in apps { #expect(try AppSpecification(encoded: app.encoded) == app) }
    }

    @Test func eachReplicaHasItsOwnUnnamedVolume() throws {
        let apps = try read("db: {image: a, scale: 2, volumes: [/var/lib, 'data:/d']}").apps
        #expect(
            apps.map { $0.volumes.map(\.source) } == [
                ["shop.db.var.lib", "shop_data"], ["shop.db-2.var.lib", "shop_data"],
            ])
    }

    @Test(arguments: [
        "a.b: {image: a, volumes: [/data]}, a_b: {image: b, volumes: [/data]}", "db: {image: a, volumes: [/a.b, /a_b]}",
    ]) func noUnnamedVolumeIsSharedByAccident(_ services: String) {
        #expect(errors(services).contains("would be the same volume"))
    }

    @Test func aGlobalServiceHasAnAppOnEachDevice() throws {
        var content = try read(
            """
            agent: {image: a, deploy: {mode: global}, ports: ['91:91'], volumes: ['data:/d'], environment: [A=1]},
            web: {image: b, depends_on: [agent]}
            """)
        content.spread(try #require(content.globalServices.first), over: ["pi1", "pi2"], present: ["pi2"])
        let (first, second) = (content.apps[0], content.apps[1])
        #expect(content.apps.map(\.name) == ["agent-pi1.shop", "agent-pi2.shop", "web.shop"])
        #expect(first.constraints.map(\.text) == ["node.hostname==pi1"] && first.aliases == ["agent"])
        #expect(first.volumes.map(\.source) == ["shop_data.pi1"] && first.publishing == .host && first.move == .never)
        #expect(content.apps[2].dependencies.map(\.app) == ["agent-pi2.shop"])
        // The chain makes the app of a new device from another one, without the key to its secrets.
        let secret = SiteSecret(operatorKey: try #require(SigningKey(seed: [UInt8](repeating: 1, count: 32))))
        #expect(secret.encrypt(first).instance(on: "pi2") == secret.encrypt(second))
    }

    @Test func appsThatShareSomethingMoveLive() throws {
        let content = try read(
            """
            php: {image: a, volumes: ['data:/w'], logging: {driver: local}}, web: {image: b, volumes: ['data:/w:ro']},
            vpn: {image: c}, user: {image: d, network_mode: 'service:vpn'}
            """)
        #expect(content.apps.map(\.move) == [.live, .live, .live, .live] && content.apps[0].dependencies == [])
    }
}
