import Contracts
import Glibc

extension PortMapping {
    /// Linux gives the ports from here on to clients.
    private static let firstEphemeralPort: UInt16 = 32_768

    /// Its ports on which a process listens. For a range it reads the kernel's tables, which is quicker.
    var portsInUse: [PortMapping] {
        guard last != nil else { return isInUse ? [self] : [] }
        return listeners(in: [transport, transport + "6"])
    }

    var portsInUseForIPv6: [PortMapping] { listeners(in: [transport + "6"]) }

    private func listeners(in tables: [String]) -> [PortMapping] {
        let (listening, unconnected) = ("0A", "07")
        var ports: Set<UInt16> = []
        for table in tables {
            guard let file = fopen("/proc/net/\(table)", "re") else { continue }
            defer { fclose(file) }
            var (line, size): (UnsafeMutablePointer<CChar>?, Int) = (nil, 0)
            defer { free(line) }
            while getline(&line, &size, file) > 0, let line {
                let words = String(cString: line).split(separator: " ")
                guard words.count > 3, let port = UInt16(words[1].suffix(4), radix: 16) else { continue }
                let isServer = words[3] == listening || words[3] == unconnected && port < Self.firstEphemeralPort
                if isServer, range.contains(port) { ports.insert(port) }
            }
        }
        return ports.sorted().map { PortMapping($0...$0, transport: transport) }
    }

    /// Whether a process listens on the published port. Docker would notice it only when the container starts.
    var isInUse: Bool {
        let isStream = transport == "tcp"
        let type = isStream ? SOCK_STREAM : SOCK_DGRAM
        let handle = socket(AF_INET, Int32(type.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard handle >= 0 else { return false }
        defer { close(handle) }
        var yes: Int32 = 1
        // Without it, recently closed connections would count as a listener.
        if isStream { setsockopt(handle, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<Int32>.size)) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = published.bigEndian
        let result = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(handle, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        return result != 0 && errno == EADDRINUSE
    }
}
