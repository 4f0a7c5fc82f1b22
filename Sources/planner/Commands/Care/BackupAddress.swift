import Compose
import Contracts
import Glibc
import Identity
import Runtime
import Transport

/// Where the user wants backups to go, and the line that leads back there.
struct BackupAddress {
    static let forms = """
        roof:/mnt/usb                     a folder of a device
        sftp:USER@HOST:/path              a server with SSH; with a port: sftp://USER@HOST:2222//path
        rest:https://USER@HOST:8000/name  restic's REST server
        s3:https://HOST/bucket            S3, or a server that works like it
        """
    /// The folder that the repository gets in a folder of a device.
    private static let folder = "poise-backups"
    /// In the line. The devices know the repository's password, so the repository must not have this.
    private static let keyVariable = "POISE_OPERATOR_SEED"
    /// In the line, in base 64.
    private static let certificateVariable = "CACERT_BASE64"
    /// Bytes. A terminal takes lines of 4,095.
    private static let certificateLimit = 2_600

    var name: String
    var device: String?
    var access: BackupAccess

    /// - Parameter ask: gets a question for a secret. Secrets are no arguments, because all users of a device can read those.
    init(_ text: String, key: SigningKey, here: String, ask: (String) -> String) throws(InputError) {
        let (kind, rest) = (String(text.prefix { $0 != ":" }), text.drop { $0 != ":" }.dropFirst())
        let isFolder =
            text.hasPrefix("/")
            || !["sftp", "rest", "s3"].contains(kind) && rest.hasPrefix("/") && !rest.hasPrefix("//")
        let isServer = ["sftp", "s3"].contains(kind) && !rest.isEmpty || kind == "rest" && rest.hasPrefix("http")
        guard isFolder || isServer, text.utf8.count < 512, !text.contains(where: \.isNewline), !rest.hasPrefix("-")
        else {
            throw InputError("that is no place for backups", "write one of these:\n\(Self.forms)")
        }
        name = text
        access = BackupAccess(repository: text, password: SiteSecret(operatorKey: key).backupPassword)
        guard !isFolder else {
            let parts = (text.hasPrefix("/") ? text[...] : rest).split(separator: "/")
            access.repository =
                "/" + (parts + (parts.last == Self.folder[...] ? [] : [Self.folder[...]])).joined(separator: "/")
            device = text.hasPrefix("/") ? here : kind
            name = "\(device ?? ""):\(access.repository)"
            return
        }
        let server =
            (rest.firstRange(of: "//").map {
                $0.lowerBound < rest.firstIndex(of: "@") ?? rest.endIndex ? rest[$0.upperBound...] : rest
            } ?? rest)
        let user = server.lastIndex(of: "@").map { String(server[..<$0]) } ?? ""
        guard !user.contains(":") else {
            throw InputError(
                "the address has a password, which other users of this device could read",
                "leave it out: the command asks for it")
        }
        switch kind {
        case "s3": (access.user, access.secret) = (ask("Access key"), ask("Secret key"))
        case "sftp": access.secret = ask("Password, or Enter for the site's key")
        case _ where !user.isEmpty:
            (access.user, access.secret) = (user, ask("Password of \(user)"))
            access.repository = text.replacing("//\(user)@", with: "//", maxReplacements: 1)
        default: break
        }
        if kind == "sftp" { access.sshKey = SSHKey(key).secret }
    }

    /// - Parameter path: of a file with the certificate of the server, or of its authority.
    mutating func trust(_ path: String) throws {
        let text = String(decoding: try ProjectOptions.bytes(path), as: UTF8.self)
        // The file may also have a private key, or a chain that ends with the authority.
        guard let start = text.ranges(of: "-----BEGIN CERTIFICATE-----").last?.lowerBound,
            let end = text[start...].firstRange(of: "-----END CERTIFICATE-----")?.upperBound,
            text[start..<end].utf8.count < Self.certificateLimit
        else {
            throw InputError("the file of --cacert has no certificate, or a huge one", "name one in the format PEM")
        }
        access.certificate = text[start..<end] + "\n"
    }

