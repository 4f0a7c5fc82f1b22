import Contracts
import Identity
import Testing

@testable import PlannerCore

@Suite struct OperatorKeyTests {
    private static let second = SigningKey(seed: [UInt8](repeating: 8, count: 32))!
    private static let founding = OperatorKey(key: SigningKey.testOperator.publicKey, name: OperatorKey.foundingName)

    private static func entry(_ key: SigningKey, by signer: SigningKey = .testOperator) -> OperatorKey {
        let signature = signer.sign(KeyEndorsement.signedBytes(key.publicKey, founding: founding.key))
        return OperatorKey(
            key: key.publicKey, name: "cellar", endorsements: [KeyEndorsement(key: key.publicKey, signature: signature)]
        )
    }

    private func site(_ keys: [OperatorKey], theft: String? = nil) throws -> TestChain {
        var chain = try TestChain.reporting(nodes: 3)
        try chain.perform(
            .delegate(Delegation(key: Self.second.publicKey, name: "phone", actions: .drain, expires: .max)))
        try chain.perform(.operators(OperatorKeys(generation: 1, valid: keys, theft: theft)))
        return chain
    }

    private func mayOrder(_ key: SigningKey, _ chain: TestChain) -> Bool {
        let order = Order(genesis: chain.genesis.hash, series: .operator, sequence: 9, action: .alert([]))
        return chain.state.mayOrder(SignedOrder(order: order, signature: key.sign(order.signedBytes)))
    }

    @Test func aRevokedKeyIsWorthlessAndStaysSo() throws {
        let chain = try site([Self.entry(Self.second)])
        #expect(mayOrder(Self.second, chain) && !mayOrder(.testOperator, chain))
        #expect(throws: Refusal.self) { try chain.state.check(OperatorKeys(generation: 2, valid: [Self.founding])) }
        #expect(try SiteState(snapshot: chain.state.snapshot, genesis: chain.genesis) == chain.state)
    }

    @Test func noListLocksEverybodyOut() throws {
        var state = try site([Self.founding, Self.entry(Self.second)]).state
        let first = OperatorKeys(generation: 2, valid: [Self.founding])
        let other = OperatorKeys(generation: 2, valid: [Self.entry(Self.second)])
        let unendorsed = OperatorKeys(generation: 2, valid: [Self.entry(Self.second, by: Self.second)])
        for list in [OperatorKeys(generation: 2, valid: []), unendorsed] {
            #expect(throws: Refusal.self) { try state.check(list) }
        }
        for list in [first, other] { try state.check(list) }
        state.change(first)
        #expect(throws: Refusal.self) { try state.check(other) }
    }

    @Test func aTheftEndsDelegationsAndIsAProblemUntilItIsSettled() throws {
        #expect(try site([Self.founding]).state.delegations.count == 1)
        let state = try site([Self.founding], theft: "attic").state
        #expect(state.delegations.isEmpty && state.problems.contains { $0.remedy.contains("attic --stolen") })
    }

    @Test func onlyAValidKeyRecoversTheSite() throws {
        let chain = try site([Self.entry(Self.second)])
        var genesis = chain.genesis
        genesis.predecessor = chain.state.predecessor
        genesis.members.removeLast()
        func recovery(by key: SigningKey, _ path: [KeyEndorsement]) throws -> Recovery {
            try #require(Recovery(genesis: genesis, signature: key.sign(genesis.signedBytes), endorsements: path))
        }
        let valid = try recovery(by: Self.second, Self.entry(Self.second).endorsements)
        #expect(try valid.isSigned(forFoundingKey: Self.founding.key) && Recovery(encoded: valid.encoded) == valid)
        #expect(try chain.state.recovered(by: valid).members.count == 2)
        #expect(try !recovery(by: Self.second, []).isSigned(forFoundingKey: Self.founding.key))
        #expect(throws: Refusal.self) { try chain.state.recovered(by: try recovery(by: .testOperator, [])) }
    }

    @Test func newSecretsReadOldValuesAndOpenOnlyForTheirKey() throws {
        let old = OperatorSecrets(foundingKey: .testOperator)
        let new = try #require(old.replaced { [UInt8](repeating: 7, count: $0) })
        #expect(new.site.decrypt(text: old.site.encrypt(text: "spring", "a"), "a") == "spring")
        #expect(old.site.decrypt(text: new.site.encrypt(text: "autumn", "a"), "a") == nil)
        #expect(new.site.backupPassword != old.site.backupPassword && new.sshSeed != old.sshSeed)
        var (entry, other) = (Self.entry(Self.second), Self.founding)
        entry.secrets = try #require(new.sealed(for: entry.key))
        other.secrets = entry.secrets
        let keys = OperatorKeys(generation: 1, valid: [entry, other])
        #expect(
            OperatorSecrets(in: keys, for: Self.second) == new && OperatorSecrets(in: keys, for: .testOperator) == nil)
    }

    @Test func aDeviceKeepsItsTunnelKeyWhileItsReportsLackIt() throws {
        var chain = try TestChain.reporting(nodes: 2)
        let key = Self.second.tunnelKeys.public
        for (label, expected) in [(key, key), (nil, key), (MigratorKey.noTunnel, nil), ("a\n[Peer]", nil)] {
            chain.facts[0]?.labels[MigratorKey.tunnelLabel] = label
            try chain.grow(reports: chain.reports())
            #expect(chain.state.nodes[chain.id(0)]?.tunnelKey == expected)
        }
    }
}
