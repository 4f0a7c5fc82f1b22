import Contracts
import MigratorCore
import Synchronization

/// The uploads that write the data of handoffs. They are ended before that data is used or removed.
final class ActiveUploads: Sendable {
    private struct Upload: Sendable {
        var cancel: @Sendable () -> Void
        var end: @Sendable () async -> Void

        init<T>(_ task: Task<T, any Error>, isCancellable: Bool) {
            cancel = { if isCancellable { task.cancel() } }
            end = { _ = await task.result }
        }
    }

    private struct Handoff {
        var isClosed = false
        var count = 0
        var uploads: [Int: Upload] = [:]
    }

    private let handoffs = Mutex<[AppIncarnation: Handoff]>([:])

    /// Runs an upload. It begins when the handoff's earlier uploads have ended: a source that has lost its connection
    /// sends again.
    ///
    /// - Parameter isPolite: whether it waits for earlier ones without cancelling them, and later ones wait for it.
    /// - Throws: `Problem` 409 if the handoff accepts no more uploads; `CancellationError` if that happens meanwhile;
    ///   what the upload throws.
    func run<T: Sendable>(
        _ id: AppIncarnation, isPolite: Bool = false, _ body: @escaping @Sendable () async throws -> T
    ) async throws -> T {
        let started: (number: Int, task: Task<T, any Error>)? = handoffs.withLock { handoffs in
            guard handoffs[id]?.isClosed != true else { return nil }
            let earlier = Array((handoffs[id]?.uploads ?? [:]).values)
            let task = Task {
                if isPolite { for upload in earlier { await upload.end() } } else { await Self.end(earlier) }
                try Task.checkCancellation()
                return try await body()
            }
            handoffs[id, default: Handoff()].count += 1
            let number = handoffs[id]?.count ?? 0
            handoffs[id]?.uploads[number] = Upload(task, isCancellable: !isPolite)
            return (number, task)
        }
        guard let (number, task) = started else {
            throw Problem(409, "undecided", "the handoff of \(id) accepts no more uploads")
        }
        defer { handoffs.withLock { _ = $0[id]?.uploads.removeValue(forKey: number) } }
        return try await withTaskCancellationHandler {
            try await task.value
        } onCancel: {
            task.cancel()
        }
    }

    /// Ends all uploads of the handoff and accepts no more.
    func close(_ id: AppIncarnation) async {
        let uploads = handoffs.withLock { handoffs in
            handoffs[id, default: Handoff()].isClosed = true
            return handoffs[id].map { Array($0.uploads.values) } ?? []
        }
        await Self.end(uploads)
    }

    private static func end(_ uploads: [Upload]) async {
        for upload in uploads { upload.cancel() }
        for upload in uploads { await upload.end() }
    }

    func reopen(_ id: AppIncarnation) { handoffs.withLock { $0[id]?.isClosed = false } }

    /// Forgets handoffs that are over.
    func prune(keeping kept: Set<AppIncarnation>) {
        handoffs.withLock { handoffs in
            handoffs = handoffs.filter { kept.contains($0.key) || !$0.value.uploads.isEmpty }
        }
    }
}
