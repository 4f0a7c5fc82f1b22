import Contracts
import Runtime

/// Reads published ports.
package enum ComposePorts {
    /// An entry of `ports`.
    struct Entry {
        var mappings: [PortMapping]
        /// Set if the ports are for an IPv6 address, at which Poise publishes none.
        var ipv6Address: String?
        /// The container's port if the node's is missing, which Docker then chooses.
        var unpublished: String?
        var publishing = PortPublishing.site

        init(unpublished: String) { (mappings, self.unpublished) = ([], unpublished) }

        /// - Parameter address: the only one at which the ports answer; empty for all.
        init(_ mappings: [PortMapping], address: String) throws(InputError) {
            let isIPv6 = address.count { $0 == ":" } > 1
            let only = isIPv6 ? nil : try ComposePorts.address(address)
            self.mappings = mappings.map { $0.bound(to: only) }
            ipv6Address = isIPv6 ? address : nil
        }
    }

    /// - Returns: nil if the text stands for all addresses.
    static func address(_ text: String) throws(InputError) -> IPv4Address? {
        guard !["", "0.0.0.0"].contains(text) else { return nil }
        guard let address = IPv4Address(text == "localhost" ? "127.0.0.1" : text) else {
            throw InputError("`\(text.prefix(40))` is no address for a port", "write one such as 127.0.0.1")
        }
        return address
    }

    /// The short form: `8080:80`, `8080:80/udp`, `8000-8002:80-82`, `127.0.0.1:8080:80`.
    static func parse(_ text: String) throws(InputError) -> Entry {
        let halves = text.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
        let transport = halves.count == 2 ? halves[1] : "tcp"
        guard halves.count <= 2, ["tcp", "udp"].contains(transport) else {
            throw InputError("port `\(text)` has an unknown protocol", "allowed are /tcp and /udp")
        }
        // An IPv6 address has colons, too.
        let parts = halves[0].split(separator: ":", omittingEmptySubsequences: false).map(String.init)
        if parts.count == 1, range(parts[0]) != nil { return Entry(unpublished: parts[0]) }
        guard parts.count >= 2, let published = range(parts[parts.count - 2]),
            let target = range(parts[parts.count - 1])
        else {
            throw InputError(
                "`\(text)` is not a port mapping",
                "write NODE_PORT:CONTAINER_PORT, such as 8080:80 or 5353:53/udp; ports are 1 to 65535")
        }
        return try Entry(
            mappings(text, published, target, transport), address: parts.dropLast(2).joined(separator: ":"))
    }

    /// For a single app: only ports that are published.
    package static func published(_ text: String) throws(InputError) -> [PortMapping] {
        let entry = try parse(text)
        guard entry.unpublished == nil, entry.ipv6Address == nil else {
            throw InputError(
                "port `\(text)` has no node port, or an IPv6 address",
                "write NODE_PORT:CONTAINER_PORT, or an IPv4 address and a colon in front of that")
        }
        return entry.mappings
    }

    /// The long form. `published` and `target` may be ranges of the same length.
    static func parse(published: String, target: String, transport: String) throws(InputError) -> [PortMapping] {
        guard ["tcp", "udp"].contains(transport) else {
            throw InputError("protocol `\(transport)` is unknown", "allowed are tcp and udp")
        }
        guard let nodePorts = range(published), let containerPorts = range(target) else {
            throw InputError("`\(published):\(target)` is not a port mapping", "ports are 1 to 65535")
        }
        return try mappings("\(published):\(target)", nodePorts, containerPorts, transport)
    }

    private static func mappings(
        _ text: String, _ published: ClosedRange<UInt16>, _ target: ClosedRange<UInt16>, _ transport: String
    ) throws(InputError) -> [PortMapping] {
        // Docker publishes such a port on the first of them that is free.
        let published = target.count == 1 ? published.lowerBound...published.lowerBound : published
        guard published.count == target.count else {
            throw InputError(
                "port `\(text)` maps \(published.count) ports to \(target.count)", "write two ranges of the same length"
            )
        }
        // Smaller ranges become single ports, as stored apps have them.
        guard published.count <= AppSpecification.listLimit else {
            guard published != target else { return [PortMapping(published, transport: transport)] }
            throw InputError(
                "port `\(text)` gives \(published.count) ports other numbers",
                "a range of more than \(AppSpecification.listLimit) needs the same numbers on both sides")
        }
        return zip(published, target).map { PortMapping(published: $0, target: $1, transport: transport) }
    }

    private static func range(_ text: String) -> ClosedRange<UInt16>? {
        let ends = text.split(separator: "-", omittingEmptySubsequences: false).map(port)
        guard (1...2).contains(ends.count), let first = ends[0], let last = ends[ends.count - 1], first <= last else {
            return nil
        }
        return first...last
    }

    private static func port(_ text: Substring) -> UInt16? {
        guard !text.isEmpty, text.utf8.allSatisfy({ (0x30...0x39).contains($0) }), let port = UInt16(text), port > 0
        else { return nil }
        return port
    }
}
