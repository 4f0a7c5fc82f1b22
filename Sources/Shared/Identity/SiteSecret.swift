import CSodium
public import Contracts

/// Encrypts the settings and the files of apps, so that the chain doesn't have them in clear text.
///
/// It follows from the key of the genesis, until a theft replaces it. The same value of the same app always has the
/// same ciphertext. So a submission changes only apps with other values.
public struct SiteSecret: Hashable, Sendable {
    /// Bytes of one key.
    public static let count = 32
    public static let generationLimit = 16
    /// What an encrypted value begins with.
    private static let mark = Array("poise-encrypted:".utf8)
    private static let sourceContext = "/project-source"

    /// The key that encrypts, and then those that it has replaced.
    public let bytes: [UInt8]

    /// How often it was replaced.
    public var generation: Int { bytes.count / Self.count - 1 }
    private var newest: [UInt8] { Array(bytes.prefix(Self.count)) }
    private var keys: [[UInt8]] { (0...generation).map { Array(bytes[$0 * Self.count..<($0 + 1) * Self.count]) } }

    /// Whether it is `other`, or has replaced that.
    public func includes(_ other: SiteSecret) -> Bool { keys.contains(other.newest) }

    /// - Returns: nil if `bytes` has another length.
    public init?(bytes: [UInt8]) {
        let (count, rest) = bytes.count.quotientAndRemainder(dividingBy: Self.count)
        guard rest == 0, (1...Self.generationLimit + 1).contains(count) else { return nil }
        self.bytes = bytes
    }

    public init(operatorKey: SigningKey) { bytes = Digest(of: operatorKey.seed, domain: "poise/site-secret/1").bytes }

    /// Signs what home automation orders, if the operator allows that.
    public var automationKey: SigningKey {
        guard let key = SigningKey(seed: Digest(of: newest, domain: "poise/programs-key/1").bytes) else {
            preconditionFailure("a digest has as many bytes as a seed")
        }
        return key
    }

    /// Of the repository of backups.
    public var backupPassword: String { "\(Digest(of: newest, domain: "poise/backup-password/1"))" }

    public static func isEncrypted(text: String) -> Bool { text.utf8.starts(with: mark) }

    public static func isEncrypted(_ app: AppSpecification) -> Bool {
        app.sealed != nil || app.environment.values.contains { $0.utf8.starts(with: mark) }
            || app.files.contains { $0.content.bytes.starts(with: mark) }
            || app.volumes.contains { $0.options?.utf8.starts(with: mark) == true }
            || app.options.logging?.options.values.contains { $0.utf8.starts(with: mark) } == true
    }

    /// The app with an encrypted environment and encrypted files. Values that this secret has encrypted before stay as they are.
    public func encrypt(_ app: AppSpecification) -> AppSpecification {
        var app = app
        for (name, value) in app.environment {
            let context = "\(app.familyName)/environment/\(name)"
            guard !value.isEmpty, decrypt(text: value, context) == nil else { continue }
            app.environment[name] = encrypt(text: value, context)
        }
        for (index, file) in app.files.enumerated() where !file.content.bytes.isEmpty {
            let context = "\(app.familyName)/file/\(file.path)"
            guard decrypt(bytes: file.content.bytes, context) == nil else { continue }
            app.files[index].content.bytes = Self.mark + encrypt(file.content.bytes, context)
        }
        // They may have a password.
        for (index, volume) in app.volumes.enumerated() where volume.kind == .remote {
            let context = "\(app.familyName)/volume/\(volume.target)"
            guard let options = volume.options, decrypt(text: options, context) == nil else { continue }
            app.volumes[index].options = encrypt(text: options, context)
        }
        for (name, value) in app.options.logging?.options ?? [:] {
            let context = "\(app.familyName)/logging/\(name)"
            guard decrypt(text: value, context) == nil else { continue }
            app.options.logging?.options[name] = encrypt(text: value, context)
        }
        return app
    }

    /// - Parameter context: where the text belongs. It can't be decrypted for another place.
    public func encrypt(text: String, _ context: String) -> String {
        String(decoding: Self.mark, as: UTF8.self) + Base64Bytes.encode(encrypt(Array(text.utf8), context))
    }

    /// The same archive has the same bytes, whatever its number.
    public func source(with archive: [UInt8], number: UInt32) -> ProjectSource {
        ProjectSource(number: number, bytes: encrypt(archive, Self.sourceContext))
    }

