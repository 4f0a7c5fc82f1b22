public import Contracts

/// The rules by which a held app's packet leaves only after its queue has released it.
///
/// A reload of the device's firewall may remove any of them. So each has another behind it, which drops the packet:
/// a chain of nft backs the rule of iptables, and an XFRM policy, which is no part of a firewall, backs nft.
extension SiteNetwork {
    /// The chain of iptables that `PREROUTING` of the table `raw` calls.
    public static let holdingChain = "POISE-HOLD"
    public static let markingTable = "poise_held"
    /// The mark of a released packet. It is also the priority by which Poise knows its XFRM policies.
    public static let releaseMark: UInt32 = 7_703

    public var holdsLocalApp: Bool {
        routes.contains { $0.destination == .bridge && heldAddresses.contains($0.address) }
    }

    /// For `iptables-restore --noflush`. A queue without a reader drops its packets, as while migrator restarts.
    ///
    /// It is no rule of nft, because some kernels have only this way into a queue.
    public var holdingRules: String {
        "*raw\n:\(Self.holdingChain) - [0:0]\n\(queueRules.map { $0 + "\n" }.joined())COMMIT\n"
    }

    /// As iptables prints them.
    private var queueRules: [String] {
        heldAddresses.map {
            "-A \(Self.holdingChain) -s \($0)/32 -i po+ -j NFQUEUE --queue-num \(PacketQueueMessages(of: $0).number)"
        }
    }

    /// - Parameter listing: the output of `iptables -t raw -S`.
    public func hasHoldingRules(in listing: String) -> Bool {
        let rules = Set(listing.split(separator: "\n").map(String.init))
        return rules.contains("-A PREROUTING -j \(Self.holdingChain)") && rules.isSuperset(of: queueRules)
    }

    /// It is a part of the table `poise`, so that it vanishes if the device goes back to a release that marks nothing.
    var unreleasedChain: String {
        guard !heldAddresses.isEmpty else { return "" }
        return """
            chain unreleased {
                type filter hook prerouting priority raw + 1;
                iifname "po*" ip saddr { \(heldAddresses.listed) } meta mark != \(Self.releaseMark) drop
            }
            """
    }

    /// For `nft -f -`. It leads past the XFRM policy the packets that come from another device, and those whose mark
    /// another program has cleared.
    public var markingRules: String {
        """
        table ip \(Self.markingTable)
        delete table ip \(Self.markingTable)
        table ip \(Self.markingTable) {
            chain checked {
                type filter hook prerouting priority security + 100;
                ip saddr { \(heldAddresses.listed) } meta mark 0 meta mark set \(Self.releaseMark)
            }
        }

        """
    }

    /// The inputs of calls of `ip -batch -` that block the unmarked packets of these apps, and of no others.
    ///
    /// - Parameter existing: the output of `ip xfrm policy list` for Poise's policies.
    public static func blockingCommands(for addresses: [IPv4Address], existing: String) -> [String] {
        let words = existing.split(whereSeparator: \.isWhitespace)
        func values(of key: Substring) -> [Substring] { zip(words, words.dropFirst()).filter { $0.0 == key }.map(\.1) }
        let present = zip(values(of: "src"), values(of: "dir")).map { "src \($0) dir \($1)" }
        let wanted = addresses.flatMap { ["src \($0)/32 dir in", "src \($0)/32 dir fwd"] }
        let additions = wanted.filter { !present.contains($0) }.map {
            "xfrm policy update \($0) mark 0 mask 0xffffffff action block priority \(releaseMark)\n"
        }
        // `delete` can't name the mark 0, and `deleteall` ends a batch.
        let deletions = present.filter { !wanted.contains($0) }.map {
            "xfrm policy deleteall \($0) priority \(releaseMark)\n"
        }
        return (additions.isEmpty ? [] : [additions.joined()]) + deletions
    }
}

/// Linux drops all held packets when any hook of netfilter is removed, as by `delete table`.
public enum TableScript {
    /// Turns a script that deletes tables and defines them anew into one that only empties their chains and sets.
    /// The result fails as a whole if a set is new, or if a set or a hook has another type now.
    public static func inPlace(_ script: String) -> String {
        let lines = script.split(separator: "\n")
        var flushes: [String: [String]] = [:]
        var table = ""
        for words in lines.map({ $0.split(separator: " ", maxSplits: 4) }) where words.count > 3 {
            if words[0] == "table", words[3] == "{" {
                table = "\(words[1]) \(words[2])"
                flushes["delete table \(table)"] = ["flush table \(table)"]
            } else if words[0] == "set" || words[0] == "map", words[2] == "{" {
                flushes["delete table \(table)"]?.append("flush \(words[0]) \(table) \(words[1])")
            }
        }
        return lines.flatMap { flushes[String($0)] ?? [String($0)] }.joined(separator: "\n") + "\n"
    }
}
