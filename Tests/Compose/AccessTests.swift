import Contracts
import Testing

@testable import Compose

@Suite struct AccessTests {
    private let networks =
        "networks: {lan: {driver: macvlan, driver_opts: {parent: eth0}, ipam: {config: [{subnet: 192.168.7.0/24}]}}}"

    private func read(_ service: String) throws -> ComposeFile.Content {
        try ComposeFile(
            name: "site.yaml", bytes: Array("services: {web: {\(service)}}\n\(networks)".utf8), project: "shop"
        ).read()
    }

    @Test func anAppGetsItsAddressInTheLocalNetwork() throws {
        let content = try read("image: a, networks: {lan: {ipv4_address: 192.168.7.53}}")
        #expect(
            content.warnings == []
                && content.apps[0].localAddress == LocalAddress("192.168.7.53/24,02:42:c0:a8:07:35,192.168.7.1,eth0"))
        let own = try read("image: a, mac_address: '02:AB:00:00:00:01', networks: {lan: {ipv4_address: 192.168.7.53}}")
        #expect(own.warnings == [] && own.apps[0].localAddress?.hardware == [2, 0xAB, 0, 0, 0, 1])
        for without in ["[lan]", "{lan: }"] { #expect(try read("image: a, networks: \(without)").warnings.count == 1) }
    }

    @Test func theNetworkWithAGatewayHasTheDefaultRoute() throws {
        let file = """
            services: {hub: {image: a, networks: {iot: {ipv4_address: 10.1.0.5}, lan: {ipv4_address: 10.2.0.5}}}}
            networks:
              iot: {driver: macvlan, driver_opts: {parent: eth0.20}, ipam: {config: [{subnet: 10.1.0.0/24}]}}
              lan: {driver: macvlan, enable_ipv6: false, ipam: {config: [{subnet: 10.2.0.0/24, gateway: 10.2.0.9}]}}
            """
        let content = try ComposeFile(name: "a.yaml", bytes: Array(file.utf8)).read()
        let lan = "10.2.0.5/24,02:42:0a:02:00:05,10.2.0.9"
        #expect(content.apps[0].labels[LocalAddress.label] == "\(lan) 10.1.0.5/24,02:42:0a:01:00:05,10.1.0.1,eth0.20")
        #expect(content.warnings == [] && content.apps[0].options.kernelSettings.values.first == "0")
    }

    @Test(arguments: [
        "networks: {lan: {ipv4_address: 192.168.8.53}}", "networks: {lan: {ipv4_address: 192.168.7.1}}",
        "networks: {lan: {ipv4_address: 192.168.7.53, mac_address: 'ff:ff:ff:ff:ff:ff'}}",
        "networks: {lan: {ipv4_address: 192.168.7.53}}, scale: 2", "labels: {poise.web: 'a b.local:80'}",
        "labels: {poise.web: 'web:80'}",
        "labels: {poise.web: '10.0.0.1:80'}", "labels: {poise.web: '0'}", "labels: {poise.docker: '/a\"b.sock'}",
    ])
    func whatCantWorkIsRefused(keys: String) { #expect(throws: (any Error).self) { try read("image: a, \(keys)") } }

    private func readBesideFixedAddress(_ keys: String) throws -> ComposeFile.Content {
        let resolver = "resolver: {image: a, networks: {default: {ipv4_address: 172.30.9.25}}}"
        return try ComposeFile(name: "a.yaml", bytes: Array("services: {\(resolver), web: {image: a, \(keys)}}".utf8))
            .read()
    }

    @Test(arguments: [
        "dns: 172.30.9.25", "environment: {UPSTREAM: '172.30.9.25#5335'}", "command: [ask, 'udp://172.30.9.25:53']",
        "extra_hosts: ['names:172.30.9.25']",
    ])
    func aFixedAddressThatAnotherServiceUsesIsRefused(keys: String) {
        let error = #expect(throws: ComposeFileError.self) { try readBesideFixedAddress(keys) }
        #expect(error.map { "\($0)" }?.contains("`web` uses the address 172.30.9.25") == true)
    }

    @Test func aFixedAddressThatNobodyUsesIsLeftOut() throws {
        #expect(try readBesideFixedAddress("environment: {OTHER: 172.30.9.254}").warnings.count == 1)
    }

    private func reader(_ image: String, mode: String = "ro", _ keys: String = "") -> String {
        "image: '\(image)', volumes: ['/run/docker.sock:/tmp/docker.sock:\(mode)'], \(keys)"
    }

    private func fitted(_ service: String, earlier: AppSpecification? = nil, isAllowed: Bool) throws -> AppSpecification
    {
        var content = try read(service)
        content.chooseDockerSocket(at: 0, earlier: earlier, isAllowed: isAllowed)
        let app = content.apps[0]
        #expect(app.hostPaths == (app.dockerViewPath == nil ? ["/run/docker.sock"] : []))
        #expect(app.move == .cold)
        return app
    }

    @Test(arguments: [false, true]) func aNewAppGetsDockersSocketWhereItIsAllowed(isAllowed: Bool) throws {
        let cases: [(String, Bool)] = [
            (reader("a"), !isAllowed), (reader("amir20/dozzle:v8"), !isAllowed), (reader("a", mode: "rw"), false),
            (reader("library/traefik:v3", mode: "rw"), true), (reader("a", "labels: {poise.docker: device}"), false),
            (reader("a", mode: "rw", "labels: {poise.docker: site}"), true),
        ]
        for (service, hasView) in cases {
            let path = try fitted(service, isAllowed: isAllowed).dockerViewPath
            #expect(path == (hasView ? "/tmp/docker.sock" : nil), "\(service)")
        }
    }

    @Test(arguments: ["a", "traefik", "amir20/dozzle:v8"]) func anAppKeepsASocketThatServesIt(image: String) throws {
        let service = reader(image)
        let withSocket = try read(service).apps[0]
        let withView = try fitted(service, isAllowed: false)
        #expect(try fitted(service, earlier: withSocket, isAllowed: true) == withSocket)
        #expect(try fitted(service, earlier: withSocket, isAllowed: false) == withView)
        let wanted = image.contains("dozzle") ? withSocket : withView
        #expect(try fitted(service, earlier: withView, isAllowed: true) == wanted)
    }

    @Test func caddyLooksInTheNetworkOfTheView() throws {
        let custom = reader("a", "environment: {CADDY_INGRESS_NETWORKS: caddy}")
        for service in [reader("lucaslorentz/caddy-docker-proxy:2"), custom] {
            #expect(try fitted(service, isAllowed: false).environment == ["CADDY_INGRESS_NETWORKS": "poise"])
        }
    }
}