    /// - Returns: nil if it was encrypted with another secret.
    public func archive(of source: ProjectSource) -> [UInt8]? { decrypt(source.archive.bytes, Self.sourceContext) }

    /// The app with all its settings and files in clear text.
    ///
    /// - Returns: nil if a value was encrypted with another secret, or for another place.
    public func decrypt(_ app: AppSpecification) -> AppSpecification? {
        guard var app = unseal(app) else { return nil }
        for (name, value) in app.environment where value.utf8.starts(with: Self.mark) {
            guard let text = decrypt(text: value, "\(app.familyName)/environment/\(name)") else { return nil }
            app.environment[name] = text
        }
        for (index, file) in app.files.enumerated() where file.content.bytes.starts(with: Self.mark) {
            guard let content = decrypt(bytes: file.content.bytes, "\(app.familyName)/file/\(file.path)") else {
                return nil
            }
            app.files[index].content.bytes = content
        }
        for (index, volume) in app.volumes.enumerated() {
            guard let options = volume.options, options.utf8.starts(with: Self.mark) else { continue }
            guard let text = decrypt(text: options, "\(app.familyName)/volume/\(volume.target)") else { return nil }
            app.volumes[index].options = text
        }
        for (name, value) in app.options.logging?.options ?? [:] where value.utf8.starts(with: Self.mark) {
            guard let text = decrypt(text: value, "\(app.familyName)/logging/\(name)") else { return nil }
            app.options.logging?.options[name] = text
        }
        return app
    }

    /// - Returns: nil if it was encrypted with another secret, or for another place.
    public func decrypt(text: String, _ context: String) -> String? {
        guard text.utf8.starts(with: Self.mark),
            let encrypted = Base64Bytes.decode(String(decoding: text.utf8.dropFirst(Self.mark.count), as: UTF8.self))
        else { return nil }
        return decrypt(encrypted, context).map { String(decoding: $0, as: UTF8.self) }
    }

    private func decrypt(bytes: [UInt8], _ context: String) -> [UInt8]? {
        bytes.starts(with: Self.mark) ? decrypt(Array(bytes.dropFirst(Self.mark.count)), context) : nil
    }

    /// XChaCha20-Poly1305. The nonce, which comes first, depends on the value and its place. So it is never used for two values.
    func encrypt(_ value: [UInt8], _ context: String) -> [UInt8] {
        var input = ByteWriter()
        input.raw(newest)
        input.text(context)
        input.raw(value)
        let nonceCount = Int(crypto_aead_xchacha20poly1305_ietf_npubbytes())
        let nonce = Array(Digest(of: input.bytes, domain: "poise/secret-nonce/1").bytes.prefix(nonceCount))
        let context = Array(context.utf8)
        let tagCount = Int(crypto_aead_xchacha20poly1305_ietf_abytes())
        var output = [UInt8](repeating: 0, count: value.count + tagCount)
        let status = crypto_aead_xchacha20poly1305_ietf_encrypt(
            &output, nil, value, UInt64(value.count), context, UInt64(context.count), nil, nonce, newest)
        precondition(status == 0, "XChaCha20-Poly1305 encrypts any bytes")
        return nonce + output
    }

    func decrypt(_ encrypted: [UInt8], _ context: String) -> [UInt8]? {
        Sodium.prepare()
        let nonceCount = Int(crypto_aead_xchacha20poly1305_ietf_npubbytes())
        let tagCount = Int(crypto_aead_xchacha20poly1305_ietf_abytes())
        guard encrypted.count >= nonceCount + tagCount else { return nil }
        let (nonce, input) = (Array(encrypted.prefix(nonceCount)), Array(encrypted.dropFirst(nonceCount)))
        let context = Array(context.utf8)
        var output = [UInt8](repeating: 0, count: input.count - tagCount)
        for key in keys {
            let status = crypto_aead_xchacha20poly1305_ietf_decrypt(
                &output, nil, nil, input, UInt64(input.count), context, UInt64(context.count), nonce, key)
            if status == 0 { return output }
        }
        return nil
    }
}

/// The body of migrator's `/secret`.
public struct SiteSecretDocument: Codable, Sendable {
    public var secret: Base64Bytes

    public init(_ secret: SiteSecret) { self.secret = Base64Bytes(secret.bytes) }
}
