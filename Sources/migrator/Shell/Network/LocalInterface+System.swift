import Contracts
import Glibc
import MigratorCore

extension LocalInterface {
    /// The interface that leads to the other devices.
    ///
    /// - Parameter advertised: the address that this device tells the others. A device without others may have none.
    static func find(_ advertised: IPv4Address?, in range: IPv4Network) -> LocalInterface? {
        if let advertised { return all.first { $0.address == advertised } }
        return candidates.first ?? LocalInterface(name: SiteNetwork.bridge, address: range.gateway)
    }

    /// Interfaces that may lead to other devices: neither loopback nor bridges of containers.
    static var candidates: [LocalInterface] {
        all.filter { interface in
            // The site's address is in no network.
            interface.prefix < 32
                && !["lo", SiteNetwork.bridge, "docker", "br-", "veth"].contains { interface.name.hasPrefix($0) }
        }
    }

    static var all: [LocalInterface] {
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0 else { return [] }
        defer { freeifaddrs(list) }
        return sequence(first: list, next: { $0?.pointee.ifa_next }).compactMap { entry in
            guard let entry = entry?.pointee, let socket = entry.ifa_addr, socket.pointee.sa_family == AF_INET else {
                return nil
            }
            let number = socket.withMemoryRebound(to: sockaddr_in.self, capacity: 1) { $0.pointee.sin_addr.s_addr }
            let mask = entry.ifa_netmask?.withMemoryRebound(to: sockaddr_in.self, capacity: 1) {
                $0.pointee.sin_addr.s_addr
            }
            // An address can have a label, such as eth0:1.
            return LocalInterface(
                name: String(String(cString: entry.ifa_name).prefix { $0 != ":" }),
                address: IPv4Address(UInt32(bigEndian: number)), prefix: UInt8(mask?.nonzeroBitCount ?? 32))
        }
    }
}
