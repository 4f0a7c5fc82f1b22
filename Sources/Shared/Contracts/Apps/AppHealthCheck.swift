/// A command that Docker runs in an app's container to find out whether the app works, as `healthcheck` in Compose.
public struct AppHealthCheck: FieldCodable, Codable, Hashable {
    /// As in Docker: `["CMD", …]`, `["CMD-SHELL", …]`, or `["NONE"]` to switch the image's own check off. Since format 3 it is empty for the
    /// image's command with other times.
    public var test: [String]
    // Milliseconds; 0 for Docker's default.
    public var interval: Int64
    public var timeout: Int64
    public var startPeriod: Int64
    public var startInterval: Int64
    /// Failures in a row that make the app unhealthy; 0 for Docker's default.
    public var retries: Int64

    public init(
        test: [String], interval: Int64 = 0, timeout: Int64 = 0, startPeriod: Int64 = 0, startInterval: Int64 = 0,
        retries: Int64 = 0
    ) {
        self.test = test
        self.interval = interval
        self.timeout = timeout
        self.startPeriod = startPeriod
        self.startInterval = startInterval
        self.retries = retries
    }

    public static let fields = ByteFields(
        Self.init, testField, .value(\.interval), .value(\.timeout), .value(\.startPeriod),
        .value(\.startInterval), .value(\.retries))

    private static var testField: ByteField<Self, [String]> {
        let texts = ByteField<Self, [String]>.texts(\.test, "a health check")
        return ByteField(
            \.test,
            write: { test, writer in
                if test.isEmpty { writer.require(.imageHealthChecks) }
                texts.write(test, &writer)
            },
            read: { reader in
                let test = try texts.read(&reader)
                if test.isEmpty { reader.require(.imageHealthChecks) }
                return test
            })
    }

    public func validate() throws {
        let times = [interval, timeout, startPeriod, startInterval]
        guard times.allSatisfy({ (0...86_400_000).contains($0) }), (0...1_000).contains(retries) else {
            throw ByteCodingError.invalid(what: "a health check", value: "\(test.first ?? "empty") \(times) \(retries)")
        }
    }
}
