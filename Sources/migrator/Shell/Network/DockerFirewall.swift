import MigratorCore
import MigratorStorage
import Runtime

/// Lets packets to and from apps pass the iptables chain FORWARD, which Docker and ufw let drop all others, and questions for names the chain INPUT.
struct DockerFirewall: NetworkObject {
    /// Docker's chain for the rules of others. With its nftables backend, and with the setting `"iptables": false`, there is none.
    private let hook = "DOCKER-USER"

    private func exists(_ chain: String) -> Bool {
        (try? SystemProgram.run("iptables-nft", "-w", "-S", chain)) != nil
    }

    /// Whether the device has rules of the old iptables, which needs more privileges than migrator has.
    private var hasLegacyRules: Bool {
        let tables = try? DurableFile(path: "/proc/net/ip_tables_names").read()
        return String(decoding: tables ?? [], as: UTF8.self).split(separator: "\n").contains("filter")
    }

    func apply(_ change: NetworkChange) throws {
        guard change.changesFilter else { return }
        let chain = exists(hook) ? hook : "FORWARD"
        if chain != hook, hasLegacyRules {
            throw SystemProgramError(
                "Docker uses iptables-legacy: run update-alternatives --set iptables /usr/sbin/iptables-nft on the device, and "
                    + "restart it")
        }
        try SystemProgram.run("iptables-nft-restore", "-w", "--noflush", input: change.wanted.acceptRules)
        for (caller, own) in [(chain, SiteNetwork.chain), ("INPUT", SiteNetwork.namesChain)]
        where (try? SystemProgram.run("iptables-nft", "-w", "-C", caller, "-j", own)) == nil {
            try SystemProgram.run("iptables-nft", "-w", "-I", caller, "-j", own)
        }
    }

    func remove() throws {
        for own in [SiteNetwork.chain, SiteNetwork.namesChain] where exists(own) {
            for caller in [hook, "FORWARD", "INPUT"] {
                while (try? SystemProgram.run("iptables-nft", "-w", "-D", caller, "-j", own)) != nil {}
            }
            try SystemProgram.run("iptables-nft", "-w", "-F", own)
            try SystemProgram.run("iptables-nft", "-w", "-X", own)
        }
    }
}

/// Whether the device's own firewall, such as ufw, keeps the other devices out.
enum DeviceFirewall {
    /// What to do; nil if the firewall is open for gossip and migrator, or can't be read.
    static func advice(ports: [UInt16], link: String? = nil) async -> String? {
        if let table = try? await runBlocking({ try SystemProgram.run("nft", "list", "table", "inet", "firewalld") }) {
            return IncomingFirewall.firewalldAdvice(table, ports: ports, link: link)
        }
        let rules = try? await runBlocking { try SystemProgram.run("iptables-nft", "-w", "-S") }
        let firewall = IncomingFirewall(rules ?? "")
        let closed = ports.filter { !firewall.accepts($0) }.map(String.init)
        guard !closed.isEmpty else { return nil }
        return "let the other devices connect to TCP port \(closed.joined(separator: " and ")), for example with: "
            + "ufw allow \(closed.joined(separator: ","))/tcp"
    }
}
