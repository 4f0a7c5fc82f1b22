import Contracts
import Dispatch
import Glibc

/// A task that runs as long as its service.
public struct ServiceTask: Sendable {
    let name: String
    public let body: @Sendable () async throws -> Void

    public init(_ name: String, _ body: @escaping @Sendable () async throws -> Void) {
        self.name = name
        self.body = body
    }

    /// Ends the service when its container has an old socket of Docker.
    ///
    /// Docker makes a new socket when it starts. With its setting `live-restore`, containers run on meanwhile and keep the old one. A container
    /// that is started again gets the new one.
    public static func watchingDockerSocket(_ path: String) -> ServiceTask {
        ServiceTask("Docker's socket") {
            while true {
                var file = stat()
                if stat(path, &file) == 0, file.st_nlink == 0 {
                    throw Problem(
                        503, "docker-restarted", "it was replaced. A restart gives this container the new one")
                }
                try await waitForNextCheck(in: .seconds(2))
            }
        }
    }
}

/// A task of a service has ended, which ends the service.
public struct TaskFailure: Error, CustomStringConvertible {
    public var task: String
    public var reason: String
    public var description: String { "\(task): \(reason)" }
}

/// Signals of the operating system that end a program.
public enum EndSignals {
    /// Waits for SIGTERM or SIGINT, or until the task is cancelled.
    public static func wait() async {
        let (signals, continuation) = AsyncStream.makeStream(of: Void.self)
        let sources = [SIGTERM, SIGINT].map { number in
            signal(number, SIG_IGN)
            let source = DispatchSource.makeSignalSource(signal: number)
            source.setEventHandler { continuation.yield() }
            source.resume()
            return source
        }
        for await _ in signals { break }
        for source in sources { source.cancel() }
    }
}
