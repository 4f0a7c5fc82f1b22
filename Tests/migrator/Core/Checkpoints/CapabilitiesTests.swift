import Contracts
import MigratorCore
import Testing

@Suite struct CapabilitiesTests {
    @Test func knowsWhatDockerGivesToAnApp() {
        var options = ContainerOptions()
        options.addedCapabilities = ["NET_ADMIN"]
        #expect(Capabilities(of: options).contains(Capabilities(["CAP_NET_ADMIN", "chown"])))
        options.droppedCapabilities = ["ALL"]
        #expect(Capabilities(of: options) == Capabilities(["NET_ADMIN"]))
        options.privileged = true
        #expect(Capabilities(of: options).contains(Capabilities(["SYS_ADMIN"])))
    }
}
