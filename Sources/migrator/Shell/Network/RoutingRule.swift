import Runtime

/// The rule of `ip rule` that leads to one of Poise's routing tables.
struct RoutingRule {
    let table: String

    private func existing() throws -> [Substring] {
        try SystemProgram.run("ip", "-details", "rule", "show").split(separator: "\n").filter {
            $0.contains("lookup \(table)")
        }
    }

    private func isThere() throws -> Bool { try existing().contains { $0.contains("proto kernel") } }

    /// It can be repeated. systemd-networkd deletes the rules that it has not made, except those of the protocol
    /// `kernel`.
    ///
    /// - Parameter selector: the packets that it is for.
    func add(_ selector: [String]) throws {
        guard try !isThere() else { return }
        do { try SystemProgram.run(["ip", "rule", "add"] + selector + ["lookup", table, "protocol", "kernel"]) } catch {
            // Another task may have added it meanwhile.
            if try !isThere() { throw error }
        }
    }

    /// Also removes that of an earlier version, which has no protocol.
    func remove() throws {
        for _ in try existing() { try SystemProgram.run("ip", "rule", "delete", "lookup", table) }
    }
}
