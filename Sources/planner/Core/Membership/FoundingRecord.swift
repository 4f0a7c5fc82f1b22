public import Contracts
import Identity

/// The founding document: the genesis with its signatures so far, and the operator's recoveries of the chain. With all signatures
/// the site is founded.
public struct FoundingRecord: ByteCodable, Hashable {
    private static let domain = "poise/founding/4"

    public let genesis: Genesis
    /// In ascending order of member.
    public private(set) var signatures: [MemberSignature]
    /// Each follows the one before it, the first the genesis. Heights are ascending, and may be equal.
    public internal(set) var recoveries: [Recovery]

    public init(genesis: Genesis) {
        self.genesis = genesis
        signatures = []
        recoveries = []
    }

    /// Whether the bytes begin like one.
    static func begins(_ bytes: [UInt8]) -> Bool {
        guard var reader = try? ByteReader(bytes, upTo: SiteFormat.newest) else { return false }
        return (try? reader.domain(domain)) != nil
    }

    /// This genesis with the recoveries of another node's record. Only the operator's signatures are verified, as the rest must be equal.
    ///
    /// - Returns: nil if the bytes are of another chain.
    /// - Throws: ``ByteCodingError`` with the first invalid recovery.
    func withRecoveries(of bytes: [UInt8]) throws -> FoundingRecord? {
        var record = self
        record.recoveries = []
        var reader = try ByteReader(bytes, upTo: SiteFormat.newest)
        try reader.domain(Self.domain)
        guard (try? reader.value(Genesis.self)) == genesis, (try? Self.signatures(from: &reader)) == signatures else {
            return nil
        }
        try record.addRecoveries(from: &reader)
        try reader.finish()
        return record
    }

    public var isComplete: Bool { signatures.count == genesis.members.count }

    public func signature(of member: NodeID) -> Signature? { signatures.first { $0.member == member }?.signature }

    /// Adds a member's signature.
    /// - Returns: whether it is a member's, genuine and new.
    public mutating func add(_ signature: Signature, of member: NodeID) -> Bool {
        guard genesis.members.contains(where: { $0.id == member }), self.signature(of: member) == nil,
            member.verifies(signature, of: genesis.signedBytes)
        else { return false }
        signatures.append(MemberSignature(member: member, signature: signature))
        signatures.sort { $0.member < $1.member }
        return true
    }

    public func encode(to writer: inout ByteWriter) {
        writer.text(Self.domain)
        writer.value(genesis)
        writer.list(signatures)
        writer.list(recoveries)
    }

    private static func signatures(from reader: inout ByteReader) throws -> [MemberSignature] {
        try reader.list("a genesis' signatures", limit: Genesis.memberLimit)
    }

    public init(from reader: inout ByteReader) throws {
        try reader.domain(Self.domain)
        genesis = try reader.value()
        signatures = []
        recoveries = []
        for entry in try Self.signatures(from: &reader) {
            guard add(entry.signature, of: entry.member) else {
                throw ByteCodingError.invalid(
                    what: "a signature of the genesis", value: "that of \(entry.member.short)")
            }
        }
        try addRecoveries(from: &reader)
    }

    private mutating func addRecoveries(from reader: inout ByteReader) throws {
        for recovery in try reader.list("the recoveries", of: Recovery.self, limit: RecoveryHistory.limit) {
            do throws(Refusal) {
                try add(recovery)
            } catch {
                throw ByteCodingError.invalid(what: "a recovery", value: "\(error)")
            }
        }
    }
}
