import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Transport

/// The result of one check.
struct PreflightCheck: Codable, Sendable {
    var name: String
    var ok: Bool
    var found: String
    /// What to do; empty if the check succeeded.
    var advice: String
}

/// Checks whether this device can start and move apps.
struct Preflight: Sendable {
    /// A container to checkpoint and restore as a test.
    struct Probe: Sendable {
        /// Nil for the image of the migrator's own container.
        var image: String?
        var command: [String]

        static let ownImage = Probe(command: ["hold"])
    }

    let docker: DockerClient
    let settings: MigratorSettings
    let probe: Probe?

    func run() async -> [PreflightCheck] {
        var checks = [tar, disk, await firewall]
        do {
            let info = try await docker.info()
            checks.insert(contentsOf: dockerChecks(info), at: 0)
            if let probe { checks.append(await test(probe)) }
        } catch {
            checks.insert(
                PreflightCheck(
                    name: "docker", ok: false, found: "\(error)",
                    advice: "start Docker, and give this program its socket (POISE_DOCKER_SOCKET=\(docker.socket))"),
                at: 0)
        }
        return checks
    }

    private func dockerChecks(_ info: DockerInfo) -> [PreflightCheck] {
        let root = settings.dockerRoot
        // With user namespaces it is a folder in the usual one.
        let isRoot = [root, "\(root)/\(info.userNamespace?.root ?? "")"].contains(info.DockerRootDir)
        let hasRoot = access("\(info.DockerRootDir)/containers", R_OK | W_OK) == 0
        let major = Int(info.ServerVersion.split(separator: ".").first ?? "") ?? 0
        let hasRuntime = info.Runtimes?[ContainerRuntime.name] != nil
        // With the containerd image store the driver is called overlayfs.
        let hasOverlay = ["overlay2", "overlayfs"].contains(info.Driver)
        return [
            PreflightCheck(
                name: "docker", ok: major >= 26, found: "Docker \(info.ServerVersion)",
                advice: major >= 26 ? "" : "install Docker 26 or newer"),
            PreflightCheck(
                name: "runtime", ok: hasRuntime,
                found: hasRuntime ? "Docker knows the runtime poise" : "Docker doesn't know the runtime poise",
                advice: hasRuntime ? "" : RuntimeInstaller.advice),
            PreflightCheck(
                name: "memory", ok: info.MemoryLimit != false,
                found: info.MemoryLimit != false
                    ? "containers' memory is measured" : "containers' memory isn't measured",
                advice: info.MemoryLimit != false
                    ? ""
                    : "add cgroup_enable=memory to /boot/firmware/cmdline.txt (on a Raspberry Pi) and restart the device"
            ),
            PreflightCheck(
                name: "storage-driver", ok: hasOverlay, found: info.Driver,
                advice: hasOverlay
                    ? "" : #"put "storage-driver": "overlay2" into /etc/docker/daemon.json and restart Docker"#),
            PreflightCheck(
                name: "data-root", ok: hasRoot && isRoot,
                found: !isRoot
                    ? "Docker's is \(info.DockerRootDir), this program's setting is \(root)"
                    : hasRoot
                        ? "\(info.DockerRootDir) can be written"
                        : "\(info.DockerRootDir)/containers can't be written from here",
                advice: hasRoot && isRoot
                    ? ""
                    : "mount \(info.DockerRootDir) under this very path and set POISE_DOCKER_ROOT=\(info.DockerRootDir)"
            ),
        ]
    }

    private var tar: PreflightCheck {
        let ok = access(TarProcess.program, X_OK) == 0
        return PreflightCheck(
            name: "tar", ok: ok, found: ok ? TarProcess.program : "there is no \(TarProcess.program)",
            advice: ok ? "" : "install GNU tar: apt-get install tar")
    }

    private var firewall: PreflightCheck {
        get async {
            let advice = await DeviceFirewall.advice(ports: settings.servicePorts)
            return PreflightCheck(
                name: "firewall", ok: advice == nil,
                found: advice == nil ? "other devices can connect" : "the firewall keeps other devices out",
                advice: advice ?? "")
        }
    }

    private var disk: PreflightCheck {
        let (path, free) = LayerDisk.fullest(dockerRoot: settings.dockerRoot)
        let ok = free >= settings.minimumFree
        return PreflightCheck(
            name: "disk", ok: ok, found: "\(free >> 20) MiB are free in \(path)",
            advice: ok
                ? ""
                : "free some space, or lower POISE_MINIMUM_FREE_MIB (\(settings.minimumFree >> 20)); no app can move here until then"
        )
    }

    func tryCheckpoint() async -> PreflightCheck { await test(probe ?? .ownImage) }

    /// Checkpoints and restores a container, which is the only proof that CRIU works here.
    private func test(_ probe: Probe) async -> PreflightCheck {
        func failed(_ found: String, _ advice: String) -> PreflightCheck {
            PreflightCheck(name: "checkpoint", ok: false, found: found, advice: advice)
        }
        var id: String?
        var check: PreflightCheck
        do {
            var image = probe.image
            if image == nil { image = try await docker.container(DockerClient.ownContainer)?.Image }
            guard let image else {
                return failed(
                    "there is no container \(DockerClient.ownContainer) whose image could be used",
                    "name an image that is here: migrator preflight --image IMAGE COMMAND…")
            }
            let made = try await docker.startTrial(image, probe.command)
            id = made
            check = try await checkpointAndRestore(made)
        } catch {
            check = failed("\(error)", "see Docker's log: journalctl -u docker")
        }
        if let id {
            do { try await docker.remove(id) } catch {
                check.found += "; the test's container \(id) could not be removed"
            }
        }
        return check
    }

    private func checkpointAndRestore(_ id: String) async throws -> PreflightCheck {
        let runtime = ContainerRuntime(docker: docker)
        let checkpoints = CheckpointFiles(dockerRoot: settings.dockerRoot)
        defer { try? runtime.forget(id) }
        let began = MonotonicClock.nowMilliseconds()
        let files = try checkpoints.make(id, 1, bytes: try await docker.memory(of: id))
        if let failure = try await runtime.checkpoint(id, files) {
            return PreflightCheck(
                name: "checkpoint", ok: false, found: "the checkpoint failed: \(failure.reason)",
                advice: failure.advice
                    ?? "is CRIU installed on the device, 4.2 or newer? See what it lacks: criu check --all")
        }
        try await docker.waitUntilStopped(id)
        if let failure = try await runtime.restore(id, files) {
            return PreflightCheck(
                name: "checkpoint", ok: false, found: "the restore failed: \(failure.reason)",
                advice: "see what CRIU lacks on the device: criu check --all")
        }
        let isRunning = try await docker.container(id)?.State.Running == true
        let time = MonotonicClock.nowMilliseconds() - began
        return PreflightCheck(
            name: "checkpoint", ok: isRunning,
            found: isRunning
                ? "a container with an open connection was checkpointed and restored in \(time) ms"
                : "the restored container ended",
            advice: isRunning ? "" : "run criu check --all on the device")
    }
}
