import Contracts
import Runtime
import Testing

@testable import Compose

/// Where an app may run, how it is reached, and the limits of a file.
extension ComposeTests {
    @Test func readsConstraintsPinsAndDevices() throws {
        let app = try read(
            web(
                """
                labels: {poise.pin: attic, team: web}
                deploy:
                  placement:
                    constraints:
                      - node.labels.floor != 2
                      - "node.platform.arch==aarch64"
                      - node.labels.camera==
                      - node.hostname == attic
                devices:
                  - /dev/i2c-1
                  - /dev/video0:/dev/video1
                  - "/dev/serial/by-id/usb-1:/dev/ttyUSB0:rw"
                """))[0]
        #expect(app.labels == ["team": "web"] && app.move == .cold)
        #expect(
            app.constraints.map(\.text) == [
                "node.hostname==attic", "node.labels.floor!=2", "node.platform.arch==aarch64", "node.labels.camera==",
            ])
        #expect(
            app.devices == [
                DeviceMapping(source: "/dev/i2c-1"), DeviceMapping(source: "/dev/video0", target: "/dev/video1"),
                DeviceMapping(source: "/dev/serial/by-id/usb-1", target: "/dev/ttyUSB0", permissions: "rw"),
            ])
        #expect(try AppSpecification(encoded: app.encoded) == app)
        func list(_ key: String, _ entries: [String]) -> String {
            "\(key): [\(entries.joined(separator: ", "))]"
        }
        let conditions = (0...PlacementConstraint.limit).map { "node.labels.a\($0)==1" }
        #expect(
            errors(web("deploy: {placement: {\(list("constraints", conditions))}}")).first?
                .hasPrefix("site.yaml:4: service `web`: 33 constraints: an app has at most 32") == true)
        let devices = (0...DeviceMapping.limit).map { "/dev/d\($0)" }
        #expect(
            errors(web(list("devices", devices))).first?
                .hasPrefix("site.yaml:4: service `web`: 33 devices: an app has at most 32") == true)
    }

    @Test(arguments: [
        ("30s", Protection(interval: 30)), ("5m", Protection(interval: 300)), ("24h", Protection(interval: 86_400)),
        ("volumes", Protection(.volumes)), ("volumes 5m", Protection(.volumes, interval: 300)),
    ]) func readsHowAnAppIsProtected(_ label: String, _ protection: Protection) throws {
        #expect(try Protection(label: label) == protection)
    }

    @Test(arguments: [
        "", "9s", "25h", "30", "s", "-30s", "30s 30s", "volumes 5m 5m", "memory", "99999999999999999999s",
    ])
    func refusesOtherProtection(_ label: String) { #expect(throws: InputError.self) { try Protection(label: label) } }

    @Test(arguments: [
        ("poise.update", "Nightly", "nightly"), ("poise.update", "daily, stop-first", "nightly stop-first"),
        ("poise.backup", "Daily", "1d"), ("poise.backup", "false", "off"), ("poise.backup", "1h30m", "90m"),
        ("poise.protect", "Volumes 1m30s", "volumes 90s"), ("poise.protect", "false", "off"),
        ("poise.failover", "1h0m", "1h"), ("poise.move", "false", "never"), ("poise.schedule", "Daily", "@daily"),
    ])
    func readsOtherSpellingsOfLabels(key: String, written: String, standard: String) throws {
        #expect(try read(web("labels: {\(key): '\(written)'}")) == read(web("labels: {\(key): '\(standard)'}")))
    }

    @Test func readsInWhichOrderVersionsAreReplaced() throws {
        let settings = ["", "deploy: {update_config: {order: start-first}}", "labels: {poise.update: stop-first}"]
        let orders = try settings.map { try read(web($0))[0].updateOrder }
        #expect(orders == [nil, .startFirst, .stopFirst])
        let problem = try #require(errors(web("labels: {poise.update: last}")).first)
        #expect(problem.contains("allowed are `start-first`, `stop-first` and `nightly`"))
    }

    @Test func readsNetworksAndWherePortsArePublished() throws {
        let scanner = try read(web("network_mode: host\nlabels: {poise.move: never}"))[0]
        #expect(scanner.network == .host && scanner.publishing == .site)
        let proxy = try read(web("ports: [80:80]\nlabels: {poise.ports: host}"))[0]
        #expect(proxy.network == .site && proxy.publishing == .host)
        for app in [scanner, proxy] { #expect(try AppSpecification(encoded: app.encoded) == app) }
        var movable = scanner
        movable.move = .live
        #expect(throws: ByteCodingError.self) { try AppSpecification(encoded: movable.encoded) }
    }

    @Test func namesTheProjectAsDockerDoes() throws {
        func app(_ top: String, option: String? = nil, folder: String? = nil) throws -> AppSpecification {
            let text = Array("\(top)\nservices: {my_app: {image: a}}".utf8)
            let folder = folder.map { ProjectFolder(path: $0) }
            return try ComposeFile(name: "site.yaml", bytes: text, project: option, folder: folder).read().apps[0]
        }
        #expect(try app("name: home", option: "attic", folder: "/srv/shop").name == "my_app.attic")
        #expect(try app("name: home", folder: "/srv/shop").name == "my_app.home")
        #expect(try app("", folder: "/srv/_My Shop.2").project == "myshop2")
        #expect(try app("", folder: "/").project == "default")
        #expect(try app("").name == "my_app")
        #expect(try app("name: home").service == "my_app")
        #expect(
            errors("name: My Home\nservices: {a: {image: b}}") == [
                "site.yaml:1: the project's name `My Home` is not allowed: it has 1 to 128 of a-z, 0-9, `-` and `_`, and begins with a letter or digit"
            ])
    }

    @Test func acceptsAtMostOneHundredApps() throws {
        func file(_ count: Int) -> String {
            "services:\n" + (0..<count).map { "  a\($0): {image: b}\n" }.joined()
        }
        #expect(try read(file(100)).count == 100)
        #expect(errors(file(101)) == ["site.yaml:1: `services:` has 101 apps: submit at most 100 at a time"])
    }

    @Test func limitsSizes() {
        let long = String(repeating: "x", count: 4_097)
        #expect(
            errors(web("hostname: \(long)")) == [
                "site.yaml:4: service `web`: hostname has 4097 bytes: at most 4096 are allowed"
            ])
        let many = (0..<100).map { "A\($0): \(String(repeating: "y", count: 1_000))" }.joined(separator: "\n  ")
        #expect(errors(web("environment:\n  \(many)")).first?.contains("put long values into files") == true)
        #expect(
            errors(web("command: [" + String(repeating: "a,", count: 257) + "]")).first?.contains("at most 256")
                == true)
        #expect(errors(web("command: " + String(repeating: "a ", count: 257))).first?.contains("at most 256") == true)
        let huge = String(repeating: "#", count: 1 << 20) + "\n"
        #expect(errors(huge).first?.contains("at most 1048576 are read") == true)
        #expect(
            errors(web((0..<200).map { "k\($0): 1" }.joined(separator: "\n"))).last
                == "and 150 more errors in site.yaml")
    }
}
