public import Contracts
import Identity

/// Which keys may manage the site. Each of them can add and revoke any other.
extension SiteState {
    /// So many revoked keys are remembered. An older one stays worthless, but could be added again.
    static let revokedKeyLimit = 256

    public var operatorKeys: [OperatorKey] {
        operators?.valid ?? [OperatorKey(key: operatorKey, name: OperatorKey.foundingName)]
    }

    func isOperators(_ signature: Signature, of bytes: [UInt8]) -> Bool {
        operatorKeys.contains { $0.key.verifies(signature, of: bytes) }
    }

    func isRevoked(_ key: PublicKey) -> Bool { revokedKeys.contains { $0.key == key } }

    var wrongKeyReason: String {
        "it is not signed with the operator's key \(operatorKeys.map(\.key.short).joined(separator: " or "))"
    }

    /// The keys whose orders the history tells apart: none while there has been only one.
    public var signers: [OperatorKey] {
        (operators?.valid ?? []) + revokedKeys + delegations.map { OperatorKey(key: $0.key, name: $0.name) }
    }

    func check(_ new: OperatorKeys) throws(Refusal) {
        guard new.generation == (operators?.generation ?? 0) + 1 else {
            throw Refusal(.badParameters, "the operator's keys were changed meanwhile: see `poise operator list`")
        }
        guard !new.valid.isEmpty else { throw Refusal(.badParameters, "the last operator key can't be revoked") }
        guard Set(new.valid.map(\.key)).count == new.valid.count else {
            throw Refusal(.badParameters, "an operator key is there twice")
        }
        for entry in new.valid {
            guard !isRevoked(entry.key) else { throw Refusal(.badParameters, "the key of \(entry.name) is revoked") }
            guard operatorKey.following(entry.endorsements) == entry.key else {
                throw Refusal(.badParameters, "no operator key has endorsed the key of \(entry.name)")
            }
        }
    }

    /// A theft also ends the access of all browsers and programs, because the thief may have let them in.
    mutating func change(_ new: OperatorKeys) {
        let gone = operatorKeys.filter { old in !new.valid.contains { $0.key == old.key } }
        revokedKeys = (revokedKeys + gone.map { OperatorKey(key: $0.key, name: $0.name) }).suffix(Self.revokedKeyLimit)
        if new.theft != nil {
            viewers = []
            delegations = []
        }
        operators = new
    }
}
