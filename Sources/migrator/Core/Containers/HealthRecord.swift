/// The results of a container's health check since its start.
///
/// Docker calls a container unhealthy from each pause until a check passes, so its word alone means nothing. This applies Docker's
/// own rule to the results.
public struct HealthRecord: Sendable {
    public struct Check: Sendable {
        public enum Result: Sendable {
            case passed
            case failed
            /// It took too long, or could not be started. A pause can be the cause.
            case unanswered
            /// It could not be started, because the container was frozen.
            case frozen
        }

        /// Milliseconds from the container's start to that of the check.
        public var time: Int64
        public var result: Result

        public init(time: Int64, _ result: Result) {
            self.time = time
            self.result = result
        }
    }

    /// Oldest first.
    private let checks: [Check]
    private let earlierFailures: Int
    private let retries: Int
    private let startPeriod: Int64

    /// - Parameters:
    ///   - earlierFailures: those right before the first of `checks`. Docker keeps only five results.
    ///   - retries: failures in a row that make the container unhealthy.
    ///   - startPeriod: milliseconds in which failures don't count until a check has passed.
    ///   - stalledUntil: when the device's disk or Docker has last stalled, as ``Check/time``. Failures until then say
    ///     nothing about the app.
    public init(checks: [Check], earlierFailures: Int, retries: Int, startPeriod: Int64, stalledUntil: Int64 = .min) {
        self.checks = checks.filter { $0.time >= 0 }.sorted { $0.time < $1.time }.map { check in
            check.result == .passed || check.time > stalledUntil ? check : Check(time: check.time, .frozen)
        }
        self.earlierFailures = checks.contains { $0.time <= stalledUntil } ? 0 : earlierFailures
        self.retries = retries
        self.startPeriod = startPeriod
    }

    /// Milliseconds from the container's start to its newest check; 0 if there was none.
    public var lastCheck: Int64 { checks.last?.time ?? 0 }

    public var health: AppContainer.Health {
        let passed = checks.lastIndex { $0.result == .passed }
        let recent = passed.map { checks[($0 + 1)...] } ?? checks.drop { $0.time < startPeriod }
        let failures = recent.count { $0.result != .frozen } + (recent.count == checks.count ? earlierFailures : 0)
        // A pause spoils the one check that is running.
        let spoiled = recent.contains { $0.result == .unanswered } ? 1 : 0
        if failures - spoiled >= retries { return .unhealthy }
        return passed == nil ? .starting : .healthy
    }
}
