import Contracts
import Glibc
import Identity
import Runtime

/// The file of the operator's secret key: 64 hex digits, the seed of an Ed25519 key, readable by its owner alone.
///
/// Only commands read it, never the service. It need not lie on a node.
package struct OperatorKeyFile {
    package static let defaultPath = "/etc/poise/operator/key"

    package let path: String

    package init(path: String) { self.path = path }

    /// - Throws: ``InputError``.
    package func read() throws -> SigningKey {
        let bytes: [UInt8]?
        do { bytes = try DurableFile(path: path).read(limit: 4_096) } catch let error as FileError {
            throw InputError("the operator's key can't be read", "\(error)")
        }
        guard let bytes else {
            throw InputError(
                "there is no operator's key at \(path)",
                "use a device that `poise operator list` names, or name its file with --operator-key "
                    + "(POISE_OPERATOR_KEY). Only for a new cluster, create one with `poise operator create`"
            )
        }
        let text = String(decoding: bytes, as: UTF8.self).filter { !$0.isWhitespace }
        guard let seed = Hex.decode(text), let key = SigningKey(seed: seed) else {
            throw InputError(
                "\(path) is not an operator's key", "name a file of `poise operator create`: 64 hex digits")
        }
        return key
    }

    /// Creates a key. Never replaces an existing one.
    /// - Throws: ``InputError``, `FileError`.
    func create() throws -> SigningKey {
        guard access(path, F_OK) != 0 else {
            throw InputError(
                "\(path) already exists",
                "show its public key with `poise operator show`, or choose another file with --operator-key")
        }
        let directory = path.split(separator: "/", omittingEmptySubsequences: false).dropLast().joined(separator: "/")
        guard directory.isEmpty || access(directory, W_OK) == 0 else {
            throw InputError(
                "the directory \(directory) doesn't exist or can't be written",
                "create it (install -d -m 700 \(directory)), or choose another file with --operator-key")
        }
        let (seed, key) = try SigningKey.create()
        try DurableFile(path: path).write(Array((Hex.encode(seed) + "\n").utf8))
        return key
    }
}

extension SigningKey {
    /// A new random key, and the seed that it follows from.
    package static func create() throws(InputError) -> (seed: [UInt8], key: SigningKey) {
        let seed = Entropy.bytes(seedCount)
        guard let key = SigningKey(seed: seed) else { throw InputError("no key could be created", "try again") }
        return (seed, key)
    }
}
