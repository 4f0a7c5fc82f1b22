import MigratorCore
import Testing

@Suite struct IncomingFirewallTests {
    /// The rules of Debian's ufw that matter, with those that its user has added.
    private func ufw(_ added: String...) -> IncomingFirewall {
        IncomingFirewall(
            """
            -P INPUT DROP
            -P FORWARD DROP
            -N ufw-before-input
            -A INPUT -j ufw-before-logging-input
            -A INPUT -j ufw-before-input
            -A INPUT -j ufw-after-input
            -A ufw-after-input -p tcp -m tcp --dport 445 -j ufw-skip-to-policy-input
            -A ufw-before-input -i lo -j ACCEPT
            -A ufw-before-input -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
            -A ufw-before-input -m conntrack --ctstate INVALID -j DROP
            -A ufw-before-input -p icmp -m icmp --icmp-type 8 -j ACCEPT
            -A ufw-before-input -p udp -m udp --sport 67 --dport 68 -j ACCEPT
            -A ufw-before-input -j ufw-not-local
            -A ufw-before-input -j ufw-user-input
            -A ufw-not-local -m addrtype --dst-type LOCAL -j RETURN
            -A ufw-not-local -m limit --limit 3/min --limit-burst 10 -j ufw-logging-deny
            -A ufw-not-local -j DROP
            -A ufw-skip-to-policy-input -j DROP

            """ + added.map { "-A ufw-user-input \($0)\n" }.joined())
    }

    @Test func ufwOpensOnlyWhatItsUserAllows() {
        #expect(!ufw().accepts(7_700))
        #expect(!ufw("-p tcp -m tcp --dport 22 -j ACCEPT").accepts(7_700))
        #expect(!ufw("-p udp -m udp --dport 7700 -j ACCEPT").accepts(7_700))
        let both = ufw("-p tcp -m multiport --dports 22,7700:7701 -j ACCEPT")
        #expect(both.accepts(7_700) && both.accepts(7_701) && !both.accepts(7_702))
        #expect(ufw("-s 192.168.7.0/24 -j ACCEPT").accepts(7_701))
        #expect(!ufw("-p tcp -m tcp --dport 7700 -j DROP", "-j ACCEPT").accepts(7_700))
    }

    @Test func aDeviceWithoutRulesAcceptsAll() {
        #expect(IncomingFirewall("").accepts(7_700))
        #expect(IncomingFirewall("-P INPUT ACCEPT\n-A INPUT -s 10.0.0.0/8 -j DROP").accepts(7_700))
        #expect(!IncomingFirewall("-A INPUT -j REJECT --reject-with icmp-port-unreachable").accepts(7_700))
    }

    /// Lines of `nft list table inet firewalld`, before and after the commands of the advice.
    @Test func firewalldNeedsAPolicyForApps() {
        let before = "chain filter_FORWARD_ZONES {\n\tiifname \"poise0\" goto filter_FWD_trusted\n}"
        let after = "chain filter_FORWARD_POLICIES_pre {\n\toifname \"poise0\" jump filter_FWD_policy_poise\n}"
        #expect(
            IncomingFirewall.firewalldAdvice(before, ports: [1, 2])?.contains(
                "firewall-cmd --permanent --new-policy=poise") == true)
        #expect(
            IncomingFirewall.firewalldAdvice(before, ports: [1, 2])?.contains("--add-port=1/tcp --add-port=2/tcp")
                == true)
        #expect(IncomingFirewall.firewalldAdvice(after, ports: [1, 2]) == nil)
    }

    @Test func damagedRulesAreNoReasonToFail() {
        let rules = ["-P INPUT DROP", "-A", "-A INPUT", "-A INPUT -j a", "-A a -j a", "-A a --dport : -j ACCEPT"]
        #expect(!IncomingFirewall(rules.joined(separator: "\n")).accepts(7_700))
    }
}
