import Contracts
import Glibc
import MigratorStorage
import Runtime
import Transport

/// Installs the OCI runtime `poise` on the device, and registers it in Docker's settings.
struct RuntimeInstaller: Sendable {
    static let advice = """
        install it: docker run --rm --privileged --pid host --userns host -v /:/host poise/migrator:dev runtime install
        """
    /// On the device.
    private static let program = "/usr/local/lib/poise/poise-runtime"
    /// runc finds the runtime in each of these under the name `criu`.
    private static let (saving, restoring) = ("/usr/local/lib/poise/save", "/usr/local/lib/poise/restore")
    private static let settings = "/etc/docker/daemon.json"
    private static let processFile = "/run/docker.pid"

    /// Where the device's root directory is mounted.
    let host: String

    /// Can be repeated, also to update the runtime. Containers go on, and Docker usually needs no restart.
    func install() async throws {
        for folder in [Self.saving, Self.restoring] { try Folder.make(host + folder, mode: 0o755) }
        // The first process is the same on all devices, because CRIU restores no program that differs.
        for (source, path) in [
            ("/usr/bin/tini-static", Self.restoring + "/init"), ("/usr/local/bin/poise-runtime", Self.program),
        ] {
            guard let content = try DurableFile(path: source).read() else { throw FileError("read", source) }
            // Docker may start it at any moment.
            try DurableFile(path: host + path + ".new").write(content)
            guard chmod(host + path + ".new", 0o755) == 0, rename(host + path + ".new", host + path) == 0 else {
                throw FileError("write", path)
            }
        }
        for folder in [Self.saving, Self.restoring].map({ host + $0 }) {
            // Poise 0.2 has left scripts here, which runc would find in place of the real programs.
            for name in Folder.names(folder) where name != "init" && name != "criu" { unlink("\(folder)/\(name)") }
            guard symlink("../poise-runtime", "\(folder)/new") == 0, rename("\(folder)/new", "\(folder)/criu") == 0
            else {
                throw FileError("write", "\(folder)/criu")
            }
        }
        let settings = try await change { runtimes in
            runtimes[ContainerRuntime.name] = ["path": .text(Self.program)]
        }
        let info = try await docker.info()
        guard info.Runtimes?[ContainerRuntime.name]?.path != Self.program else { return }
        if let lost = try settingLostByReload(info, settings) {
            throw Problem(
                409, "needs-restart",
                "Docker \(info.ServerVersion) would lose its setting \(lost) if it read \(Self.settings) again while it "
                    + "runs. Restart it, which restarts its containers: sudo systemctl restart docker. Then run this again"
            )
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
        let settings = try await change(keepsEmptyList: true) { $0[ContainerRuntime.name] = nil }
        // Otherwise it forgets the runtime at its next start.
        if try settingLostByReload(try await docker.info(), settings) == nil {
            try await reloadDocker(expecting: false)
        }
        try await change { _ in }
        for folder in [Self.saving, Self.restoring] { try Folder.remove(host + folder) }
        unlink(host + Self.program)
    }

    private var docker: DockerClient { DockerClient(socket: host + "/run/docker.sock", client: HTTPClient()) }

    /// Changes the list of runtimes in Docker's settings, and leaves the others as they are.
    ///
    /// - Returns: all settings.
    @discardableResult
    private func change(
        keepsEmptyList: Bool = false, _ body: (inout [String: Document]) -> Void
    ) async throws -> [String: Document] {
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
        return settings
    }

    private func settingLostByReload(_ info: DockerInfo, _ settings: [String: Document]) throws -> String? {
        let line = try DurableFile(path: "\(host)/proc/\(try dockerProcess)/cmdline").read() ?? []
        let arguments = line.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
        return Self.settingLostByReload(version: info.ServerVersion, settings: settings, arguments: arguments)
    }

    /// At a reload, Docker 29.0 to 29.2 makes the addresses in its settings invalid. Its new containers then resolve no
    /// names until it restarts.
    ///
    /// - Parameter arguments: those of dockerd, which can have the same settings.
    static func settingLostByReload(version: String, settings: [String: Document], arguments: [String]) -> String? {
        guard ["29.0.", "29.1.", "29.2."].contains(where: version.hasPrefix) else { return nil }
        return ["dns", "host-gateway-ip", "host-gateway-ips"].first { name in
            settings[name].map { $0 != .list([]) } ?? arguments.contains { $0.prefix { $0 != "=" } == "--\(name)" }
        }
    }

    private var dockerProcess: pid_t {
        get throws {
            let text = String(decoding: try DurableFile(path: host + Self.processFile).read() ?? [], as: UTF8.self)
            guard let process = pid_t(text.filter(\.isNumber)), kill(process, 0) == 0 else {
                throw Problem(
                    503, "docker-not-found",
                    "Docker's process isn't known from \(Self.processFile): restart Docker yourself")
            }
            return process
        }
    }

    /// Lets Docker read its settings again.
    private func reloadDocker(expecting isKnown: Bool) async throws {
        kill(try dockerProcess, SIGHUP)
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
