import Contracts
import Glibc
import Identity
import PlannerAPI
import Runtime

/// This device's certificate for browsers. They can't use Ed25519, the kind of key that devices have for each other.
///
/// The site's authority signs it, or one of the device's own as long as the site has none. People can install that once, as it stays when the
/// certificate is renewed. Apple's systems also demand the purpose `serverAuth`, and at most 825 days.
struct WebCertificate: Sendable {
    /// Seconds before its end at which a certificate is renewed.
    private static let margin = 30 * 86_400

    /// Where the state is, and the device's name.
    let folder: String
    let name: String

    /// The certificate with its key. In one file, so that a power cut can't leave one without the other.
    var file: String { "\(folder)/web.pem" }
    /// The same for the authority. A device that gets another name needs another one.
    private var ownAuthorityFile: String { "\(folder)/web-authority-\(name).pem" }
    private var siteAuthorityFile: String { "\(folder)/site-authority.pem" }
    private var authorityFile: String { access(siteAuthorityFile, F_OK) == 0 ? siteAuthorityFile : ownAuthorityFile }

    /// Makes what is missing, ends soon, or lacks one of the device's addresses. It blocks for some milliseconds.
    ///
    /// - Parameter authority: the site's; nil for the one that has signed last.
    /// - Returns: whether there is a new certificate.
    @discardableResult
    func renew(for addresses: [String] = Self.addresses(with: nil), by authority: SiteAuthority? = nil) throws -> Bool {
        try setAsideDamagedFiles()
        if access(ownAuthorityFile, F_OK) != 0 {
            unlink(file)
            try DurableFile(path: ownAuthorityFile).write(
                Array(try SiteAuthority(of: name, names: [name, "\(name).local"]).text.utf8))
        }
        if let authority, try DurableFile(path: siteAuthorityFile).read() != Array(authority.text.utf8) {
            unlink(file)
            try DurableFile(path: siteAuthorityFile).write(Array(authority.text.utf8))
        }
        let names = ((authorityFile == ownAuthorityFile ? [name] : []) + ["\(name).local", "localhost", "poise"]).map {
            "DNS:\($0)"
        }
        guard try !isValid(for: addresses) else { return false }
        let text = try SystemProgram.run(
            "openssl", "req", "-x509", "-config", "/dev/null", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
            "-nodes", "-keyout", "-", "-days", "820", "-subj", "/CN=Poise \(name.prefix(50))", "-CA", authorityFile,
            "-addext", "basicConstraints=critical,CA:FALSE", "-addext", "keyUsage=critical,digitalSignature",
            "-addext", "extendedKeyUsage=serverAuth", "-addext", "authorityKeyIdentifier=keyid", "-addext",
            "subjectAltName=" + (names + addresses.map { "IP:\($0)" }).joined(separator: ","))
        let chain = text + (try signer().intermediate)
        try DurableFile(path: file).write(Array(chain.utf8))
        return true
    }

    /// Each file has a key and a certificate, and ends with a complete block.
    private func setAsideDamagedFiles() throws {
        for path in [file, ownAuthorityFile, siteAuthorityFile] where access(path, F_OK) == 0 {
            let text = try StateFile(String(path.dropFirst(folder.count + 1)), in: folder).read { bytes in
                let text = String(decoding: bytes, as: UTF8.self)
                let last = text.split(separator: "\n").last ?? ""
                let isWhole =
                    ["PRIVATE KEY-----", "END CERTIFICATE-----"].allSatisfy { text.contains($0) }
                    && last.hasPrefix("-----END ") && last.hasSuffix("-----")
                return isWhole && !bytes.contains(0) ? text : nil
            }
            if text == nil { unlink(file) }
        }
    }

    /// - Throws: if OpenSSL fails, as on a device that is too busy. That is no reason for a new certificate, of which browsers would warn.
    private func isValid(for addresses: [String]) throws -> Bool {
        guard let stored = try DurableFile(path: file).read() else { return false }
        // Version 0.2.0 has left the intermediate certificate out.
        guard String(decoding: stored, as: UTF8.self).hasSuffix(try signer().intermediate) else { return false }
        let words = try SystemProgram.run(
            "openssl", "x509", "-in", file, "-noout", "-ext", "subjectAltName", "-enddate", "-dateopt", "iso_8601"
        ).split { " =:,\n".contains($0) }
        let end = (words.drop { $0 != "notAfter" }.dropFirst().first ?? "").split(separator: "-").compactMap {
            Int32($0)
        }
        guard end.count == 3 else { return false }
        var day = tm()
        (day.tm_year, day.tm_mon, day.tm_mday) = (end[0] - 1_900, end[1] - 1, end[2])
        return timegm(&day) > time(nil) + Self.margin && addresses.allSatisfy { words.contains($0[...]) }
    }

    /// This device's addresses in private networks, but not those of Docker and of apps, which come and go.
    static func addresses(with site: IPv4Address?) -> [String] {
        let all = Set(own + (site.map { ["\($0)"] } ?? []))
        return all.sorted().filter { address in
            SiteAuthority.networks.contains { network in
                let parts = network.split(separator: "/").map { inet_addr(String($0)) }
                return inet_addr(address) & parts[1] == parts[0]
            }
        }
    }

    private static var own: [String] {
        var first: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&first) == 0, let first else { return [] }
        defer { freeifaddrs(first) }
        return sequence(first: first) { $0.pointee.ifa_next }.compactMap { entry in
            let interface = String(cString: entry.pointee.ifa_name)
            guard let address = entry.pointee.ifa_addr, address.pointee.sa_family == AF_INET,
                !["docker", "br-", "veth", "poise"].contains(where: { interface.hasPrefix($0) })
            else { return nil }
            let own = UnsafeRawPointer(address).load(as: sockaddr_in.self).sin_addr
            return withUnsafeBytes(of: own) { $0.map { "\($0)" }.joined(separator: ".") }
        }
    }

    /// The authority's certificate, without its key.
    func authority() throws -> String { try signer().root }

    private func signer() throws -> SiteAuthority {
        SiteAuthority(text: String(decoding: try DurableFile(path: authorityFile).read() ?? [], as: UTF8.self))
    }

    /// Something that only this device knows, and that stays when it starts again.
    func secret() throws -> Digest {
        Digest(of: try DurableFile(path: ownAuthorityFile).read() ?? Entropy.bytes(32), domain: "poise/web-secret/1")
    }

    /// What a browser shows, for people to compare.
    func fingerprint() throws -> String {
        let line = try SystemProgram.run("openssl", "x509", "-in", file, "-noout", "-fingerprint", "-sha256")
        return String(line.split { "=\n".contains($0) }.last ?? "")
    }
}
