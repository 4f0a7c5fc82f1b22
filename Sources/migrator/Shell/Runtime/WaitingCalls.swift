import Contracts
import Glibc
import Runtime
import Synchronization

/// Requests to Docker that are sent early: a start before the checkpoint is here, and a pause while the app still gets its packets.
///
/// The runtime prepares everything, and then waits as long as this process keeps a pipe open. So the wait also ends if this process dies.
final class WaitingCalls: Sendable {
    private struct Start: Sendable {
        let pipe: Int32
        /// Docker's answer.
        let answer: Task<Void, any Error>
    }

    private let starts = Mutex<[String: Start]>([:])

    /// Returns when the runtime waits. Does nothing if it waits already.
    ///
    /// - Parameter start: sends the request.
    /// - Returns: false if Docker has answered, and the runtime has not waited.
    /// - Throws: what `start` throws, if it ends before the runtime waits.
    func begin(_ container: String, pipe path: String, _ start: @escaping @Sendable () async throws -> Void)
        async throws -> Bool
    {
        guard !waits(container) else { return true }
        unlink(path)
        guard mkfifo(path, 0o600) == 0 else { throw FileError("make", path) }
        let isOver = Atomic(false)
        let answer = Task {
            defer { isOver.store(true, ordering: .releasing) }
            try await start()
        }
        while true {
            if let pipe = Self.open(path) {
                starts.withLock { $0[container] = Start(pipe: pipe, answer: answer) }
                return true
            }
            if isOver.load(ordering: .acquiring) {
                unlink(path)
                try await answer.value
                return false
            }
            // It goes on if this task is cancelled: without an open pipe, the runtime would wait for nobody.
            await Task { try? await Task.sleep(for: .milliseconds(5)) }.value
        }
    }

    func waits(_ container: String) -> Bool { starts.withLock { $0[container] != nil } }

    /// Ends the wait.
    ///
    /// - Returns: Docker's answer; nil if no call waits.
    @discardableResult
    func end(_ container: String) -> Task<Void, any Error>? {
        guard let start = starts.withLock({ $0.removeValue(forKey: container) }) else { return nil }
        close(start.pipe)
        return start.answer
    }

    /// Ends a wait that an earlier process has begun but not followed any more.
    static func abandon(pipe path: String) { if let pipe = open(path) { close(pipe) } }

    /// - Returns: nil if it is no pipe, or nobody reads it.
    private static func open(_ path: String) -> Int32? {
        var status = stat()
        guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFIFO else { return nil }
        let pipe = Glibc.open(path, O_WRONLY | O_NONBLOCK | O_CLOEXEC)
        return pipe >= 0 ? pipe : nil
    }
}
