import Testing
import Transport

@testable import PlannerDocuments
@testable import poise

@Suite struct AppsTableTests {
    private func app(image: String, reason: String) throws -> AppStatus {
        let text = """
            {"name":"homeassistant.home","image":"\(image)","phase":"running","node":"attic","incarnation":1,"ports":[],
            "publishing":"site","isolated":"run","copies":[],"reason":"\(reason)"}
            """
        return try JSON.decode(from: Array(text.utf8))
    }

    @Test(arguments: [1, 30, 200], [0, 10, 300]) func fitsAndLosesNoReason(imageLength: Int, reasonLength: Int) throws {
        let reason = String(repeating: "r", count: reasonLength)
        let table = AppsTable([try app(image: String(repeating: "i", count: imageLength) + ":2", reason: reason)])
        #expect(table.text.split(separator: "\n").allSatisfy { $0.count <= AppsTable.width })
        #expect(table.text.contains("homeassistant.home  running  attic") && table.text.contains("i:2"))
        #expect(table.text.hasSuffix(reason) != (table.notes == ["homeassistant.home: \(reason)"]))
    }
}
