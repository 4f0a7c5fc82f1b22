import Contracts

/// The images that are on their way to this device. Each is fetched once, however many apps wait for it.
///
/// A fetch outlasts a caller that is cancelled, as a start is whenever the lease ends. Otherwise the download would
/// begin anew, while the sender's Docker is still exporting the image for the first one.
actor ImageFetches {
    private typealias Answer = AsyncThrowingStream<String, any Error>

    private final class Fetch {
        var work: Task<Void, Never>?
        var callers: [Int: Answer.Continuation] = [:]
        var newestCaller = 0
    }

    private let gracePeriod: Duration
    private var running: [NeededImage: Fetch] = [:]

    /// - Parameter gracePeriod: for how long a fetch goes on without a caller. The next lease must come within it.
    init(gracePeriod: Duration = .seconds(120)) { self.gracePeriod = gracePeriod }

    /// The result of the fetch that is under way, or else that of `work`.
    func result(for image: NeededImage, _ work: @escaping @Sendable () async throws -> String) async throws -> String {
        let fetch = running[image] ?? begin(image, work)
        let (answer, continuation) = Answer.makeStream()
        fetch.newestCaller += 1
        let caller = fetch.newestCaller
        fetch.callers[caller] = continuation
        for try await name in answer { return name }
        fetch.callers[caller] = nil
        if fetch.callers.isEmpty { abandonLater(fetch, of: image) }
        throw CancellationError()
    }

    private func begin(_ image: NeededImage, _ work: @escaping @Sendable () async throws -> String) -> Fetch {
        let fetch = Fetch()
        running[image] = fetch
        fetch.work = Task {
            let result: Result<String, any Error>
            do { result = .success(try await work()) } catch { result = .failure(error) }
            if running[image] === fetch { running[image] = nil }
            for caller in fetch.callers.values { caller.yield(with: result) }
        }
        return fetch
    }

    private func abandonLater(_ fetch: Fetch, of image: NeededImage) {
        let newestCaller = fetch.newestCaller
        Task {
            try? await Task.sleep(for: gracePeriod)
            guard running[image] === fetch, fetch.newestCaller == newestCaller else { return }
            running[image] = nil
            fetch.work?.cancel()
        }
    }
}
