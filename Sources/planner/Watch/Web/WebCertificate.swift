import Glibc
import Runtime

/// This device's certificate for browsers. They can't use Ed25519, the kind of key that devices have for each other.
struct WebCertificate: Sendable {
    /// Where the state is, and the names under which the device can be reached.
    let folder: String
    let name: String

    private var certificate: String { "\(folder)/web-certificate.pem" }
    private var key: String { "\(folder)/web-key.pem" }

    /// The paths of the files, which it makes if they are missing.
    ///
    /// It blocks for some milliseconds, so call it before the service begins its work.
    func files() throws -> (certificate: String, key: String) {
        if access(certificate, R_OK) != 0 || access(key, R_OK) != 0 { try make() }
        return (certificate, key)
    }

    private func make() throws {
        let (newKey, newCertificate) = ("\(key).new", "\(certificate).new")
        try SystemProgram.run(
            "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days",
            "3650",
            "-subj", "/CN=Poise \(name)", "-addext", "subjectAltName=DNS:\(name),DNS:\(name).local,DNS:poise",
            "-keyout", newKey, "-out", newCertificate)
        chmod(newKey, 0o600)
        // The key first: both are read only if both are there.
        guard rename(newKey, key) == 0, rename(newCertificate, certificate) == 0 else {
            throw FileError("rename", newCertificate)
        }
    }

    /// What a browser shows, for people to compare.
    func fingerprint() throws -> String {
        _ = try files()
        let line = try SystemProgram.run("openssl", "x509", "-in", certificate, "-noout", "-fingerprint", "-sha256")
        return String(line.split { "=\n".contains($0) }.last ?? "")
    }
}
