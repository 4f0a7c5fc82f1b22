import Contracts
import MigratorCore
import Runtime

/// Containers outside of the cluster that write to the data of apps. Two databases on the same files destroy them.
extension DeviceData {
    /// In ascending order of their names, whether they run or not.
    func otherWriters(of names: [DataName]) async throws -> [OtherWriter] {
        guard !names.isEmpty else { return [] }
        return try await otherWriters(of: names, among: try await docker.containers(labels: []))
    }

    func otherWriters(of names: [DataName], among containers: [DockerContainerSummary]) async throws -> [OtherWriter] {
        guard !names.isEmpty else { return [] }
        let volumes = names.contains { $0.kind == .folder } ? try await docker.volumes(labels: []) : []
        let mounts = folders.mounts
        let wanted = names.map { (name: $0, real: resolved($0, mounts)) }
        var writers: [OtherWriter] = []
        for container in containers where !container.belongs(to: site) {
            let written = container.writtenData(volumes).map { resolved($0, mounts) }
            var found = wanted.filter { own in written.contains { collides(own.real, $0) } }.map(\.name)
            if let anonymous = container.successor.map({ DataName(kind: .image, name: $0) }), names.contains(anonymous),
                hasAnonymousFiles(container)
            {
                found.append(anonymous)
            }
            guard !found.isEmpty else { continue }
            writers.append(
                OtherWriter(
                    container: container.name, state: try await state(of: container), data: found,
                    project: container.adoptableProject))
        }
        return writers.sorted { $0.container < $1.container }
    }

    /// - Throws: `Problem` if a container outside of the cluster writes to the app's data now.
    func checkSoleWriter(_ app: AppSpecification) async throws {
        try reject(try await otherWriters(of: app.exclusiveData), project: app.project)
    }

    /// The same for a container that exists.
    func checkSoleWriter(_ container: AppContainer) async throws {
        guard !container.writtenData.isEmpty else { return }
        let all = try await docker.containers(labels: [])
        guard let labels = all.first(where: { $0.Id == container.id })?.Labels,
            DataSharing(labels: labels) == .exclusive
        else { return }
        let writers = try await otherWriters(of: container.writtenData, among: all)
        try reject(writers, project: labels[AppSpecification.projectLabel])
    }

    /// Before files are replaced or set aside, which no label allows under a running container.
    func checkNoOtherWriter(of names: [DataName]) async throws {
        for writer in try await otherWriters(of: names) where writer.state == .running {
            throw DataFolders.refusal("the container \(writer.container) uses \(writer.data[0]) here: stop it first")
        }
    }

    /// A stopped one does no harm: Docker starts it before migrator can start the app.
    private func reject(_ writers: [OtherWriter], project: String?) throws {
        guard let writer = writers.first(where: { $0.state == .running }) else { return }
        let (problem, remedy) = writer.conflict(over: writer.data[0], on: "the app's device", project: project)
        throw DataFolders.refusal("\(problem): \(remedy)")
    }

    /// A folder that shows much of a device, such as `/srv`, is not the data of an app in it.
    private func collides(_ a: DataName, _ b: DataName) -> Bool {
        a == b || a.overlaps(b) && folders.root(of: (a.contains(b) ? a : b).name) != nil
    }

    /// A path without its links. A NAS is not asked, as that may take forever.
    private func resolved(_ name: DataName, _ mounts: MountTable) -> DataName {
        guard name.kind == .folder else { return name }
        let path = name.name.normalizedPath
        let isRemote = mounts.entry(of: path).map { $0.isShared || $0.type == "autofs" } == true
        return .folder(isRemote ? path : (try? folders.resolve(path)) ?? path)
    }

    private func hasAnonymousFiles(_ container: DockerContainerSummary) -> Bool {
        (container.Mounts ?? []).contains { mount in
            guard let name = mount.Name, ImageVolume.isAnonymous(name) else { return false }
            // Docker's list has no path for a volume that no running container has.
            return folders.hasFiles("\(dockerRoot)/volumes/\(name)/_data")
        }
    }

    private func state(of container: DockerContainerSummary) async throws -> OtherWriter.State {
        guard !container.isAlive else { return .running }
        guard container.State == "exited", let found = try await docker.container(container.Id) else { return .stopped }
        let isRevived =
            switch found.HostConfig.RestartPolicy?.Name {
            case "always": true
            case "on-failure": found.State.ExitCode != 0
            // Nobody has stopped it if its last start has failed.
            case "unless-stopped": !found.State.Error.isEmpty
            default: false
            }
        return isRevived ? .revivable : .stopped
    }
}

extension DockerContainerSummary {
    var name: String { String(Names.first?.dropFirst() ?? "") }
    var isAlive: Bool { ["running", "paused", "restarting"].contains(State) }

    /// The app that its service of Docker Compose becomes. Nil for a container of `docker compose run`.
    var successor: String? {
        guard let project = adoptableProject, let service = Labels["com.docker.compose.service"],
            Labels["com.docker.compose.oneoff"] != "True"
        else { return nil }
        return AppSpecification.shortened("\(service.lowercased()).\(project)")
    }

    fileprivate var adoptableProject: String? {
        Labels[ContainerNames.serviceLabel] == nil ? Labels[AppSpecification.projectLabel] : nil
    }

    /// Whether it is an app of this cluster, a command of `poise run`, or a helper that a service has started.
    fileprivate func belongs(to site: String) -> Bool {
        Labels[ContainerNames.siteLabel] == site || Labels[ContainerNames.oneOffLabel] != nil
            || Labels[ContainerNames.serviceLabel] != nil && Labels[AppSpecification.projectLabel] == nil
    }

    /// - Parameter volumes: of the device. One with the option `bind` is also a folder.
    fileprivate func writtenData(_ volumes: [DockerVolume]) -> [DataName] {
        (Mounts ?? []).filter { $0.RW != false }.compactMap(\.data).flatMap { name -> [DataName] in
            guard name.kind == .volume, let options = volumes.first(where: { $0.Name == name.name })?.Options,
                options["o"]?.contains("bind") == true, let path = options["device"]
            else { return [name] }
            return [name, .folder(path)]
        }
    }
}
