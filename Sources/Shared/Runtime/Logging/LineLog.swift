import Glibc
public import Logging
public import Machine
import Synchronization

/// Writes each log entry as one line to standard error: `2026-05-01T12:00:00.123Z warning planner: text key=value`.
struct LineLog: LogHandler {
    /// Lines that were dropped since the last one was written.
    private static let dropped = Atomic(0)

    let label: String
    var logLevel = Logger.Level.info
    var metadata: Logger.Metadata = [:]
    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    init(label: String) { self.label = label }

    func log(event: LogEvent) {
        // Docker reads the pipe. If it hangs, or its disk does, a full pipe must not stop the service.
        var output = pollfd(fd: STDERR_FILENO, events: Int16(POLLOUT), revents: 0)
        guard poll(&output, 1, 0) != 0 else {
            Self.dropped.add(1, ordering: .relaxed)
            return
        }
        let values = metadata.merging(event.metadata ?? [:]) { $1 }.sorted { $0.key < $1.key }
        var line = "\(WallClock.text(WallClock.nowMilliseconds())) \(event.level) \(label): \(event.message)"
        for (key, value) in values { line += " \(key)=\(value)" }
        let dropped = Self.dropped.exchange(0, ordering: .relaxed)
        if dropped > 0 { line += " (\(dropped) earlier lines were dropped, because the log was not read)" }
        line = String(line.map { $0.isNewline ? " " : $0 }) + "\n"
        // One write for each line, so that lines of several tasks never mix.
        _ = line.withCString { write(STDERR_FILENO, $0, strlen($0)) }
    }
}

extension Logger {
    /// Writes a core's log entry.
    public func log(_ level: LogLevel, _ text: String) {
        let loggerLevel: Logger.Level =
            switch level {
            case .debug: .debug
            case .info: .info
            case .notice: .notice
            case .warning: .warning
            case .error: .error
            }
        log(level: loggerLevel, "\(text)")
    }
}
