import Glibc

/// Remembers what libsodium has computed, so that a simulation in which every node checks the same signatures and draws computes
/// each of them once.
///
/// The code under test calls libsodium directly and knows nothing of this. But `SodiumFunctions.swift` defines functions with the
/// names of libsodium's, and the dynamic linker prefers those of the program to those of a library. They call libsodium, or, while a
/// cache is in use, look there first. All of them are pure functions and their whole input is compared, so a cache changes no result.
///
/// It grows without limit: make one for each simulation.
public final class SodiumCache: @unchecked Sendable {
    @TaskLocal static var current: SodiumCache?

    /// 32 bytes: a point of the curve, a number or a key.
    typealias Word = SIMD4<UInt64>

    enum PointFunction: UInt8 { case add, subtract, multiply, multiplyBase }

    private struct PointOperation: Hashable {
        var function: PointFunction
        var first: Word
        var second: Word
    }

    private struct SignedBytes {
        var key: Word
        var bytes: [UInt8]
        /// libsodium's answer: 0 if the signature is right.
        var status: Int32

        func isOf(_ other: UnsafeRawBufferPointer, by otherKey: Word) -> Bool {
            guard key == otherKey, bytes.count == other.count else { return false }
            return other.isEmpty
                || bytes.withUnsafeBytes { memcmp($0.baseAddress!, other.baseAddress!, other.count) == 0 }
        }
    }

    private var points: [PointOperation: (point: Word, status: Int32)] = [:]
    private var signatures: [SIMD8<UInt64>: [SignedBytes]] = [:]

    /// How many signatures were checked, with or without the cache's help.
    public private(set) var verifications = 0

    public init() {}

    /// Runs `body` with this cache in use. Only one task at a time may do so.
    public func use<Result>(_ body: () throws -> Result) rethrows -> Result {
        try Self.$current.withValue(self, operation: body)
    }

    func point(
        _ function: PointFunction, _ result: UnsafeMutablePointer<UInt8>, _ first: UnsafePointer<UInt8>,
        _ second: UnsafePointer<UInt8>?, compute: () -> Int32
    ) -> Int32 {
        let operation = PointOperation(
            function: function, first: Self.word(first), second: second.map(Self.word) ?? .zero)
        if let known = points[operation] {
            UnsafeMutableRawPointer(result).storeBytes(of: known.point, as: Word.self)
            return known.status
        }
        let status = compute()
        points[operation] = (Self.word(result), status)
        return status
    }

    func signature(
        _ signature: UnsafePointer<UInt8>, of bytes: UnsafeRawBufferPointer, by key: UnsafePointer<UInt8>,
        verify: () -> Int32
    ) -> Int32 {
        verifications += 1
        let signature = UnsafeRawPointer(signature).loadUnaligned(as: SIMD8<UInt64>.self)
        let key = Self.word(key)
        for known in signatures[signature] ?? [] where known.isOf(bytes, by: key) {
            return known.status
        }
        let status = verify()
        signatures[signature, default: []].append(SignedBytes(key: key, bytes: Array(bytes), status: status))
        return status
    }

    private static func word(_ bytes: UnsafePointer<UInt8>) -> Word {
        UnsafeRawPointer(bytes).loadUnaligned(as: Word.self)
    }
}
