import Contracts
import Glibc
import GossipCore
import Runtime

/// A UDP socket for `AddressBeacon`. No function blocks.
final class BroadcastSocket: Sendable {
    /// Datagrams that are read at once, so that a flood can't occupy the process.
    private static let readLimit = 256

    private let file: Int32

    /// - Parameter address: the local one. It chooses the interface of broadcasts, but then the socket gets none.
    /// - Returns: nil if the port is taken, or the address is gone.
    init?(address: IPv4Address = IPv4Address(0), port: UInt16 = 0) {
        file = socket(AF_INET, Int32(SOCK_DGRAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var enabled: Int32 = 1
        setsockopt(file, SOL_SOCKET, SO_BROADCAST, &enabled, socklen_t(MemoryLayout<Int32>.size))
        var local = sockaddr_in(address, port: port)
        guard local.asGeneric({ bind(file, $0, sockaddr_in.length) }) == 0 else { return nil }
    }

    deinit { close(file) }

    func broadcast(_ datagram: [UInt8], to port: UInt16) {
        var everyone = sockaddr_in(IPv4Address(.max), port: port)
        _ = everyone.asGeneric { sendto(file, datagram, datagram.count, 0, $0, sockaddr_in.length) }
    }

    /// The datagrams that have arrived since the last call.
    func receive() -> [[UInt8]] {
        var buffer = [UInt8](repeating: 0, count: AddressBeacon.sizeLimit)
        var datagrams: [[UInt8]] = []
        while datagrams.count < Self.readLimit, case let count = recv(file, &buffer, buffer.count, 0), count >= 0 {
            datagrams.append(Array(buffer[..<count]))
        }
        return datagrams
    }
}
