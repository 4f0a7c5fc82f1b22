import Contracts
import Glibc
import GossipCore
import Identity
import Runtime
import Transport

/// Stores the key, the ranges of sequence numbers, the signing ledger, and which nodes may connect.
struct IdentityStore: Sendable {
    let sequences: DurableFile
    /// A ``RecordFile``, as it is written for each vote.
    let ledger: RecordFile
    /// What tells a clone from its original.
    let keyGuard: RecordFile
    let access: DurableFile
    /// The public key of this device's migrator.
    let migratorKey: DurableFile
    private let seed: DurableFile
    /// A key that is used as soon as it is a member's.
    private let newSeed: DurableFile

    init(directory: String) {
        seed = DurableFile(path: "\(directory)/identity")
        newSeed = DurableFile(path: "\(directory)/new-identity")
        sequences = DurableFile(path: "\(directory)/sequences")
        ledger = RecordFile(path: "\(directory)/signed")
        keyGuard = RecordFile(path: "\(directory)/key-guard")
        access = DurableFile(path: "\(directory)/access")
        migratorKey = DurableFile(path: "\(directory)/migrator-key")
    }

    struct Restored {
        var key: SigningKey
        var sequences: [UInt8]
        var ledger: [UInt8]
    }

    /// Reads the stored identity or creates a new one.
    ///
    /// A key without its records is refused, because it could sign conflicting votes.
    /// - Throws: ``IdentityError``, `FileError`.
    func restore() throws -> Restored {
        if let access = try access.read(), hasNewKey(try JSON.decode(SiteAccess.self, from: access)),
            let new = try newSeed.read()
        {
            // The old key is no member's any more, so it may lose its records first.
            try writeFirstRecords()
            try seed.write(new)
            unlink(newSeed.path)
        }
        guard let stored = try seed.read() else { return try create() }
        guard let key = SigningKey(seed: stored) else {
            throw IdentityError(path: seed.path, reason: "holds \(stored.count) bytes, not \(SigningKey.seedCount)")
        }
        guard let sequences = try sequences.read(), let ledger = try ledger.read() else {
            throw IdentityError(
                path: seed.path, reason: "has lost its records of what it has signed, without which it could sign twice"
            )
        }
        return Restored(key: key, sequences: sequences, ledger: ledger)
    }

    /// What ``keyGuard`` has. A damaged file is removed, because the others' next votes make it anew.
    func restoreKeyGuard() throws -> [UInt8]? {
        do { return try keyGuard.read() } catch is RecordError {
            unlink(keyGuard.path)
            return nil
        }
    }

    private func create() throws -> Restored {
        let bytes = Entropy.bytes(SigningKey.seedCount)
        guard let key = SigningKey(seed: bytes) else {
            throw IdentityError(path: seed.path, reason: "can't be created")
        }
        let (sequences, ledger) = try writeFirstRecords()
        // The key is written last, so that each stored key has its records.
        try seed.write(bytes)
        return Restored(key: key, sequences: sequences, ledger: ledger)
    }

    @discardableResult
    private func writeFirstRecords() throws -> (sequences: [UInt8], ledger: [UInt8]) {
        let (sequences, ledger) = GossipMachine.initialRecords
        try self.sequences.write(sequences)
        try self.ledger.write(ledger)
        return (sequences, ledger)
    }

    // MARK: Another key

    /// The device's next key. It stays the same until it is used.
    func newKey() throws -> SigningKey {
        if let key = try newSeed.read().flatMap(SigningKey.init) { return key }
        let bytes = Entropy.bytes(SigningKey.seedCount)
        guard let key = SigningKey(seed: bytes) else {
            throw IdentityError(path: newSeed.path, reason: "can't be created")
        }
        try newSeed.write(bytes)
        return key
    }

    /// Whether the site has accepted the next key.
    func hasNewKey(_ access: SiteAccess) -> Bool {
        guard let key = try? newSeed.read().flatMap(SigningKey.init) else { return false }
        return access.members.contains(key.nodeID)
    }
}

/// The stored key or its records can't be used.
struct IdentityError: Error, CustomStringConvertible {
    var path: String
    var reason: String
    var description: String {
        "the key in \(path) \(reason): remove the state directory; then this device becomes a new node"
    }
}
