import Contracts
import GossipCore
import Identity
import Runtime
import Transport

/// Stores the key, the ranges of sequence numbers, the signing ledger, and which nodes may connect.
struct IdentityStore: Sendable {
    let sequences: StateFile
    /// A ``RecordFile``, as it is written for each vote.
    let ledger: RecordFile
    /// What tells a clone from its original.
    let keyGuard: RecordFile
    let access: StateFile
    /// The public key of this device's migrator.
    let migratorKey: StateFile
    private let seed: StateFile
    /// A key that is used as soon as it is a member's.
    private let newSeed: StateFile
    private let damaged: DamagedFiles

    private static let ledgerName = "signed"
    private static let keyGuardName = "key-guard"

    init(directory: String) {
        seed = StateFile("identity", in: directory, hasSpare: true)
        newSeed = StateFile("new-identity", in: directory, hasSpare: true)
        sequences = StateFile("sequences", in: directory, hasSpare: true)
        ledger = RecordFile(path: "\(directory)/\(Self.ledgerName)")
        keyGuard = RecordFile(path: "\(directory)/\(Self.keyGuardName)")
        access = StateFile("access", in: directory, hasSpare: true)
        migratorKey = StateFile("migrator-key", in: directory)
        damaged = DamagedFiles(in: directory)
    }

    struct Restored {
        var key: SigningKey
        /// Each is nil if it is lost. The core then signs nothing until it has asked the other members.
        var sequences: [UInt8]?
        var ledger: [UInt8]?
    }

    /// Reads the stored identity or creates a new one.
    ///
    /// - Throws: ``IdentityError``, `FileError`.
    func restore() throws -> Restored {
        if let access = try access.read({ try JSON.decode(SiteAccess.self, from: $0) }), hasNewKey(access),
            let new = try newSeed.read(SigningKey.init)
        {
            // The old key is no member's any more, so it may lose its records first.
            try writeFirstRecords()
            try seed.write(new.seed)
            try newSeed.remove()
        }
        guard let key = try seed.read(SigningKey.init) else { return try create() }
        let sequences = try sequences.read { GossipMachine.canRead(sequences: $0) ? $0 : nil }
        let ledger = try restore(ledger.readNewest, named: Self.ledgerName, if: GossipMachine.canRead(ledger:))
        if sequences == nil { damaged.report("sequences") }
        if ledger == nil { damaged.report(Self.ledgerName) }
        return Restored(key: key, sequences: sequences, ledger: ledger)
    }

    /// What ``keyGuard`` has. If it is lost, the others' next votes make it anew.
    func restoreKeyGuard() throws -> [UInt8]? {
        try restore(keyGuard.read, named: Self.keyGuardName, if: GossipMachine.canRead(keyGuard:))
    }

    /// - Returns: nil if the record is missing, or was damaged and is set aside now.
    private func restore(
        _ read: () throws -> [UInt8]?, named name: String, if isValid: ([UInt8]) -> Bool
    ) throws -> [UInt8]? {
        do {
            if let bytes = try read(), isValid(bytes) { return bytes }
        } catch let error where error is RecordError || (error as? FileError)?.isDamage == true {}
        try damaged.setAside(name)
        return nil
    }

    private func create() throws -> Restored {
        let bytes = Entropy.bytes(SigningKey.seedCount)
        guard let key = SigningKey(seed: bytes) else {
            throw IdentityError(path: seed.path)
        }
        let (sequences, ledger) = try writeFirstRecords()
        // The key is written last, so that each stored key has its records.
        try seed.write(bytes)
        return Restored(key: key, sequences: sequences, ledger: ledger)
    }

    @discardableResult
    private func writeFirstRecords() throws -> (sequences: [UInt8], ledger: [UInt8]) {
        // That of an earlier key may be too damaged to be written.
        _ = try restore(self.ledger.read, named: Self.ledgerName) { _ in true }
        let (sequences, ledger) = GossipMachine.initialRecords
        try self.sequences.write(sequences)
        try self.ledger.write(ledger)
        return (sequences, ledger)
    }

    // MARK: Another key

    /// The device's next key. It stays the same until it is used.
    func newKey() throws -> SigningKey {
        if let key = try newSeed.read(SigningKey.init) { return key }
        let bytes = Entropy.bytes(SigningKey.seedCount)
        guard let key = SigningKey(seed: bytes) else {
            throw IdentityError(path: newSeed.path)
        }
        try newSeed.write(bytes)
        return key
    }

    /// Whether the site has accepted the next key.
    func hasNewKey(_ access: SiteAccess) -> Bool {
        guard let key = try? newSeed.read(SigningKey.init) else { return false }
        return access.members.contains(key.nodeID)
    }
}

struct IdentityError: Error, CustomStringConvertible {
    var path: String
    var description: String { "the key in \(path) can't be created: start gossip again" }
}
