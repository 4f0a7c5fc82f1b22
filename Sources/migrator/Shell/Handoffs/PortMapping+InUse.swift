import Contracts
import Glibc
import MigratorCore

extension PortMapping {
    /// Its ports on which a process listens. A single port that can be bound spares reading the kernel's tables.
    var portsInUse: [PortMapping] {
        guard last != nil || !canBind else { return [] }
        return parts(of: listeners(in: [transport, transport + "6"]).filter { $0.collides(with: self) })
    }

    var portsInUseForIPv6: [PortMapping] { parts(of: listeners(in: [transport + "6"])) }

    private func parts(of listeners: [ListeningSocket]) -> [PortMapping] {
        Set(listeners.map(\.port)).sorted().map { last == nil ? self : part($0...$0) }
    }

    private func listeners(in tables: [String]) -> [ListeningSocket] {
        var found: [ListeningSocket] = []
        for table in tables {
            guard let file = fopen("/proc/net/\(table)", "re") else { continue }
            defer { fclose(file) }
            var (line, size): (UnsafeMutablePointer<CChar>?, Int) = (nil, 0)
            defer { free(line) }
            while getline(&line, &size, file) > 0, let line {
                guard let listener = ListeningSocket(line: String(cString: line)), listener.hasPort(of: self) else {
                    continue
                }
                found.append(listener)
            }
        }
        return found
    }

    /// False if a socket has the published port at any address, and for one below 1024, which migrator may not bind.
    private var canBind: Bool {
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
        return result == 0
    }
}
