import Contracts
import PlannerAPI
import PlannerCore
import Runtime
import Testing

@testable import PlannerWatch

/// Where alerts go, and what they say.
@Suite struct AlertMessageTests {
    @Test(arguments: [
        ("ntfy://ntfy.sh/attic", AlertAddress.Kind.ntfy, "ntfy://ntfy.sh/attic"),
        ("ntfy+http://:tk_secret@192.168.7.2:8080/attic", .ntfy, "ntfy+http://192.168.7.2:8080/attic"),
        ("gotify://push.home/AbCdEf", .gotify, "gotify://push.home"),
        ("https://hooks.slack.com/services/T0/B0/secret", .webhook, "https://hooks.slack.com"),
        ("http://homeassistant.local:8123/api/webhook/secret", .webhook, "http://homeassistant.local:8123"),
        ("smtp://me:secret@mail.example.org/you@example.org", .mail, "smtp://mail.example.org/you@example.org"),
    ]) func anAddressIsShownWithoutItsSecret(text: String, kind: AlertAddress.Kind, name: String) throws {
        let address = try AlertAddress(text)
        #expect(address.kind == kind && address.name == name)
    }

    @Test(arguments: [
        "", "attic", "ntfy://ntfy.sh", "ftp://example.org/x", "gotify://push.home/", "smtp://mail.example.org",
        "https:///x",
    ])
    func aWrongAddressIsRefusedWithTheRightForms(text: String) {
        #expect(throws: InputError.self) { try AlertAddress(text) }
    }

    @Test func manyProblemsAreOneShortMessage() {
        var message = AlertDuty.Message()
        message.over = (1...40).map { "silent/pi\($0)" }
        let text = AlertText(message, site: "home", from: "attic")
        #expect(text.title == "home: 40 problems are over" && text.isOver)
        #expect(text.body.split(separator: "\n").count == 22 && text.body.hasSuffix("This message is from attic."))
        message.over = ["failed/a\nb"]
        #expect(!AlertText(message, site: "home", from: "attic").title.contains("\n"))
    }
}
