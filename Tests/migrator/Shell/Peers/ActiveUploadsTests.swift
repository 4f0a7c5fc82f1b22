import Contracts
import MigratorCore
import Synchronization
import TestSupport
import Testing

@testable import migrator

/// Only one upload at a time writes a handoff's files.
@Suite struct ActiveUploadsTests {
    private let id = AppIncarnation(app: "counter", incarnation: 2)

    @Test func anUploadEndsTheOneBeforeIt() async throws {
        let uploads = ActiveUploads()
        let steps = Mutex<[String]>([])
        let first = Task { [id] in
            try await uploads.run(id) {
                steps.withLock { $0.append("first begins") }
                defer { steps.withLock { $0.append("first ends") } }
                try await Task.sleep(for: .seconds(3_600))
            }
        }
        try await eventually("the first upload begins") { steps.withLock { !$0.isEmpty } }
        try await uploads.run(id) { steps.withLock { $0.append("second") } }
        #expect(steps.withLock { $0 } == ["first begins", "first ends", "second"])
        await #expect(throws: CancellationError.self) { try await first.value }
    }

    @Test func aClosedHandoffAcceptsNoUpload() async throws {
        let uploads = ActiveUploads()
        await uploads.close(id)
        let problem = await #expect(throws: Problem.self) { try await uploads.run(id) {} }
        #expect(problem?.code == "undecided")
        uploads.reopen(id)
        try await uploads.run(id) {}
    }
}
