import Contracts
import MigratorCore
import Runtime

extension LocalInterface {
    /// The interface that leads to the other devices.
    ///
    /// - Parameter advertised: the address that this device tells the others. A device without others may have none.
    static func find(_ advertised: IPv4Address?, in range: IPv4Network) -> LocalInterface? {
        if let advertised { return all.first { $0.address == advertised } }
        return candidates.first ?? LocalInterface(name: SiteNetwork.bridge, address: range.gateway)
    }

    /// Interfaces that may lead to other devices: neither loopback nor bridges of containers.
    static var candidates: [LocalInterface] { InterfaceAddress.all.filter(\.isExternal).map(Self.init) }

    static var all: [LocalInterface] { InterfaceAddress.all.map(Self.init) }

    private init(_ found: InterfaceAddress) {
        self.init(name: found.interface, address: found.address, prefix: found.prefix)
    }
}
