import Contracts
import Glibc
import Logging
import MigratorCore
import MigratorStorage
import Runtime

/// The files by which containers find names: /etc/hosts and /etc/resolv.conf. Docker writes each only when its container starts.
struct NameFiles: Sendable {
    let dockerRoot: String
    private let log = Logger(label: "network")

    init(dockerRoot: String) { self.dockerRoot = dockerRoot }

    func update(_ containers: [AppContainer], _ names: SiteNames) {
        for container in containers where container.state == .running {
            do {
                try update("\(Folder.ofContainer(container.id, in: dockerRoot))/hosts") {
                    names.hostsFile(for: container.app, replacing: $0)
                }
            } catch {
                log.warning("\(container.app) may not find other apps by name: \(error)")
            }
        }
    }

    /// Gives Poise's own services the name servers that the device has now, until the task is cancelled. A device that was up before
    /// its router had none, and alerts would find no receiver. The C library notices the change.
    func followNameServers(_ docker: DockerClient) async throws {
        var known: [UInt8]?
        while true {
            if let file = NameServer.resolverFile(), file != known {
                do {
                    for service in try await docker.containers(labels: [ContainerNames.serviceLabel])
                    where service.HostConfig?.NetworkMode == "host" {
                        try update("\(Folder.ofContainer(service.Id, in: dockerRoot))/resolv.conf") { _ in
                            String(decoding: file, as: UTF8.self)
                        }
                    }
                    known = file
                } catch { log.debug("the services may still have the device's earlier name servers: \(error)") }
            }
            try await waitForNextCheck(in: .seconds(5))
        }
    }

    /// The container has this very file mounted, so it can't be replaced by another.
    private func update(_ path: String, _ edit: (String) -> String) throws {
        guard let present = try DurableFile(path: path).read(limit: 1 << 20) else { return }
        let wanted = Array(edit(String(decoding: present, as: UTF8.self)).utf8)
        guard wanted != present else { return }
        let file = open(path, O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { throw FileError("open", path) }
        defer { close(file) }
        guard pwrite(file, wanted, wanted.count, 0) == wanted.count, ftruncate(file, off_t(wanted.count)) == 0 else {
            throw FileError("write", path)
        }
    }
}
