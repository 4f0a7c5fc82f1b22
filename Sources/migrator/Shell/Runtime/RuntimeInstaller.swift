import Contracts
import Glibc
import Runtime
import Transport

/// Installs the OCI runtime `poise` on the device, and registers it in Docker's settings.
struct RuntimeInstaller: Sendable {
    static let advice = """
        install it: docker run --rm --privileged --pid host --userns host -v /:/host poise/migrator:dev runtime install
        """
    /// On the device.
    private static let script = "/usr/local/lib/poise/poise-runtime"
    /// Programs that the script needs for checkpoints and restores.
    private static let programs = "/usr/local/lib/poise/restore"
    private static let settings = "/etc/docker/daemon.json"

    /// Where the device's root directory is mounted.
    let host: String

    /// Can be repeated, also to update the script. Docker needs no restart.
    func install() async throws {
        // The same on all devices, because CRIU restores no program that differs.
        let firstProcess = try DurableFile(path: "/usr/bin/tini-static").read() ?? []
        for (path, program) in [
            (Self.programs + "/init", firstProcess),
            (Self.programs + "/processes", PackageResources.processes),
            (Self.programs + "/socket-state", PackageResources.socket_state),
            (Self.programs + "/file-identities", PackageResources.file_identities),
            (Self.programs + "/kernel-state", PackageResources.kernel_state),
            (Self.programs + "/file-names", PackageResources.file_names),
            (Self.programs + "/local-network", PackageResources.local_network),
            // runc starts it instead of CRIU.
            (Self.programs + "/criu", PackageResources.confined_criu),
            (Self.programs + "/check-restored", PackageResources.check_restored),
            (Self.programs + "/adapt-container", PackageResources.adapt_container),
            (Self.programs + "/save-container", PackageResources.save_container),
            (Self.script, PackageResources.poise_runtime),
        ] {
            let file = host + path
            try Folder.make(String(file[..<(file.lastIndex(of: "/") ?? file.endIndex)]), mode: 0o755)
            try DurableFile(path: file).write(program)
            guard chmod(file, 0o755) == 0 else { throw FileError("make executable", file) }
        }
        try await change { runtimes in
            runtimes[ContainerRuntime.name] = ["path": .text(Self.script)]
        }
        try await reloadDocker(expecting: true)
    }

    /// - Throws: `Problem` while containers need the runtime.
    func remove() async throws {
        let docker = docker
        for summary in try await docker.containers(labels: [ContainerNames.appLabel]) {
            guard try await docker.container(summary.Id)?.HostConfig.Runtime == ContainerRuntime.name else { continue }
            let name = summary.Names.first?.dropFirst() ?? ""
            throw Problem(409, "in-use", "the container \(name) needs the runtime: remove the container first")
        }
        // Docker keeps its last runtime until it reads an empty list.
        try await change(keepsEmptyList: true) { $0[ContainerRuntime.name] = nil }
        try await reloadDocker(expecting: false)
        try await change { _ in }
        try Folder.remove(host + Self.programs)
        unlink(host + Self.script)
    }

    private var docker: DockerClient { DockerClient(socket: host + "/run/docker.sock", client: HTTPClient()) }

    /// Changes the list of runtimes in Docker's settings, and leaves the others as they are.
    private func change(
        keepsEmptyList: Bool = false, _ body: (inout [String: Document]) -> Void
    ) async throws {
        let file = DurableFile(path: host + Self.settings)
        let old = try file.read() ?? []
        var settings: [String: Document] = [:]
        if old.contains(where: { !$0.isWhitespace }) {
            do { settings = try JSON.decode(from: old) } catch {
                throw Problem(409, "invalid-settings", "\(Self.settings) is not valid JSON: correct it first")
            }
        }
        var runtimes: [String: Document] = [:]
        if case .map(let found)? = settings["runtimes"] { runtimes = found }
        body(&runtimes)
        settings["runtimes"] = runtimes.isEmpty && !keepsEmptyList ? nil : .map(runtimes)
        try Folder.make(host + "/etc/docker", mode: 0o755)
        try file.write(Array(try JSON.pretty(settings).utf8) + [0x0A])
        chmod(file.path, 0o644)
    }

    /// Lets Docker read its settings again.
    private func reloadDocker(expecting isKnown: Bool) async throws {
        let path = host + "/run/docker.pid"
        let text = String(decoding: try DurableFile(path: path).read() ?? [], as: UTF8.self)
        guard let process = pid_t(text.filter(\.isNumber)), kill(process, SIGHUP) == 0 else {
            throw Problem(503, "docker-not-found", "Docker's process isn't known from \(path): restart Docker yourself")
        }
        for _ in 0..<100 {
            if (try await docker.info().Runtimes?[ContainerRuntime.name] != nil) == isKnown { return }
            try await Task.sleep(for: .milliseconds(50))
        }
        throw Problem(503, "not-reloaded", "Docker has not read \(Self.settings): see its log (journalctl -u docker)")
    }
}

extension UInt8 {
    fileprivate var isWhitespace: Bool { [0x20, 0x09, 0x0A, 0x0D].contains(self) }
}
