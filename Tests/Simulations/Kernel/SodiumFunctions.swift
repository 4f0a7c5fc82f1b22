import Glibc

// These functions take the place of libsodium's functions of the same names: see `SodiumCache`.

public typealias SodiumInput = UnsafePointer<UInt8>
public typealias SodiumOutput = UnsafeMutablePointer<UInt8>

/// libsodium's own functions.
private enum Sodium {
    typealias Verify = @Sendable @convention(c) (SodiumInput, SodiumInput?, UInt64, SodiumInput) -> Int32
    typealias Sign =
        @Sendable @convention(c) (SodiumOutput, UnsafeMutablePointer<UInt64>?, SodiumInput?, UInt64, SodiumInput) ->
        Int32
    typealias Combine = @Sendable @convention(c) (SodiumOutput, SodiumInput, SodiumInput) -> Int32
    typealias MultiplyBase = @Sendable @convention(c) (SodiumOutput, SodiumInput) -> Int32

    static let verify: Verify = find("crypto_sign_verify_detached")
    static let sign: Sign = find("crypto_sign_detached")
    static let add: Combine = find("crypto_core_ed25519_add")
    static let subtract: Combine = find("crypto_core_ed25519_sub")
    static let multiply: Combine = find("crypto_scalarmult_ed25519_noclamp")
    static let multiplyBase: MultiplyBase = find("crypto_scalarmult_ed25519_base_noclamp")

    /// The function that the program would call if it had none of this name itself.
    private static func find<Function>(_ name: String) -> Function {
        // RTLD_NEXT, which Swift doesn't import.
        guard let function = dlsym(UnsafeMutableRawPointer(bitPattern: -1), name) else {
            preconditionFailure("libsodium has no \(name)")
        }
        return unsafeBitCast(function, to: Function.self)
    }
}

@_cdecl("crypto_sign_verify_detached")
public func sodiumVerify(_ signature: SodiumInput, _ bytes: SodiumInput?, _ count: UInt64, _ key: SodiumInput) -> Int32
{
    guard let cache = SodiumCache.current else { return Sodium.verify(signature, bytes, count, key) }
    return cache.signature(signature, of: UnsafeRawBufferPointer(start: bytes, count: Int(count)), by: key) {
        Sodium.verify(signature, bytes, count, key)
    }
}

/// - Parameter secret: the seed and after it the public key, of 32 bytes each.
@_cdecl("crypto_sign_detached")
public func sodiumSign(
    _ signature: SodiumOutput, _ length: UnsafeMutablePointer<UInt64>?, _ bytes: SodiumInput?, _ count: UInt64,
    _ secret: SodiumInput
) -> Int32 {
    let status = Sodium.sign(signature, length, bytes, count, secret)
    if let cache = SodiumCache.current {
        // What a key has signed needs no verification.
        let signed = UnsafeRawBufferPointer(start: bytes, count: Int(count))
        _ = cache.signature(signature, of: signed, by: secret + 32) { 0 }
    }
    return status
}

@_cdecl("crypto_core_ed25519_add")
public func sodiumAdd(_ sum: SodiumOutput, _ first: SodiumInput, _ second: SodiumInput) -> Int32 {
    guard let cache = SodiumCache.current else { return Sodium.add(sum, first, second) }
    return cache.point(.add, sum, first, second) { Sodium.add(sum, first, second) }
}

@_cdecl("crypto_core_ed25519_sub")
public func sodiumSubtract(_ difference: SodiumOutput, _ first: SodiumInput, _ second: SodiumInput) -> Int32 {
    guard let cache = SodiumCache.current else { return Sodium.subtract(difference, first, second) }
    return cache.point(.subtract, difference, first, second) { Sodium.subtract(difference, first, second) }
}

@_cdecl("crypto_scalarmult_ed25519_noclamp")
public func sodiumMultiply(_ product: SodiumOutput, _ number: SodiumInput, _ point: SodiumInput) -> Int32 {
    guard let cache = SodiumCache.current else { return Sodium.multiply(product, number, point) }
    return cache.point(.multiply, product, number, point) { Sodium.multiply(product, number, point) }
}

@_cdecl("crypto_scalarmult_ed25519_base_noclamp")
public func sodiumMultiplyBase(_ product: SodiumOutput, _ number: SodiumInput) -> Int32 {
    guard let cache = SodiumCache.current else { return Sodium.multiplyBase(product, number) }
    return cache.point(.multiplyBase, product, number, nil) { Sodium.multiplyBase(product, number) }
}
