import Glibc
import Runtime

/// A program that a device may lack. The images have it, and so has the folder of the command `poise`.
package enum BundledProgram: String {
    case minisign, openssl, qrencode

    /// The folder of this executable, if that brings its own libraries and their loader.
    package static let libraries: String? = {
        let executable = CommandLine.arguments[0]
        guard let end = executable.lastIndex(of: "/") else { return nil }
        return access(executable[..<end] + "/loader", X_OK) == 0 ? String(executable[..<end]) : nil
    }()

    /// What starts it. The device's own configuration of OpenSSL may name modules of another version.
    package var words: [String] {
        guard let folder = Self.libraries else { return [rawValue] }
        return ["env", "OPENSSL_CONF=/dev/null", "\(folder)/loader", "--library-path", folder, "\(folder)/\(rawValue)"]
    }

    package func run(_ arguments: String..., input: String = "") throws -> String { try run(arguments, input: input) }

    package func run(_ arguments: [String], input: String = "") throws -> String {
        try SystemProgram.run(words + arguments, input: input)
    }
}
