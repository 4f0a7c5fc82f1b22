/// Who asks whom. Services know each other only through the clients in `Sources/Shared/Runtime/Clients`.
enum DataFlow {
    /// Consumer to producers. What they send all the time flows from monitor to gossip, consensus, planner and migrator. The other clients are
    /// for bounded requests that may be repeated, such as a receipt.
    static let clients: [String: Set<String>] = [
        "monitor": [],
        "gossip": ["monitor"],
        "consensus": ["gossip"],
        "planner": ["gossip", "consensus", "migrator"],
        "migrator": ["gossip", "planner"],
    ]

    /// Services that talk to one they may not know, or without its client.
    static func strayClients(_ files: [SourceFile]) -> [String] {
        files.flatMap { file -> [String] in
            guard let service = file.service else { return [] }
            let known = Set([service]).union(clients[service] ?? [])
            var found = file.lines(matching: #"\b(?:FeedReader\s*(?:<[^>]*>)?\(|ServiceSocket\.path\()"#)
                .map { "\(file):\($0) finds a service without its client in Sources/Shared/Runtime/Clients" }
            for other in Architecture.services where !known.contains(other) {
                let client = "\(other.prefix(1).uppercased())\(other.dropFirst())Client("
                // A command names the service in a literal, so the text is searched rather than the code.
                if file.text.contains(client) || file.text.contains("LocalClient(\"\(other)\"") {
                    found.append("\(file) asks \(other), which \(service) may not know")
                }
            }
            return found
        }
    }
}
