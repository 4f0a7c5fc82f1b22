import CSodium
public import Contracts

/// What each operator key gives access to. At first it follows from the key of the genesis.
public struct OperatorSecrets: Hashable, Sendable {
    /// Of the key with which devices log in to a server for backups.
    public let sshSeed: [UInt8]
    public let site: SiteSecret

    public init(foundingKey: SigningKey) {
        sshSeed = Digest(of: foundingKey.seed, domain: "poise/ssh-key/1").bytes
        site = SiteSecret(operatorKey: foundingKey)
    }

    public init?(bytes: [UInt8]) {
        guard let site = SiteSecret(bytes: Array(bytes.dropFirst(SigningKey.seedCount))) else { return nil }
        sshSeed = Array(bytes.prefix(SigningKey.seedCount))
        self.site = site
    }

    public var bytes: [UInt8] { sshSeed + site.bytes }

    /// New ones, which still decrypt what these have encrypted.
    ///
    /// - Parameter random: gives so many random bytes.
    /// - Returns: nil after ``SiteSecret/generationLimit`` replacements.
    public func replaced(random: (Int) -> [UInt8]) -> Self? {
        Self(bytes: random(SigningKey.seedCount + SiteSecret.count) + site.bytes)
    }

    /// A sealed box of libsodium.
    ///
    /// - Returns: nil if `key` is no point of the curve.
    public func sealed(for key: PublicKey) -> Base64Bytes? {
        guard let receiver = key.exchangeKey else { return nil }
        let plain = bytes
        var box = [UInt8](repeating: 0, count: plain.count + Int(crypto_box_sealbytes()))
        return crypto_box_seal(&box, plain, UInt64(plain.count), receiver) == 0 ? Base64Bytes(box) : nil
    }

    /// - Returns: nil if `keys` has none for this key.
    public init?(in keys: OperatorKeys, for key: SigningKey) {
        guard let box = keys.valid.first(where: { $0.key == key.publicKey })?.secrets.bytes,
            box.count > Int(crypto_box_sealbytes()), let receiver = key.publicKey.exchangeKey
        else { return nil }
        var secret = [UInt8](repeating: 0, count: Int(crypto_box_secretkeybytes()))
        var plain = [UInt8](repeating: 0, count: box.count - Int(crypto_box_sealbytes()))
        guard crypto_sign_ed25519_sk_to_curve25519(&secret, key.seed + key.publicKey.bytes) == 0,
            crypto_box_seal_open(&plain, box, UInt64(box.count), receiver, secret) == 0
        else { return nil }
        self.init(bytes: plain)
    }
}

extension PublicKey {
    /// The same key for X25519.
    fileprivate var exchangeKey: [UInt8]? {
        Sodium.prepare()
        var converted = [UInt8](repeating: 0, count: Int(crypto_box_publickeybytes()))
        return crypto_sign_ed25519_pk_to_curve25519(&converted, bytes) == 0 ? converted : nil
    }

    /// The key to which the endorsements lead from this one, which is that of a genesis; nil if one is not genuine.
    public func following(_ endorsements: [KeyEndorsement]) -> PublicKey? {
        var last = self
        for next in endorsements {
            let bytes = KeyEndorsement.signedBytes(next.key, founding: self)
            guard last.verifies(next.signature, of: bytes) else { return nil }
            last = next.key
        }
        return last
    }
}

extension Recovery {
    /// Whether a key has signed it that is or was the operator's. Only the site's state knows whether that is revoked.
    public func isSigned(forFoundingKey key: PublicKey) -> Bool {
        key.following(endorsements)?.verifies(signature, of: genesis.signedBytes) == true
    }
}

extension SigningKey {
    /// The key pair for WireGuard of the migrator that has this key, in base 64.
    public var tunnelKeys: (secret: String, public: String) {
        var secret = Digest(of: seed, domain: "poise/tunnel-key/1").bytes
        // The kernel stores the key clamped, and ends all sessions whenever it is given other bytes. X25519 clamps
        // every scalar, so the public key is the same as without this.
        secret[0] &= 248
        secret[31] = secret[31] & 127 | 64
        var point = [UInt8](repeating: 0, count: Int(crypto_scalarmult_bytes()))
        let status = crypto_scalarmult_base(&point, secret)
        precondition(status == 0, "X25519 makes a key pair of any 32 bytes")
        return (Base64Bytes.encode(secret), Base64Bytes.encode(point))
    }
}
