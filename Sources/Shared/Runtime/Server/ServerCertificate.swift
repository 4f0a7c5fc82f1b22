import COpenSSL
import Glibc

/// The certificate of another program's TLS server.
public struct ServerCertificate: Sendable {
    /// Seconds until it runs out; negative if it has.
    public let remaining: Int64
    /// Seconds for which it is valid in all.
    public let lifetime: Int64

    /// Whether it should have been renewed. Programs renew theirs when a third of the time is left, so a sixth is late, and two weeks are enough
    /// for a person.
    public var endsSoon: Bool { remaining < min(14 * 86_400, lifetime / 6) }

    init(remaining: Int64, lifetime: Int64) { (self.remaining, self.lifetime) = (remaining, lifetime) }

    /// Asks the server. It blocks for some seconds if nothing answers.
    ///
    /// - Parameter name: the host whose certificate is wanted (SNI).
    /// - Returns: nil if nothing there speaks TLS.
    public init?(ofServerAt address: String, port: UInt16, name: String? = nil) {
        let handle = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard handle >= 0 else { return nil }
        defer { close(handle) }
        var limit = timeval(tv_sec: 5, tv_usec: 0)
        for option in [SO_SNDTIMEO, SO_RCVTIMEO] {
            setsockopt(handle, SOL_SOCKET, option, &limit, socklen_t(MemoryLayout<timeval>.size))
        }
        var place = sockaddr_in()
        place.sin_family = sa_family_t(AF_INET)
        place.sin_port = port.bigEndian
        guard inet_pton(AF_INET, address, &place.sin_addr) == 1 else { return nil }
        let isConnected = withUnsafePointer(to: &place) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(handle, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
        guard isConnected, let context = SSL_CTX_new(TLS_client_method()) else { return nil }
        defer { SSL_CTX_free(context) }
        guard let connection = SSL_new(context) else { return nil }
        defer { SSL_free(connection) }
        defer { ERR_clear_error() }
        if var host = name?.utf8CString.map(\.self) {
            SSL_ctrl(connection, SSL_CTRL_SET_TLSEXT_HOSTNAME, Int(TLSEXT_NAMETYPE_host_name), &host)
        }
        guard SSL_set_fd(connection, handle) == 1, SSL_connect(connection) == 1,
            let certificate = SSL_get1_peer_certificate(connection)
        else { return nil }
        defer { X509_free(certificate) }
        let (begin, end) = (X509_get0_notBefore(certificate), X509_get0_notAfter(certificate))
        guard let remaining = Self.seconds(from: nil, to: end), let lifetime = Self.seconds(from: begin, to: end) else {
            return nil
        }
        (self.remaining, self.lifetime) = (remaining, lifetime)
    }

    /// - Parameter from: nil for now.
    private static func seconds(from: UnsafePointer<ASN1_TIME>?, to: UnsafePointer<ASN1_TIME>?) -> Int64? {
        var (days, seconds): (Int32, Int32) = (0, 0)
        return ASN1_TIME_diff(&days, &seconds, from, to) == 1 ? Int64(days) * 86_400 + Int64(seconds) : nil
    }
}
