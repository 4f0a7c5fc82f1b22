import Contracts
import PlannerAPI
import PlannerCore
import PlannerDocuments
import Runtime
import Testing
import Transport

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

    /// The limits are those of an ntfy server without attachments.
    @Test(arguments: ["a", "\"", "/", "\u{1}", "é", "👩‍👩‍👧"], [1, 3, 40])
    func longProblemsFitIntoAMessageOfNtfy(character: String, count: Int) throws {
        let name = String(repeating: "n", count: 63)
        for length in [100, 390, 5_000] {
            let detail = String(repeating: character, count: length)
            let begun = (1...count).map { SiteProblem(.failed, "app\($0)", detail, remedy: detail) }
            let text = AlertText(AlertDuty.Message(begun: begun), site: name, from: name)
            #expect(text.body.utf8.count < 4_096 && text.body.contains("app1") && text.body.contains("What helps"))
            #expect(try JSON.encode([text.title, text.body, name]).count < 8_000)
            let shown = text.body.split(separator: "\n").count { $0.contains("What helps") }
            #expect(shown == count || text.body.contains("and \(count - shown) more"))
        }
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
