public import ArgumentParser
import Contracts

/// Options that describe the device. Monitor and migrator need the same.
public struct DeviceOptions: ParsableArguments, Sendable {
    @Option(help: "Docker's socket (POISE_DOCKER_SOCKET; default /var/run/docker.sock).")
    public var dockerSocket: String?

    @Option(
        help: ArgumentHelp(
            "Device nodes, files and folders that apps may use (POISE_PATHS, the same for monitor and migrator; default none).",
            valueName: "/dev/i2c-1,/dev/video0"))
    public var paths: String?

    @Option(
        help: ArgumentHelp(
            """
            Folders below which apps keep data that moves with them (POISE_DATA, the same for monitor and migrator; default none).
            """, valueName: "/srv/apps,/mnt/disk"))
    public var data: String?

    @Option(
        help: ArgumentHelp(
            "Whether apps may use this device's own network (POISE_HOST_NETWORK, the same for monitor and migrator; default no).",
            valueName: "yes|no"))
    public var hostNetwork: String?

    @Option(
        help: ArgumentHelp(
            "Whether running apps may move to this device (POISE_ACCEPT_MOVES, the same for monitor and migrator; default yes).",
            valueName: "yes|no"))
    public var acceptMoves: String?

    public init() {}
}

public struct DeviceSettings: Sendable {
    public var dockerSocket: String
    /// Device nodes, files and folders that apps may use, in ascending order without duplicates.
    public var paths: [String]
    /// What lies below these folders moves with its apps. In ascending order without duplicates.
    public var dataFolders: [String]
    /// Whether apps may use the device's own network.
    public var hostNetwork: Bool
    /// Whether running apps may move here with their memory, which can't be verified.
    public var acceptsMoves: Bool

    /// - Throws: `SettingError`.
    public init(_ options: DeviceOptions, _ settings: Settings) throws {
        dockerSocket = try settings.string("docker-socket", flag: options.dockerSocket, default: "/var/run/docker.sock")
        paths = try settings.paths(flag: options.paths)
        dataFolders = try settings.dataFolders(flag: options.data)
        hostNetwork =
            try settings.choice("host-network", flag: options.hostNetwork, default: "no", of: ["yes", "no"]) == "yes"
        acceptsMoves =
            try settings.choice("accept-moves", flag: options.acceptMoves, default: "yes", of: ["yes", "no"]) == "yes"
    }
}

extension Settings {
    /// The setting `labels`: `floor=1,camera=`.
    public func labels(flag: String? = nil) throws -> [String: String] {
        try parsed("labels", flag: flag) { text in
            var labels: [String: String] = [:]
            for entry in Self.entries(of: text) {
                let parts = entry.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                    .map { $0.trimmed }
                guard parts.count == 2, Facts.isValid(labelKey: parts[0]) else {
                    throw SettingError(
                        "\"\(entry.prefix(80))\" is not a label: write KEY=VALUE, where the key has \(Facts.labelKeyRule)"
                    )
                }
                guard parts[1].utf8.count <= Facts.labelValueLimit else {
                    throw SettingError(
                        "label \(parts[0]) is \"\(parts[1].prefix(40))…\": allowed are \(Facts.labelValueLimit) bytes at most"
                    )
                }
                guard labels.updateValue(parts[1], forKey: parts[0]) == nil else {
                    throw SettingError("label \(parts[0]) is set twice in \"\(text.prefix(200))\": remove one")
                }
            }
            guard labels.count <= Facts.labelLimit else {
                throw SettingError("\(labels.count) labels: at most \(Facts.labelLimit) are allowed")
            }
            return labels
        } ?? [:]
    }

    /// The setting `paths`: device nodes, files and folders that apps may use, `/dev/i2c-1,/srv/media`.
    ///
    /// - Returns: the paths in ascending order without duplicates.
    public func paths(flag: String? = nil) throws -> [String] {
        try parsed("paths", flag: flag) { try Self.checked(paths: Self.entries(of: $0)) } ?? []
    }

    /// The setting `data`: folders below which apps keep their data, `/srv/apps,/mnt/disk`.
    ///
    /// - Returns: the folders in ascending order without duplicates.
    public func dataFolders(flag: String? = nil) throws -> [String] {
        // An app could take control of the device with a folder in one of these.
        let system = "/bin /boot /dev /etc /lib /proc /run /sbin /sys /usr /var/run /var/lib/docker /var/lib/containerd"
        return try parsed("data", flag: flag) { text in
            let folders = Self.entries(of: text).map {
                $0.hasPrefix("/") ? "/" + $0.split(separator: "/").joined(separator: "/") : $0
            }
            for folder in folders {
                let overlaps = system.split(separator: " ").contains {
                    (folder + "/").hasPrefix($0 + "/") || $0.hasPrefix(folder + "/")
                }
                guard folder != "/", !overlaps else {
                    throw SettingError(
                        "\(folder.prefix(80)) has files of the system: choose a folder such as /srv/apps")
                }
            }
            return try Self.checked(paths: folders)
        } ?? []
    }

    private static func checked(paths all: [String]) throws -> [String] {
        let paths = Set(all)
        for path in paths.sorted() where !Facts.isValid(path: path) {
            throw SettingError(
                "\"\(path.prefix(80))\" can't be used: allowed are absolute paths without `.` and `..`, of at most "
                    + "\(DeviceMapping.pathLimit) printable ASCII characters without spaces and commas"
            )
        }
        guard paths.count <= Facts.pathLimit else {
            throw SettingError("\(paths.count) paths: at most \(Facts.pathLimit) are allowed")
        }
        return paths.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    private static func entries(of text: String) -> [String] {
        text.split(separator: ",").map { $0.trimmed }.filter { !$0.isEmpty }
    }
}
