import Contracts
import Runtime
import Transport

/// A certificate authority that people install once. It can vouch only for names and addresses of private networks.
package struct SiteAuthority: Hashable, Sendable {
    /// The app that serves HTTPS. The site's authority is in its environment, so it is encrypted in the chain, and in every backup.
    package static let proxy = "proxy.poise"
    package static let variable = "AUTHORITY"
    package static let networks = [
        "10.0.0.0/255.0.0.0", "172.16.0.0/255.240.0.0", "192.168.0.0/255.255.0.0", "100.64.0.0/255.192.0.0",
        "127.0.0.0/255.0.0.0",
    ]

    /// Its key, and then its certificate, in the format PEM.
    package let text: String

    /// Makes a new one.
    ///
    /// - Parameter names: it can vouch for these, and for those that end in one of them.
    package init(of owner: String, names: [String]) throws {
        let permitted = (names + ["localhost", "poise"]).map { "DNS:\($0)" } + Self.networks.map { "IP:\($0)" }
        text = try SystemProgram.run(
            "openssl", "req", "-x509", "-config", "/dev/null", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
            "-nodes", "-keyout", "-", "-days", "36500", "-subj", "/O=Poise/CN=Authority of \(owner.prefix(50))",
            "-addext",
            "basicConstraints=critical,CA:TRUE,pathlen:0", "-addext", "keyUsage=critical,keyCertSign", "-addext",
            "subjectKeyIdentifier=hash", "-addext",
            "nameConstraints=critical,\(permitted.map { "permitted;\($0)" }.joined(separator: ","))")
    }

    /// The site's; nil if it has no proxy.
    package init?(in proxy: AppSpecification?, _ migrator: MigratorClient) async throws {
        guard let encrypted = proxy?.environment[Self.variable] else { return nil }
        text = try await migrator.decrypt(encrypted, "\(Self.proxy)/environment/\(Self.variable)")
    }

    /// Without the key.
    package func certificate() throws -> String { try SystemProgram.run("openssl", "x509", input: text) }
}
