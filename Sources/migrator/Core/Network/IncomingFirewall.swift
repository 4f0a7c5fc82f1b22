/// The device's firewall for incoming packets.
public struct IncomingFirewall: Sendable {
    fileprivate enum Verdict { case accepted, dropped }

    fileprivate struct Rule {
        var conditions: [String: String] = [:]
        var target = ""
    }

    /// Chains may call each other in a circle in a damaged text.
    private static let depthLimit = 20

    private var chains: [String: [Rule]] = [:]
    private var dropsByDefault = false

    /// - Parameter rules: the output of `iptables -S`.
    public init(_ rules: String) {
        for line in rules.split(separator: "\n") {
            let words = line.split(separator: " ").map(String.init)
            if words == ["-P", "INPUT", "DROP"] { dropsByDefault = true }
            guard words.count > 2, words[0] == "-A" else { continue }
            var rule = Rule()
            for (option, value) in zip(words.dropFirst(2), words.dropFirst(3)) {
                if option == "-j" || option == "-g" { rule.target = value }
                // What follows "!" is not true, which matches(_:) doesn't know.
                if option == "!" || option.hasPrefix("-"), !["-m", "-j", "-g"].contains(option) {
                    rule.conditions[option] = value
                }
            }
            chains[words[1], default: []].append(rule)
        }
    }

    /// Whether other devices can connect to a TCP port. A port that is open for some addresses only counts as open.
    public func accepts(_ port: UInt16) -> Bool {
        (verdict("INPUT", port, depth: 0) ?? (dropsByDefault ? .dropped : .accepted)) == .accepted
    }

    private func verdict(_ chain: String, _ port: UInt16, depth: Int) -> Verdict? {
        guard depth < Self.depthLimit else { return nil }
        for rule in chains[chain] ?? [] where rule.matches(port) {
            switch rule.target {
            case "ACCEPT": return .accepted
            // Of a rule for some addresses nobody knows whether it concerns the other devices.
            case "DROP", "REJECT": if rule.conditions["-s"] == nil { return .dropped }
            case "RETURN": return nil
            default: if let verdict = verdict(rule.target, port, depth: depth + 1) { return verdict }
            }
        }
        return nil
    }
}

extension IncomingFirewall {
    /// What firewalld lets pass to apps only after these commands.
    ///
    /// - Parameters:
    ///   - table: the output of `nft list table inet firewalld`.
    ///   - link: the interface on which packets to the site's address come and leave; nil if the site has no address.
    /// - Returns: nil if it lets them pass.
    public static func firewalldAdvice(_ table: String, ports: [UInt16], link: String? = nil) -> String? {
        if table.contains("oifname \"\(SiteNetwork.bridge)\" jump filter_FWD_policy") {
            guard let link else { return nil }
            let rule = "oifname \"\(link)\" accept"
            let forwards = table.contains("\t\(rule)") || table.contains("iifname \"\(link)\" \(rule)")
            return forwards
                ? nil
                : "run the installer again. For the virtual IP, firewalld must forward within the zone of \(link)"
        }
        let commands = [
            ports.map { "--add-port=\($0)/tcp" }.joined(separator: " "),
            "--zone=trusted --add-interface=\(SiteNetwork.bridge)", "--new-policy=poise",
            "--policy=poise --add-ingress-zone=ANY", "--policy=poise --add-egress-zone=trusted",
            "--policy=poise --set-target=ACCEPT",
        ]
        return "run the installer again, or these commands: "
            + commands.map { "firewall-cmd --permanent \($0)" }.joined(separator: " && ") + " && firewall-cmd --reload"
    }
}

extension IncomingFirewall.Rule {
    /// Whether the rule applies to the first packet of a TCP connection from another device.
    fileprivate func matches(_ port: UInt16) -> Bool {
        conditions.allSatisfy { option, value in
            switch option {
            case "-p": value == "tcp"
            case "-s": true
            case "-i": value != "lo" && !value.hasPrefix("docker") && !value.hasPrefix("br-")
            case "--dport", "--dports":
                value.split(separator: ",").contains { range in
                    let ends = range.split(separator: ":").compactMap { UInt16($0) }
                    guard let first = ends.first, let last = ends.last else { return false }
                    return first <= port && port <= last
                }
            case "--ctstate", "--state": value.split(separator: ",").contains("NEW")
            case "--dst-type": value == "LOCAL"
            case "--reject-with", "--comment", "--tcp-flags": true
            default: false
            }
        }
    }
}