    /// The opposite of ``line(_:)``.
    ///
    /// - Returns: also the operator's key.
    static func read(line: String, here: String) throws(InputError) -> (address: BackupAddress, key: SigningKey) {
        let words: [String] = (try? CommandLineSplitter.split(line)) ?? []
        let pairs: [[String]] = words.map {
            $0.split(separator: "=", maxSplits: 1).map(String.init)
        }
        let variables = Dictionary(pairs.filter { $0.count == 2 }.map { ($0[0], $0[1]) }, uniquingKeysWith: { $1 })
        guard let access = BackupAccess(variables: variables),
            let key = variables[keyVariable].flatMap(Hex.decode).flatMap({ SigningKey(seed: $0) }),
            access.password == SiteSecret(operatorKey: key).backupPassword
        else {
            throw InputError(
                "that is not the line of `poise backups add`, or a character of it is wrong",
                "it begins with RESTIC_REPOSITORY=, and ends with \(keyVariable)= and 64 digits")
        }
        var address = try BackupAddress(access.repository, key: key, here: here) { _ in "" }
        (address.access.user, address.access.secret) = (access.user, access.secret)
        address.access.certificate = variables[certificateVariable].flatMap(Base64Bytes.decode).map {
            String(decoding: $0, as: UTF8.self)
        }
        // The person may have given the folder another name.
        if address.device != nil {
            (address.access.repository, address.name) = (access.repository, "\(here):\(access.repository)")
        }
        return (address, key)
    }

    /// That of the site.
    init(_ target: BackupTarget, key: SigningKey) throws {
        let text = SiteSecret(operatorKey: key).decrypt(text: target.access, BackupTarget.context) ?? ""
        (name, device, access) = (
            target.name, target.device, try JSON.decode(BackupAccess.self, from: Array(text.utf8))
        )
    }

    /// Variables for a shell, so that restic alone can use it, too.
    func line(_ key: SigningKey) -> String {
        let certificate = access.certificate.map { [(Self.certificateVariable, Base64Bytes.encode(Array($0.utf8)))] }
        return (access.variables + (certificate ?? []) + [(Self.keyVariable, Hex.encode(key.seed))]).map {
            name, value in
            let isPlain = value.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_./:@+".contains($0)) }
            return "\(name)=\(isPlain ? value : "'\(value.replacing("'", with: "'\\''"))'")"
        }.joined(separator: " ")
    }

    /// What the devices get.
    func target(_ key: SigningKey, isEncrypted: Bool = true) throws -> BackupTarget {
        let secret = SiteSecret(operatorKey: key)
        let text = String(decoding: try JSON.encode(access), as: UTF8.self)
        return BackupTarget(
            name: name, device: device, access: isEncrypted ? secret.encrypt(text: text, BackupTarget.context) : text)
    }
}

/// The key with which the devices log in to a server with SSH. It follows from the operator's key, so a site that is founded anew has it, too.
struct SSHKey {
    private let key: SigningKey

    init(_ operatorKey: SigningKey) {
        key = SigningKey(seed: Digest(of: operatorKey.seed, domain: "poise/ssh-key/1").bytes) ?? operatorKey
    }

    private static func field(_ bytes: some Collection<UInt8>) -> [UInt8] {
        [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: bytes.count >> $0) } + bytes
    }

    private var blob: [UInt8] { Self.field("ssh-ed25519".utf8) + Self.field(key.publicKey.bytes) }

    /// A line for `authorized_keys`.
    var line: String { "restrict ssh-ed25519 \(Base64Bytes.encode(blob)) poise" }

    /// The file of the private key, as PROTOCOL.key of OpenSSH describes it.
    var secret: String {
        var inner = [UInt8](repeating: 0, count: 8) + blob
        inner += Self.field(key.seed + key.publicKey.bytes) + Self.field([])
        inner += (0..<(8 - inner.count % 8) % 8).map { UInt8($0 + 1) }
        var all = Array("openssh-key-v1\0".utf8) + Self.field("none".utf8) + Self.field("none".utf8)
        all += Self.field([]) + [0, 0, 0, 1] + Self.field(blob) + Self.field(inner)
        return "-----BEGIN OPENSSH PRIVATE KEY-----\n\(Base64Bytes.encode(all))\n-----END OPENSSH PRIVATE KEY-----\n"
    }
}
