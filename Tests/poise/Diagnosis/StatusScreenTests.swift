import Contracts
import Testing
import Transport

@testable import PlannerDocuments
@testable import poise

@Suite struct StatusScreenTests {
    private static func node(_ name: String, absent: Bool = false) throws -> NodeStatus {
        let text = """
            {"id":"\(String(repeating: "0", count: 64))","name":"\(name)","present":\(!absent),"absent":\(absent),"leaving":false,
            "drained":false,"stuck":{},"reachable":\(!absent),"movesRunningApps":true,"format":3,"siteFormat":3,"apps":[]}
            """
        return try JSON.decode(from: Array(text.utf8))
    }

    private static func app(_ name: String, _ phase: String = "running") throws -> AppStatus {
        let text = """
            {"name":"\(name)","image":"a","phase":"\(phase)","node":"pi1","incarnation":1,"ports":[],"publishing":"site",
            "isolated":"run","copies":[],"reason":""}
            """
        return try JSON.decode(from: Array(text.utf8))
    }

    @Test(arguments: [0, 4, 5, 60]) func fitsOnOneScreenAndKeepsWhatIsWrong(count: Int) throws {
        let finding = Finding(device: "pi1", problem: "\u{1B}[2J" + String(repeating: "long ", count: 40), advice: "")
        let lines = StatusScreen(
            site: "home", problems: Array(repeating: finding, count: count),
            nodes: try (0..<count).map { try Self.node("pi\($0)") } + [Self.node("zoo", absent: true)],
            apps: try (0..<count).map { try Self.app("app\($0)") } + [Self.app("zebra", "failed")]
        ).lines
        #expect(lines.count <= 23 && lines.allSatisfy { $0.count <= 80 && !$0.contains("\u{1B}") })
        #expect(
            lines[0] == "Cluster home: \(count) of \(count + 1) devices present, \(count) of \(count + 1) apps running")
        #expect(lines.contains { $0.hasPrefix("zoo ") } && lines.contains { $0.hasPrefix("zebra ") })
        #expect(lines.contains("No problems.") == (count == 0))
    }

    @Test func doctorAdvisesAPriorityOnlyIfThatCanMakeRoom() {
        let advice = [AppPriority.low, .normal].map {
            DoctorCommand.warning(ofLosing: "pi1", homeless: ["toy": .low, "hub": $0])?.advice.contains("priority")
        }
        #expect(advice == [false, true] && DoctorCommand.warning(ofLosing: "pi1", homeless: [:]) == nil)
    }

    @Test(arguments: SiteProblem.Kind.allCases) func doctorShowsEachKindOfProblem(kind: SiteProblem.Kind) throws {
        let problem = SiteProblem(kind, "pi2", "detail")
        let findings = Examination.findings([problem], [try Self.node("pi1")], [], seenBy: "pi1")
        let text = DoctorCommand.text(findings, seenBy: "pi1")
        #expect(text.contains(problem.text) && text.contains(problem.remedy) && !text.contains("All is well"))
    }
}
