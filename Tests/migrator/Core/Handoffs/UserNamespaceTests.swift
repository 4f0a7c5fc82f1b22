import MigratorCore
import Testing

@Suite struct UserNamespaceTests {
    @Test func aFileThatAContainerHasWrittenKeepsItsOwner() {
        let namespace = UserNamespace(root: "100000.200000")
        #expect(namespace.onDevice(owner: 0, group: 1_000) == (100_000, 201_000))
        #expect(namespace.onDevice(owner: 100_999, group: 200_000) == (100_999, 200_000))
    }

    @Test func appsMoveOnlyBetweenEqualUsers() {
        let first = UserNamespace(root: "100000.100000")
        #expect(UserNamespace.refusal(source: nil, target: nil) == nil)
        #expect(UserNamespace.refusal(source: first, target: first) == nil)
        let missing = UserNamespace.refusal(source: first, target: nil)
        #expect(missing?.contains("100000.100000 at the source and not set at the target") == true)
        #expect(missing?.contains("daemon.json") == true)
        let other = UserNamespace.refusal(source: first, target: UserNamespace(root: "165536.165536"))
        #expect(other?.contains("/etc/subuid") == true)
    }
}
