public import Contracts

/// Finds the connections that a move would reset, because the host outside knows them by this device's address.
public enum BoundConnections {
    /// - Parameter table: the output of `conntrack --dump` for established connections of TCP.
    /// - Returns: by the address of an app, the other end of one such connection.
    public static func byApp(in table: String, from range: IPv4Network) -> [IPv4Address: String] {
        var found: [IPv4Address: String] = [:]
        for line in table.utf8.split(separator: UInt8(ascii: "\n")) {
            let words = line.split(separator: UInt8(ascii: " ")).map { String(decoding: $0, as: UTF8.self) }
            func values(_ key: String) -> [String] {
                words.filter { $0.hasPrefix(key) }.map { String($0.dropFirst(key.count)) }
            }
            // Each has the value of the request, and then that of the answer.
            let (sources, targets) = (values("src=").compactMap(IPv4Address.init), values("dst="))
            guard sources.count == 2, targets.count == 2, let port = values("dport=").first,
                range.contains(sources[0]), !range.contains(sources[1]), targets[1] != "\(sources[0])",
                !words.contains("[UNREPLIED]")
            else { continue }
            found[sources[0]] = "\(targets[0]):\(port)"
        }
        return found
    }
}
