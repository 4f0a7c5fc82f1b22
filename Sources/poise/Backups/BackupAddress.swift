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
    /// In the line, unless they follow from the key.
    private static let secretsVariable = "POISE_SECRETS"
    /// In the line, in base 64.
    private static let certificateVariable = "CACERT_BASE64"
    /// Bytes. A terminal takes lines of 4,095.
    private static let certificateLimit = 2_600

    var name: String
    var device: String?
    var access: BackupAccess

    /// - Parameter ask: gets a question for a secret. Secrets are no arguments, because all users of a device can read
    ///   those.
    init(_ text: String, _ secrets: OperatorSecrets, here: String, ask: (String) -> String) throws(InputError) {
        self = try Self(exactly: Self.withoutGeneration(text), secrets, here: here, ask: ask).moved(to: secrets.site)
    }

    /// The same place with the repository for this secret. Each new secret has a subfolder, because restic can't
    /// change the key of a repository.
    func moved(to secret: SiteSecret) -> Self {
        guard secret.generation > 0 else { return self }
        var new = self
        new.name = "\(Self.withoutGeneration(name).trimmingSlash)/key-\(secret.generation + 1)"
        new.access.repository =
            "\(Self.withoutGeneration(access.repository).trimmingSlash)/key-\(secret.generation + 1)"
        new.access.password = secret.backupPassword
        return new
    }

    private static func withoutGeneration(_ text: String) -> String {
        guard let ending = text.ranges(of: "/key-").last, UInt8(text[ending.upperBound...]) != nil else { return text }
        return String(text[..<ending.lowerBound])
    }

    private init(exactly text: String, _ secrets: OperatorSecrets, here: String, ask: (String) -> String)
        throws(InputError)
    {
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
        access = BackupAccess(repository: text, password: secrets.site.backupPassword)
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
        case "sftp": access.secret = ask("Password, or Enter for the cluster's key")
        case _ where !user.isEmpty:
            (access.user, access.secret) = (user, ask("Password of \(user)"))
            access.repository = text.replacing("//\(user)@", with: "//", maxReplacements: 1)
        default: break
        }
        if kind == "sftp" { access.sshKey = SSHKey(secrets).secret }
    }

    /// - Parameter path: of a file with the certificate of the server, or of its authority.
    mutating func trust(_ path: String) throws {
        let text = String(decoding: try Files.read(path, limit: 1 << 20), as: UTF8.self)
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
    /// - Returns: also an operator key, and the secrets of the site that has made the backups.
    static func read(line: String, here: String) throws(InputError) -> (
        address: BackupAddress, key: SigningKey, secrets: OperatorSecrets
    ) {
        let words: [String] = (try? CommandLineSplitter.split(line)) ?? []
        let pairs: [[String]] = words.map {
            $0.split(separator: "=", maxSplits: 1).map(String.init)
        }
        let variables = Dictionary(pairs.filter { $0.count == 2 }.map { ($0[0], $0[1]) }, uniquingKeysWith: { $1 })
        guard let access = BackupAccess(variables: variables),
            let key = variables[keyVariable].flatMap(Hex.decode).flatMap({ SigningKey(seed: $0) }),
            case let saved = variables[secretsVariable].flatMap(Hex.decode).flatMap({ OperatorSecrets(bytes: $0) }),
            case let secrets = saved ?? OperatorSecrets(foundingKey: key),
            access.password == secrets.site.backupPassword
        else {
            throw InputError(
                "that is not a recovery key of `poise backups add`, or a character of it is wrong",
                "it begins with RESTIC_REPOSITORY=, and ends with \(keyVariable)= and 64 digits")
        }
        var address = try BackupAddress(exactly: access.repository, secrets, here: here) { _ in "" }
        (address.access.user, address.access.secret) = (access.user, access.secret)
        address.access.certificate = variables[certificateVariable].flatMap(Base64Bytes.decode).map {
            String(decoding: $0, as: UTF8.self)
        }
        // The person may have given the folder another name.
        if address.device != nil {
            (address.access.repository, address.name) = (access.repository, "\(here):\(access.repository)")
        }
        return (address, key, secrets)
    }

    /// That of the site.
    init(_ target: BackupTarget, _ secret: SiteSecret) throws {
        let text = secret.decrypt(text: target.access, BackupTarget.context) ?? ""
        (name, device, access) = (
            target.name, target.device, try JSON.decode(BackupAccess.self, from: Array(text.utf8))
        )
    }

    /// Variables for a shell, so that restic alone can use it, too.
    func line(_ key: SigningKey, _ secrets: OperatorSecrets) -> String {
        let own =
            secrets == OperatorSecrets(foundingKey: key) ? [] : [(Self.secretsVariable, Hex.encode(secrets.bytes))]
        let keys = own + [(Self.keyVariable, Hex.encode(key.seed))]
        let certificate = access.certificate.map { [(Self.certificateVariable, Base64Bytes.encode(Array($0.utf8)))] }
        return (access.variables + (certificate ?? []) + keys).map {
            name, value in
            let isPlain = value.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_./:@+".contains($0)) }
            return "\(name)=\(isPlain ? value : "'\(value.replacing("'", with: "'\\''"))'")"
        }.joined(separator: " ")
    }

    /// What the devices get.
    func target(_ secret: SiteSecret, isEncrypted: Bool = true) throws -> BackupTarget {
        let text = String(decoding: try JSON.encode(access), as: UTF8.self)
        return BackupTarget(
            name: name, device: device, access: isEncrypted ? secret.encrypt(text: text, BackupTarget.context) : text)
    }
}

extension String {
    fileprivate var trimmingSlash: Substring { dropLast(hasSuffix("/") ? 1 : 0) }
}

/// The key with which the devices log in to a server with SSH. A site that is founded anew has it, too.
struct SSHKey {
    private let key: SigningKey

    init(_ secrets: OperatorSecrets) {
        guard let key = SigningKey(seed: secrets.sshSeed) else { preconditionFailure("the secrets have a whole seed") }
        self.key = key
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
