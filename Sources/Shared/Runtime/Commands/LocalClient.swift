import Contracts
import Transport

/// A client for the commands of a service: it asks the running service on this device.
public struct LocalClient: Sendable {
    public let service: String
    public let socket: String
    public let client = HTTPClient()

    public init(_ service: String, runDirectory: String) {
        self.service = service
        socket = ServiceSocket.path(of: service, in: runDirectory)
    }

    /// Reads the socket's directory from a command's options.
    public init(_ service: String, _ common: CommonOptions) throws {
        self.init(service, runDirectory: try common.runDirectory(try common.settings()))
    }

    public func get<T: Decodable>(_ path: String, as type: T.Type = T.self) async throws -> T {
        try await send("GET", path).decode(type)
    }

    /// The response, if its status is 2xx.
    ///
    /// - Throws: ``Problem`` from the service; ``ServiceUnreachable``.
    @discardableResult
    public func send(
        _ method: String, _ path: String, body: [UInt8] = [], type: String = "application/json",
        timeout: Duration = .seconds(30)
    ) async throws -> ClientResponse {
        try await response(method, path, body: body, type: type, timeout: timeout).successful()
    }

    /// The response with any status.
    public func response(
        _ method: String, _ path: String, body: [UInt8] = [], type: String = "application/json",
        timeout: Duration = .seconds(30)
    ) async throws -> ClientResponse {
        let headers = body.isEmpty ? [] : [(name: "Content-Type", value: type)]
        let request = ClientRequest(method, .unix(socket), path, headers: headers, body: body, timeout: timeout)
        do { return try await client.send(request) } catch let error as HTTPClientError {
            throw ServiceUnreachable(service: service, socket: socket, reason: error)
        }
    }
}

/// The service does not answer on its socket.
public struct ServiceUnreachable: Error, CustomStringConvertible {
    public var service: String
    public var socket: String
    public var reason: HTTPClientError

    public var description: String {
        "the service \(service) doesn't answer on this device (\(reason)): `poise doctor` says what to do"
    }
}
