import Compose
import Contracts
import PlannerAPI
import Runtime
import Testing

@testable import PlannerCommands

@Suite struct SiteProxyTests {
    private func homeAssistant(_ host: String, forwardedFor: String? = nil) -> AppSpecification {
        var app = AppSpecification(name: "home", image: "home-assistant", labels: [WebName.label: "\(host):8123"])
        app.labels[WebName.forwardedForLabel] = forwardedFor
        return app
    }

    @Test func homeAssistantLosesTheClientsAddressOnlyWhereThatIsSafe() {
        let local = homeAssistant("home.local")
        let without = homeAssistant("home.local", forwardedFor: "off")
        let cases: [(app: AppSpecification, earlier: AppSpecification?, label: String?)] = [
            (local, nil, "off"), (local, without, "off"), (local, local, nil),
            (homeAssistant("home.example.org"), without, nil),
            (homeAssistant("home.local", forwardedFor: "on"), without, "on"),
        ]
        for (app, earlier, label) in cases {
            var content = ComposeFile.Content(apps: [app])
            content.fitHomeAssistant(at: 0, earlier: earlier, .standard)
            #expect(content.apps[0].labels[WebName.forwardedForLabel] == label)
            #expect(content.warnings.joined().contains("trusted_proxies: [10.99.0.0/16]") == (label == nil))
        }
    }

    @Test(arguments: ["office", "198.51.100.0", "198.51.100.0/33"]) func clientsMustBeNetworks(list: String) {
        let settings = ["POISE_WEB_CLIENTS": list]
        #expect(throws: InputError.self) {
            try SiteProxy.specification(authority: SiteAuthority(text: ""), network: .standard) { settings[$0] }
        }
    }

    @Test func anAuthorityWithoutARootGetsOneAndKeepsItsKeyAndSubject() throws {
        func identity(_ certificate: String) throws -> String {
            try SystemProgram.run("openssl", "x509", "-noout", "-subject", "-pubkey", input: certificate)
        }
        let made = try SiteAuthority(of: "home", names: ["local"])
        let installed = try made.certificate(limitedTo: ["local"])
        let old = SiteAuthority(text: try SystemProgram.run("openssl", "pkey", input: made.text) + installed)
        #expect(old.root == installed)
        let new = try old.withRoot(names: ["local"])
        #expect(try identity(new.intermediate) == identity(installed))
        #expect(try identity(new.root) != identity(installed))
        #expect(new.text.ranges(of: "BEGIN PRIVATE KEY").count == 1)
        #expect(try new.withRoot(names: ["local"]) == new)
    }
}
