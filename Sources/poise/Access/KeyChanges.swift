import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// Changes the list of the operator's keys. A new key is valid and on its device's disk before an old one is revoked,
/// so a command that ends at any moment locks nobody out.
struct KeyChanges {
    /// It has this device's new key, once that has got one.
    private(set) var client: OperatorClient

    init(_ client: OperatorClient) { self.client = client }

    /// Makes a key for a device, and revokes those that were made for it before.
    mutating func giveKey(to member: Member) async throws {
        let head = try await client.head()
        // Otherwise a key that nobody has would stay valid.
        _ = try await client.sign("add-key", app: "", arguments: [], for: member.id)
        let key = try SigningKey.create().key
        let proof = client.key.sign(KeyEndorsement.signedBytes(key.publicKey, founding: head.operatorKey))
        let path = client.endorsements(in: head) + [KeyEndorsement(key: key.publicKey, signature: proof)]
        try await change { $0.append(OperatorKey(key: key.publicKey, name: member.name, endorsements: path)) }
        try await deliver(key, to: member)
        let isOwn = head.operatorKeys.contains { $0.key == client.key.publicKey && $0.name == member.name }
        if try await client.planner.ownName() == member.name || isOwn { client.key = key }
        guard head.operatorKeys.contains(where: { $0.name == member.name }) else { return }
        try await change { $0.removeAll { $0.name == member.name && $0.key != key.publicKey } }
    }

    /// The device may not have the block with the key yet.
    private func deliver(_ key: SigningKey, to member: Member) async throws {
        let end = ContinuousClock.now + .seconds(60)
        while true {
            do { return try await client.setKey(key, on: member) } catch let problem as Problem
                where ["bad-request", "not-the-operator"].contains(problem.code) && .now < end
            {
                try await Task.sleep(for: .milliseconds(500))
            }
        }
    }

    /// Gives keys to those of the devices that answer.
    ///
    /// - Returns: how many have got one.
    mutating func giveKeys(to names: [String]) async throws -> Int {
        let head = try await client.head()
        var count = 0
        for name in names {
            do {
                try await giveKey(to: try head.member(named: name))
                Console.show("\(name) has a new operator key")
                count += 1
            } catch let problem as Problem {
                Console.show(
                    "warning: \(name) has got no new key: \(problem.detail). Later: poise operator add \(name)")
            }
        }
        return count
    }

    /// Returns when a block has the new list.
    ///
    /// - Parameters:
    ///   - secrets: for all keys; nil for the site's present ones.
    ///   - theft: changes ``OperatorKeys/theft``.
    func change(
        secrets: OperatorSecrets? = nil, theft: (String?) -> String? = { $0 }, _ edit: (inout [OperatorKey]) -> Void
    ) async throws {
        let head = try await client.head()
        let secrets = try secrets ?? client.secrets(in: head)
        var keys = head.operatorKeys
        edit(&keys)
        guard keys.count <= OperatorKeys.limit else {
            throw InputError("\(OperatorKeys.limit) keys can manage the cluster", "remove one: `poise operator list`")
        }
        for index in keys.indices { keys[index].secrets = secrets.sealed(for: keys[index].key) ?? Base64Bytes([]) }
        let generation = (head.operators?.generation ?? 0) + 1
        let list = OperatorKeys(generation: generation, valid: keys, theft: theft(head.operators?.theft))
        do { try await client.send(.operators(list), for: head) } catch {
            // An order that revokes its own key is refused when it is repeated.
            if try await client.planner.head().operators != list { throw error }
        }
    }

    /// Gives a site that was founded anew the secrets of the one whose backup it restores.
    func adopt(_ secrets: OperatorSecrets) async throws {
        guard try await !client.secrets().site.includes(secrets.site) else { return }
        guard try await client.head().operators == nil else {
            throw InputError("this cluster has other secrets than the backup", "restore it on a new installation")
        }
        try await change(secrets: secrets) { _ in }
    }
}

extension OperatorClient {
    /// Returns when the change is on the member's disk.
    fileprivate func setKey(_ new: SigningKey, on member: Member) async throws {
        let headers = try await sign("add-key", app: "", arguments: [], for: member.id)
        let request = ClientRequest(
            "POST", .unix(migrator.socket), "/operator/key?node=\(member.id)", headers: headers, body: new.seed,
            timeout: .seconds(120))
        try await migrator.client.send(request).successful()
    }

    func endorsements(in head: ChainHead) -> [KeyEndorsement] {
        head.operatorKeys.first { $0.key == key.publicKey }?.endorsements ?? []
    }

    func secrets() async throws -> OperatorSecrets {
        do { return try secrets(in: try await head()) } catch let problem as Problem where problem.code == "not-founded"
        {
            return OperatorSecrets(foundingKey: key)
        }
    }

    fileprivate func secrets(in head: ChainHead) throws(InputError) -> OperatorSecrets {
        guard let keys = head.operators else { return OperatorSecrets(foundingKey: key) }
        guard let secrets = OperatorSecrets(in: keys, for: key) else {
            throw InputError("the cluster has no secrets for this key", "run `poise operator add` on another device")
        }
        return secrets
    }

    /// Devices need the secret to start apps. The others get it from this one.
    func shareSecret() async throws {
        try await migrator.send("PUT", "/secret", body: try JSON.encode(SiteSecretDocument(try await secrets().site)))
    }
}
