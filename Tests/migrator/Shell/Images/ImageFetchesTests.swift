import Contracts
import Synchronization
import TestSupport
import Testing

@testable import migrator

@Suite struct ImageFetchesTests {
    /// It lasts until it is cancelled.
    private final class Download: Sendable {
        let steps = Mutex<[String]>([])

        func run() async throws -> String {
            steps.withLock { $0.append("begins") }
            defer { steps.withLock { $0.append("ends") } }
            try await Task.sleep(for: .seconds(3_600))
            return "first"
        }
    }

    private let image = NeededImage(name: "photos:1")

    private func cancelCaller(of download: Download, in fetches: ImageFetches) async throws {
        let caller = Task { try await fetches.result(for: image, download.run) }
        try await eventually("the download begins") { download.steps.withLock { !$0.isEmpty } }
        caller.cancel()
        await #expect(throws: CancellationError.self) { try await caller.value }
    }

    @Test func aDownloadOutlastsItsCallersAndIsNotRepeated() async throws {
        let fetches = ImageFetches(gracePeriod: .seconds(3_600))
        let download = Download()
        for _ in 1...3 { try await cancelCaller(of: download, in: fetches) }
        #expect(try await fetches.result(for: NeededImage(name: "notes:1")) { "other" } == "other")
        #expect(download.steps.withLock { $0 } == ["begins"])
    }

    @Test func aDownloadThatNobodyWantsEnds() async throws {
        let fetches = ImageFetches(gracePeriod: .zero)
        let download = Download()
        try await cancelCaller(of: download, in: fetches)
        try await eventually("the download ends") { download.steps.withLock { $0.last == "ends" } }
        #expect(try await fetches.result(for: image) { "second" } == "second")
    }

    @Test func aFailureIsNotRemembered() async throws {
        let fetches = ImageFetches()
        await #expect(throws: Problem.self) {
            try await fetches.result(for: image) { throw Problem(404, "no-image", "nobody has it") }
        }
        #expect(try await fetches.result(for: image) { "second" } == "second")
    }
}
