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
                && content.apps[0].localAddress == LocalAddress("192.168.7.53/24,02:42:c0:a8:07:35,192.168.7.1"))
        let own = try read("image: a, mac_address: '02:AB:00:00:00:01', networks: {lan: {ipv4_address: 192.168.7.53}}")
        #expect(own.warnings == [] && own.apps[0].localAddress?.hardware == [2, 0xAB, 0, 0, 0, 1])
        for without in ["[lan]", "{lan: }"] { #expect(try read("image: a, networks: \(without)").warnings.count == 1) }
    }

    @Test(arguments: [
        "networks: {lan: {ipv4_address: 192.168.8.53}}", "networks: {lan: {ipv4_address: 192.168.7.1}}",
        "networks: {lan: {ipv4_address: 192.168.7.53, mac_address: 'ff:ff:ff:ff:ff:ff'}}",
        "networks: {lan: {ipv4_address: 192.168.7.53}}, scale: 2", "labels: {poise.web: 'a b.local:80'}",
        "labels: {poise.web: 'web:80'}",
        "labels: {poise.web: '10.0.0.1:80'}", "labels: {poise.web: '0'}", "labels: {poise.docker: '/a\"b.sock'}",
    ])
    func whatCantWorkIsRefused(keys: String) { #expect(throws: (any Error).self) { try read("image: a, \(keys)") } }

    @Test func onlyAnAppThatReadsGetsTheViewOfDocker() throws {
        let mount = "/var/run/docker.sock:/tmp/docker.sock"
        for (service, hasView) in [
            ("image: a, volumes: ['\(mount):ro']", true), ("image: 'library/traefik:v3', volumes: ['\(mount)']", true),
            ("image: a, volumes: ['\(mount)']", false),
            ("image: a, volumes: ['\(mount):ro'], labels: {poise.docker: device}", false),
        ] {
            var content = try read(service)
            let app = content.apps[0]
            #expect(
                app.dockerViewPath == (hasView ? "/tmp/docker.sock" : nil) && app.hostPaths.isEmpty == hasView
                    && app.move == .cold)
            content.keepToOlderSite()
            #expect(content.apps[0].hostPaths == ["/var/run/docker.sock"])
        }
    }
}
