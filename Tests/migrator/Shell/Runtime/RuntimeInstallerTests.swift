import Testing
import Transport

@testable import migrator

@Suite struct RuntimeInstallerTests {
    @Test func noReloadLetsDockerLoseItsNameServers() {
        func lost(_ version: String, _ settings: [String: Document] = [:], _ arguments: String...) -> String? {
            RuntimeInstaller.settingLostByReload(version: version, settings: settings, arguments: arguments)
        }
        let servers: [String: Document] = ["dns": .list([.text("192.168.7.1")])]
        #expect(lost("29.0.0", servers) == "dns" && lost("29.2.1", servers) == "dns")
        #expect(["28.5.2", "29.3.0", "29.10.1"].allSatisfy { lost($0, servers) == nil })
        #expect(lost("29.1.3", [:], "dockerd", "--dns=192.168.7.1") == "dns")
        #expect(lost("29.1.3", [:], "dockerd", "--host-gateway-ip", "192.168.7.2") == "host-gateway-ip")
        #expect(lost("29.1.3", ["dns": .list([])]) == nil)
        #expect(lost("29.1.3", ["dns-search": .list([.text("lan")])], "--dns-opt=ndots:1") == nil)
    }
}
