/// All that restic needs to open a repository.
public struct BackupAccess: Codable, Hashable, Sendable {
    /// As restic names it, without a password. A path is one of the device that has the repository.
    public var repository: String
    /// Of the repository.
    public var password: String
    /// For its server: a user and a password, or the two keys of S3.
    public var user = ""
    public var secret = ""
    /// For SFTP, as OpenSSH stores it.
    public var sshKey = ""
    /// For a server whose certificate no public authority has signed: the authority's, as PEM.
    public var certificate: String?

    public init(repository: String, password: String) { (self.repository, self.password) = (repository, password) }

    /// The variables from which restic reads it, in the order for people.
    public var variables: [(name: String, value: String)] {
        let names = Self.names(for: repository)
        let all = [
            ("RESTIC_REPOSITORY", repository), ("RESTIC_PASSWORD", password), (names.user, user),
            (names.secret, secret),
        ]
        return all.filter { !$0.1.isEmpty }
    }

    /// The opposite of ``variables``.
    public init?(variables: [String: String]) {
        guard let repository = variables["RESTIC_REPOSITORY"], let password = variables["RESTIC_PASSWORD"] else {
            return nil
        }
        self.init(repository: repository, password: password)
        let names = Self.names(for: repository)
        (user, secret) = (variables[names.user] ?? "", variables[names.secret] ?? "")
    }

    private static func names(for repository: String) -> (user: String, secret: String) {
        if repository.hasPrefix("s3:") { return ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY") }
        return repository.hasPrefix("sftp:")
            ? ("SFTP_USER", "SFTP_PASSWORD") : ("RESTIC_REST_USERNAME", "RESTIC_REST_PASSWORD")
    }
}

/// One backup in the repository, which restic calls a snapshot.
public struct BackupEntry: Codable, Hashable, Sendable {
    public var id: String
    /// Milliseconds since 1970.
    public var time: Int64
    public var tags: [String]

    public init(id: String, time: Int64, tags: [String]) { (self.id, self.time, self.tags) = (id, time, tags) }

    /// The tag of each backup that has this app, or ``Chore/site``.
    public static func tag(of subject: String) -> String { "app:\(subject)" }
}

/// The file in each backup of apps that says what its folders are.
public struct BackupManifest: Codable, Hashable, Sendable {
    public static let name = "poise.json"

    public struct Part: Codable, Hashable, Sendable {
        public var part: DataPart
        /// It is the entry `leaf` of `folder`, which has two parts: `volumes/shop_data`.
        public var folder: String
        public var leaf: String
        public var apps: [String]
        /// Whether the app's label leaves out all that is in it.
        public var isEmptied = false
        /// Whether it was read while its apps ran, because there was no room for a copy.
        public var isLive = false

        public init(_ part: DataPart, folder: String, leaf: String, apps: [String]) {
            (self.part, self.folder, self.leaf, self.apps) = (part, folder, leaf, apps)
        }
    }

    public var device: String
    /// Their environment is encrypted with the site's secret.
    public var apps: [AppSpecification]
    public var parts: [Part]

    public init(device: String, apps: [AppSpecification], parts: [Part]) {
        (self.device, self.apps, self.parts) = (device, apps, parts)
    }

    /// Where an app's container finds its data, by the path there: a path in the backup.
    public func mounts(of app: AppSpecification) -> [String: String] {
        var mounts: [String: String] = [:]
        for saved in parts {
            let (name, path) = (saved.part.name, "\(saved.folder)/\(saved.leaf)")
            if name.kind == .image, name.name == app.name, let target = saved.part.target { mounts[target] = path }
            for mount in app.volumes where DataName(mount).map(name.contains) == true {
                mounts[mount.target] = path + mount.source.dropFirst(name.name.count)
            }
        }
        return mounts
    }

    /// What the labels of its apps have left out of a part: the path in the container, and that in the part.
    public func excludedPaths(in saved: Part) -> [(container: String, inner: String)] {
        let root = "\(saved.folder)/\(saved.leaf)"
        return apps.flatMap { app in
            let mounts = mounts(of: app)
            return app.excludedPaths.compactMap { path -> (container: String, inner: String)? in
                let around = mounts.filter { DataName.isBelow(path, $0.key) }.max { $0.key.count < $1.key.count }
                guard let place = mounts[path] ?? around.map({ $0.value + path.dropFirst($0.key.count) }),
                    DataName.isBelow(place, root)
                else { return nil }
                return (path, String(place.dropFirst(root.count)))
            }
        }
    }
}

/// The body of migrator's routes below `/backups`.
public struct BackupQuery: Codable, Sendable {
    public var target: BackupTarget
    /// A backup, and a file or folder in it.
    public var entry: String?
    public var path: String?
    /// The app whose images are wanted.
    public var app: AppSpecification?

    public init(_ target: BackupTarget, entry: String? = nil, path: String? = nil) {
        (self.target, self.entry, self.path) = (target, entry, path)
    }
}

/// What is needed to found the site anew, apart from the operator's key: planner's `GET /care/site`, and a file of its own backups.
public struct SiteDescription: Codable, Sendable {
    public static let name = "site.json"

    public var site: String
    public var genesis: Digest
    /// Milliseconds since 1970, by the clocks of most devices.
    public var time: Int64
    public var network: IPv4Network
    public var address: IPv4Address?
    public var settings: CareSettings
    /// Encrypted.
    public var alerts: [String]
    /// What the devices have as `POISE_DATA`.
    public var dataFolders: [String]
    public var apps: [AppSpecification]
    /// Nil in backups of format 3.
    public var devices: [PlacedNode]?
    /// Nil in backups of version 0.3 and earlier, which don't say it.
    public var isolation: Bool?
    /// Nil in backups of version 0.4 and earlier.
    public var encryption: Bool?

    public init(
        site: String, genesis: Digest, time: Int64, network: IPv4Network, address: IPv4Address?, settings: CareSettings,
        alerts: [String], dataFolders: [String], apps: [AppSpecification]
    ) {
        (self.site, self.genesis, self.time, self.network, self.address) = (site, genesis, time, network, address)
        (self.settings, self.alerts, self.dataFolders, self.apps) = (settings, alerts, dataFolders, apps)
    }
}
