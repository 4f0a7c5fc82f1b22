import MigratorCore

// Docker's responses, with the fields that migrator reads. The names are those of Docker's API.

struct DockerContainerSummary: Decodable {
    var Id: String
    var Names: [String]
    var Labels: [String: String]
    var State: String
    var Status: String
    var HostConfig: Host?
    var Mounts: [DockerContainer.Mount]?
    /// Seconds since 1970.
    var Created: Int64?

    struct Host: Decodable { var NetworkMode: String? }

    /// Whether it has no network of its own, but that of an app's container.
    func usesNetwork(of container: AppContainer) -> Bool {
        let names = [container.id, ContainerNames.placed(container.app)]
        return names.contains { HostConfig?.NetworkMode == "container:\($0)" }
    }
}

struct DockerContainer: Decodable {
    struct State: Decodable {
        var Status: String
        var Running: Bool
        var Paused: Bool
        var ExitCode: Int
        var Pid: Int?
        var FinishedAt: String?
        var Error: String
    }

    struct Config: Decodable {
        var Labels: [String: String]?
    }

    struct GraphDriver: Decodable {
        var Data: [String: String]?
    }

    struct HostSettings: Decodable {
        struct Mount: Decodable { var Source: String? }
        struct Policy: Decodable { var Name: String? }
        var Runtime: String
        var RestartPolicy: Policy?
        /// Those that were asked for, and not made for the image.
        var Mounts: [Mount]?
    }

    struct Mount: Decodable {
        var `Type`: String
        var Name: String?
        var Source: String
        var Destination: String
        var Driver: String?
        var RW: Bool?
    }

    var Id: String
    var Name: String
    var State: State
    /// The ID of the image's configuration.
    var Image: String
    var Config: Config
    var HostConfig: HostSettings
    /// Nil with the containerd image store.
    var GraphDriver: GraphDriver?
    var Mounts: [Mount]
}

struct DockerImage: Decodable {
    struct RootFS: Decodable { var Layers: [String]? }

    struct HealthCheck: Decodable { var Test: [String]? }

    struct Empty: Decodable {}

    struct Config: Decodable {
        var Entrypoint: [String]?
        var Cmd: [String]?
        var Env: [String]?
        var User: String?
        var WorkingDir: String?
        var Healthcheck: HealthCheck?
        var Volumes: [String: Empty]?
    }

    var Id: String
    /// Such as `nginx@sha256:…`, for images that Docker has pulled.
    var RepoDigests: [String]?
    var RootFS: RootFS
    var Config: Config?
    var Size: Int64?
    var Created: String?
    var Architecture: String?

    /// Those of its lines `VOLUME`.
    var volumePaths: [String] { (self.Config?.Volumes ?? [:]).keys.sorted() }
}

struct DockerStats: Decodable {
    struct Memory: Decodable {
        struct Details: Decodable { var active_file, inactive_file, shmem: Int64? }
        var usage: Int64?
        var stats: Details?
    }
    var memory_stats: Memory?
}

extension ImageIdentity {
    init(_ image: DockerImage) {
        self.init(
            layers: image.RootFS.Layers ?? [], entrypoint: image.Config?.Entrypoint ?? [],
            command: image.Config?.Cmd ?? [], environment: image.Config?.Env ?? [], user: image.Config?.User ?? "",
            workingDirectory: image.Config?.WorkingDir ?? "", healthCheck: image.Config?.Healthcheck?.Test ?? [],
            volumes: image.volumePaths)
    }
}

struct DockerImageSummary: Decodable {
    var Id: String
    var RepoTags: [String]?
    /// Seconds since 1970.
    var Created: Int64?

    var names: [String] { (RepoTags ?? []).filter { $0 != "<none>:<none>" } }
}

/// What `docker load` has found in an archive.
struct LoadedArchive {
    /// The names that it has given to images.
    var names: [String]
    /// Of images without a name.
    var ids: [String]
    /// Why the rest could not be loaded.
    var failure: String?

    init(_ progress: [DockerProgress]) {
        let messages = progress.compactMap(\.stream)
        failure = progress.lazy.compactMap(\.reason).first
        func words(after start: String) -> [String] {
            messages.filter { $0.hasPrefix(start) }.compactMap {
                $0.dropFirst(start.count).split(whereSeparator: \.isWhitespace).first.map(String.init)
            }
        }
        names = words(after: "Loaded image: ")
        ids = words(after: "Loaded image ID: ")
    }
}

struct DockerVolume: Decodable {
    var Name: String
    var Driver: String
    var Labels: [String: String]?
    var Mountpoint: String
    var Options: [String: String]?

    /// Whether its files are at its mount point also while no container uses it.
    var isPlain: Bool { Driver == "local" && Options?.isEmpty != false }
}

/// The body of `POST /volumes/create`.
struct DockerVolumeRequest: Encodable {
    var Name: String
    var Labels: [String: String]
}

struct DockerVolumes: Decodable { var Volumes: [DockerVolume]? }

struct DockerCreated: Decodable { var Id: String }

struct DockerInfo: Decodable {
    struct Runtime: Decodable { var path: String? }
    struct Commit: Decodable { var ID: String? }

    var ServerVersion: String
    var Driver: String
    var DockerRootDir: String
    /// Whether the kernel can limit and measure the memory of containers.
    var MemoryLimit: Bool?
    /// What Docker does with the output of containers, unless a container says otherwise.
    var LoggingDriver: String?
    var Runtimes: [String: Runtime]?
    var SecurityOptions: [String]?
    var RuncCommit: Commit?

    var userNamespace: UserNamespace? {
        // Docker keeps the data of containers with user namespaces in a folder of that name.
        SecurityOptions?.contains("name=userns") == true
            ? DockerRootDir.split(separator: "/").last.map { UserNamespace(root: String($0)) } : nil
    }
}

/// A line of the response of `/images/load` and `/images/create`. Errors come in it although the status is 200.
struct DockerProgress: Decodable {
    var stream: String?
    struct Detail: Decodable { var message: String }
    var errorDetail: Detail?
    var error: String?
    var reason: String? { errorDetail?.message ?? error }
}
