import Contracts
import Testing

@testable import PlannerDocuments
@testable import poise

@Suite struct RestoreOptionsTests {
    private static func app(_ name: String, _ kind: VolumeMount.Kind, _ source: String) -> AppSpecification {
        AppSpecification(name: name, image: "x", volumes: [VolumeMount(kind: kind, source: source, target: "/data")])
    }

    private let apps = [
        Self.app("running", .volume, "a"), Self.app("saved", .volume, "b"), Self.app("unsaved", .volume, "c"),
        Self.app("recorded", .volume, "d"), Self.app("lost", .volume, "e"), Self.app("pruned", .volume, "f"),
        Self.app("folder", .bind, "/srv/notes"), Self.app("socket", .bind, "/var/run/docker.sock"),
        Self.app("nas", .remote, "photos"), AppSpecification(name: "follower", image: "x", networkOwner: "unsaved"),
        AppSpecification(name: "unnamed", image: "x"),
    ]

    private func leftOut(_ arguments: String...) throws -> [String] {
        func volume(_ name: String) -> DataName { DataName(kind: .volume, name: name) }
        let site = SiteData.sample(
            ["a": [volume("b"): 1, volume("c"): 1, volume("d"): 1]],
            records: [
                .sample(volume("d"), on: "a"), .sample(volume("e"), on: "a", isLost: true),
                .sample(volume("f"), on: "a"), .sample(volume("b"), on: "a"),
            ],
            apps: [.init(specification: apps[0], phase: .running, node: "a")])
        let options = try RestoreOptions.parse(["--only-missing"] + arguments)
        return options.reasons(toLeaveOut: apps, site, withUnnamedVolumes: ["unnamed"]).keys.sorted()
    }

    @Test func noAppIsChangedOrStartedWithoutItsData() throws {
        #expect(try leftOut() == ["folder", "follower", "lost", "pruned", "running", "unnamed", "unsaved"])
    }

    @Test func theOperatorCanDoWithoutTheData() throws { #expect(try leftOut("--without-data") == ["running"]) }
}
