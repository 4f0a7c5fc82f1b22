import YAML

/// Keys that are accepted and not followed. Those of a service are named by their path in it, all others by their path in the file,
/// beginning with a dot. Names of services, networks and volumes are no part of a path.
extension ComposeKeys {
    /// Keys that can't change what an app does, and why. Only these are left out without a warning.
    static let withoutEffect: [String: String] = [
        "attach": "it is about the output of `docker compose up`; `poise up` shows none of any app",
        "develop": "only `docker compose watch` reads it",
        "expose": "it only documents ports: apps in one network reach all ports of each other",
        "ports.app_protocol": "it only documents the port",
        "ports.name": "it only documents the port",
        "volumes.bind.create_host_path":
            "Docker Compose writes it by itself. A folder that is data is created. For any other the app waits, and says so",
        "volumes.bind.selinux": "the systems that Poise runs on don't use SELinux",
        "volumes.consistency": "only Docker for macOS reads it",
        ".configs.labels": "a config is a file in the container, and has no labels, as with Docker Compose",
        ".configs.name": "a config is a file in the container, and has no other name, as with Docker Compose",
        ".networks.attachable": "it only lets single containers join a network of a swarm",
        ".networks.labels": "no program reads them, because Docker has no such network",
        ".secrets.labels": "a secret is a file in the container, and has no labels, as with Docker Compose",
        ".secrets.name": "a secret is a file in the container, and has no other name, as with Docker Compose",
        ".version": "the specification says that it is obsolete",
    ]

    /// Values that ask for what Poise does anyway.
    static let usualValues: [String: [String]] = [
        "cgroup": ["private"],
        "deploy.update_config.failure_action": ["rollback"], "ipc": ["private"], "oom_kill_disable": ["false"],
        "pull_policy": ["missing", "if_not_present"], "volumes.bind.propagation": ["private", "rprivate"],
        "volumes.bind.recursive": ["enabled"], "volumes.volume.nocopy": ["false"], ".configs.external": ["false"],
        ".networks.driver": ["bridge", "overlay"], ".networks.enable_ipv4": ["true"],
        ".networks.enable_ipv6": ["false"],
        ".secrets.external": ["false"],
    ]

    private static let oneNetwork = "each app has one interface and one IPv4 address for all of its networks"
    private static let onlyLocal =
        "only an app with an `ipv4_address` in a network with `driver: macvlan` has one of its own"
    private static let ownAddress =
        "the cluster gives each app an address, which it keeps. Use the app's name, or under `dns` its ADDRESS from "
        + "`poise ps`"
    private static let noShares = "for a limit write `cpus`"
    private static let byLoad = "apps are placed by the load that is measured"
    private static let inUpdates = "an app whose new version fails goes back, and no further replica gets it"
    private static let byPull = "an app keeps its image until you say `poise up --pull`, or `--build`"
    private static let asItIs = "the app gets the content as it is"
    private static let byCompose = "`poise up` follows it, as Docker Compose reads the file there"

    /// Keys without which most apps work, and what is different.
    static let leftOut: [String: String] = [
        "annotations": "the container's runtime doesn't get them",
        "blkio_config": "the app may use the disk as much as others",
        "cgroup": "the app sees only its own cgroup",
        "cgroup_parent": "the app has a cgroup of its own",
        "cpu_count": noShares, "cpu_percent": noShares, "cpu_period": noShares, "cpu_quota": noShares,
        "cpuset": "the app may use all CPUs",
        "deploy.endpoint_mode": "the service's name leads to its first replica",
        "deploy.labels": "they are for a service of a swarm; the container gets those under `labels:`",
        "deploy.placement.preferences": byLoad,
        "deploy.resources.limits.pids": "the app may start any number of processes",
        "deploy.resources.reservations.devices": "the app gets no GPU by this; list device nodes under `devices:`",
        "deploy.resources.reservations.generic_resources": "choose devices with `deploy.placement.constraints`",
        "deploy.rollback_config": inUpdates,
        "deploy.update_config.failure_action": inUpdates, "deploy.update_config.max_failure_ratio": inUpdates,
        "deploy.update_config.monitor": "a new version must run for five seconds, and pass its health check",
        "dns_opt": "the options of the device's name server count",
        "dns_search": "names are looked up as they are",
        "domainname": "write the whole name under `hostname:`",
        "env_file.format": byCompose,
        "ipc": "the app has its own",
        "label_file": byCompose,
        "mac_address": onlyLocal,
        "mem_swappiness": "the device's setting counts",
        "memswap_limit": "with `mem_limit` the app may use as much swap again, and without it all",
        "networks.driver_opts": oneNetwork, "networks.gw_priority": oneNetwork, "networks.interface_name": oneNetwork,
        "networks.ipv4_address": ownAddress, "networks.ipv6_address": ownAddress, "networks.link_local_ips": ownAddress,
        "networks.mac_address": onlyLocal, "networks.priority": oneNetwork,
        "oom_kill_disable": "the kernel may end the app if memory runs out",
        "pids_limit": "the app may start any number of processes",
        "pull_policy": byPull, "pull_refresh_after": byPull,
        "storage_opt": "the app's files may fill the disk",
        "userns_mode": "Docker's setting on the node counts",
        "uts": "the app has its own host name",
        "volumes.bind.propagation": "the app and the device don't see what the other mounts there later",
        "volumes.bind.recursive": "the app also gets what is mounted below the folder",
        "volumes.volume.labels": "the volume has only the labels of Poise",
        "volumes.volume.nocopy": "a new volume begins with the files that the image has there",
        ".configs.external": asItIs, ".configs.template_driver": asItIs,
        ".include.env_file": byCompose, ".include.project_directory": byCompose,
        ".networks.driver":
            "\(oneNetwork). Other computers reach published ports. For broadcasts or an address in the local network use `macvlan`, which needs an IPv4 `subnet` under `ipam.config` and an `ipv4_address`",
        ".networks.driver_opts": oneNetwork, ".networks.enable_ipv4": oneNetwork,
        ".networks.enable_ipv6": "only an app with an `ipv4_address` in a network with `driver: macvlan` has IPv6",
        ".networks.ipam": ownAddress,
        ".secrets.driver": asItIs, ".secrets.driver_opts": asItIs, ".secrets.external": asItIs,
        ".secrets.template_driver": asItIs,
        ".volumes.labels": "the volume has only the labels of Poise",
    ]
}

extension ComposeSection {
    /// Says that a key is not followed, unless that changes nothing.
    ///
    /// - Parameter parent: the keys above it, as `deploy.`.
    mutating func leaveOut(_ entry: YAMLNode.Entry, in parent: String = "") {
        let path = parent + entry.key
        let isUsual = ComposeKeys.usualValues[path]?.contains(entry.value.text?.lowercased() ?? "") ?? false
        guard !isUsual, !entry.value.isEmpty, ComposeKeys.withoutEffect[path] == nil else { return }
        addWarning(
            entry.line, "`\(path.drop { $0 == "." }.prefix(120))` is left out",
            ComposeKeys.leftOut[path] ?? "Poise doesn't know this key here")
    }

    /// For a map of which no key is followed.
    mutating func leaveOutAll(of entry: YAMLNode.Entry, in parent: String) {
        for option in settings(entry.value, entry.key) { leaveOut(option, in: "\(parent)\(entry.key).") }
    }
}

extension YAMLNode {
    /// Docker Compose writes empty maps where the user has written nothing.
    var isEmpty: Bool {
        switch content {
        case .scalar(let text, _): isNull || text.isEmpty
        case .list(let entries): entries.isEmpty
        case .map(let entries): entries.isEmpty
        }
    }
}
