import Contracts
import Testing

@testable import planner

@Suite struct RestoreOptionsTests {
    private static func app(_ name: String, _ kind: VolumeMount.Kind, _ source: String) -> AppSpecification {
        AppSpecification(name: name, image: "x", volumes: [VolumeMount(kind: kind, source: source, target: "/data")])
    }

    private let apps = [
        Self.app("running", .volume, "a"), Self.app("saved", .volume, "b"), Self.app("unsaved", .volume, "c"),
        Self.app("folder", .bind, "/srv/notes"), Self.app("socket", .bind, "/var/run/docker.sock"),
        Self.app("nas", .remote, "photos"), AppSpecification(name: "follower", image: "x", networkOwner: "unsaved"),
    ]

    private func leftOut(_ arguments: String...) throws -> [String] {
        let options = try RestoreOptions.parse(["--only-missing", "--restored", "b"] + arguments)
        return options.reasons(toLeaveOut: apps, existing: ["running"]).keys.sorted()
    }

    @Test func noAppIsChangedOrStartedWithoutItsData() throws {
        #expect(try leftOut() == ["folder", "follower", "running", "unsaved"])
    }

    @Test func theOperatorCanDoWithoutTheData() throws { #expect(try leftOut("--without-data") == ["running"]) }
}
