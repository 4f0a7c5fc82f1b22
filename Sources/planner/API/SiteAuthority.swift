import Contracts
import Runtime
import Transport

/// A certificate authority that people install. It can vouch only for names and addresses of private networks.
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
        let key = try SystemProgram.run("openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256")
        text = key + (try Self.certificate("/O=Poise/CN=Authority of \(owner.prefix(50))", names: names, key: key))
    }

    private static func certificate(_ subject: String, names: [String], key: String) throws -> String {
        let permitted = (names + ["localhost", "poise"]).map { "DNS:\($0)" } + networks.map { "IP:\($0)" }
        return try SystemProgram.run(
            "openssl", "req", "-x509", "-config", "/dev/null", "-key", "/dev/stdin", "-days", "36500", "-subj",
            subject, "-addext", "basicConstraints=critical,CA:TRUE,pathlen:0",
            "-addext", "keyUsage=critical,keyCertSign", "-addext", "subjectKeyIdentifier=hash", "-addext",
            "nameConstraints=critical,\(permitted.map { "permitted;\($0)" }.joined(separator: ","))", input: key)
    }

    /// The site's; nil if it has no proxy.
    package init?(in proxy: AppSpecification?, _ migrator: MigratorClient) async throws {
        guard let encrypted = proxy?.environment[Self.variable] else { return nil }
        text = try await migrator.decrypt(encrypted, "\(Self.proxy)/environment/\(Self.variable)")
    }

    /// Without the key. It stays right when the site gets more names.
    package func certificate() throws -> String { try SystemProgram.run("openssl", "x509", input: text) }

    /// Another certificate for the same key. A computer that has only this one accepts no other names from it, whoever has the key.
    package func certificate(limitedTo names: [String]) throws -> String {
        let subject = try SystemProgram.run("openssl", "x509", "-noout", "-subject", "-nameopt", "compat", input: text)
        return try Self.certificate(String(subject.dropFirst("subject=".count).dropLast()), names: names, key: text)
    }

    /// The names that it signs today: those of apps, and those of the devices for their pages.
    package static func names(of apps: [AppSpecification], devices: [String]) -> [String] {
        let hosts = apps.compactMap(\.webName?.host).filter { host in
            WebName.privateEndings.contains { host.hasSuffix(".\($0)") }
        }
        return Set(hosts + devices.map { "\($0).local" }).sorted()
    }
}
