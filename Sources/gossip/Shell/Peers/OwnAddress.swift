import Contracts
import Glibc
import Runtime
import Transport

/// Finds this device's address in the network.
enum OwnAddress {
    /// No network has this address, so the default route leads to it.
    private static let anywhere = Endpoint.tcp(host: "192.0.2.1", port: 9)

    /// The address at which other devices reach this one. They need a number: they may not know its name, and routes to apps can't have one.
    ///
    /// - Parameter name: for a device that is alone and has no router.
    /// - Returns: nil if there is no route to any of the others, and the device is in no network.
    static func find(others: [Endpoint], name: String) -> String? {
        guard !others.isEmpty else { return towards(anywhere) ?? name }
        var loopback: String?
        for peer in others {
            guard let address = towards(peer) else { continue }
            guard address.hasPrefix("127.") else { return address }
            // The list may have this device's own name.
            loopback = address
        }
        // In a new network without a default route, nothing leads to the old addresses of the others.
        return loopback ?? InterfaceAddress.all.first { $0.isExternal && $0.isOnLink }?.address.description
    }

    /// The local address of the route to `peer`. Connecting a UDP socket chooses the route and sends nothing.
    ///
    /// - Returns: nil if the peer's name can't be resolved or there is no route, for example before the network is up.
    private static func towards(_ peer: Endpoint) -> String? {
        guard case .tcp(let host, let port) = peer else { return nil }
        var hints = addrinfo()
        hints.ai_family = AF_INET
        hints.ai_socktype = Int32(SOCK_DGRAM.rawValue)
        var found: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, String(port), &hints, &found) == 0, let found else { return nil }
        defer { freeaddrinfo(found) }
        let handle = socket(found.pointee.ai_family, Int32(SOCK_DGRAM.rawValue), 0)
        guard handle >= 0 else { return nil }
        defer { close(handle) }
        guard connect(handle, found.pointee.ai_addr, found.pointee.ai_addrlen) == 0 else { return nil }
        var local = sockaddr_storage()
        var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
        var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        let status = withUnsafeMutablePointer(to: &local) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                guard getsockname(handle, address, &length) == 0 else { return Int32(-1) }
                return getnameinfo(address, length, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST)
            }
        }
        guard status == 0 else { return nil }
        return String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
