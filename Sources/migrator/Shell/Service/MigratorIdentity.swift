import Contracts
import Identity
import Runtime
import Transport

/// Migrator's own key, with which it proves to other devices' migrators which device it belongs to. The device's reports name it, and
/// gossip signs them.
struct MigratorIdentity: Sendable {
    /// Between two messages to gossip, which may have lost its state.
    private static let interval = Duration.seconds(10)
    /// After so long without an accepted announcement, gossip has ended for good or has found the disk failed.
    private static let outageTime = Duration.seconds(15)

    let certificate: DeviceCertificate
    let key: PublicKey
    let tunnelKeys: (secret: String, public: String)

    /// Reads the stored key or creates one.
    ///
    /// - Throws: `FileError`.
    init(stateDirectory: String) throws {
        let file = StateFile("identity", in: stateDirectory)
        let stored = try file.read { SigningKey(seed: $0) }
        let key = stored ?? SigningKey(seed: Entropy.bytes(SigningKey.seedCount))!
        if stored == nil { try file.write(key.seed) }
        self.key = key.publicKey
        tunnelKeys = key.tunnelKeys
        certificate = DeviceCertificate(key)
    }

    /// Tells gossip the key, and what migrator has found out about the device, again and again, until the task is cancelled.
    func announce(
        _ gossip: GossipClient, _ trial: CheckpointTrial, _ certificates: CertificateWatch,
        _ operatorKey: OperatorKeyKeeper, _ network: SiteNetworkController, _ storage: StorageWatch,
        allowsMaintenance: Bool
    ) async throws {
        let address = network.address
        var last: (news: MigratorKey, at: ContinuousClock.Instant)?
        var acceptedAt = ContinuousClock.now
        while true {
            let check = trial.check
            var news = MigratorKey(
                key: key, hasRestored: check?.ok == true, certificates: certificates.ending,
                hasOperatorKey: operatorKey.hasKey)
            (news.hasAddress, news.addressConflict) = (address.isHolder, address.conflict?.description)
            news.allowsMaintenance = allowsMaintenance
            news.tunnelKey = network.tunnelKey
            news.holding = network.holding?.description
            news.storage = storage.report
            if last.map({ $0.news != news || .now - $0.at >= Self.interval }) ?? true {
                last = (try? await gossip.announce(news)).map { (news, .now) }
            }
            acceptedAt = last?.at ?? acceptedAt
            address.setReported(.now - acceptedAt < Self.outageTime)
            try await waitForNextCheck(in: .seconds(1))
        }
    }
}

extension PlacedNode {
    /// The device's migrator.
    ///
    /// - Throws: `Problem` 503 if its address isn't known yet.
    var migrator: Endpoint {
        get throws {
            guard let migratorAddress, migratorKey != .zero else {
                throw Problem(503, "no-address", "the address of \(name)'s migrator is not known yet")
            }
            return try .device(
                parsing: migratorAddress, defaultPort: MigratorSettings.defaultPort, key: migratorKey)
        }
    }
}
