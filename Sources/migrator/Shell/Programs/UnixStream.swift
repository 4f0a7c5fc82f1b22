import Contracts
import Dispatch
import Glibc
import Runtime
import Transport

/// A connection to a Unix socket that carries plain bytes.
final class UnixStream: Sendable {
    private let socket = Glibc.socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    private let reading = DispatchQueue(label: "poise.stream.output")
    private let writing = DispatchQueue(label: "poise.stream.input")

    init(_ path: String) throws {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8.prefix($0.count - 1)) }
        let status = withUnsafeBytes(of: &address) {
            connect(socket, $0.baseAddress!.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count))
        }
        guard status == 0 else { throw FileError("connect to", path) }
    }

    /// Has Docker leave HTTP: a process's input then goes in, and its output comes out.
    ///
    /// - Throws: `Problem` if Docker refuses.
    convenience init(_ docker: DockerClient, _ path: String, body: String = "") async throws {
        try self.init(docker.socket)
        let request = [
            "POST \(try await docker.api.path(path)) HTTP/1.1", "Host: docker", "Connection: Upgrade", "Upgrade: tcp",
            "Content-Type: application/json", "Content-Length: \(body.utf8.count)", "", body,
        ]
        await write(Array(request.joined(separator: "\r\n").utf8))
        var head: [UInt8] = []
        while !head.reversed().starts(with: "\n\r\n\r".utf8) {
            guard head.count < 8_192, let byte = await read(1).first else {
                throw Problem(502, "broken", "Docker has not answered")
            }
            head.append(byte)
        }
        let code = Int(String(decoding: head.dropFirst(9).prefix(3), as: UTF8.self)) ?? 502
        guard code == 101 || code == 200 else { throw Problem(status: code, body: await read(4_096)) }
    }

    deinit { close(socket) }

    /// - Returns: nothing at the end, or if the task is cancelled.
    func read(_ size: Int = 1 << 17, waitsForAll: Bool = false) async -> [UInt8] {
        let flags = waitsForAll ? Int32(MSG_WAITALL) : 0
        return await blocking(on: reading) { [socket] in
            [UInt8](unsafeUninitializedCapacity: size) { buffer, count in
                repeat { count = recv(socket, buffer.baseAddress, size, flags) } while count < 0 && errno == EINTR
                count = max(0, count)
            }
        }
    }

    /// What a process no longer takes is dropped, as by a pipe.
    func write(_ bytes: [UInt8]) async {
        await blocking(on: writing) { [socket] in
            var rest = bytes[...]
            while !rest.isEmpty {
                let count = rest.withUnsafeBytes { send(socket, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
                guard count > 0 || errno == EINTR else { return }
                rest = rest.dropFirst(max(0, count))
            }
        }
    }

    func endInput() { shutdown(socket, Int32(SHUT_WR)) }

    private func blocking<T: Sendable>(on queue: DispatchQueue, _ body: @escaping @Sendable () -> T) async -> T {
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in queue.async { continuation.resume(returning: body()) } }
        } onCancel: {
            shutdown(socket, Int32(SHUT_RDWR))
        }
    }
}
