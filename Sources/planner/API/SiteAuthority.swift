import Contracts
import Runtime
import Transport

/// A certificate authority that people install. It can vouch only for names and addresses of private networks.
///
/// Java and Android ignore the name constraints of an installed certificate, but not those of an intermediate one. So
/// the key that devices have is that of an intermediate CA. The key of its root is discarded.
package struct SiteAuthority: Hashable, Sendable {
    /// The app that serves HTTPS. The site's authority is in its environment, so it is encrypted in the chain, and in every backup.
    package static let proxy = WebProxy.name
    package static let variable = "AUTHORITY"
    package static let networks = [
        "10.0.0.0/255.0.0.0", "172.16.0.0/255.240.0.0", "192.168.0.0/255.255.0.0", "100.64.0.0/255.192.0.0",
        "127.0.0.0/255.0.0.0",
    ]

    private static let certificateStart = "-----BEGIN CERTIFICATE-----"

    /// Its key, its certificate and that of its root, in the format PEM. One of version 0.2.0 is its own root.
    package let text: String

    package init(text: String) { self.text = text }

    /// Makes a new one.
    ///
    /// - Parameter names: it can vouch for these, and for those that end in one of them.
    package init(of owner: String, names: [String]) throws {
        try self.init(subject: "/O=Poise/CN=Authority of \(owner.prefix(50))", key: try Self.newKey(), names: names)
    }

    private init(subject: String, key: String, names: [String]) throws {
        let rootKey = try Self.newKey()
        let root = try Self.certificate(
            ["-key", "/dev/stdin", "-subj", "/OU=Root\(subject)"], names: names, pathLength: 1, input: rootKey)
        let request = try BundledProgram.openssl.run(
            "req", "-new", "-config", "/dev/null", "-key", "/dev/stdin", "-subj", subject, input: key)
        let intermediate = try Self.certificate(
            ["-in", "/dev/stdin", "-CA", "/dev/stdin", "-addext", "authorityKeyIdentifier=keyid"], names: names,
            input: rootKey + root + request)
        text = key + intermediate + root
    }

    private static func newKey() throws -> String {
        try BundledProgram.openssl.run("genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256")
    }

    private static func certificate(_ options: [String], names: [String], pathLength: Int = 0, input: String) throws
        -> String
    {
        let permitted = (names + ["localhost", "poise"]).map { "DNS:\($0)" } + networks.map { "IP:\($0)" }
        let constraints = permitted.map { "permitted;\($0)" }.joined(separator: ",")
        let command: [String] = [
            "req", "-x509", "-config", "/dev/null", "-days", "36500",
            "-addext", "basicConstraints=critical,CA:TRUE,pathlen:\(pathLength)",
            "-addext", "keyUsage=critical,keyCertSign", "-addext", "subjectKeyIdentifier=hash",
            "-addext", "nameConstraints=critical,\(constraints)",
        ]
        return try BundledProgram.openssl.run(command + options, input: input)
    }

    /// The site's; nil if it has no proxy.
    package init?(in proxy: AppSpecification?, _ migrator: MigratorClient) async throws {
        guard let encrypted = proxy?.environment[Self.variable] else { return nil }
        text = try await migrator.decrypt(encrypted, "\(Self.proxy)/environment/\(Self.variable)")
    }

    /// Gives one of version 0.2.0 a root. Key and subject stay, so the certificates that people have installed do, too.
    package func withRoot(names: [String]) throws -> Self {
        guard intermediate.isEmpty else { return self }
        return try Self(
            subject: try subject(), key: try BundledProgram.openssl.run("pkey", input: text), names: names)
    }

    private var certificates: [String] {
        text.split(separator: Self.certificateStart).dropFirst().map { Self.certificateStart + $0 }
    }

    /// The certificate to install. It stays right when the site gets more names.
    package var root: String { certificates.last ?? "" }
    /// What a server sends after its own certificate. Empty if the authority is its own root.
    package var intermediate: String { certificates.dropLast().joined() }

    /// A root certificate for the intermediate's key. A client that enforces its constraints accepts no other names
    /// from it, whoever has the key.
    package func certificate(limitedTo names: [String]) throws -> String {
        try Self.certificate(["-key", "/dev/stdin", "-subj", try subject()], names: names, input: text)
    }

    private func subject() throws -> String {
        let line = try BundledProgram.openssl.run("x509", "-noout", "-subject", "-nameopt", "compat", input: text)
        return String(line.dropFirst("subject=".count).dropLast())
    }

    /// The names that it signs today: those of apps, and those of the devices for their pages.
    package static func names(of apps: [AppSpecification], devices: [String]) -> [String] {
        let hosts = apps.flatMap(\.webNames).filter(\.isPrivate).map(\.host)
        return Set(hosts + devices.map { "\($0).local" }).sorted()
    }
}
