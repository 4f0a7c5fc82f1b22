import Contracts
import PlannerCore
import Testing
import Transport

@testable import PlannerWatch

@Suite struct ThingTests {
    private static let description = """
        {"@type": "saref:TemperatureSensor", "title": "Cellar", "properties": {"temperature": {"type": "number",
        "forms": [{"href": "/now"}, {"href": "http://elsewhere/now", "security": "basic"}]}}}
        """

    private func completed(_ text: String, ports: [PortMapping] = [PortMapping(published: 8_080, target: 80)])
        -> Document?
    {
        var app = AppSpecification(name: "sensor", image: "sensor", ports: ports)
        app.labels[AppSpecification.thingLabel] = text
        let own: Document = [
            "id": "urn:uuid:1", "title": "sensor", "@type": ["saref:Service"], "security": "token",
            "securityDefinitions": ["token": ["scheme": "bearer"]], "properties": ["state": ["type": "string"]],
        ]
        return AppOffer(app, site: "https://[fd00::1]:7703/")?.completing(own)
    }

    @Test func whatAnAppOffersStandsBesideItsState() throws {
        let thing = try #require(completed(Self.description))
        #expect(thing["id"] == "urn:uuid:1" && thing["title"] == "Cellar" && thing["security"] == "token")
        #expect(thing["@type"] == ["saref:Service", "saref:TemperatureSensor"])
        #expect(thing["properties"]?["state"]?["type"] == "string")
        let forms = try #require(thing["properties"]?["temperature"]?["forms"]?.elements)
        // A published port leads to the app on each device.
        #expect(forms[0]["href"] == "http://[fd00::1]:8080/now" && forms[0]["security"] == "open")
        #expect(forms[1]["href"] == "http://elsewhere/now" && forms[1]["security"] == "basic")
        #expect(thing["securityDefinitions"]?["open"]?["scheme"] == "nosec")
    }

    @Test(arguments: ["", "[]", "{", "5"]) func somethingElseIsNoOffer(text: String) { #expect(completed(text) == nil) }
}
