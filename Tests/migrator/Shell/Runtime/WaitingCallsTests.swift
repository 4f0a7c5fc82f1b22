import Contracts
import MigratorStorage
import Runtime
import TestSupport
import Testing

@testable import migrator

/// The start of a container that waits for its checkpoint. Here, a reader of the pipe takes the place of Docker and the runtime.
@Suite struct WaitingCallsTests {
    private let folder = TemporaryDirectory()
    private let starts = WaitingCalls()
    private let failure = Problem(500, "failed", "the container can't be started")

    private func begin(then end: @escaping @Sendable () throws -> Void = {}) async throws {
        let pipe = folder.file("restore")
        _ = try await starts.begin("app", pipe: pipe) {
            _ = try await runBlocking { try DurableFile(path: pipe).read() }
            try end()
        }
    }

    @Test func itWaitsUntilItIsEnded() async throws {
        try await begin()
        // A second request for the same start changes nothing.
        try await begin()
        try await starts.end("app")?.value
        #expect(starts.end("app") == nil)
    }

    @Test func dockersAnswerIsKept() async throws {
        try await begin { [failure] in throw failure }
        let answer = starts.end("app")
        await #expect(throws: failure) { try await answer?.value }
    }

    @Test func aContainerThatCannotBeStartedIsReported() async {
        await #expect(throws: failure) {
            _ = try await starts.begin("app", pipe: folder.file("restore")) { [failure] in throw failure }
        }
        #expect(starts.end("app") == nil)
    }
}
