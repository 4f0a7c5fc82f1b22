import Glibc
import Runtime

/// Something that is wrong with this device.
struct HostFinding {
    var problem, advice: String
}

/// Docker, the containers of the services, the disk and the clock.
struct HostExamination {
    private static let leastFreeMegabytes = 1_000
    private static let mostUsedPercent = 95

    let hasDocker = Installation.dockerAnswers
    private(set) var findings: [HostFinding] = []
    /// The services that don't run.
    private(set) var stopped: [String] = []

    init() {
        if hasDocker {
            examineServices()
            findings += Operation.unseenFailures
        } else {
            stopped = Installation.services + ["migrator"]
            add("Docker doesn't answer", "start it: sudo systemctl start docker. If that fails: journalctl -u docker")
        }
        examineDisks(of: [(hasDocker ? Docker.folder : nil) ?? "/"] + [ContainerdFolder.find()].compactMap(\.self))
        if Program("timedatectl", "show", "-p", "NTPSynchronized", "--value").answer == "no" {
            add(
                "the clock is not synchronised with the network",
                "sudo timedatectl set-ntp true. It needs a connection to a time server")
        }
    }

    private mutating func add(_ problem: String, _ advice: String) {
        findings.append(HostFinding(problem: problem, advice: advice))
    }

    private mutating func examineServices() {
        let containers = (try? Docker.containers(Installation.services.map { "poise-\($0)" })) ?? []
        for service in Installation.services {
            let logs = "sudo docker logs poise-\(service)"
            switch containers.first(where: { $0.name == "poise-\(service)" })?.status {
            case "running": continue
            case "paused": add("the service \(service) is paused", "sudo docker unpause poise-\(service)")
            // After its own crash, Docker may take a running container for ended. A witness has no migrator to end
            // that.
            case "restarting":
                add(
                    "the service \(service) ends again and again",
                    "see why: \(logs). If that shows no error and this lasts for two minutes, restart the device")
            default:
                add(
                    "the service \(service) doesn't run",
                    "start it: sudo docker compose -f \(Installation.definition) up -d. If it ends again: \(logs)")
            }
            stopped.append(service)
        }
        if Installation.isWitness { stopped.append("migrator") }
    }

    private mutating func examineDisks(of folders: [String]) {
        let full = folders.compactMap { folder in DiskSpace(of: folder).map { (folder, $0) } }.first {
            $1.freeMegabytes < Self.leastFreeMegabytes || $1.usedPercent > Self.mostUsedPercent
        }
        guard let (folder, disk) = full else { return }
        add(
            "the disk of Docker is \(disk.usedPercent) % full, with \(disk.freeMegabytes) MB free in \(folder)",
            "remove images that no container uses: sudo docker image prune --all (those of the cluster's apps "
                + "come back by themselves). Don't prune volumes: poise volumes shows the unused ones. Large folders: "
                + "sudo du -xh / | sort -h | tail")
    }
}

/// As `df` counts it.
struct DiskSpace {
    let freeMegabytes, usedPercent: Int

    init?(of folder: String) {
        var disk = statvfs()
        guard statvfs(folder, &disk) == 0 else { return nil }
        let (used, free) = (Int(disk.f_blocks) - Int(disk.f_bfree), Int(disk.f_bavail))
        freeMegabytes = (free * Int(disk.f_frsize)) >> 20
        usedPercent = (100 * used + used + free - 1) / max(used + free, 1)
    }
}
