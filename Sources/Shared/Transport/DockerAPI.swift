import Synchronization

/// Docker's API on this device, in a version that both sides know.
public final class DockerAPI: Sendable {
    /// The newest version that Poise was tested with is 1.51. Docker answers in the form of the version that a path names, so a
    /// newer Docker changes nothing.
    private static let newestMinor = 51

    public let socket: String
    let client: HTTPClient
    /// What paths begin with, once Docker has told its version.
    private let prefix = Mutex<String?>(nil)

    public init(socket: String, client: HTTPClient) {
        self.socket = socket
        self.client = client
    }

    /// The path with the API's version in front.
    ///
    /// - Parameters:
    ///   - path: such as `/info`.
    ///   - timeout: for Docker to tell its version.
    /// - Throws: ``HTTPClientError``; `Problem` if Docker doesn't tell its version.
    public func path(_ path: String, timeout: Duration = .seconds(5)) async throws -> String {
        if let known = prefix.withLock({ $0 }) { return known + path }
        let ping = try await client.send(ClientRequest("GET", .unix(socket), "/_ping", timeout: timeout))
        let version = try ping.successful().headers["api-version"] ?? ""
        let parts = version.split(separator: ".").compactMap { Int($0) }
        let found = parts.count == 2 && parts[0] == 1 ? "/v1.\(min(parts[1], Self.newestMinor))" : ""
        prefix.withLock { $0 = found }
        return found + path
    }
}
