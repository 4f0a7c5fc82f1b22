import Contracts
import Glibc
public import Identity

/// Serves a router to everybody on the network, over TLS. Clients need no key, so the router must ask for something that only
/// the right ones know.
public struct OpenServer: Sendable {
    private let responder: ServiceResponder
    private let port: Int
    private let identity: TLSIdentity

    public init(router: ServiceRouter, port: Int, certificate: DeviceCertificate) throws {
        responder = ServiceResponder(router)
        self.port = port
        identity = try TLSIdentity(certificate, asksForKey: false)
    }

    /// - Parameters:
    ///   - certificateFile: in the format PEM.
    ///   - keyFile: in the format PEM.
    public init(router: ServiceRouter, port: Int, certificateFile: String, keyFile: String) throws {
        responder = ServiceResponder(router)
        self.port = port
        identity = try TLSIdentity(certificateFile: certificateFile, keyFile: keyFile)
    }

    /// Serves until its task is cancelled.
    public func run() async throws {
        try await HTTPServer(.tcp(host: "0.0.0.0", port: port), identity: identity, responder: responder).run()
    }
}

/// Serves a router on a Unix socket, to every user who can reach its folder.
public struct OpenSocketServer: Sendable {
    private let responder: ServiceResponder
    private let path: String

    public init(router: ServiceRouter, path: String) { (responder, self.path) = (ServiceResponder(router), path) }

    /// Serves until its task is cancelled.
    public func run() async throws {
        unlink(path)
        let server = try HTTPServer(.unix(path), responder: responder)
        guard chmod(path, 0o666) == 0 else { throw FileError("set the permissions of", path) }
        await server.run()
    }
}

/// Serves the files of a folder over TLS to everybody who knows their address. Clients need no key.
public struct FileServer: Sendable {
    private let folder: String
    private let port: Int
    private let certificate: DeviceCertificate
    private let secret: String

    /// - Parameter secret: the first part of each file's path.
    public init(folder: String, port: Int, certificate: DeviceCertificate, secret: String) {
        self.folder = folder
        self.port = port
        self.certificate = certificate
        self.secret = secret
    }

    /// Serves until its task is cancelled.
    public func run() async throws {
        let router = ServiceRouter(metrics: Metrics())
        router.get("\(secret)/:name") { [folder] _, context in
            let name = try context.parameter("name")
            guard !name.contains("/"), !name.hasPrefix("."), let file = ServedFile("\(folder)/\(name)") else {
                throw Problem(404, "not-found", "there is no such file")
            }
            var response = Response.stream(type: "application/octet-stream") { writer in
                while let bytes = file.read() { try await writer.write(bytes) }
            }
            response.length = file.size
            return response
        }
        try await OpenServer(router: router, port: port, certificate: certificate).run()
    }
}

/// A regular file that is read from its start to its end.
private final class ServedFile: Sendable {
    let size: Int
    private let handle: Int32

    init?(_ path: String) {
        var status = stat()
        let handle = open(path, O_RDONLY | O_CLOEXEC)
        guard handle >= 0 else { return nil }
        guard fstat(handle, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            close(handle)
            return nil
        }
        (self.handle, size) = (handle, Int(status.st_size))
    }

    deinit { close(handle) }

    func read() -> [UInt8]? {
        let bytes = [UInt8](unsafeUninitializedCapacity: 262_144) {
            $1 = max(Glibc.read(handle, $0.baseAddress, $0.count), 0)
        }
        return bytes.isEmpty ? nil : bytes
    }
}
