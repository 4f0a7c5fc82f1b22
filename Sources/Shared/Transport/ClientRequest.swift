import Contracts

/// A request of ``HTTPClient``.
public struct ClientRequest: Sendable {
    public var method: String
    public var endpoint: Endpoint
    /// For ``Endpoint/https(host:port:)``.
    public var tls = TLSFiles()
    /// The path with its query, percent-encoded.
    public var path: String
    public var headers: [(name: String, value: String)]
    public var body: [UInt8]
    /// For the whole request; nil for none, as feeds need.
    public var timeout: Duration?
    /// For looking up the host's name, TCP and TLS together. The default suits the local network; see ``internetConnectTimeout``.
    public var connectTimeout = Duration.seconds(3)
    /// Whether the server of an ``Endpoint/https(host:port:)`` needs a valid certificate.
    public var verifiesCertificate = true
    /// Maximum time without any data, in whole seconds; nil for no limit.
    public var stall: Duration?
    /// Maximum size of a response body that is read whole.
    public var responseLimit: Int

    public init(
        _ method: String = "GET", _ endpoint: Endpoint, _ path: String, headers: [(name: String, value: String)] = [],
        body: [UInt8] = [], timeout: Duration? = .seconds(10), stall: Duration? = nil, responseLimit: Int = 16 << 20
    ) {
        self.method = method
        self.endpoint = endpoint
        self.path = path
        self.headers = headers
        self.body = body
        self.timeout = timeout
        self.stall = stall
        self.responseLimit = responseLimit
    }

    /// For servers outside the site. The C library waits 5 s for a name server that is down before it asks the next of at most three.
    public static let internetConnectTimeout = Duration.seconds(20)

    /// Percent-encoded for a path or query. Slashes are not, because image names have them in paths.
    public static func escaped(_ text: String) -> String {
        var escaped = ""
        for byte in text.utf8 {
            switch byte {
            case 0x30...0x39, 0x41...0x5A, 0x61...0x7A, 0x2D, 0x2E, 0x2F, 0x3A, 0x5F, 0x7E:
                escaped.append(Character(Unicode.Scalar(byte)))
            default: escaped += "%" + Hex.encode([byte])
            }
        }
        return escaped
    }
}

/// Paths of the PEM files for a TLS connection. They are read for each connection, so a certificate can be replaced while the process
/// runs.
public struct TLSFiles: Hashable, Sendable {
    /// The trusted certificate authorities; nil for the system's.
    public var authorities: String?
    /// The client's certificate chain and key; nil for none.
    public var certificate: String?
    public var key: String?

    public init(authorities: String? = nil, certificate: String? = nil, key: String? = nil) {
        self.authorities = authorities
        self.certificate = certificate
        self.key = key
    }
}

/// A request without a response.
public enum HTTPClientError: Error, CustomStringConvertible {
    case invalidRequest(String)
    case unreachable(Endpoint, String)
    case timedOut(Endpoint)
    /// The TLS certificates were not accepted.
    case untrusted(Endpoint, String)
    /// The connection was closed, or the server does not speak HTTP.
    case broken(Endpoint, String)
    case responseTooLarge(Endpoint, limit: Int)

    public var description: String {
        switch self {
        case .invalidRequest(let why): why
        case .unreachable(let endpoint, let why): "can't reach \(endpoint): \(why)"
        case .timedOut(let endpoint): "\(endpoint) did not answer in time"
        case .untrusted(let endpoint, let why): "no trusted connection to \(endpoint): \(why)"
        case .broken(let endpoint, let why): "the exchange with \(endpoint) broke off: \(why)"
        case .responseTooLarge(let endpoint, let limit): "\(endpoint) answered with more than \(limit) bytes"
        }
    }
}
