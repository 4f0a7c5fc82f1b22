import Compose
import Contracts
import PlannerAPI
import Runtime
import Testing

@testable import poise

@Suite struct SiteProxyTests {
    private func homeAssistant(_ host: String, forwardedFor: String? = nil) -> AppSpecification {
        var app = AppSpecification(name: "home", image: "home-assistant", labels: [WebName.label: "\(host):8123"])
        app.labels[WebName.forwardedForLabel] = forwardedFor
        return app
    }

    @Test func homeAssistantLosesTheClientsAddressOnlyWhereThatIsSafe() throws {
        let local = homeAssistant("home.local")
        let without = homeAssistant("home.local", forwardedFor: "off")
        let with = homeAssistant("home.example.org", forwardedFor: "on")
        let cases: [(app: AppSpecification, earlier: AppSpecification?, label: String?, warns: Bool)] = [
            (local, nil, "off", false), (local, without, "off", false), (local, local, nil, true),
            (without, with, "off", false), (homeAssistant("home.example.org"), nil, nil, true),
            (with, nil, "on", true), (with, without, "on", true), (with, with, "on", false), (with, local, "on", false),
        ]
        for (app, earlier, label, warns) in cases {
            var content = ComposeFile.Content(apps: [app])
            try content.fitHomeAssistant(at: 0, earlier: earlier, .standard)
            #expect(content.apps[0].labels[WebName.forwardedForLabel] == label)
            #expect(content.warnings.map { $0.contains("10.99.0.0/16 (Settings > System") } == (warns ? [true] : []))
        }
    }

    @Test func aPublicNameDoesNotLockTheUserOutOfHomeAssistant() throws {
        var content = ComposeFile.Content(apps: [homeAssistant("home.local:8123,home.example.org")])
        let earlier = homeAssistant("home.local", forwardedFor: "off")
        let error = #expect(throws: InputError.self) {
            try content.fitHomeAssistant(at: 0, earlier: earlier, .standard)
        }
        #expect(error?.problem.contains("with the name home.example.org") == true)
        #expect(error?.remedy.contains("`poise.web.forwarded-for: on`") == true)
    }

    @Test func aProviderThatCannotWorkIsNotBlamedOnItsVariables() throws {
        let error = #expect(throws: InputError.self) { try ProxyDomain.check(provider: "hetzner") }
        #expect(error?.remedy.contains("another provider") == true)
        try ProxyDomain.check(provider: "desec")
        #expect(ProxyDomain.remedy(for: "unrecognized DNS provider: porkbun").contains("another provider"))
        #expect(ProxyDomain.remedy(for: "rfc2136: DNS update failed").contains("variables"))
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
