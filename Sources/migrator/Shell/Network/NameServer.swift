import Contracts
import Dispatch
import Glibc
import Logging
import MigratorCore
import Runtime
import Synchronization

/// The name server of this device's apps. They reach it as 127.0.0.11, as containers do in Docker's own networks (see `poise-runtime`).
///
/// It knows the names of the site's apps, and asks the device's own name servers for all others.
final class NameServer: Sendable {
    private static let port = SiteNetwork.nameServerPort
    private static let sizeLimit = 65_535
    /// Questions that are answered at the same time.
    private static let limit = 64
    /// For each name server of the device.
    private static let seconds = 3

    private let names = Mutex<(apps: SiteNames, web: WebNames)?>(nil)
    private let isRunning = Mutex(false)
    private let queue = DispatchQueue(label: "poise.names", attributes: .concurrent)
    private let slots = DispatchSemaphore(value: NameServer.limit)
    private let log = Logger(label: "names")

    /// Answers from now on with these names.
    func update(_ network: SiteNetwork) {
        names.withLock { $0 = (network.names, network.webNames) }
        let isNew = isRunning.withLock { isRunning in
            defer { isRunning = true }
            return !isRunning
        }
        guard isNew else { return }
        for kind in [SOCK_DGRAM, SOCK_STREAM] {
            let file = socket(AF_INET, Int32(kind.rawValue), 0)
            // The address may not exist yet.
            var yes: Int32 = 1
            setsockopt(file, Int32(IPPROTO_IP), IP_FREEBIND, &yes, socklen_t(MemoryLayout<Int32>.size))
            setsockopt(file, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<Int32>.size))
            var address = sockaddr_in()
            address.sin_family = sa_family_t(AF_INET)
            address.sin_port = Self.port.bigEndian
            address.sin_addr.s_addr = network.range.gateway.number.bigEndian
            let status = address.asGeneric { bind(file, $0, sockaddr_in.length) }
            guard status == 0, kind == SOCK_DGRAM || listen(file, 16) == 0 else {
                log.error(
                    "apps find no names by DNS, because port \(Self.port) can't be used: \(String(cString: strerror(errno)))"
                )
                continue
            }
            // Each of these queues has a thread of its own, for ever.
            DispatchQueue(label: "poise.name-server").async { [self] in
                if kind == SOCK_DGRAM { serveDatagrams(file) } else { serveConnections(file) }
            }
        }
    }

    private func serveDatagrams(_ file: Int32) {
        var buffer = [UInt8](repeating: 0, count: Self.sizeLimit)
        while true {
            var client = sockaddr_in()
            var length = sockaddr_in.length
            let count = client.asGeneric { recvfrom(file, &buffer, buffer.count, 0, $0, &length) }
            guard count > 0 else { continue }
            let question = Array(buffer.prefix(count))
            answerLater(client) { [self] client in
                guard let answer = answer(question, of: client, SOCK_DGRAM) else { return }
                var client = client
                let length = sockaddr_in.length
                _ = client.asGeneric { sendto(file, answer, answer.count, 0, $0, length) }
            }
        }
    }

    /// For answers that are too long for a datagram.
    private func serveConnections(_ file: Int32) {
        while true {
            var client = sockaddr_in()
            var length = sockaddr_in.length
            let connection = client.asGeneric { accept(file, $0, &length) }
            guard connection >= 0 else { continue }
            answerLater(client) { [self] client in
                defer { close(connection) }
                Self.limitWaiting(connection)
                // A client must not keep its place for ever.
                let end = ContinuousClock.now + .seconds(10)
                while .now < end, let question = Self.readMessage(connection),
                    let answer = answer(question, of: client, SOCK_STREAM),
                    Self.writeMessage(answer, connection)
                {}
            }
        }
    }

    private func answerLater(_ client: sockaddr_in, _ body: @escaping @Sendable (sockaddr_in) -> Void) {
        slots.wait()
        queue.async { [slots] in
            body(client)
            slots.signal()
        }
    }

    /// Other hosts come through the site's address.
    ///
    /// - Returns: nil for anything but a question.
    private func answer(_ question: [UInt8], of client: sockaddr_in, _ kind: __socket_type) -> [UInt8]? {
        let address = IPv4Address(UInt32(bigEndian: client.sin_addr.s_addr))
        guard let (names, web) = names.withLock({ $0 }), let query = NameQuery(question) else { return nil }
        if let answer = web.answer(query, isOfApp: names.range.contains(address)) { return answer }
        guard names.range.contains(address) else { return query.refusal }
        // Only one: the C library would sort several, and always try the same first.
        if let found = names.addresses(of: query.name, for: address).randomElement() { return query.answer(found) }
        guard names.forwardsQuestions(of: address) else { return query.failure }
        var refusal = query.failure
        for server in Self.serversOfDevice() {
            guard let answer = Self.ask(server, question, kind) else { continue }
            guard NameQuery.isRefusal(answer) else { return answer }
            refusal = answer
        }
        return refusal
    }

    /// The device's `/etc/resolv.conf` as it is now. The container's own is the one that the device had when migrator started.
    ///
    /// - Parameter root: where the device's `/etc` and `/run` are mounted.
    static func resolverFile(root: String = "/host") -> [UInt8]? {
        var path = "\(root)/etc/resolv.conf"
        var target = [UInt8](repeating: 0, count: 4_096)
        // It is often a link, whose target is a path of the device.
        for _ in 0..<8 {
            let count = target.withUnsafeMutableBytes {
                readlink(path, $0.assumingMemoryBound(to: CChar.self).baseAddress!, $0.count)
            }
            guard count > 0 else { break }
            let link = String(decoding: target[..<count], as: UTF8.self)
            let folder = path[...(path.lastIndex(of: "/") ?? path.startIndex)]
            path = link.hasPrefix("/") ? root + link.dropFirst(link.hasPrefix("/var/run/") ? 4 : 0) : folder + link
        }
        return try? DurableFile(path: path).read()
    }

    static func serversOfDevice(root: String = "/host") -> [String] {
        let bytes = resolverFile(root: root) ?? (try? DurableFile(path: "/etc/resolv.conf").read())
        let servers = String(decoding: bytes ?? [], as: UTF8.self).split(separator: "\n").compactMap { line in
            let words = line.split(whereSeparator: \.isWhitespace)
            return words.count > 1 && words[0] == "nameserver" ? String(words[1]) : nil
        }
        // As the C library does.
        return servers.isEmpty ? ["127.0.0.1"] : servers
    }

    private static func ask(_ server: String, _ question: [UInt8], _ kind: __socket_type) -> [UInt8]? {
        var hints = addrinfo()
        hints.ai_socktype = Int32(kind.rawValue)
        hints.ai_flags = AI_NUMERICHOST
        var found: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(server, "53", &hints, &found) == 0, let found else { return nil }
        defer { freeaddrinfo(found) }
        let file = socket(found.pointee.ai_family, Int32(kind.rawValue), 0)
        guard file >= 0 else { return nil }
        defer { close(file) }
        limitWaiting(file)
        guard connect(file, found.pointee.ai_addr, found.pointee.ai_addrlen) == 0 else { return nil }
        if kind == SOCK_STREAM { return writeMessage(question, file) ? readMessage(file) : nil }
        guard send(file, question, question.count, 0) == question.count else { return nil }
        var answer = [UInt8](repeating: 0, count: sizeLimit)
        let count = recv(file, &answer, answer.count, 0)
        // The first two bytes are the question's number.
        return count > 12 && answer.prefix(2) == question.prefix(2) ? Array(answer.prefix(count)) : nil
    }

    private static func limitWaiting(_ file: Int32) {
        var time = timeval(tv_sec: seconds, tv_usec: 0)
        for option in [SO_RCVTIMEO, SO_SNDTIMEO] {
            setsockopt(file, SOL_SOCKET, option, &time, socklen_t(MemoryLayout<timeval>.size))
        }
    }

    /// In a connection, two bytes with the length stand before each message.
    private static func writeMessage(_ message: [UInt8], _ file: Int32) -> Bool {
        let bytes = [UInt8(message.count >> 8), UInt8(message.count & 255)] + message
        return send(file, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count
    }

    private static func readMessage(_ file: Int32) -> [UInt8]? {
        func read(_ count: Int) -> [UInt8]? {
            var bytes = [UInt8](repeating: 0, count: count)
            return recv(file, &bytes, count, Int32(MSG_WAITALL)) == count ? bytes : nil
        }
        return read(2).flatMap { read(Int($0[0]) << 8 | Int($0[1])) }
    }
}
