import Glibc
import Logging
import Synchronization

/// An error that tells whether a full disk is its cause.
public protocol DiskError: Error {
    var isDiskFull: Bool { get }
}

/// Lets a service wait while its disk is full. So it can say what is wrong, instead of ending again and again.
public final class FullDisk: Sendable {
    /// The process's own.
    public static let shared = FullDisk()

    private let waiting = Mutex<String?>(nil)
    private let lastFailure = Mutex<ContinuousClock.Instant?>(nil)

    /// Whether the service has had to wait within the last minute.
    public var wasFullLately: Bool { lastFailure.withLock { $0.map { .now - $0 < .seconds(60) } ?? false } }

    /// Why the service waits; nil if it doesn't.
    public var reason: String? { waiting.withLock { $0 } }

    /// Calls `body` again until it doesn't fail because of a full disk.
    ///
    /// - Throws: other errors of `body`; `CancellationError`.
    public func retry<T>(every interval: Duration = .seconds(2), _ body: () async throws -> T) async throws -> T {
        var hasFailed = false
        defer { if hasFailed { waiting.withLock { $0 = nil } } }
        while true {
            do { return try await body() } catch let error as any DiskError where error.isDiskFull {
                let reason = "the disk is full: free space on it. The service waits and then goes on (\(error))"
                if !hasFailed { Logger(label: "disk").error("\(reason)") }
                hasFailed = true
                lastFailure.withLock { $0 = .now }
                waiting.withLock { $0 = reason }
            }
            try await Task.sleep(for: interval)
        }
    }
}

/// A file that takes up some space, so that a service can still start when the disk is full.
enum DiskReserve {
    private static let bytes = 1 << 20

    /// Creates the file in a service's directory. If the disk is nearly full, deletes it instead.
    static func update(in directory: String) {
        let path = "\(directory)/reserve"
        var status = statvfs()
        guard statvfs(directory, &status) == 0 else { return }
        if Int(status.f_bavail) * Int(status.f_frsize) < bytes {
            unlink(path)
        } else if access(path, F_OK) != 0 {
            let file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
            guard file >= 0 else { return }
            if posix_fallocate(file, 0, off_t(bytes)) != 0 { unlink(path) }
            close(file)
        }
    }
}
